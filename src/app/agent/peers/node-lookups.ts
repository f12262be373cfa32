/** Reads Nodes for the protocol: those of silent peers, and this node's own during maintenance. Adapter shell. */
import { nodesToRead } from '../../../consensus/protocol/agentless.ts'
import { isHeard } from '../../../consensus/protocol/contact.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { isMovable, memberOf } from '../../../consensus/protocol/membership.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import type { Env } from '../../../domain/env.ts'
import { NODE_LEASE_NAMESPACE } from '../../../domain/failover/plan/leases.ts'
import { listNodes } from '../../../lib/kubernetes/node.ts'
import { leaseView, paths } from '../../../lib/kubernetes/resources.ts'
import { Poll } from '../../../lib/time/poll.ts'
import { agentsOn, readRoom } from '../state/membership-source.ts'
import type { Network } from './network.ts'

/** Every 10 s by default, like the kubelet's renewals. */
const READS_PER_RESTART = 6
const ADDRESSES_EVERY_MS = 10_000
const LABEL_EVERY_MS = 5_000

export class NodeLookups {
  readonly #env: Env
  readonly #isCoordinator: () => boolean
  readonly #leases: Poll<[Env, readonly NodeId[]]>
  readonly #addresses: Poll
  readonly #label: Poll<[Env]>

  constructor(env: Env, network: Pick<Network, 'introduce'>, isCoordinator: () => boolean) {
    const { nowMs, state, log } = env
    const every = (everyMs: number, what: string) => ({
      nowMs,
      everyMs,
      onError: (error: unknown) => log.debug({ error }, `cannot read ${what}`),
    })
    const leasesEveryMs = Math.min(10_000, Math.max(1_000, state().timings.restartMs / READS_PER_RESTART))
    this.#env = env
    this.#isCoordinator = isCoordinator
    this.#leases = new Poll(readLeases, every(leasesEveryMs, 'the Leases of silent nodes'))
    this.#addresses = new Poll(async () => network.introduce(await readSilentAgents(env)), every(ADDRESSES_EVERY_MS, 'the Nodes'))
    this.#label = new Poll(followLabel, every(LABEL_EVERY_MS, 'the room label'))
  }

  /** Call it several times a second. */
  review(): void {
    const [state, nowMs] = [this.#env.state(), this.#env.nowMs()]
    const { membership } = state.durable
    const exited = nodesToRead(state, nowMs)
    if (exited.length > 0) this.#leases.runIfDue(this.#env, exited)
    if (!membership || !state.process.isApiReachable) return
    // One agent with a permit is enough, because the next epoch informs the others.
    const isAsker = !hasPermit(state, nowMs) || this.#isCoordinator()
    if (isAsker && membership.members.some(({ node }) => !isHeard(state, node, nowMs))) this.#addresses.runIfDue()
    const own = memberOf(membership, state.self.node)
    if (own && isMovable(own)) this.#label.runIfDue(this.#env)
  }
}

/**
 * Reads the Node and the kubelet's Lease of members whose agents may have exited (src/consensus/protocol/agentless.ts). A list without a
 * resourceVersion is a quorum read. A cache could replay renewals from before the node died.
 */
async function readLeases({ client, state, feed, signal }: Env, wanted: readonly NodeId[]): Promise<void> {
  const call = { signal, ...(wanted.length === 1 && { fieldSelector: `metadata.name=${wanted.join()}` }) }
  const [nodes, leases] = await Promise.all([
    listNodes(client, call),
    client.list(paths.leasesIn(NODE_LEASE_NAMESPACE), { ...call, project: leaseView }),
  ])
  for (const node of wanted) {
    const view = nodes.find(({ name }) => name === node)
    const lease = leases.items.find(({ name }) => name === node)
    if (!view || !lease) continue
    // Earlier versions announce their exit only in heartbeats.
    const exitedIn = agentsOn([view])[0]?.exitedIn ?? state().process.contacts.get(node)?.statement?.bootId ?? ''
    // A reboot ends what the agent left running, and the boot guard holds the new pods.
    const hasExited = exitedIn !== '' && exitedIn === view.bootId
    feed({ kind: 'node-read', node, hasExited, renewTime: lease.renewTime })
  }
}

/** Their addresses may have changed (docs/protocol/membership.md, "Addresses"). */
async function readSilentAgents({ cluster, state, nowMs }: Env) {
  return agentsOn(await cluster.nodes.list()).flatMap(({ node, addresses }) => (isHeard(state(), node, nowMs()) ? [] : { node, addresses }))
}

/** During maintenance the room follows the label. The node may have been off when that began, so the label is polled. */
async function followLabel(env: Env): Promise<void> {
  const room = await readRoom(env)
  if (room === env.state().self.room) return
  env.log.warn({ room }, `this node is in maintenance, and its room label has changed: it is in ${room} now`)
  env.feed({ kind: 'room', room })
}
