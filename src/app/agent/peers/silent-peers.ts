/** Asks the API server about peers that are silent. Adapter shell. */
import { nodesToRead } from '../../../consensus/protocol/agentless.ts'
import { isHeard } from '../../../consensus/protocol/contact.ts'
import { type NodeId, nodeId } from '../../../consensus/protocol/ids.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import type { Input, State } from '../../../consensus/protocol/state.ts'
import { NODE_LEASE_NAMESPACE } from '../../../domain/failover/plan/leases.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { AGENT_ANNOTATION, listNodes, nodeView } from '../../../lib/kubernetes/node.ts'
import { leaseView, paths } from '../../../lib/kubernetes/resources.ts'
import type { Log } from '../../../lib/observe/log.ts'
import { createPoll } from '../../../lib/time/poll.ts'
import { agentsOn, parseIdentity } from '../state/membership-source.ts'
import type { Network } from './network.ts'

// Reads the Node and the kubelet's Lease of members whose agents may have exited (src/consensus/protocol/agentless.ts).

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

// Reads the Nodes of silent peers, whose addresses may have changed (docs/protocol/membership.md, "Addresses").

export interface FindMovedOptions {
  readonly client: KubeClient
  readonly nowMs: () => number
  readonly state: () => State
  readonly isCoordinator: () => boolean
  readonly introduce: Network['introduce']
  readonly log: Log
}

const LOOK_EVERY_MS = 10_000

/** @returns a function to call several times a second. */
export function createFindMoved({ client, nowMs, state, isCoordinator, introduce, log }: FindMovedOptions): () => void {
  const isMissed = (node: string): boolean => !isHeard(state(), nodeId(node), nowMs())
  const look = async (): Promise<void> => {
    const items = await listNodes(client)
    const missed = items.filter(({ name }) => isMissed(name))
    introduce(
      missed.flatMap(({ name, annotations }) => {
        const identity = parseIdentity(annotations[AGENT_ANNOTATION])
        return typeof identity === 'string' ? [] : [{ node: nodeId(name), addresses: identity.addresses }]
      }),
    )
  }
  const poll = createPoll(look, { nowMs, everyMs: LOOK_EVERY_MS, onError: (error) => log.debug({ error }, 'cannot list the Nodes') })
  return () => {
    const { durable, process } = state()
    if (!process.isApiReachable) return
    if (durable.membership?.members.some(({ node }) => isMissed(node)) !== true) return
    // One agent with a permit is enough, because the next epoch informs the others.
    if (hasPermit(state(), nowMs()) && !isCoordinator()) return
    poll.runIfDue()
  }
}
