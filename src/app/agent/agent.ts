/**
 * The agent: the protocol, and the parts that act on its decisions. It does no I/O of its own. `subsystems.ts` builds the real ports, and
 * the simulator builds simulated ones.
 */
import { isCopied } from '../../consensus/protocol/contact.ts'
import type { NodeId } from '../../consensus/protocol/ids.ts'
import type { Membership } from '../../consensus/protocol/membership.ts'
import type { Message, WitnessAnswer, WitnessRequest } from '../../consensus/protocol/messages.ts'
import type { Durable, Effect, NoteCode, State } from '../../consensus/protocol/state.ts'
import { isStorageMessage } from '../../consensus/wire/storage-report.ts'
import type { AgentMessage, Received } from '../../consensus/wire/transport.ts'
import type { Datastore } from '../../domain/datastore/runtime/run-datastore.ts'
import { waitsForInstanceNode } from '../../domain/datastore/runtime/voting.ts'
import { stalledBy } from '../../domain/drbd/site/evidence.ts'
import type { Storage, StorageOptions } from '../../domain/drbd/runtime/storage.ts'
import type { Env } from '../../domain/env.ts'
import type { FenceEvidence } from '../../domain/failover/fence/fence.ts'
import { PowerSwitches, type SwitchesOptions } from '../../domain/power/switches.ts'
import { ClusterCache } from '../../lib/kubernetes/cache.ts'
import { EventRecorder } from '../../lib/kubernetes/events.ts'
import { Coordinator, type CoordinatorPorts } from './fences/coordinator.ts'
import type { Guard, GuardPeers } from './guard/guard.ts'
import { keepPodsAway } from './guard/own-pods.ts'
import { Loop, type LoopPorts } from './loop.ts'

export const REVIEW_MS = 300

/** Each of these starts I/O, and reports the result later. */
export interface ProtocolPorts {
  /** Also delivers messages to this node itself. */
  readonly send: (to: NodeId, message: AgentMessage) => void
  /** @param onDone gets the reason of a failure */
  readonly persist: (durable: Durable, onDone: (failure?: string) => void) => void
  readonly askWitness: (request: WitnessRequest, onAnswer: (answer: WitnessAnswer) => void) => void
  /** Calls back only if every live pod is still bound to this node. Otherwise the protocol asks again. */
  readonly checkBound: (onBound: () => void) => void
}

/** Records what happens, and decides nothing. */
export interface Journal {
  readonly onMessage: (from: NodeId, message: Message) => void
  readonly onNote: (code: NoteCode, text: string, nodes: readonly NodeId[]) => void
  /** @returns the evidence for the Fence, if the epoch fences nodes */
  readonly onLearned: (membership: Membership, before: Membership | undefined) => FenceEvidence | undefined
  readonly onPowerOrder: SwitchesOptions['onOrder']
}

/** These say what happens to the workloads. The protocol does not know that a dry run leaves them alone. */
const OF_CONTAINMENT: readonly NoteCode[] = [
  'permit-lost',
  'permit-regained',
  'own-fence',
  'quarantine',
  'conflict',
  'invariant-broken',
  'not-understood',
]

const noteText = ({ code, text }: Extract<Effect, { kind: 'note' }>, isDryRun: boolean): string =>
  isDryRun && OF_CONTAINMENT.includes(code) ? `dry run, no workload is touched; if armed: ${text}` : text

export type StorageEvents = Pick<StorageOptions, 'onEvidence' | 'onChange' | 'onPausedVolumes'>

/** What the agent itself needs of a `Guard`. */
export type AgentGuard = Pick<Guard, 'contain' | 'limitPets' | 'reboot' | 'review' | 'pauseVolumeUsers'>

export interface Ports<G extends AgentGuard>
  extends ProtocolPorts,
    Omit<CoordinatorPorts, 'send' | 'storageFacts' | 'reported' | 'powerOn'> {
  readonly env: Omit<Env, 'state' | 'feed' | 'cluster' | 'events'>
  readonly first: State
  readonly step: LoopPorts['step']
  /** Executes the effects of one step in order. The simulator may stall or kill the process between two of them. */
  readonly eachEffect?: (effects: readonly Effect[], execute: (effect: Effect) => void) => void
  readonly journal: Journal
  /** The nodes that have an instance of the API server's datastore. */
  readonly instanceNodes: readonly string[]
  /** Undefined if this node has no instance. */
  readonly openDatastore: (env: Env) => Datastore | undefined
  readonly openStorage: (env: Env, events: StorageEvents) => Storage
  readonly openGuard: (env: Env, peers: GuardPeers) => G
}

export class Agent<G extends AgentGuard = Guard> {
  readonly env: Env
  readonly datastore: Datastore | undefined
  readonly storage: Storage
  readonly guard: G
  readonly bmcs: PowerSwitches
  readonly coordinator: Coordinator
  readonly #ports: Ports<G>

  constructor(ports: Ports<G>) {
    this.#ports = ports
    const { eachEffect = (effects, execute) => effects.forEach(execute) } = ports
    const executeOne = (effect: Effect): void => this.#execute(effect)
    const { state, feed } = new Loop(ports.first, { step: ports.step, execute: (effects) => eachEffect(effects, executeOne) })
    const events = new EventRecorder({ ...ports.env, reporter: state().self.node, isEnabled: ports.env.configuration.failover.events })
    this.env = { ...ports.env, state, feed, events, cluster: new ClusterCache(ports.env.client) }
    this.datastore = ports.openDatastore(this.env)
    this.storage = ports.openStorage(this.env, {
      onEvidence: (...evidence) => this.#onStorageEvidence(...evidence),
      onChange: () => this.coordinator.failovers.poke(),
      onPausedVolumes: () => this.guard.pauseVolumeUsers(),
    })
    const { drbd, distrustReplicas, pausedVolumes, facts, reported } = this.storage
    const elseSecuredUntilMs = (): number => this.datastore?.securedUntilMs() ?? Infinity
    this.guard = ports.openGuard(this.env, { drbd, distrustReplicas, pausedVolumes, elseSecuredUntilMs, reports: () => facts()?.reports })
    this.bmcs = new PowerSwitches({ ...this.env, plugins: ports.plugins, onOrder: ports.journal.onPowerOrder })
    const powerOn = async (nodes: readonly NodeId[]): Promise<void> => this.bmcs.powerOn(nodes)
    this.coordinator = new Coordinator(this.env, { ...ports, storageFacts: facts, reported, powerOn })
  }

  /** Call it every `TICK_MS`. */
  tick(): void {
    this.env.feed({ kind: 'tick' })
    this.guard.review()
  }

  /** Call it every `REVIEW_MS`. */
  review(): void {
    this.storage.review()
    this.datastore?.review()
    this.coordinator.review()
    this.bmcs.review()
  }

  /** Takes a verified message of a peer. */
  receive(received: Received): void {
    const { from, incarnation, message } = received
    if (isCopied(this.env.state(), from, incarnation)) return
    if (isStorageMessage(message)) this.storage.onReport(received, message)
    else if (message.kind === 'confirmations') this.coordinator.confirmations.onMessage(from, message)
    else if (message.kind === 'datastore') this.datastore?.onStatement(received, message)
    else {
      this.#ports.journal.onMessage(from, message)
      this.env.feed({ kind: 'message', from, incarnation, message })
    }
  }

  #execute(effect: Effect): void {
    const ports = this.#ports
    const { feed } = this.env
    switch (effect.kind) {
      case 'persist':
        return this.#persist(effect.durable, effect.version)
      case 'send':
        return ports.send(effect.to, effect.message)
      case 'witness':
        return ports.askWitness(effect.request, (answer) => feed({ kind: 'witness', answer }))
      case 'contain':
        if (effect.level === 'kill' && !this.env.configuration.isDryRun) void keepPodsAway(this.env)
        return this.guard.contain(effect.level)
      case 'reboot':
        return this.guard.reboot(effect.reason)
      case 'check-bound':
        return ports.checkBound(() => feed({ kind: 'bound', lastFence: effect.lastFence }))
      case 'switch-off':
      case 'look-power':
        return void this.bmcs.ask(effect).then((answer) => answer && feed(answer))
      case 'learned':
        return this.#onLearned(effect.membership, effect.before)
      case 'note':
        return ports.journal.onNote(effect.code, noteText(effect, this.env.configuration.isDryRun), effect.nodes ?? [])
    }
  }

  #persist(durable: Durable, version: number): void {
    // Others rely on this state as soon as it is saved, so the petting thread must know it by then.
    this.guard.limitPets()
    this.#ports.persist(durable, (failure) => {
      if (failure !== undefined) return this.env.feed({ kind: 'persist-failed', reason: failure })
      this.env.feed({ kind: 'persisted', version })
      // A fence that was learned during the save is executed now.
      this.coordinator.review()
    })
  }

  #onLearned(membership: Membership, before: Membership | undefined): void {
    const evidence = this.#ports.journal.onLearned(membership, before)
    this.datastore?.onLearned(membership)
    this.storage.onLearned(membership, before)
    this.coordinator.onLearned(membership, before, evidence)
  }

  /** This node is in sync only if both its volumes and its datastore instance are. */
  #onStorageEvidence(connected: readonly NodeId[], isCaughtUp: boolean, mayDiverge: boolean, isRoomBehind = false): void {
    const { state, feed, nowMs } = this.env
    const isInSync =
      isCaughtUp && this.datastore?.voteWait() === undefined && !waitsForInstanceNode(state(), this.#ports.instanceNodes, nowMs())
    feed({
      kind: 'storage',
      connected,
      isInSync,
      mayDiverge,
      ...(isRoomBehind && { isRoomBehind }),
      stalledBy: stalledBy(state(), this.storage.facts, nowMs()),
    })
  }
}
