/** The datastore's instance on this node: reads it, reports it to the other node, and acts on committed fences (docs/protocol/datastore.md). Adapter shell. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { type Membership, memberOf } from '../../../consensus/protocol/membership.ts'
import { nodeProof, stopsAtMs } from '../../../consensus/protocol/proof.ts'
import { hasPermit, waitsForApiAlone } from '../../../consensus/protocol/running.ts'
import { proofTimesOf, type State } from '../../../consensus/protocol/state.ts'
import type { DatastoreStatement } from '../../../consensus/wire/statements.ts'
import type { Received } from '../../../consensus/wire/transport.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import { messageOf } from '../../../lib/problem.ts'
import { type Action, type Instance, type InstanceReading, NotRunning } from '../instance.ts'
import {
  afterStatement,
  answeredAtMs,
  datastoreStatement,
  isWithdrawn,
  type LockedSince,
  lockedSince,
  noteSent,
  type OtherStatement,
  type ReadinessProblem,
  readinessProblems,
  readinessStatement,
  type Sent,
  watchForLostWal,
} from '../statements.ts'
import {
  countedOnUntilMs,
  isNewest,
  isReleaseAsked,
  isSecured,
  isStarting,
  type KeptDatastore,
  newMemory,
  securedUntilMs,
  type TakeoverFacts,
  takeoverStep,
  type TakeoverStep,
} from '../takeover.ts'
import { createMemories, type DatastoreMemory, type OpenStore } from './store.ts'
import { createVoting, replyToApproval, replyToRelease, type TakeoverReply, type Voting } from './voting.ts'

type DatastoreMetrics = Pick<Metrics, 'datastoreActions' | 'datastoreWaiting' | 'datastorePrimary' | 'datastoreInSync'>

export interface DatastoreOptions {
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
  readonly makeAnew: () => void
  readonly nowMs: () => number
  readonly state: () => State
  readonly send: (to: NodeId, message: DatastoreStatement) => void
  readonly log: Log
  readonly metrics: DatastoreMetrics
  /** Random, so that acknowledgements to an earlier agent process are not mistaken for current ones. */
  readonly firstSequence: number
}

interface Decision {
  readonly facts: TakeoverFacts | undefined
  readonly step: TakeoverStep
}

export interface Datastore {
  readonly onStatement: (received: Omit<Received, 'message'>, statement: DatastoreStatement) => void
  /** Reads the instance if a read is due. */
  readonly review: () => void
  /** Reads the instance immediately. */
  readonly onLearned: (membership: Membership) => void
  readonly status: () => DatastoreStatus
  /** The latest step, and the facts from which it followed. */
  readonly decision: () => Decision
  /** For a node that consented to its fence: whether its instance is no longer needed. */
  readonly isHandedOver: () => boolean
  /** Until when the state of the instance allows a node without a permit to pet its watchdog. */
  readonly securedUntilMs: () => number
  /** An operator accepts the loss of writes for the current fence. */
  readonly useDatastore: (by: string) => TakeoverReply
  /** Allows or forbids writes without the other instance. */
  readonly releaseDatastore: (isOn: boolean, by: string) => TakeoverReply
  readonly voting: Pick<Voting, 'wait'>
  readonly stop: () => Promise<void>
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
  readonly kept: KeptDatastore
}

const NOT_READ: LastRead = {
  beganAtMs: -Infinity,
  reading: undefined,
  isDown: false,
  problem: 'it has not been read yet',
  statement: undefined,
  kept: newMemory(0),
}

export function runDatastore(options: DatastoreOptions): Datastore {
  const { instance, other, lookEveryMs, mayGiveUpMs, isDryRun, nowMs, state, log, metrics } = options
  const self = state().self.node
  const memories = createMemories(options.openStore, log)
  const mustRebuild = watchForLostWal()
  /** The last statements to the other node. */
  const sent: Sent = new Map()
  const stopping = new AbortController()
  /** The stored membership. Nothing is done for a fence that a crash could lose. */
  let { membership } = state().durable
  let heard: OtherStatement | undefined
  let last = NOT_READ
  let facts: TakeoverFacts | undefined
  let step: TakeoverStep = { kind: 'none' }
  /** The last action that succeeded. */
  let lastAction: Action | undefined
  let since: LockedSince
  let sequence = options.firstSequence
  let weakness = ''
  let followedAtMs = -Infinity
  let securedAtMs = -Infinity
  let isPromoting = false
  let isRunning = false
  let isRoundWanted = false

  const isInSync = (): boolean => isVouchedFor(last, heard, self, nowMs())
  const voting = createVoting(
    () => membership && { membership, self, other, reading: last.reading, heard, kept: last.kept, nowMs: nowMs() },
  )

  /** Reads the instance, and sends a statement about it to the other node. */
  const read = async (decidedOn: Membership, kept: KeptDatastore): Promise<LastRead> => {
    // The statement may only answer what was heard before the read began.
    const answered = heard
    const beganAtMs = nowMs()
    const [answer] = await Promise.allSettled([instance.read()])
    const isFresh = nowMs() - beganAtMs <= FRESH_MS
    const reading = answer.status === 'fulfilled' && isFresh ? answer.value : undefined
    const problem = answer.status === 'rejected' ? messageOf(answer.reason) : isFresh ? '' : 'it took too long to answer'
    const pair = { membership: decidedOn, self, other, kept, lastAction }
    since = reading && lockedSince(since, reading, pair)
    if (reading?.role === 'primary' && reading.weakness !== weakness) {
      weakness = reading.weakness
      if (weakness === '') log.info('datastore: the standby has every acknowledged write')
      else log.warn(`datastore: the standby may lack writes: ${weakness}`)
    }
    sequence += 1
    const statement = datastoreStatement(reading, since, { ...pair, sequence, isSecuring: mayGiveUpMs > 0 && !isDryRun, heard: answered })
    noteSent(sent, statement, nowMs())
    options.send(other, { ...statement, ...readinessStatement(reading, answered?.statement) })
    return { beganAtMs, reading, isDown: answer.status === 'rejected' && answer.reason instanceof NotRunning, problem, statement, kept }
  }

  const mayAct = (isPermitNeeded: boolean, decidedOn: Membership): boolean => {
    const now = state()
    if (isDryRun || now.process.broken || now.durable.membership !== decidedOn) return false
    return !isPermitNeeded || hasPermit(now, nowMs()) || waitsForApiAlone(now, nowMs())
  }

  /** @returns whether the action succeeded */
  const act = async ({ action, why, isPermitNeeded }: Extract<TakeoverStep, { kind: 'act' }>, decidedOn: Membership): Promise<boolean> => {
    if (!mayAct(isPermitNeeded, decidedOn)) return false
    log.warn({ action }, `datastore: ${action}: ${why}`)
    try {
      // An action that fails may still have taken effect.
      lastAction = undefined
      isPromoting ||= action === 'promote'
      await instance.act(action, () => mayAct(isPermitNeeded, decidedOn))
      lastAction = action
      metrics.datastoreActions.inc({ action, outcome: 'ok' })
      return true
    } catch (error) {
      metrics.datastoreActions.inc({ action, outcome: 'failed' })
      log.error({ error, action }, `datastore: ${action} failed and will be retried: ${messageOf(error)}`)
      return false
    }
  }

  /** Reads, plans and performs one step. @returns whether another round must follow immediately */
  const round = async (): Promise<boolean> => {
    if (!membership) return false
    const memory = await memories.open(membership.epoch)
    const decidedOn = membership
    last = await read(decidedOn, memory.current())
    const { reading, beganAtMs } = last
    metrics.datastorePrimary.set(reading?.role === 'primary' ? 1 : 0)
    metrics.datastoreInSync.set(isInSync() ? 1 : 0)
    if (last.isDown) securedAtMs = beganAtMs
    if (!reading) return false
    if (reading.isFollowing) followedAtMs = nowMs()
    const nodes = nodesNow(state(), { other, lastAction, mayGiveUpMs, sent, followedAtMs, heard }, nowMs())
    facts = { ...nodes, membership: decidedOn, reading, kept: memory.current() }
    if (isSecured(facts)) securedAtMs = beganAtMs
    // Without a permit, the other node may not have learned of this node's un-fence yet.
    if (hasPermit(state(), nowMs())) facts = await rememberNewest(facts, memory)
    const before = step
    step = takeoverStep(facts)
    metrics.datastoreWaiting.set(step.kind === 'wait' ? 1 : 0)
    if (step.kind === 'wait' && before.kind !== 'wait') log.error({ next: step.next }, step.reason)

    // A promotion may complete after the call for it has failed.
    if (isPromoting && reading.role === 'primary') {
      isPromoting = false
      await options.onPromotion()
    }
    if (mustRebuild(facts) && mayAct(false, decidedOn)) options.makeAnew()
    if (step.kind === 'act') return act(step, decidedOn)
    if (step.kind === 'settled') {
      await memory.change({ settledFence: step.fence })
      log.info(`datastore: ${step.why}`)
      return true
    }
    if (step.kind === 'released') {
      await memory.change({ releasedFence: step.fence })
      log.warn({ fence: step.fence }, 'datastore: the local instance now accepts writes without a standby')
    }
    if (step.kind === 'wait' && step.mayBeMadeAnew === true && mayAct(false, decidedOn)) options.makeAnew()
    return false
  }

  const runRounds = async (): Promise<void> => {
    for (let rounds = 0; rounds < MAX_ROUNDS && !stopping.signal.aborted; rounds++) {
      isRoundWanted = false
      if (!(await round()) && !isRoundWanted) return
    }
  }
  /** Rounds never overlap. A call during a round causes another one. */
  const run = (): void => {
    isRoundWanted = true
    if (isRunning) return
    isRunning = true
    runRounds()
      .catch((error: unknown) => log.error({ error }, 'datastore: the state could not be saved, so no action is taken'))
      .finally(() => (isRunning = false))
  }
  /** An operator's decision is stored, and takes effect in the next round. */
  const remember = (change: Partial<KeptDatastore>): void => void memories.change(change).then(run, () => {})

  return {
    onStatement: ({ from, incarnation, life, atMs }, statement) => {
      const isOther = from === other && membership && memberOf(membership, other)?.incarnation === incarnation
      if (isOther === true) heard = afterStatement(heard, statement, life, atMs)
    },
    review: () => {
      if (nowMs() - last.beganAtMs >= lookEveryMs) run()
    },
    onLearned: (learned) => {
      membership = learned
      run()
    },
    status: () => datastoreStatus(other, last, { isInSync: isInSync(), facts, step, voteWait: voting.wait() }),
    decision: () => ({ facts, step }),
    voting,
    securedUntilMs: () => (mayGiveUpMs > 0 ? securedUntilMs(state(), { securedAtMs, lookEveryMs }) : Infinity),
    isHandedOver: () => last.reading?.role !== 'primary' || heard?.statement.role === 'primary',
    useDatastore: (by) => {
      const reply = voting.excuse(by) ?? replyToApproval(step, facts, by)
      if (reply.isAccepted && reply.approvedFence !== undefined) remember({ approvedFence: reply.approvedFence })
      return reply
    },
    releaseDatastore: (isOn, by) => {
      const reply = replyToRelease(facts, isOn, by)
      if (reply.isAccepted && facts) remember({ releaseAskedIn: isOn ? facts.membership.epoch : -1 })
      return reply
    },
    stop: async () => {
      stopping.abort()
      await memories.close()
    },
  }
}

/** Whether the primary's node reports that both instances have every acknowledged write. */
const isVouchedFor = ({ statement }: LastRead, heard: OtherStatement | undefined, self: NodeId, nowMs: number): boolean =>
  typeof statement?.vouchesFor === 'string' || (heard?.statement.vouchesFor === self && nowMs - heard.atMs < IN_SYNC_MS)

async function rememberNewest(facts: TakeoverFacts, memory: DatastoreMemory): Promise<TakeoverFacts> {
  const { epoch } = facts.membership
  if (!isNewest(facts) || facts.kept.newestEpoch >= epoch) return facts
  await memory.change({ newestEpoch: epoch })
  return { ...facts, kept: memory.current() }
}

/** The facts about the two nodes, apart from their instances. */
function nodesNow(
  state: State,
  {
    other,
    lastAction,
    mayGiveUpMs,
    sent,
    followedAtMs,
    heard,
  }: Pick<TakeoverFacts, 'other' | 'lastAction' | 'mayGiveUpMs' | 'heard'> & { readonly sent: Sent; readonly followedAtMs: number },
  nowMs: number,
): Omit<TakeoverFacts, 'membership' | 'reading' | 'kept'> {
  const proof = nodeProof(state, other, nowMs)
  const heardAtMs = state.process.contacts.get(other)?.heardAtMs ?? -Infinity
  // A node that is known to have killed its workloads may still run its datastore.
  return {
    self: state.self.node,
    other,
    lastAction,
    otherAliveAtMs: Math.max(heardAtMs, followedAtMs),
    isOtherOff: proof.isProved && proof.kind === 'human',
    isContained: state.process.containment.target !== 'none' && !waitsForApiAlone(state, nowMs),
    isStarting: isStarting(state.process, nowMs),
    heard,
    mayGiveUpMs,
    answeredAtMs: answeredAtMs(sent, heard),
    isWithdrawn: isWithdrawn(sent, heard),
    otherStopsAtMs: stopsAtMs(state, other, countedOnUntilMs(heard, proofTimesOf(state).clockRateError)),
    nowMs,
  }
}

// The status of the local datastore instance. Pure.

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

interface Findings {
  readonly isInSync: boolean
  readonly facts: TakeoverFacts | undefined
  readonly step: TakeoverStep
  readonly voteWait: string | undefined
}

function datastoreStatus(
  other: string,
  { reading, problem }: { readonly reading: InstanceReading | undefined; readonly problem: string },
  { isInSync, facts, step, voteWait }: Findings,
): DatastoreStatus {
  const { role = 'unknown', isReleased = false, isClosed = false, otherTools = [] } = reading ?? {}
  const weakness = facts && isReleaseAsked(facts) ? (reading?.isWaiting === true ? TO_RELEASE : RELEASED) : (reading?.weakness ?? '')
  return {
    other,
    role,
    problem: problem === '' ? null : problem,
    isInSync,
    weakness: isInSync || weakness === '' ? null : weakness,
    isReleased,
    isClosed,
    otherTools,
    waits: step.kind === 'wait' ? { reason: step.reason, next: step.next } : null,
    voteWait: voteWait ?? null,
    ...(reading && facts && { unmet: readinessProblems(facts) }),
  }
}
