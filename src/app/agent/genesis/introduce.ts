/** Keeps this agent's identity on its Node current. An agent with an empty disk also looks for its membership, and answers `roomfence init`. Adapter shell. */
import { setupOf } from '../../../consensus/protocol/agreement.ts'
import { isMember } from '../../../consensus/protocol/contact.ts'
import { epoch } from '../../../consensus/protocol/ids.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { Env } from '../../../domain/env.ts'
import { fencedEpoch } from '../../../domain/failover/fence/taints.ts'
import { listNodes } from '../../../lib/kubernetes/node.ts'
import { messageOf } from '../../../lib/problem.ts'
import type { Network } from '../peers/network.ts'
import { type AgentIdentity, agentsOn, type NodeAgent, publishIdentity, readGenesis, readRollCall } from '../state/membership-source.ts'
import type { RollCallAnswers } from './roll-call.ts'

interface Installation {
  readonly version: string
  /** See `AgentIdentity`. */
  readonly leftoverBootGuard: string | undefined
  readonly wallMs: () => number
}

const LOOK_EVERY_MS = 2_000
const LOOK_WHILE_CALLED_MS = 1_000
/** Without a genesis object there is rarely a cluster to find, and all agents of a new installation would list the Nodes again and again. */
const RARELY_EVERY_TRIES = 30
/** A failover has the API server to itself before every agent writes the new epoch. */
const PUBLISH_EPOCH_AFTER_MS = 60_000

export function identityOf(state: State, version: string, hasExited = false): AgentIdentity {
  const { incarnation, addresses, bootId } = state.self
  const { membership, bootId: savedBoot } = state.durable
  // An empty state directory starts with the current boot id, although the node has had no permit.
  const permitted = (state.process.hasHadPermit || savedBoot !== bootId) && { permittedIn: savedBoot }
  const { formats, times } = setupOf(state)
  const cluster = membership && { id: membership.clusterId, epoch: membership.epoch }
  const exitedIn = hasExited ? bootId : ''
  return { incarnation, addresses, version, setup: { formats, times }, ...(cluster && { cluster }), exitedIn, ...permitted }
}

export class Introduction {
  readonly #env: Env
  readonly #network: Network
  readonly #rollCall: RollCallAnswers
  readonly #installation: Installation
  #published: AgentIdentity | undefined
  /** The agents to ask for the membership. */
  #peers: readonly NodeAgent[] = []
  #raise: { readonly dueMs: number; readonly raisesFormatAt: number } | undefined

  constructor(env: Env, network: Network, rollCall: RollCallAnswers, installation: Installation) {
    this.#env = env
    this.#network = network
    this.#rollCall = rollCall
    this.#installation = installation
  }

  /** Runs until the agent stops. */
  async run(): Promise<void> {
    const { state, sleep, signal, log } = this.#env
    for (let tries = 0; !signal.aborted && !state().process.isLeaving; tries++) {
      const isRare = tries % RARELY_EVERY_TRIES === 0
      const isCalled = await this.#review(isRare).catch((error: unknown) => {
        if (isRare) log.warn(`waiting for the API server: ${messageOf(error)}`)
        return false
      })
      await sleep(isCalled ? LOOK_WHILE_CALLED_MS : LOOK_EVERY_MS)
    }
  }

  /** @returns whether `roomfence init` is asking */
  async #review(isRare: boolean): Promise<boolean> {
    const { configuration, client, state, log } = this.#env
    if (!this.#published) await this.#publish()
    if (!state().durable.membership) await this.#findMembership(isRare)
    if (state().durable.membership) return this.#publish().then(() => false)
    const { room, addresses } = state().self
    this.#network.introduce(this.#peers)
    for (const { node } of this.#peers) {
      this.#network.send(node, { kind: 'join', room, addresses })
      this.#network.send(node, { kind: 'want', epoch: epoch(-1) })
    }
    const call = await readRollCall(client, configuration.cluster.namespace)
    const rollCall = call && this.#rollCall.answer(call)
    await this.#publish(rollCall && { rollCall })
    if (isRare) log.warn('waiting for genesis: run "roomfence init" once every agent runs')
    return call !== undefined
  }

  /**
   * Adopts a genesis that names this state directory. Any other may be left over from an earlier installation, and would pause this node
   * for ever, so the agent waits for a member to answer instead. A node that is tainted as fenced must not wait.
   */
  async #findMembership(isRare: boolean): Promise<void> {
    const { configuration, client, state, feed } = this.#env
    const { self } = state()
    const membership = await readGenesis(client, configuration.cluster.namespace)
    if (membership && isMember(membership, self.node, self.incarnation)) return feed({ kind: 'genesis', membership })
    if (!membership && !isRare) return
    const items = await listNodes(client)
    if (membership && items.some(({ name, taints }) => name === self.node && fencedEpoch(taints) !== undefined))
      feed({ kind: 'genesis', membership })
    this.#peers = agentsOn(items).filter(({ node, cluster }) => node !== self.node && (membership ?? cluster) !== undefined)
  }

  async #publish(more: Pick<AgentIdentity, 'rollCall'> = {}): Promise<void> {
    const { client, state, feed, nowMs } = this.#env
    const { version, leftoverBootGuard } = this.#installation
    const published = this.#published
    const identity = { ...identityOf(state(), version), ...this.#raiseTime(), ...(leftoverBootGuard && { leftoverBootGuard }), ...more }
    const isPressing = published?.cluster === undefined || published.permittedIn !== identity.permittedIn
    const mayWait = !isPressing && nowMs() - state().epoch.learnedAtMs < PUBLISH_EPOCH_AFTER_MS
    if (mayWait || JSON.stringify(identity) === JSON.stringify(published)) return
    const taintEpoch = fencedEpoch((await publishIdentity(client, state().self.node, identity)).taints)
    this.#published = identity
    if (taintEpoch !== undefined) feed({ kind: 'tainted', epoch: taintEpoch })
  }

  /** Converts the time once, so that the identity does not change with each reading of the two clocks. */
  #raiseTime(): Pick<AgentIdentity, 'raisesFormatAt'> {
    const { state, nowMs } = this.#env
    const dueMs = state().process.newerFormatSinceMs + state().timings.formatRaiseMs
    if (dueMs === Infinity) return {}
    if (this.#raise?.dueMs !== dueMs)
      this.#raise = { dueMs, raisesFormatAt: Math.floor((this.#installation.wallMs() + dueMs - nowMs()) / 1_000) }
    return { raisesFormatAt: this.#raise.raisesFormatAt }
  }
}
