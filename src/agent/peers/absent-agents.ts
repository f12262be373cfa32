/** Reads the Node and the kubelet's Lease of members whose agents may have exited (src/protocol/agentless.ts). Adapter shell. */
import { NODE_LEASE_NAMESPACE } from '../../failover/plan/leases.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { leaseView, nodeView, paths } from '../../kubernetes/resources.ts'
import type { Log } from '../../observe/log.ts'
import { nodesToRead } from '../../protocol/agentless.ts'
import type { NodeId } from '../../protocol/ids.ts'
import type { Input, State } from '../../protocol/state.ts'
import { agentsOn } from '../state/membership-source.ts'
import { createPoll } from '../../time/poll.ts'

interface Options {
  readonly client: KubeClient
  readonly state: () => State
  readonly feed: (input: Input) => void
  readonly nowMs: () => number
  readonly signal: AbortSignal
  readonly log: Log
}

/** Every 10 s by default, like the kubelet's renewals. */
const READS_PER_RESTART = 6

/** A list without a resourceVersion is a quorum read. A cache could replay renewals from before the node died. */
async function read(wanted: readonly NodeId[], { client, state, feed, signal }: Options): Promise<void> {
  const call = { signal, ...(wanted.length === 1 && { fieldSelector: `metadata.name=${wanted.join()}` }) }
  const [nodes, leases] = await Promise.all([
    client.list(paths.nodes, { ...call, project: nodeView }),
    client.list(paths.leasesIn(NODE_LEASE_NAMESPACE), { ...call, project: leaseView }),
  ])
  for (const node of wanted) {
    const view = nodes.items.find(({ name }) => name === node)
    const lease = leases.items.find(({ name }) => name === node)
    if (!view || !lease) continue
    // Earlier versions announce their exit only in heartbeats.
    const exitedIn = agentsOn([view])[0]?.exitedIn ?? state().process.contacts.get(node)?.statement?.bootId ?? ''
    // A reboot ends what the agent left running, and the boot guard holds the new pods.
    const hasExited = exitedIn !== '' && exitedIn === view.bootId
    feed({ kind: 'node-read', node, hasExited, renewTime: lease.renewTime })
  }
}

/** @returns a function to call a few times a second. */
export function watchAbsentAgents(options: Options): () => void {
  const { state, nowMs, log } = options
  const poll = createPoll(read, {
    nowMs,
    everyMs: Math.min(10_000, Math.max(1_000, state().timings.restartMs / READS_PER_RESTART)),
    onError: (error) => log.debug({ error }, 'could not read the Leases of silent nodes'),
  })
  return () => {
    const wanted = nodesToRead(state(), nowMs())
    if (wanted.length > 0) poll.runIfDue(wanted, options)
  }
}
