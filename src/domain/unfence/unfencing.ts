/** Runs un-fences on the coordinator (src/domain/unfence). Adapter shell. */
import type { NodeId } from '../../consensus/protocol/ids.ts'
import { fencedNodes, memberOf } from '../../consensus/protocol/membership.ts'
import type { State } from '../../consensus/protocol/state.ts'
import type { StorageEntry } from '../../consensus/wire/storage-report.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { leaseView, paths } from '../../lib/kubernetes/resources.ts'
import type { Log } from '../../lib/observe/log.ts'
import type { FailoverClock } from '../../lib/time/clock.ts'
import { createPoll } from '../../lib/time/poll.ts'
import type { Configuration } from '../config/schema.ts'
import { fenceId } from '../failover/fence/names.ts'
import { isAnyClosed } from '../failover/fence/network-fence.ts'
import { NODE_LEASE_NAMESPACE } from '../failover/plan/leases.ts'
import { agentReport } from './agent-report.ts'
import { FRESH_MS } from './facts.ts'
import { createLeftovers } from './leftovers.ts'
import { type ChosenEpoch, startUnfence, type UnfenceResult } from './unfence.ts'

export interface UnfencingOptions {
  readonly configuration: Configuration
  readonly client: KubeClient
  readonly clock: FailoverClock
  readonly state: () => State
  readonly reported: (node: NodeId) => readonly StorageEntry[] | undefined
  readonly requestUnfence: (nodes: readonly NodeId[], by: string) => void
  readonly powerOn?: ((nodes: readonly NodeId[]) => Promise<void>) | undefined
  readonly signal: AbortSignal
  readonly log: Log
}

export interface Unfencing {
  /** Un-fences nodes that were fenced in `epoch`, at an operator's request. */
  readonly start: (epoch: number, nodes: readonly NodeId[], isForced: boolean, by: string) => Promise<void>
  /** Un-fences a node automatically. Resolves with undefined after an error that may be retried. */
  readonly startByItself: (epoch: number, node: NodeId) => Promise<UnfenceResult | undefined>
  readonly isUnderWay: (node: NodeId) => boolean
  /** Called frequently. It removes leftover taints periodically, and soon after `expectLeftovers`. */
  readonly review: (isMine: boolean) => void
  /** Called when an un-fence is learned, or when the API server returns and may have been rolled back. */
  readonly expectLeftovers: () => void
}

const CHOOSE_TIMEOUT_MS = 20_000
const RETRY_MS = 2_000
const BY_ITSELF = 'roomfence'
/** A request expires after `detectMs`, so it is repeated this often within that time. */
const REQUESTS_IN_TIME = 3

export function createUnfencing(options: UnfencingOptions): Unfencing {
  const { clock, signal, log } = options
  const underWay = new Set<NodeId>()
  const isUnderWay = (node: NodeId): boolean => underWay.has(node)
  const leftovers = createLeftovers({ ...options, isUnderWay })
  const renewals = createRenewals({ ...options, nowMs: () => clock.nowMs() })
  const nodesBack = (): readonly NodeId[] => {
    const { membership } = options.state().durable
    return membership ? fencedNodes(membership).filter((node) => agentReport(options.state(), undefined, node, clock.nowMs())) : []
  }
  const waits = new Set<AbortController>()
  const logged = new Map<string, string>()
  /** A rejected request is checked every few seconds, but logged only once. */
  const logNew = (nodes: readonly NodeId[], outcome: string, about: object, text: string): void => {
    const names = nodes.join(', ')
    if (logged.get(names) !== outcome) log.warn(about, `un-fence of ${names}: ${text}`)
    logged.set(names, outcome)
  }
  const logResult = ({ epoch, nodes }: UnfenceCall, result: UnfenceResult): void => {
    const checks = result.outcome === 'rejected' ? result.checks.map(({ check }) => check) : []
    logNew(nodes, [epoch, result.outcome, ...checks].join(' '), { fence: fenceId(epoch), result }, result.outcome)
  }
  const untilLearned = async (atMostMs: number): Promise<void> => {
    const wait = new AbortController()
    waits.add(wait)
    await clock.sleep(atMostMs, AbortSignal.any([wait.signal, signal]))
    waits.delete(wait)
  }
  const once = async (
    call: UnfenceCall,
    afterwards: (result: UnfenceResult | undefined) => Promise<void>,
  ): Promise<UnfenceResult | undefined> => {
    const { nodes } = call
    for (const node of nodes) underWay.add(node)
    try {
      const result = await unfenceOnce(call, { ...options, untilLearned, renewals }).catch((error: unknown) => {
        logNew(nodes, 'failed', { error }, 'it failed and will be retried')
        return undefined
      })
      if (result !== undefined) logResult(call, result)
      await afterwards(result)
      return result
    } finally {
      for (const node of nodes) underWay.delete(node)
      leftovers.expect()
    }
  }
  return {
    start: async (epoch, nodes, isForced, by) => {
      for (const node of nodes) underWay.add(node)
      await options.powerOn?.(nodes)
      await once({ epoch, nodes, isForced, by, isRequested: true }, async (result) => {
        const isBackingOff = result?.outcome === 'rejected' && result.checks.every(({ check }) => check === 'flapping')
        if (result?.outcome !== 'unfenced') await clock.sleep((isBackingOff ? 5 : 1) * RETRY_MS, signal)
      })
    },
    // There is no pause afterwards, so an operator's request waits for one check at most.
    startByItself: async (epoch, node) =>
      once({ epoch, nodes: [node], isForced: false, by: BY_ITSELF, isRequested: false }, async () => {}),
    isUnderWay,
    expectLeftovers: () => {
      for (const wait of waits) wait.abort()
      leftovers.expect()
    },
    review: (isMine) => {
      leftovers.review(isMine)
      if (isMine) renewals.review(nodesBack())
    },
  }
}

interface UnfenceCall {
  readonly epoch: number
  readonly nodes: readonly NodeId[]
  readonly isForced: boolean
  readonly by: string
  /** An operator requested it, and gets a reply on the Node. */
  readonly isRequested: boolean
}

interface Choosing extends UnfencingOptions {
  readonly renewals: Renewals
  /** Resolves when an un-fence was learned, or after that time. */
  readonly untilLearned: (atMostMs: number) => Promise<void>
}

async function unfenceOnce({ epoch, nodes, isForced, by, isRequested }: UnfenceCall, options: Choosing): Promise<UnfenceResult> {
  const { client, configuration, clock, signal, log } = options
  const request = startUnfence({
    lastFence: epoch,
    nodes,
    by,
    isForced,
    isRequested,
    client,
    clock,
    agentReport: (node) => agentReport(options.state(), options.reported(node), node, clock.nowMs()),
    renewedBefore: options.renewals.before,
    chooseEpoch: async () => chooseEpoch(nodes, by, options),
    backoff: configuration.failover,
    isClosingStorage: isAnyClosed(configuration.networkFence.classes),
    hasEvents: configuration.failover.events,
    onProgress: (event) => {
      // A rejection is logged as the result.
      if (event.kind !== 'rejected') log.info({ fence: fenceId(epoch), ...event }, `un-fence of ${nodes.join(', ')}: ${event.kind}`)
    },
  })
  const stop = (): void => request.stop()
  signal.addEventListener('abort', stop)
  const result = await request.done
  signal.removeEventListener('abort', stop)
  return result
}

async function chooseEpoch(nodes: readonly NodeId[], by: string, options: Choosing): Promise<ChosenEpoch> {
  const { clock, signal, configuration, untilLearned } = options
  const untilMs = clock.nowMs() + CHOOSE_TIMEOUT_MS
  const before = options.state().process.lastVeto
  const againMs = configuration.timings.detectMs / REQUESTS_IN_TIME
  while (clock.nowMs() < untilMs && !signal.aborted) {
    const { membership } = options.state().durable
    if (membership && nodes.every((node) => memberOf(membership, node)?.standing !== 'fenced'))
      return { isChosen: true, epoch: membership.epoch, clusterId: membership.clusterId }
    const learned = untilLearned(Math.min(againMs, untilMs - clock.nowMs()))
    options.requestUnfence(nodes, by)
    await learned
  }
  const { lastVeto } = options.state().process
  // An earlier veto may concern another proposal.
  return { isChosen: false, reason: lastVeto !== undefined && lastVeto !== before ? lastVeto : 'no majority agreed in time' }
}

// Reads the Leases of returning nodes in advance, so that an un-fence need not wait ten seconds for a renewal.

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
