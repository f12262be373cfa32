/**
 * Mutations of the decision code, each a rule of the protocol taken out, that ordinary hostile schedules catch: no schedule was written for them.
 * A rule that has two guards in the code loses both.
 */
import { type Edit, edit } from '../support/mutation.ts'
import type { Mutation } from './mutant.ts'
import { mutationsOfDeeds } from './execution-mutations.ts'

/** A node that was un-fenced runs with its first acks. */
export const noWaitAfterUnfence: readonly Edit[] = [
  edit(
    'consensus/protocol/state.ts#isInQuarantine',
    'member.lastFence > 0 && member.lastFence > state.durable.freedEpoch',
    'member.lastFence < 0',
  ),
]

export const mutations: readonly Mutation[] = [
  ...mutationsOfDeeds,
  {
    name: 'promises and accepted values are forgotten on restart',
    edits: [
      edit(
        'consensus/protocol/state.ts#start',
        'durable: durable ??',
        'durable: (durable && { ...durable, promised: undefined, accepted: undefined }) ??',
      ),
    ],
    caughtBy: 'P2 single survivor',
    firstSeed: 249,
  },
  {
    name: 'values accepted under lower ballots are ignored',
    edits: [edit('consensus/protocol/proposer.ts#onPromise', 'adopt(attempt, message.accepted.ballot, message.accepted.membership)', '')],
    caughtBy: 'P2 single survivor',
    firstSeed: 90,
  },
  {
    name: 'equal votes have no tie-break',
    edits: [edit('consensus/protocol/membership.ts#TIE_BREAK', 'TIE_BREAK = 60', 'TIE_BREAK = 0')],
    caughtBy: 'P6 it ends',
    firstSeed: 48,
  },
  {
    name: 'there are no no-op epochs',
    edits: [edit('consensus/protocol/proposal.ts#proposeNext', "if (isTurn(state, membership, 'finish', nowMs))", 'if (nowMs < 0)')],
    caughtBy: 'P6 it ends',
    firstSeed: 34,
  },
  {
    name: 'a single returned node carries its room’s vote',
    edits: [edit('consensus/protocol/membership.ts#maySpeakForRoom', '2 * voters', 'voters > 0 || 0')],
    caughtBy: 'P3 no self-made outage',
    firstSeed: 1,
  },
  {
    name: 'a room votes as soon as it is un-fenced',
    edits: [
      edit('consensus/protocol/proposal.ts#unfenceProposal', "withStanding(now, nodes, 'observing')", "withStanding(now, nodes, 'voting')"),
      edit(
        'consensus/protocol/veto.ts#unfenceVeto',
        "if (member.standing !== 'observing') return `${member.node} must first run without a vote`",
        '',
      ),
    ],
    caughtBy: 'P6 it ends',
    firstSeed: 1,
  },
  {
    name: 'the timed proof ignores the watchdog',
    edits: [edit('consensus/protocol/timings.ts#silentAfterMs', 'Math.max(killMs, watchdogMs) + 2 * watchdogMs)', 'killMs)')],
    caughtBy: 'P1 single writer',
    firstSeed: 29,
  },
  {
    name: 'half of the votes are a majority',
    edits: [edit('consensus/protocol/membership.ts#isMajority', 'present * 2 > total', 'present * 2.02 >= total')],
    caughtBy: 'P3 no self-made outage',
    firstSeed: 10,
  },
  {
    name: 'a voter accepts a lower ballot than it promised',
    edits: [
      edit(
        'consensus/protocol/acceptor.ts#onAccept',
        "if (promised && compareBallots(ballot, promised) < 0) return send(state, out, from, { kind: 'refusal', ballot, epoch: value.epoch, reason: { code: 'ballot', promised } })",
        '',
      ),
    ],
    caughtBy: 'P2 single survivor',
    firstSeed: undefined,
  },
  {
    name: 'votes and promises are sent before they are on disk',
    // They are held all the same, so that a write that failed is tried again, and let go without being said twice.
    edits: [
      edit('consensus/protocol/outbox.ts', 'else out.push(effect) } export const send', 'out.push(effect)\n}\n\nexport const send'),
      edit('consensus/protocol/outbox.ts#persisted', 'out.push(effect) released += 1', 'released += 1'),
    ],
    caughtBy: 'P2 single survivor',
    firstSeed: 292,
  },
  {
    name: 'a sign of life does not veto a fence',
    edits: [edit('consensus/protocol/veto.ts#fenceVeto', '(life) => life !== undefined', '() => false')],
    caughtBy: 'P3 no self-made outage',
    firstSeed: 51,
  },
  {
    name: 'a discovered value is replaced although it may have been chosen',
    edits: [
      edit(
        'consensus/protocol/proposer.ts#ruleOut',
        '!isMajority(votesOf(now), (voter) => voter !== also && !attempt.unbound.has(voter))',
        'also === also',
      ),
    ],
    caughtBy: 'P2 single survivor',
    firstSeed: 249,
  },
  {
    name: 'the witness’s value is overwritten instead of adopted',
    edits: [
      edit(
        'consensus/protocol/proposer.ts#swap',
        "if (attempt.ruledOut === 'no') adopt(attempt, accepted.ballot, accepted.membership)",
        '',
      ),
    ],
    caughtBy: 'P2 single survivor',
    firstSeed: 30,
  },
  {
    name: 'an agent with a conflict or its own fence skips the kill and thaws',
    edits: [edit('consensus/protocol/running.ts#targetLevel', "if (isKilling(state)) return 'kill'", '')],
    caughtBy: 'P6 it ends',
    firstSeed: 1,
  },
  {
    name: 'workloads that a crashed agent paused are not resumed',
    edits: [
      edit('consensus/protocol/running.ts#reviewContainment', "if (state.process.containment.target === 'none') contain(out, 'none')", ''),
      edit('app/agent/guard/containing.ts#Containing', '#resumeAtMs = -Infinity', '#resumeAtMs = Infinity'),
    ],
    caughtBy: 'P7 no stall',
    firstSeed: undefined,
  },
  {
    name: 'a failed write is not retried',
    edits: [
      edit(
        'consensus/protocol/outbox.ts#retryPersist',
        'if (state.disk.failure === undefined || state.disk.unsent.length === 0) return',
        'return',
      ),
    ],
    caughtBy: 'P6 it ends',
    firstSeed: undefined,
  },
  {
    name: 'the witness never loses its vote',
    edits: [edit('consensus/protocol/proposal.ts#witnessProposal', '!isLost', 'isLost')],
    caughtBy: 'P6 it ends',
    firstSeed: 1,
  },
  {
    name: 'a node accepts its own fence',
    edits: [
      edit(
        'consensus/protocol/consent.ts#agreesTo',
        "memberOf(next, self.node)?.standing !== 'fenced'",
        'memberOf(next, self.node) !== undefined',
      ),
      edit(
        'consensus/protocol/proposer.ts#voterNodes',
        "if (memberOf(next, member.node)?.standing !== 'fenced' || consented.has(member.node)) nodes.add",
        'nodes.add',
      ),
      edit('consensus/protocol/proposer.ts#advancePrepare', 'promises.has(voter) && !never.has(voter)', 'promises.has(voter)'),
      edit('consensus/protocol/proposer.ts#swap', '(attempt.promises.has(voter) && !never.has(voter))', 'attempt.promises.has(voter)'),
    ],
    caughtBy: 'P3 no self-made outage',
    firstSeed: 2,
  },
  {
    name: 'a change needs no majority of the new votes',
    edits: [edit('consensus/protocol/proposer.ts#advanceAccept', 'isDecidedBy(now, attempt.value, has)', 'isDecidedBy(now, now, has)')],
    caughtBy: 'P6 it ends',
    firstSeed: 10,
  },
  {
    // The quarantine would hide this mutation, so it is removed too.
    name: 'the restart grace period releases a contained node',
    edits: [
      edit(
        'consensus/protocol/running.ts#isStarting',
        "state.process.containment.target === 'none' && !state.process.hasHadPermit",
        '!state.process.hasHadPermit',
      ),
      ...noWaitAfterUnfence,
    ],
    caughtBy: 'P1 single writer',
    firstSeed: 228,
  },
  {
    name: 'voters accept before the witness’s swap has succeeded',
    edits: [
      edit(
        'consensus/protocol/proposer.ts#swap',
        "attempt.phase = 'witness-swap'",
        "attempt.phase = 'witness-swap'\n  for (const node of voterNodes(now, attempt.value)) send(state, out, node, { kind: 'accept', ballot: attempt.ballot, membership: attempt.value })",
      ),
    ],
    caughtBy: 'P3 no self-made outage',
    firstSeed: 1,
  },
  {
    name: 'the watchdog is petted without a permit',
    edits: [
      edit(
        'consensus/protocol/running.ts#isPettedByPermit',
        "containment.target !== 'pause' && hasPermit(state, nowMs)",
        "containment.target !== 'pause'",
      ),
      edit(
        'consensus/protocol/running.ts#mayPetUntilMs',
        'Math.min(mayRunUntilMs(state), nowMs + state.timings.permitMs)',
        'nowMs + state.timings.permitMs',
      ),
    ],
    caughtBy: 'P1 single writer',
    firstSeed: 25,
  },
  {
    name: 'the watchdog is petted before the pause is verified',
    // The deadline of the petting thread and the agent's own reset each cover the first rule.
    edits: [
      edit('consensus/protocol/running.ts#mayPet', "(target !== 'none' && level === target && isVerified)", "target !== 'none'"),
      edit(
        'consensus/protocol/running.ts#mayPetUntilMs',
        'return verifiedAtMs + state.timings.killMs',
        'return nowMs + state.timings.killMs',
      ),
      edit('consensus/protocol/running.ts#rebootIfLate', "kind: 'reboot',", "kind: 'note', code: 'late', text: '',"),
    ],
    caughtBy: 'P1 single writer',
  },
  {
    name: 'a received heartbeat extends the permit like an ack',
    edits: [
      edit(
        'consensus/protocol/step.ts#onHeartbeat',
        'noteInstalled(state, out, nowMs) if (!mayAck',
        'noteInstalled(state, out, nowMs)\n  if (votesOf(membership).has(nodeVoter(from, incarnation))) addGrant(state.epoch, nodeVoter(from, incarnation), nowMs, state.timings.permitMs)\n  if (!mayAck',
      ),
    ],
    caughtBy: 'P1 single writer',
    firstSeed: undefined,
  },
  {
    name: 'an ack counts from its arrival instead of from its heartbeat',
    edits: [
      edit(
        'consensus/protocol/step.ts#onAck',
        'addGrant(state.epoch, voter, sentAtMs, state.timings.permitMs)',
        'addGrant(state.epoch, voter, nowMs, state.timings.permitMs)',
      ),
    ],
    caughtBy: 'P1 single writer',
    firstSeed: undefined,
  },
  {
    name: 'a voter promises a lower ballot',
    edits: [
      edit(
        'consensus/protocol/acceptor.ts#onPrepare',
        "if (promised && compareBallots(ballot, promised) < 0) return refuse({ code: 'ballot', promised })",
        '',
      ),
    ],
    caughtBy: 'P2 single survivor',
    firstSeed: 2,
  },
  {
    name: 'a register swap may lower the ballot',
    edits: [
      edit('consensus/protocol/proposer.ts#swap', 'compareBallots(accepted.ballot, attempt.ballot) >= 0', 'accepted.ballot.round < 0'),
    ],
    caughtBy: 'P2 single survivor',
    firstSeed: 380,
  },
  {
    name: 'the register swaps without comparing',
    edits: [
      edit('testbed/sim/world/witness.ts#answerRequest', 'request.expectedVersion !== register.version', 'request.expectedVersion < 0'),
    ],
    caughtBy: 'P2 single survivor',
    firstSeed: undefined,
  },
  {
    name: 'a voter keeps acking a node whose fence it accepted',
    edits: [
      edit(
        'consensus/protocol/acceptor.ts#isDoorOpen',
        "accepted === undefined || memberOf(accepted.membership, node)?.standing !== 'fenced'",
        'true',
      ),
    ],
    caughtBy: 'P1 single writer',
    firstSeed: 13,
  },
  {
    name: 'permits are carried over without a cap',
    edits: [
      edit(
        'consensus/protocol/learning.ts#learn',
        'Math.min(mayRunUntilMs(state), nowMs + state.timings.permitMs)',
        'mayRunUntilMs(state)',
      ),
    ],
    caughtBy: 'P1 single writer',
    firstSeed: 80,
  },
  {
    name: 'a node that learns its fence only pauses, but reports a kill',
    edits: [
      edit('consensus/protocol/running.ts#targetLevel', "return 'kill'", "return 'pause'"),
      edit('consensus/protocol/running.ts#reviewContainment', "level === 'kill' && isVerified", "level !== 'none' && isVerified"),
      edit('consensus/protocol/consent.ts#statedKill', 'isClaimed && !isTrue', 'false'),
    ],
    caughtBy: 'P1 single writer',
    firstSeed: 10,
  },
  {
    name: 'an uncounted witness read grants a permit',
    edits: [
      edit('consensus/protocol/witness-view.ts#onWitness', 'answer.isCounted', 'answer.id > 0'),
      edit(
        'consensus/protocol/witness-view.ts#onCountedRead',
        "if (register.membership.epoch !== membership.epoch || digestOf(register.membership) !== digestOf(membership)) return if (register.accepted && memberOf(register.accepted.membership, state.self.node)?.standing === 'fenced') return",
        '',
      ),
    ],
    caughtBy: 'P1 single writer',
    firstSeed: undefined,
  },
  {
    name: 'a node is un-fenced without a kill',
    edits: [
      edit(
        'consensus/protocol/proposal.ts#unfenceProposal',
        '!statement || statement.isLeaving || statement.killedEpoch < member.lastFence',
        '!statement',
      ),
      edit('consensus/protocol/veto.ts#unfenceVeto', 'statement.killedEpoch < before.lastFence', 'statement.killedEpoch < -1'),
    ],
    caughtBy: 'P1 single writer',
    firstSeed: undefined,
  },
  {
    name: 'a rolled-back register is trusted',
    edits: [
      edit('consensus/protocol/witness-view.ts#see', 'isOlderThanSeen(state, register)', 'register.version < 0'),
      edit('consensus/protocol/proposer.ts#swap', 'isOlderThanSeen(state, register)', 'register.version < 0'),
    ],
    caughtBy: 'P6 it ends',
    firstSeed: 42,
  },
  {
    name: 'permits last twice as long as the voters assume',
    edits: [edit('consensus/protocol/permit.ts#addGrant', 'sentAtMs + permitMs', 'sentAtMs + 2 * permitMs')],
    caughtBy: 'P1 single writer',
    firstSeed: 55,
  },
  {
    name: 'a message is sent before it is saved, which an invariant detects',
    edits: [edit('consensus/protocol/outbox.ts#emit', 'state.disk.persistedVersion < state.disk.version', 'state.disk.version < 0')],
    caughtBy: 'invariant',
    firstSeed: 1,
  },
  {
    name: 'workloads run in quarantine, which an invariant detects',
    edits: [edit('consensus/protocol/running.ts#mayRunUntilMs', 'const isWaiting = isInQuarantine(state) ||', 'const isWaiting =')],
    caughtBy: 'invariant',
    firstSeed: 1,
  },
]

/** The rule that an ordinary mutation takes out, for the schedule that was written for it as well. */
export function editsOf(name: string): readonly Edit[] {
  const mutation = mutations.find((one) => one.name === name)
  if (!mutation) throw new Error(`there is no mutation "${name}"`)
  return mutation.edits
}
