/** The datastore's instance on this node: reads it, reports it to the other node, and acts on committed fences (docs/protocol/datastore.md). Adapter shell. */
import { type Action, type Instance, type InstanceReading, NotRunning } from '../instance.ts'
import { readinessStatement, watchForLostWal } from '../readiness.ts'
import { isStarting, securedUntilMs } from '../securing.ts'
import {
  countedOnUntilMs,
  isSecured,
  isNewest,
  type KeptDatastore,
  newMemory,
  takeoverStep,
  type TakeoverFacts,
  type TakeoverStep,
} from '../takeover.ts'
import { type LockedSince, lockedSince, datastoreStatement } from '../own-statement.ts'
import type { DatastoreStatement } from '../../evidence/datastore-statement.ts'
import type { Received } from '../../evidence/transport.ts'
import type { Log } from '../../observe/log.ts'
import type { Metrics } from '../../observe/metrics.ts'
import type { NodeId } from '../../protocol/ids.ts'
import { type Membership, memberOf } from '../../protocol/membership.ts'
import { nodeProof, stopsAtMs } from '../../protocol/proof.ts'
import { hasPermit, waitsForApiAlone } from '../../protocol/running.ts'
import { proofTimesOf, type State } from '../../protocol/state.ts'
import { type TakeoverReply, replyToApproval, replyToRelease } from './approval.ts'
import { type DatastoreStatus, datastoreStatus } from './datastore-status.ts'
import { createMemories, type DatastoreMemory, type OpenStore } from './kept-datastore.ts'
import { createVoting, type Voting } from './voting.ts'
import { afterStatement, answeredAtMs, isWithdrawn, noteSent, type OtherStatement, type Sent } from '../other-statement.ts'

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
/** A takeover needs five reads. The limit ends a loop that makes no progress. */
const MOST_LOOKS = 10
const IN_SYNC_MS = 10_000

interface Place extends DatastoreOptions {
  /** The last action that succeeded. */
  lastAction: Action | undefined
  /** The last statements to the other node. */
  readonly sent: Sent
}

interface Look {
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

const NOT_LOOKED: Look = {
  beganAtMs: -Infinity,
  reading: undefined,
  isDown: false,
  problem: 'it has not been read yet',
  statement: undefined,
  kept: newMemory(0),
}

/** Reads the instance, and sends the statement to the other node. */
function createLooking(place: Place): (membership: Membership, kept: KeptDatastore, heard: OtherStatement | undefined) => Promise<Look> {
  const { instance, other, nowMs, send, log, firstSequence } = place
  const self = place.state().self.node
  let since: LockedSince
  let sequence = firstSequence
  let weakness = ''
  const isSecuring = place.mayGiveUpMs > 0 && !place.isDryRun
  return async (membership, kept, heard) => {
    const beganAtMs = nowMs()
    const [answer] = await Promise.allSettled([instance.read()])
    const isFresh = nowMs() - beganAtMs <= FRESH_MS
    const reading = answer.status === 'fulfilled' && isFresh ? answer.value : undefined
    const problem = answer.status === 'rejected' ? messageOf(answer.reason) : isFresh ? '' : 'it took too long to answer'
    const pair = { membership, self, other, kept, lastAction: place.lastAction }
    since = reading && lockedSince(since, reading, pair)
    if (reading?.role === 'primary' && reading.weakness !== weakness) {
      weakness = reading.weakness
      if (weakness === '') log.info('datastore: the standby has every acknowledged write')
      else log.warn(`datastore: the standby may lack writes: ${weakness}`)
    }
    sequence += 1
    const statement = datastoreStatement(reading, since, { ...pair, sequence, isSecuring, heard })
    noteSent(place.sent, statement, nowMs())
    send(other, { ...statement, ...readinessStatement(reading, heard?.statement) })
    return { beganAtMs, reading, isDown: answer.status === 'rejected' && answer.reason instanceof NotRunning, problem, statement, kept }
  }
}

type Act = Extract<TakeoverStep, { readonly kind: 'act' }>

/** Performs the step if this node still may. @returns whether to read again immediately */
function createPerforming(place: Place) {
  const { instance, onPromotion, nowMs, state, log, metrics } = place
  const mustRebuild = watchForLostWal()
  let isPromoting = false
  const may = (isPermitNeeded: boolean, decidedOn: Membership): boolean => {
    const now = state()
    if (place.isDryRun || now.process.broken || now.durable.membership !== decidedOn) return false
    return !isPermitNeeded || hasPermit(now, nowMs()) || waitsForApiAlone(now, nowMs())
  }
  const perform = async ({ action, why, isPermitNeeded }: Act, decidedOn: Membership): Promise<boolean> => {
    if (!may(isPermitNeeded, decidedOn)) return false
    log.warn({ action }, `datastore: ${action}: ${why}`)
    try {
      // An action that fails may still have taken effect.
      place.lastAction = undefined
      isPromoting ||= action === 'promote'
      await instance.act(action, () => may(isPermitNeeded, decidedOn))
      place.lastAction = action
      metrics.datastoreActions.inc({ action, outcome: 'ok' })
      return true
    } catch (error) {
      metrics.datastoreActions.inc({ action, outcome: 'failed' })
      log.error({ error, action }, `datastore: ${action} failed and will be retried: ${messageOf(error)}`)
      return false
    }
  }
  return async (step: TakeoverStep, facts: TakeoverFacts, memory: DatastoreMemory): Promise<boolean> => {
    const decidedOn = facts.membership
    // A promotion may complete after the call for it has failed.
    if (isPromoting && facts.reading.role === 'primary') {
      isPromoting = false
      await onPromotion()
    }
    if (mustRebuild(facts) && may(false, decidedOn)) place.makeAnew()
    switch (step.kind) {
      case 'act':
        return perform(step, decidedOn)
      case 'settled':
        await memory.change({ settledFence: step.fence })
        log.info(`datastore: ${step.why}`)
        return true
      case 'released':
        await memory.change({ releasedFence: step.fence })
        log.warn({ fence: step.fence }, 'datastore: the local instance now accepts writes without a standby')
        return false
      case 'wait':
        if (step.mayBeMadeAnew === true && may(false, decidedOn)) place.makeAnew()
        break
      case 'none':
        break
    }
    return false
  }
}

const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))

export function runDatastore(options: DatastoreOptions): Datastore {
  const place: Place = { ...options, lastAction: undefined, sent: new Map() }
  const { other, nowMs, state, log, metrics } = options
  const look = createLooking(place)
  const perform = createPerforming(place)
  const memories = createMemories(options.openStore, log)
  /** The stored membership. Nothing is done for a fence that a crash could lose. */
  let { membership } = state().durable
  let heard: OtherStatement | undefined
  let last = NOT_LOOKED
  let facts: TakeoverFacts | undefined
  let step: TakeoverStep = { kind: 'none' }
  let followedAtMs = -Infinity
  let securedAtMs = -Infinity

  const isInSync = (): boolean => isVouchedFor(last, heard, state().self.node, nowMs())
  const voting = createVoting(
    () => membership && { membership, self: state().self.node, other, reading: last.reading, heard, kept: last.kept, nowMs: nowMs() },
  )

  const lookOnce = async (): Promise<boolean> => {
    if (!membership) return false
    const memory = await memories.open(membership.epoch)
    const decidedOn = membership
    last = await look(decidedOn, memory.current(), heard)
    const { reading, beganAtMs } = last
    showReading(metrics, reading, isInSync())
    if (last.isDown) securedAtMs = beganAtMs
    if (!reading) return false
    if (reading.isFollowing) followedAtMs = nowMs()
    facts = { ...nodesNow(state(), place, { followedAtMs, heard }, nowMs()), membership: decidedOn, reading, kept: memory.current() }
    if (isSecured(facts)) securedAtMs = beganAtMs
    // Without a permit, the other node may not have learned of this node's un-fence yet.
    if (hasPermit(state(), nowMs())) facts = await rememberNewest(facts, memory)
    const before = step
    step = takeoverStep(facts)
    metrics.datastoreWaiting.set(step.kind === 'wait' ? 1 : 0)
    if (step.kind === 'wait' && before.kind !== 'wait') log.error({ next: step.next }, step.reason)
    return perform(step, facts, memory)
  }
  const running = createRunning(lookOnce, log)
  const decision = (): Decision => ({ facts, step })

  return {
    onStatement: ({ from, incarnation, life, atMs }, statement) => {
      const isOther = from === other && membership && memberOf(membership, other)?.incarnation === incarnation
      if (isOther === true) heard = afterStatement(heard, statement, life, atMs)
    },
    review: () => {
      if (nowMs() - last.beganAtMs >= place.lookEveryMs) running.run()
    },
    onLearned: (learned) => {
      membership = learned
      running.run()
    },
    status: () => datastoreStatus(other, last, { isInSync: isInSync(), facts, step, voteWait: voting.wait() }),
    decision,
    voting,
    securedUntilMs: () => (place.mayGiveUpMs > 0 ? securedUntilMs(state(), { securedAtMs, lookEveryMs: place.lookEveryMs }) : Infinity),
    isHandedOver: () => last.reading?.role !== 'primary' || heard?.statement.role === 'primary',
    ...takeRequests(decision, voting, (change) => void memories.change(change).then(running.run, () => {})),
    stop: async () => running.stop().then(memories.close),
  }
}

/** An operator's decision is stored, and takes effect at the next read. */
function takeRequests(
  known: () => Decision,
  voting: Voting,
  remember: (change: Partial<KeptDatastore>) => void,
): Pick<Datastore, 'useDatastore' | 'releaseDatastore'> {
  return {
    useDatastore: (by) => {
      const { facts, step } = known()
      const reply = voting.excuse(by) ?? replyToApproval(step, facts, by)
      if (reply.isAccepted && reply.approvedFence !== undefined) remember({ approvedFence: reply.approvedFence })
      return reply
    },
    releaseDatastore: (isOn, by) => {
      const { facts } = known()
      const reply = replyToRelease(facts, isOn, by)
      if (reply.isAccepted && facts) remember({ releaseAskedIn: isOn ? facts.membership.epoch : -1 })
      return reply
    },
  }
}

/** Whether the primary's node reports that both instances have every acknowledged write. */
const isVouchedFor = ({ statement }: Look, heard: OtherStatement | undefined, self: NodeId, nowMs: number): boolean =>
  typeof statement?.vouchesFor === 'string' || (heard?.statement.vouchesFor === self && nowMs - heard.atMs < IN_SYNC_MS)

async function rememberNewest(facts: TakeoverFacts, memory: DatastoreMemory): Promise<TakeoverFacts> {
  const { epoch } = facts.membership
  if (!isNewest(facts) || facts.kept.newestEpoch >= epoch) return facts
  await memory.change({ newestEpoch: epoch })
  return { ...facts, kept: memory.current() }
}

function showReading(metrics: DatastoreMetrics, reading: InstanceReading | undefined, isInSync: boolean): void {
  metrics.datastorePrimary.set(reading?.role === 'primary' ? 1 : 0)
  metrics.datastoreInSync.set(isInSync ? 1 : 0)
}

/** The facts about the two nodes, apart from their instances. */
function nodesNow(
  state: State,
  { other, lastAction, mayGiveUpMs, sent }: Place,
  { followedAtMs, heard }: { readonly followedAtMs: number; readonly heard: OtherStatement | undefined },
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

interface Running {
  readonly run: () => void
  readonly stop: () => Promise<void>
}

/** Runs one read at a time. A request during a read causes another one. */
function createRunning(lookOnce: () => Promise<boolean>, log: Log): Running {
  let isRunning = false
  let isWanted = false
  const stopping = new AbortController()
  const runAll = async (): Promise<void> => {
    for (let looks = 0; looks < MOST_LOOKS && !stopping.signal.aborted; looks++) {
      isWanted = false
      const isMore = await lookOnce()
      if (!isMore && !isWanted) return
    }
  }
  return {
    run: () => {
      isWanted = true
      if (isRunning) return
      isRunning = true
      runAll()
        .catch((error: unknown) => log.error({ error }, 'datastore: the state could not be saved, so no action is taken'))
        .finally(() => {
          isRunning = false
        })
    },
    stop: async () => stopping.abort(),
  }
}
