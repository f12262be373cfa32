/**
 * Executes fences, un-fences nodes and answers operators' requests. Every agent has a coordinator, but only the one that the protocol
 * names acts, and only while it has a permit.
 */
import { coordinator } from '../../../consensus/protocol/contact.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, type Member, memberOf, type Membership } from '../../../consensus/protocol/membership.ts'
import { nodeProof } from '../../../consensus/protocol/proof.ts'
import type { ReturnPolicy } from '../../../consensus/protocol/rejoin.ts'
import { hasPermit, isReliable } from '../../../consensus/protocol/running.ts'
import type { Confirmations } from '../../../consensus/wire/statements.ts'
import type { Env } from '../../../domain/env.ts'
import type { FenceEvidence } from '../../../domain/failover/fence/fence.ts'
import { Rejoining } from '../../../domain/unfence/rejoining.ts'
import { Unfencing, type UnfencingPorts } from '../../../domain/unfence/unfencing.ts'
import { ClusterRequests } from '../requests/cluster-requests.ts'
import { PolicyCheck } from '../requests/policies.ts'
import { type FailoverPorts, Failovers } from './failovers.ts'
import { FencedNodes } from './fenced-nodes.ts'
import { ConfirmationRelay } from './confirmations.ts'

export interface CoordinatorPorts extends FailoverPorts, UnfencingPorts {
  readonly send: (to: NodeId, message: Confirmations) => void
  readonly returnPolicy: ReturnPolicy
}

const NO_EPOCHS: ReadonlySet<number> = new Set()

/** A node's fence has ended or was replaced. Any other epoch can also void the fence that a node expected, and has tainted itself for. */
function hasLeftovers(now: Membership, before: Membership | undefined): boolean {
  const hasEnded = ({ node, standing, lastFence }: Member): boolean => {
    const member = memberOf(now, node)
    return standing === 'fenced' && (member?.standing !== 'fenced' || member.lastFence !== lastFence)
  }
  return now.cause.kind !== 'fence' || before?.members.some(hasEnded) === true
}

export class Coordinator {
  readonly failovers: Failovers
  readonly rejoining: Rejoining
  readonly confirmations: ConfirmationRelay
  readonly requests: ClusterRequests
  readonly policies: PolicyCheck
  readonly #env: Env
  readonly #unfencing: Unfencing
  readonly #fencedNodes: FencedNodes
  #wasApiReachable = true
  /** Which fenced nodes had a proof at the last review. */
  #proofs = ''

  constructor(env: Env, ports: CoordinatorPorts) {
    this.#env = env
    this.failovers = new Failovers(env, ports)
    this.#unfencing = new Unfencing(env, ports)
    this.#fencedNodes = new FencedNodes(env, this.failovers, this.#unfencing, () => this.review())
    this.rejoining = new Rejoining(env, ports.returnPolicy, this.#unfencing, () => this.failovers.epochs())
    this.confirmations = new ConfirmationRelay(env, ports.send)
    this.policies = new PolicyCheck(env)
    this.requests = new ClusterRequests({ ...env, reported: ports.reported, onUnfenceWritten: () => this.onRequestWritten() })
  }

  /** Whether this agent may start work now. */
  readonly isActive = (): boolean => this.#isElected() && isReliable(this.#env.state())

  /** Starts, stops and wakes failovers. Call it after each save and periodically, because silence also changes the coordinator. */
  review(): void {
    const { state, signal, metrics } = this.#env
    if (signal.aborted) return
    const { membership } = state().durable
    const isActive = this.isActive()
    metrics.coordinator.set(isActive ? 1 : 0)
    this.#noticeApi()
    this.#unfencing.review(isActive)
    this.rejoining.review(isActive)
    if (state().process.isApiReachable) this.policies.poll.runIfDue()
    this.confirmations.review()
    this.requests.review()
    for (const storage of this.failovers.storages) storage.review?.(isActive)
    if (!membership) return
    // A running failover continues during a save, because a restart would list the whole room again.
    const isElected = this.#isElected()
    const epochs = isElected ? this.failovers.epochs() : NO_EPOCHS
    this.failovers.stopExcept(epochs)
    if (!isElected) this.#fencedNodes.stop()
    if (!isActive) return
    this.#fencedNodes.review(membership)
    for (const epoch of epochs) this.failovers.ensureStarted(membership, epoch)
    this.#noticeProofs(membership)
  }

  /** Starts the new epoch's fence at once, and stops the failovers that it ends. */
  onLearned(membership: Membership, before: Membership | undefined, evidence?: FenceEvidence): void {
    this.failovers.onLearned(membership, evidence)
    if (hasLeftovers(membership, before)) this.#unfencing.expectLeftovers()
    this.review()
  }

  /** Handles a request that this agent has just written, without waiting for the next poll. */
  onRequestWritten(): void {
    if (!this.isActive()) return
    this.#fencedNodes.expectRequest()
    this.review()
  }

  #isElected(): boolean {
    const [state, nowMs] = [this.#env.state(), this.#env.nowMs()]
    return coordinator(state, nowMs) === state.self.node && hasPermit(state, nowMs)
  }

  /** An API server that returns may have been rolled back, so fences and un-fences are checked again. */
  #noticeApi(): void {
    const { isApiReachable } = this.#env.state().process
    if (!isApiReachable) this.failovers.onApiUnreachable()
    if (isApiReachable && !this.#wasApiReachable) {
      this.#unfencing.expectLeftovers()
      this.failovers.onApiReturned()
    }
    this.#wasApiReachable = isApiReachable
  }

  #noticeProofs(membership: Membership): void {
    const { state, nowMs } = this.#env
    const proofs = fencedNodes(membership)
      .map((node) => nodeProof(state(), node, nowMs()).isProved)
      .join()
    if (proofs !== this.#proofs) this.failovers.poke()
    this.#proofs = proofs
  }
}
