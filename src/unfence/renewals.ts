/** Reads the Leases of returning nodes in advance, so that an un-fence need not wait ten seconds for a renewal. Adapter shell. */
import { NODE_LEASE_NAMESPACE } from '../failover/plan/leases.ts'
import { FRESH_MS } from './facts.ts'
import type { KubeClient } from '../kubernetes/client.ts'
import { leaseView, paths } from '../kubernetes/resources.ts'
import type { NodeId } from '../protocol/ids.ts'
import { createPoll } from '../time/poll.ts'

export interface Renewals {
  /** Called frequently. @param nodes the nodes whose agents are heard */
  readonly review: (nodes: readonly NodeId[]) => void
  /** An earlier renewal time, read at most `FRESH_MS` ago, which a live kubelet has changed since. Undefined if there is none. */
  readonly before: (node: NodeId) => string | undefined
}

/** Slightly longer than the kubelet's renewal interval. */
const READ_EVERY_MS = 12_000

interface LeaseReading {
  readonly atMs: number
  readonly renewTimes: ReadonlyMap<string, string>
}

export function createRenewals(options: {
  readonly client: KubeClient
  readonly nowMs: () => number
  readonly signal: AbortSignal
}): Renewals {
  const { client, nowMs, signal } = options
  let readings: readonly LeaseReading[] = []
  const fresh = (): readonly LeaseReading[] => readings.filter(({ atMs }) => nowMs() - atMs <= FRESH_MS)
  const read = async (nodes: ReadonlySet<string>): Promise<void> => {
    const atMs = nowMs()
    const project = (object: unknown): readonly [string, string] | undefined => {
      const { name, renewTime } = leaseView(object)
      return nodes.has(name) ? [name, renewTime] : undefined
    }
    const { items } = await client.list(paths.leasesIn(NODE_LEASE_NAMESPACE), { project, signal })
    readings = [...fresh(), { atMs, renewTimes: new Map(items) }]
  }
  // A failure only delays an un-fence by a few seconds.
  const poll = createPoll(read, { nowMs, everyMs: READ_EVERY_MS, onError: () => {} })
  return {
    review: (nodes) => {
      if (nodes.length > 0 && !signal.aborted) poll.runIfDue(new Set(nodes))
    },
    before: (node) => fresh().flatMap(({ renewTimes }) => renewTimes.get(node) ?? [])[0],
  }
}
