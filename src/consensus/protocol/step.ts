/** The protocol's one entry: state and one input give the next state and what to do (docs/protocol/README.md). Pure; shared by agent and simulator. */
import { doorStatements, isDoorOpen, onAccept, onPrepare } from './acceptor.ts'
import { mayRunWithoutAgent, onNodeRead } from './agentless.ts'
import { isSetupDue, reviewFormat, setupOf } from './agreement.ts'
import { isInformed } from './cold-start.ts'
import { hasConsented, isLeaving, statedKill, wantsFence } from './consent.ts'
import { contactOf, isCopied, isMember } from './contact.ts'
import { isOutnumbered, reviewOutage } from './cut-off.ts'
import { lacksVotes } from './fence-proposal.ts'
import { forcedStepsTo } from './forced.ts'
import type { Incarnation, NodeId, Room } from './ids.ts'
import { beforeStep, brokenInvariant } from './invariants.ts'
import { noteKill } from './last-acked.ts'
import { declareConflict, learn, noteInstalled, teach } from './learning.ts'
import { digestOf, isMovable, isSameAddresses, memberOf, type Membership, nodeVoter, type VoterKey, votesOf } from './membership.ts'
import type { Ack, Doors, Heartbeat, Message, Statement } from './messages.ts'
import { note, type Outbox, persisted, persistFailed, retryPersist, send } from './outbox.ts'
import type { Contact } from './process.ts'
import { addGrant } from './permit.ts'
import { onPower, onPowerInput, reviewPower } from './power.ts'
import { addDoors, saveConfirmedDeaths, wantsDoors } from './proof.ts'
import { proposeNext } from './proposal.ts'
import { advance, onAccepted, onPromise, onRefusal } from './proposer.ts'
import {
  breakDown,
  dropGrants,
  grantSelf,
  hasPermit,
  isAcked,
  isWithdrawingWhileFenced,
  onBound,
  reviewContainment,
  reviewMajority,
  stepBroken,
  withdraw,
} from './running.ts'
import { reviewTerms } from './self-reset.ts'
import { isBareSign, onBareSign, signalSlowSave } from './slow-saves.ts'
import { type Input, isInQuarantine, type State, type StepResult } from './state.ts'
import { hearWitnessVersion, onWitness, pollWitness, teachWitness } from './witness-view.ts'

/**
 * Takes one step. It changes the given state in place and returns it, because the simulator takes millions of steps.
 *
 * @param nowMs this node's monotonic clock, never less than at the step before.
 */
export function step(state: State, input: Input, nowMs: number): StepResult {
  if (state.process.broken) return { state, effects: stepBroken(state, input, nowMs) }
  const before = beforeStep(state, input)
  const out: Outbox = []
  take(state, out, input, nowMs)
  const broken = brokenInvariant(before, state, input, out, nowMs)
  // A step that breaks an invariant sends nothing.
  return { state, effects: broken ? breakDown(state, broken, nowMs) : out }
}

function take(state: State, out: Outbox, input: Input, nowMs: number): void {
  switch (input.kind) {
    case 'tick':
      return onTick(state, out, nowMs)
    case 'message':
      return onMessage(state, out, input.from, input.incarnation, input.message, nowMs)
    case 'witness':
      return onWitness(state, out, input.answer, nowMs)
    case 'persisted':
      persisted(state, out, input.version)
      noteInstalled(state, out, nowMs)
      break
    case 'persist-failed':
      persistFailed(state, input.reason)
      break
    case 'storage':
      return onStorage(state, input, nowMs)
    case 'node-read':
      return onNodeRead(contactOf(state, input.node), input, nowMs)
    case 'api':
      state.process.isApiReachable = input.isReachable
      break
    case 'copied':
      return onCopied(state, out, input.node, input.incarnation, nowMs)
    case 'room':
      state.self = { ...state.self, room: input.room }
      break
    case 'tainted':
      state.process.taintEpoch = input.epoch
      break
    case 'dropped':
      state.process.droppedAtMs = nowMs
      break
    case 'watchdog':
      state.process.watchdogMs = input.timeoutMs
      break
    case 'contained':
      return onContained(state, out, input, nowMs)
    case 'workloads':
      state.process.workloads = input.facts
      break
    case 'woke':
      dropGrants(state, nowMs)
      return onTick(state, out, nowMs)
    case 'bound':
      return onBound(state, out, input.lastFence, nowMs)
    case 'unfence':
    case 'confirm-dead':
    case 'suspend-fencing':
    case 'maintenance':
    case 'raise-format':
      return takeRequest(state, out, input, nowMs)
    case 'bmcs':
    case 'power-seen':
    case 'power-ordered':
    case 'power-clear':
      return onPowerInput(state, out, input, nowMs)
    case 'leaving':
      state.process.isLeaving = true
      state.process.isHostStopping = input.isHostStopping
      // On host shutdown, the proof may still need the watchdog (`reviewShutdown`).
      if (!wantsFence(state) || (hasConsented(state) && !input.isHostStopping)) withdraw(state)
      state.process.heartbeatAtMs = -Infinity
      onTick(state, out, nowMs)
      break
    case 'genesis':
      if (!state.durable.membership) learn(state, out, input.membership, nowMs)
      break
  }
}

function onStorage(state: State, input: Extract<Input, { kind: 'storage' }>, nowMs: number): void {
  for (const node of input.connected) contactOf(state, node).storageAtMs = nowMs
  state.process.isInSync = input.isInSync
  state.process.isRoomBehind = input.isRoomBehind === true
  state.process.mayDiverge = input.mayDiverge ?? true
  state.process.stalledBy = input.stalledBy ?? []
}

type RequestInput = Extract<Input, { readonly by: string }>

/** Records an operator request. */
function takeRequest(state: State, out: Outbox, input: RequestInput, nowMs: number): void {
  const { by } = input
  switch (input.kind) {
    case 'unfence':
      for (const node of input.nodes) state.requests.unfence.set(node, { by, requestedAtMs: nowMs })
      return
    case 'confirm-dead': {
      // Only for nodes that are fenced now. For a live node, it would wrongly count for the next fence.
      const fenced = input.nodes.filter((node) => state.epoch.fences.has(node))
      saveConfirmedDeaths(state, out, fenced, by)
      const mayForce = lacksVotes(state, nowMs)
      for (const node of input.nodes)
        if (!fenced.includes(node))
          state.requests.confirmedDead.set(node, { by, requestedAtMs: nowMs, mayForce, isRecovery: input.isRecovery === true })
      return
    }
    case 'suspend-fencing':
      state.requests.suspension = { isSuspended: input.isSuspended, by, requestedAtMs: nowMs }
      return
    case 'maintenance':
      for (const node of input.nodes) state.requests.maintenance.set(node, { isOn: input.isOn, by, requestedAtMs: nowMs })
      return
    case 'raise-format':
      state.requests.format = { by, requestedAtMs: nowMs }
  }
}

/**
 * A stalled agent could not pause anything, so it gets more time. The allowance is partial, so that an agent that stalls at every tick is
 * still reset.
 */
function allowForStall({ process, timings }: State, nowMs: number): void {
  const { containment, lastTickMs } = process
  const stoodStillMs = nowMs - Math.max(lastTickMs, containment.targetSinceMs) - timings.lateMs
  process.containment = { ...containment, targetSinceMs: containment.targetSinceMs + Math.max(0, stoodStillMs) }
}

function onTick(state: State, out: Outbox, nowMs: number): void {
  const elapsedMs = nowMs - state.process.lastTickMs
  if (elapsedMs > state.timings.lateMs) {
    state.process.awakeSinceMs = nowMs
    allowForStall(state, nowMs)
    note(out, 'late', `this agent was ${Math.round(elapsedMs)} ms late: it suspects no node for a while`)
  }
  state.process.lastTickMs = nowMs
  grantSelf(state)
  reviewMajority(state, nowMs)
  reviewOutage(state, elapsedMs, nowMs)
  reviewFormat(state, nowMs)
  reviewTerms(state, out, hasPermit(state, nowMs))
  noteInstalled(state, out, nowMs)
  reviewContainment(state, out, nowMs)
  if (nowMs - state.process.heartbeatAtMs >= state.timings.heartbeatMs) sendHeartbeats(state, out, nowMs)
  pollWitness(state, out, nowMs)
  teachWitness(state, out, nowMs)
  advance(state, out, nowMs)
  if (!state.process.isLeaving && !state.process.isHostStopping) proposeNext(state, out, nowMs)
  askDoors(state, out, nowMs)
  reviewPower(state, out, nowMs)
  retryPersist(state, out)
}

/** @param nowMs this node's clock */
export function statementOf(state: State, nowMs: number): Statement {
  const { membership, witnessSeen } = state.durable
  // A version from an earlier witness incarnation would make the new register look restored.
  const isPresent = witnessSeen !== undefined && witnessSeen.incarnation === membership?.witness?.incarnation
  return {
    bootId: state.self.bootId,
    watchdogMs: state.process.withdrawal ? undefined : state.process.watchdogMs,
    killedEpoch: statedKill(state),
    isInSync: state.process.isInSync,
    witnessVersion: isPresent ? witnessSeen.version : -1,
    isLeaving: isLeaving(state),
    isRestarting: state.process.isLeaving && !wantsFence(state),
    // A node that does not understand the epoch runs nothing, and is fenced like one without acks. So is an outnumbered one.
    isAcked: state.epoch.isUnderstood && isAcked(state, nowMs) && !(membership && isOutnumbered(state, membership, nowMs)),
    isApiReachable: state.process.isApiReachable,
    isDryRun: state.brakes.isDryRun,
    isInformed: isInformed(state, state.process.lastTickMs),
    ...(isInQuarantine(state) && { isInQuarantine: true }),
    graceMs: state.process.terms.graceMs,
  }
}

function sendHeartbeats(state: State, out: Outbox, nowMs: number): void {
  const { membership } = state.durable
  state.process.heartbeatAtMs = nowMs
  if (!membership) return
  signalSlowSave(state, out, nowMs)
  state.process.sequence += 1
  state.process.sentAtMs.set(state.process.sequence, nowMs)
  for (const sequence of state.process.sentAtMs.keys()) {
    if (sequence > state.process.sequence - 32) break
    state.process.sentAtMs.delete(sequence)
  }
  const heartbeat: Heartbeat = {
    kind: 'heartbeat',
    sequence: state.process.sequence,
    epoch: membership.epoch,
    digest: digestOf(membership),
    statement: statementOf(state, nowMs),
  }
  for (const { node } of membership.members) if (node !== state.self.node) send(state, out, node, heartbeat)
  if (isSetupDue(heartbeat.sequence)) {
    const setup = setupOf(state)
    for (const { node } of membership.members) if (node !== state.self.node) send(state, out, node, setup)
  }
  const { node: own, incarnation, room, addresses } = state.self
  const member = memberOf(membership, own)
  const isKnown = member?.incarnation === incarnation && isSameAddresses(member.addresses, addresses)
  if (isKnown && (member.room === room || !isMovable(member))) return
  for (const { node } of membership.members) if (node !== state.self.node) send(state, out, node, { kind: 'join', room, addresses })
}

/**
 * Every survivor asks: the coordinator to start workloads elsewhere, the others because only a proof unlocks their own replicas. A fenced
 * node asks only to learn whether the voters have heard it withdraw its watchdog.
 */
function askDoors(state: State, out: Outbox, nowMs: number): void {
  const { membership } = state.durable
  if (!membership || nowMs - state.process.doorsAskedAtMs < state.timings.heartbeatMs) return
  if (!(state.epoch.own?.standing === 'fenced' ? isWithdrawingWhileFenced(state) : wantsDoors(state))) return
  state.process.doorsAskedAtMs = nowMs
  for (const { node, standing } of membership.members)
    if (standing !== 'fenced') send(state, out, node, { kind: 'ask-doors', epoch: membership.epoch })
}

function onDoors(state: State, voter: VoterKey, { epoch, doors }: Doors, nowMs: number): void {
  const { membership } = state.durable
  if (!membership || epoch < membership.epoch) return
  if (!isWithdrawingWhileFenced(state)) return addDoors(state, voter, doors, nowMs)
  const isHeard = doors.some(({ node, watchdogMs }) => node === state.self.node && watchdogMs === undefined)
  if (isHeard && epoch === membership.epoch) state.process.withdrawal?.ackedBy.add(voter)
}

function onContained(state: State, out: Outbox, input: Extract<Input, { kind: 'contained' }>, nowMs: number): void {
  const { containment } = state.process
  if (containment.target === 'kill' && input.level === 'pause' && input.isVerified)
    state.process.containment = { ...containment, pausedAtMs: nowMs }
  if (input.level !== containment.target) return
  // After a late check or a newly started pod, the deadline starts again. The watchdog is not petted meanwhile.
  const { isUnmounting = false } = input
  const isLost = (containment.isVerified || (containment.isUnmounting && !isUnmounting)) && !input.isVerified
  const targetSinceMs = isLost ? nowMs : containment.targetSinceMs
  state.process.containment = { ...containment, level: input.level, isVerified: input.isVerified, isUnmounting, targetSinceMs }
  // The first review records a verified kill, and the second applies its consequences.
  reviewContainment(state, out, nowMs)
  reviewContainment(state, out, nowMs)
}

/** Neither agent is trusted any more. The node is suspected like one without acks, and must return as a new incarnation. */
function onCopied(state: State, out: Outbox, node: NodeId, incarnation: Incarnation, nowMs: number): void {
  const contact = contactOf(state, node)
  if (contact.copiedAs === incarnation) return
  contact.copiedAs = incarnation
  // Its last statement about its watchdog and its kill may have come from the copy.
  contact.statement = undefined
  contact.consentedSinceMs = Infinity
  contact.unackedSinceMs = Math.min(contact.unackedSinceMs, nowMs)
  note(out, 'copied', `two agents run as ${node}, on one state directory and a copy of it: neither is believed`, [node])
}

/** Another node's fence ends a consent, but the node runs nothing until it has consented again. */
function takeStatement({ durable }: State, contact: Contact, statement: Statement, nowMs: number): void {
  contact.statement = statement
  if (!statement.isLeaving) contact.consentedSinceMs = Infinity
  else if (statement.killedEpoch > (durable.membership?.epoch ?? Infinity))
    contact.consentedSinceMs = Math.min(contact.consentedSinceMs, nowMs)
}

function onMessage(state: State, out: Outbox, from: NodeId, incarnation: Incarnation, message: Message, nowMs: number): void {
  if (isCopied(state, from, incarnation)) return
  const contact = contactOf(state, from)
  if (isBareSign(message)) return onBareSign(state, contact, nowMs)
  if (from !== state.self.node) {
    if (contact.incarnation !== incarnation) {
      contact.incarnation = incarnation
      contact.epoch = -1
      contact.inSyncSinceMs = Infinity
      contact.unackedSinceMs = Infinity
    }
    if (message.kind !== 'consent' && message.kind !== 'setup') contact.heardAtMs = nowMs
  }
  switch (message.kind) {
    case 'heartbeat':
      return onHeartbeat(state, out, from, incarnation, message, nowMs)
    case 'ack':
      return onAck(state, out, from, incarnation, message, nowMs)
    case 'learn':
      return learn(state, out, message.membership, nowMs)
    case 'want': {
      const { membership } = state.durable
      if (membership && membership.epoch > message.epoch) send(state, out, from, { kind: 'learn', membership })
      return
    }
    case 'prepare':
      return onPrepare(state, out, from, message, nowMs)
    case 'promise':
      return onPromise(state, out, nodeVoter(from, incarnation), message, nowMs)
    case 'refusal':
      return onRefusal(state, out, from, message, nowMs)
    case 'accept':
      return onAccept(state, out, from, message, nowMs)
    case 'accepted':
      return onAccepted(state, out, nodeVoter(from, incarnation), message, nowMs)
    case 'ask-doors': {
      const { membership } = state.durable
      if (membership && state.epoch.isUnderstood && membership.epoch >= message.epoch)
        send(state, out, from, { kind: 'doors', epoch: membership.epoch, doors: doorStatements(state, nowMs) })
      return
    }
    case 'doors':
      return onDoors(state, nodeVoter(from, incarnation), message, nowMs)
    case 'consent':
      takeStatement(state, contact, message.statement, nowMs)
      return
    case 'setup':
      contact.setup = message
      contact.setupAtMs = nowMs
      return
    case 'power':
      return onPower(state, out, nodeVoter(from, incarnation), message, nowMs)
    case 'join':
      state.process.joins.set(from, { incarnation, room: message.room as Room, addresses: message.addresses, atMs: nowMs })
      return
  }
}

function onHeartbeat(state: State, out: Outbox, from: NodeId, incarnation: Incarnation, heartbeat: Heartbeat, nowMs: number): void {
  const contact = contactOf(state, from)
  if (mayRunWithoutAgent(contact)) contact.exitEndedAtMs = nowMs
  takeStatement(state, contact, heartbeat.statement, nowMs)
  noteKill(state, from, heartbeat.statement.killedEpoch, nowMs)
  contact.absence = undefined
  contact.epoch = heartbeat.epoch
  if (heartbeat.sequence === 1) contact.startedAtMs = nowMs
  if (!heartbeat.statement.isInSync) contact.inSyncSinceMs = Infinity
  else if (contact.inSyncSinceMs === Infinity) contact.inSyncSinceMs = nowMs
  if (heartbeat.statement.isAcked) contact.unackedSinceMs = Infinity
  else if (contact.unackedSinceMs === Infinity) contact.unackedSinceMs = nowMs
  const { membership } = state.durable
  if (!membership) return send(state, out, from, { kind: 'want', epoch: -1 as Heartbeat['epoch'] })
  if (forcedStepsTo(membership, heartbeat.epoch) <= 0) contact.unforcedAtMs = nowMs
  if (heartbeat.epoch > membership.epoch) return send(state, out, from, { kind: 'want', epoch: membership.epoch })
  if (heartbeat.epoch < membership.epoch) return teach(state, out, from, nowMs)
  // A state directory of another cluster may have the same epoch number. That is no reason to stop this one.
  if (heartbeat.digest !== digestOf(membership))
    return isMember(membership, from, incarnation) ? declareConflict(state, out, membership) : undefined
  // Only within one epoch, because another epoch may have another register.
  hearWitnessVersion(state, out, heartbeat.statement.witnessVersion, nowMs)
  contact.versionStatedAs.add(incarnation)
  noteInstalled(state, out, nowMs)
  if (!mayAck(state, membership, from, incarnation)) return
  contact.ackedAtMs = nowMs
  send(state, out, from, { kind: 'ack', sequence: heartbeat.sequence, epoch: membership.epoch, digest: heartbeat.digest })
}

/** Only voters ack. They ack only members in their present incarnation, and only while the door is open. */
function mayAck(state: State, membership: Membership, node: NodeId, incarnation: string): boolean {
  if (state.epoch.hasConflict || !state.epoch.isUnderstood || state.epoch.ownVoter === undefined) return false
  return isMember(membership, node, incarnation) && isDoorOpen(state, node)
}

function onAck(state: State, out: Outbox, from: NodeId, incarnation: Incarnation, ack: Ack, nowMs: number): void {
  const { membership } = state.durable
  const sentAtMs = state.process.sentAtMs.get(ack.sequence)
  if (!membership || sentAtMs === undefined || ack.epoch !== membership.epoch || ack.digest !== digestOf(membership)) return
  const voter = nodeVoter(from, incarnation)
  if (!votesOf(membership).has(voter)) return
  addGrant(state.epoch, voter, sentAtMs, state.timings.permitMs)
  if (ack.sequence >= state.process.terms.fromSequence) state.process.terms.ackedBy.add(voter)
  if (state.process.withdrawal && ack.sequence >= state.process.withdrawal.fromSequence) state.process.withdrawal.ackedBy.add(voter)
  if (state.process.containment.target === 'pause' || !state.process.hasHadPermit) reviewContainment(state, out, nowMs)
}
