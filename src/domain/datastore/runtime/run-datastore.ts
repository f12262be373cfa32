/** The datastore's instance on this node: reads it, reports it to the other node, and acts on committed fences (docs/protocol/datastore.md). Adapter shell. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { type Membership, memberOf } from '../../../consensus/protocol/membership.ts'
import { nodeProof, stopsAtMs } from '../../../consensus/protocol/proof.ts'
import { hasPermit, waitsForApiAlone } from '../../../consensus/protocol/running.ts'
import { proofTimesOf } from '../../../consensus/protocol/state.ts'
import type { DatastoreStatement } from '../../../consensus/wire/statements.ts'
import type { Received } from '../../../consensus/wire/transport.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import { messageOf } from '../../../lib/problem.ts'
import type { Env } from '../../env.ts'
import { type Action, type Instance, type InstanceReading, NotRunning } from '../instance.ts'
import {
  afterStatement,
  answeredAtMs,
  datastoreStatement,
  isWithdrawn,
  type LockedSince,
  lockedSince,
  LostWalDetector,
  noteSent,
  type OtherStatement,
  type ReadinessProblem,
  readinessProblems,
  readinessStatement,
  type Sent,
} from '../statements.ts'
import {
  countedOnUntilMs,
  isNewest,
  isReleaseAsked,
  isSecured,
  isStarting,
  type StoredDatastore,
  newMemory,
  securedUntilMs,
  type TakeoverFacts,
  takeoverStep,
  type TakeoverStep,
} from '../takeover.ts'
import { DatastoreMemory, type OpenStore } from './store.ts'
import { replyToApproval, replyToExcuse, replyToRelease, type TakeoverReply, type VoteFacts, voteWait } from './voting.ts'

type DatastoreMetrics = Pick<Metrics, 'datastoreActions' | 'datastoreWaiting' | 'datastorePrimary' | 'datastoreInSync'>

export interface DatastoreOptions extends Pick<Env, 'nowMs' | 'state' | 'log'> {
  readonly instance: Instance
  /** The node with the other instance. */
  readonly other: NodeId
  readonly lookEveryMs: number
  readonly mayGiveUpMs: number
  readonly isDryRun: boolean
  readonly openStore: OpenStore
  /** Called after this agent has promoted the instance. It never rejects. */
  readonly onPromotion: () => Promise<void>
  /** Starts to rebuild the instance as a standby, unless that is under way. */
  readonly rebuild: () => void
  readonly send: (to: NodeId, message: DatastoreStatement) => void
  readonly metrics: DatastoreMetrics
  /** Random, so that acknowledgements to an earlier agent process are not mistaken for current ones. */
  readonly firstSequence: number
}

interface Decision {
  readonly facts: TakeoverFacts | undefined
  readonly step: TakeoverStep
}

/** A slower answer may already be out of date. */
const FRESH_MS = 2_000
/** A takeover needs five rounds. The limit ends a loop that makes no progress. */
const MAX_ROUNDS = 10
const IN_SYNC_MS = 10_000

interface LastRead {
  readonly beganAtMs: number
  readonly reading: InstanceReading | undefined
  /** It is not running, so it has no clients. */
  readonly isDown: boolean
  readonly problem: string
  /** The statement that was sent for this read. */
  readonly statement: DatastoreStatement | undefined
  /** The stored state at the time of this read. */
  readonly stored: StoredDatastore
}

const NOT_READ: LastRead = {
  beganAtMs: -Infinity,
  reading: undefined,
  isDown: false,
  problem: 'it has not been read yet',
  statement: undefined,
  stored: newMemory(0),
}

export class Datastore {
  readonly #options: DatastoreOptions
  readonly #self: NodeId
  readonly #lostWal = new LostWalDetector()
  /** The last statements to the other node. */
  readonly #sent: Sent = new Map()
  readonly #stopping = new AbortController()
  /** The stored membership. Nothing is done for a fence that a crash could lose. */
  #membership: Membership | undefined
  #opening: Promise<DatastoreMemory> | undefined
  #excusedFence: number | undefined
  #heard: OtherStatement | undefined
  #last = NOT_READ
  #facts: TakeoverFacts | undefined
  #step: TakeoverStep = { kind: 'none' }
  /** The last action that succeeded. */
  #lastAction: Action | undefined
  #since: LockedSince
  #sequence: number
  #weakness = ''
  #followedAtMs = -Infinity
  #securedAtMs = -Infinity
  #isPromoting = false
  #isRunning = false
  #isRoundWanted = false

  constructor(options: DatastoreOptions) {
    this.#options = options
    this.#self = options.state().self.node
    this.#membership = options.state().durable.membership
    this.#sequence = options.firstSequence
  }

  onStatement({ from, incarnation, life, atMs }: Omit<Received, 'message'>, statement: DatastoreStatement): void {
    const isOther =
      from === this.#options.other && this.#membership && memberOf(this.#membership, this.#options.other)?.incarnation === incarnation
    if (isOther === true) this.#heard = afterStatement(this.#heard, statement, life, atMs)
  }

  /** Reads the instance if a read is due. */
  review(): void {
    if (this.#options.nowMs() - this.#last.beganAtMs >= this.#options.lookEveryMs) this.#run()
  }

  /** Reads the instance immediately. */
  onLearned(learned: Membership): void {
    this.#membership = learned
    this.#run()
  }

  status(): DatastoreStatus {
    const { facts, step } = this.decision()
    const { reading, problem } = this.#last
    const { role = 'unknown', isReleased = false, isClosed = false, otherTools = [] } = reading ?? {}
    const isInSync = this.#isInSync()
    const weakness = facts && isReleaseAsked(facts) ? (reading?.isWaiting === true ? TO_RELEASE : RELEASED) : (reading?.weakness ?? '')
    return {
      other: this.#options.other,
      role,
      problem: problem === '' ? null : problem,
      isInSync,
      weakness: isInSync || weakness === '' ? null : weakness,
      isReleased,
      isClosed,
      otherTools,
      waits: step.kind === 'wait' ? { reason: step.reason, next: step.next } : null,
      voteWait: this.voteWait() ?? null,
      ...(reading && facts && { unmet: readinessProblems(facts) }),
    }
  }

  /** The latest step, and the facts from which it followed. */
  decision(): Decision {
    return { facts: this.#facts, step: this.#step }
  }

  /** Why this node may not vote yet, or undefined. */
  voteWait(): string | undefined {
    const now = this.#voteFacts()
    return now && voteWait(now)
  }

  /** Until when the state of the instance allows a node without a permit to pet its watchdog. */
  securedUntilMs(): number {
    const { mayGiveUpMs, state, lookEveryMs } = this.#options
    return mayGiveUpMs > 0 ? securedUntilMs(state(), { securedAtMs: this.#securedAtMs, lookEveryMs }) : Infinity
  }

  /** For a node that consented to its fence: whether its instance is no longer needed. */
  isHandedOver(): boolean {
    return this.#last.reading?.role !== 'primary' || this.#heard?.statement.role === 'primary'
  }

  /** An operator accepts the loss of writes for the current fence. */
  useDatastore(by: string): TakeoverReply {
    const reply = this.#excuseVote(by) ?? replyToApproval(this.#step, this.#facts, by)
    if (reply.isAccepted && reply.approvedFence !== undefined) void this.#remember({ approvedFence: reply.approvedFence })
    return reply
  }

  /** Allows or forbids writes without the other instance. */
  releaseDatastore(isOn: boolean, by: string): TakeoverReply {
    const reply = replyToRelease(this.#facts, isOn, by)
    if (reply.isAccepted && this.#facts) void this.#remember({ releaseAskedIn: isOn ? this.#facts.membership.epoch : -1 })
    return reply
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    await (await this.#opening)?.close()
  }

  /** Whether the primary's node reports that both instances have every acknowledged write. */
  #isInSync(): boolean {
    if (typeof this.#last.statement?.vouchesFor === 'string') return true
    return this.#heard?.statement.vouchesFor === this.#self && this.#options.nowMs() - this.#heard.atMs < IN_SYNC_MS
  }

  #voteFacts(): VoteFacts | undefined {
    return (
      this.#membership && {
        membership: this.#membership,
        self: this.#self,
        other: this.#options.other,
        reading: this.#last.reading,
        heard: this.#heard,
        stored: this.#last.stored,
        excusedFence: this.#excusedFence,
        nowMs: this.#options.nowMs(),
      }
    )
  }

  #excuseVote(by: string): TakeoverReply | undefined {
    const now = this.#voteFacts()
    const reply = now && replyToExcuse(now, by)
    if (now && reply?.isAccepted === true) this.#excusedFence = memberOf(now.membership, this.#self)?.lastFence
    return reply
  }

  /** Opens the store once. After a failure, the next call tries again. */
  async #openMemory(epoch: number): Promise<DatastoreMemory> {
    this.#opening ??= this.#options.openStore().then((store) => new DatastoreMemory(store, epoch, this.#options.log))
    try {
      return await this.#opening
    } catch (error) {
      this.#opening = undefined
      throw error
    }
  }

  /** Reads the instance, and sends a statement about it to the other node. */
  async #read(decidedOn: Membership, stored: StoredDatastore): Promise<LastRead> {
    const { nowMs, instance, other, log, mayGiveUpMs, isDryRun, send } = this.#options
    // The statement may only answer what was heard before the read began.
    const answered = this.#heard
    const beganAtMs = nowMs()
    const [answer] = await Promise.allSettled([instance.read()])
    const isFresh = nowMs() - beganAtMs <= FRESH_MS
    const reading = answer.status === 'fulfilled' && isFresh ? answer.value : undefined
    const problem = answer.status === 'rejected' ? messageOf(answer.reason) : isFresh ? '' : 'it took too long to answer'
    const pair = { membership: decidedOn, self: this.#self, other, stored, lastAction: this.#lastAction }
    this.#since = reading && lockedSince(this.#since, reading, pair)
    if (reading?.role === 'primary' && reading.weakness !== this.#weakness) {
      this.#weakness = reading.weakness
      if (this.#weakness === '') log.info('datastore: the standby has every acknowledged write')
      else log.warn(`datastore: the standby may lack writes: ${this.#weakness}`)
    }
    this.#sequence += 1
    const statement = datastoreStatement(reading, this.#since, {
      ...pair,
      sequence: this.#sequence,
      isSecuring: mayGiveUpMs > 0 && !isDryRun,
      heard: answered,
    })
    noteSent(this.#sent, statement, nowMs())
    send(other, { ...statement, ...readinessStatement(reading, answered?.statement) })
    return { beganAtMs, reading, isDown: answer.status === 'rejected' && answer.reason instanceof NotRunning, problem, statement, stored }
  }

  #mayAct(isPermitNeeded: boolean, decidedOn: Membership): boolean {
    const { state, isDryRun, nowMs } = this.#options
    const now = state()
    if (isDryRun || now.process.broken || now.durable.membership !== decidedOn) return false
    return !isPermitNeeded || hasPermit(now, nowMs()) || waitsForApiAlone(now, nowMs())
  }

  /** @returns whether the action succeeded */
  async #act({ action, why, isPermitNeeded }: Extract<TakeoverStep, { kind: 'act' }>, decidedOn: Membership): Promise<boolean> {
    const { log, instance, metrics } = this.#options
    if (!this.#mayAct(isPermitNeeded, decidedOn)) return false
    log.warn({ action }, `datastore: ${action}: ${why}`)
    try {
      // An action that fails may still have taken effect.
      this.#lastAction = undefined
      this.#isPromoting ||= action === 'promote'
      await instance.act(action, () => this.#mayAct(isPermitNeeded, decidedOn))
      this.#lastAction = action
      metrics.datastoreActions.inc({ action, outcome: 'ok' })
      return true
    } catch (error) {
      metrics.datastoreActions.inc({ action, outcome: 'failed' })
      log.error({ error, action }, `datastore: ${action} failed and will be retried: ${messageOf(error)}`)
      return false
    }
  }

  /** Reads, plans and performs one step. @returns whether another round must follow immediately */
  async #round(): Promise<boolean> {
    const { metrics, nowMs, state, log, onPromotion, rebuild } = this.#options
    if (!this.#membership) return false
    const memory = await this.#openMemory(this.#membership.epoch)
    const decidedOn = this.#membership
    this.#last = await this.#read(decidedOn, memory.current())
    const { reading, beganAtMs } = this.#last
    metrics.datastorePrimary.set(reading?.role === 'primary' ? 1 : 0)
    metrics.datastoreInSync.set(this.#isInSync() ? 1 : 0)
    if (this.#last.isDown) this.#securedAtMs = beganAtMs
    if (!reading) return false
    if (reading.isFollowing) this.#followedAtMs = nowMs()
    this.#facts = { ...this.#nodeFacts(), membership: decidedOn, reading, stored: memory.current() }
    if (isSecured(this.#facts)) this.#securedAtMs = beganAtMs
    // Without a permit, the other node may not have learned of this node's un-fence yet.
    if (hasPermit(state(), nowMs())) this.#facts = await rememberNewest(this.#facts, memory)
    const before = this.#step
    const step = takeoverStep(this.#facts)
    this.#step = step
    metrics.datastoreWaiting.set(step.kind === 'wait' ? 1 : 0)
    if (step.kind === 'wait' && before.kind !== 'wait') log.error({ next: step.next }, step.reason)

    // A promotion may complete after the call for it has failed.
    if (this.#isPromoting && reading.role === 'primary') {
      this.#isPromoting = false
      await onPromotion()
    }
    if (this.#lostWal.mustRebuild(this.#facts) && this.#mayAct(false, decidedOn)) rebuild()
    if (step.kind === 'act') return this.#act(step, decidedOn)
    if (step.kind === 'settled') {
      await memory.change({ settledFence: step.fence })
      log.info(`datastore: ${step.why}`)
      return true
    }
    if (step.kind === 'released') {
      await memory.change({ releasedFence: step.fence })
      log.warn({ fence: step.fence }, 'datastore: the local instance now accepts writes without a standby')
    }
    if (step.kind === 'wait' && step.mayRebuild === true && this.#mayAct(false, decidedOn)) rebuild()
    return false
  }

  /** The facts about the two nodes, apart from their instances. */
  #nodeFacts(): Omit<TakeoverFacts, 'membership' | 'reading' | 'stored'> {
    const { other, mayGiveUpMs } = this.#options
    const state = this.#options.state()
    const nowMs = this.#options.nowMs()
    const proof = nodeProof(state, other, nowMs)
    const heardAtMs = state.process.contacts.get(other)?.heardAtMs ?? -Infinity
    // A node that is known to have killed its workloads may still run its datastore.
    return {
      self: state.self.node,
      other,
      lastAction: this.#lastAction,
      otherAliveAtMs: Math.max(heardAtMs, this.#followedAtMs),
      isOtherOff: proof.isProved && proof.kind === 'human',
      isContained: state.process.containment.target !== 'none' && !waitsForApiAlone(state, nowMs),
      isStarting: isStarting(state.process, nowMs),
      heard: this.#heard,
      mayGiveUpMs,
      answeredAtMs: answeredAtMs(this.#sent, this.#heard),
      isWithdrawn: isWithdrawn(this.#sent, this.#heard),
      otherStopsAtMs: stopsAtMs(state, other, countedOnUntilMs(this.#heard, proofTimesOf(state).clockRateError)),
      nowMs,
    }
  }

  async #runRounds(): Promise<void> {
    for (let rounds = 0; rounds < MAX_ROUNDS && !this.#stopping.signal.aborted; rounds++) {
      this.#isRoundWanted = false
      if (!(await this.#round()) && !this.#isRoundWanted) return
    }
  }

  /** Rounds never overlap. A call during a round causes another one. */
  #run(): void {
    this.#isRoundWanted = true
    if (this.#isRunning) return
    this.#isRunning = true
    this.#runRounds()
      .catch((error: unknown) => this.#options.log.error({ error }, 'datastore: the state could not be saved, so no action is taken'))
      .finally(() => (this.#isRunning = false))
  }

  /** An operator's decision is stored, and takes effect in the next round. */
  async #remember(change: Partial<StoredDatastore>): Promise<void> {
    try {
      await (await this.#opening)?.change(change)
    } catch {
      return
    }
    this.#run()
  }
}

async function rememberNewest(facts: TakeoverFacts, memory: DatastoreMemory): Promise<TakeoverFacts> {
  const { epoch } = facts.membership
  if (!isNewest(facts) || facts.stored.newestEpoch >= epoch) return facts
  await memory.change({ newestEpoch: epoch })
  return { ...facts, stored: memory.current() }
}

/** The status of the local datastore instance. */
export interface DatastoreStatus {
  /** The node with the other instance. */
  readonly other: string
  readonly role: 'primary' | 'standby' | 'unknown'
  /** Why the local instance cannot be read, or null. */
  readonly problem: string | null
  /** Both instances have every acknowledged write, as the primary's node says. */
  readonly isInSync: boolean
  /** Why they are not in sync. Null if they are, or if only the other node knows. */
  readonly weakness: string | null
  /** It acknowledges writes without the other instance. */
  readonly isReleased: boolean
  readonly isClosed: boolean
  /** Other programs that promote here. */
  readonly otherTools: readonly string[]
  /** What the takeover waits for, or null. */
  readonly waits: { readonly reason: string; readonly next: string } | null
  /** Why the datastore delays this node's vote, or null. */
  readonly voteWait: string | null
  /** The preconditions of a takeover that either instance does not meet. Absent while the instance here cannot be read. */
  readonly unmet?: readonly ReadinessProblem[]
}

const RELEASED = 'an operator has allowed writes without the standby. To end that: roomfence end-release-datastore --by NAME'
const TO_RELEASE = 'an operator has allowed writes without the standby, which takes effect when the other node has been told'
