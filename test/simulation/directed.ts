/** Mutations that random schedules rarely find. Each has its own schedule, which the shipped code survives and the mutant does not. */
import {
  acksAfterAccepting,
  ackAcrossEpochs,
  backWithItsPaused,
  bothSwap,
  deafEars,
  hostStoodStill,
  killedAtTheBrink,
  killedWithWritesInFlight,
  quarantineUnheard,
  quarantineWhileUnderWay,
  ackedByWitness,
  lastPetOfLostRoom,
  lateAcks,
  lowerBallotAfterHigher,
  notInstalled,
  oldVotesUntilInstalled,
  onlyVoterNoMore,
  overrunRoom,
  readsOnAfterSwap,
  registerWentBack,
  rememberedFromBefore,
  slowReader,
  retainedStatement,
} from './directed-schedules.ts'
import { datastoreMutations } from './datastore-mutations.ts'
import { guardMutations } from './guard-mutations.ts'
import { replicaMutations } from './replica-mutations.ts'
import { runtimeMutations } from './runtime-mutations.ts'
import { lostWithItsApi } from './datastore-schedules.ts'
import { shutdownAborted, shutdownStuck } from './consent-schedules.ts'
import { bornTwice, installedLongAgo, taughtWithoutMemory, watchdogOfBefore } from './memory-schedules.ts'
import { quarantineWhileStopped, quarantineWithoutApi } from './quarantine-schedules.ts'
import { aloneForLong, unfencedWithoutResync } from './storage-schedules.ts'
import { type Edit, edit } from '../support/mutation.ts'
import { regressionMutations } from './regression-mutations.ts'
import { rareMutations } from './rare-mutations.ts'
import { rememberedAs } from './remembered.ts'
import { directedShared } from './directed-shared.ts'
import { type DirectedMutation, reordered } from './mutant.ts'
import { editsOf, noWaitAfterUnfence } from './mutations.ts'
import { powerMutations } from './power-mutations.ts'
import { arrayMutations } from './array-mutations.ts'

const noKillBeforeUnfence: readonly Edit[] = [
  edit(
    'consensus/protocol/proposal.ts#unfenceProposal',
    '!statement || statement.isLeaving || statement.killedEpoch < member.lastFence',
    '!statement',
  ),
  edit('consensus/protocol/veto.ts#unfenceVeto', 'statement.killedEpoch < before.lastFence', 'statement.killedEpoch < -1'),
]

/** This rule must be removed too, or it would prevent the timed proof for a node that missed an epoch. */
const oldStatementOfWatchdog: readonly Edit[] = [
  edit('consensus/protocol/lost-watchdogs.ts#knownWatchdog', 'isStatedInTime || isOfFormerVotes', 'epoch > -Infinity'),
  edit('consensus/protocol/lost-watchdogs.ts#knownWatchdog', '!isStatedInTime', 'epoch === -Infinity'),
]

export const directed: readonly DirectedMutation[] = [
  ...directedShared,
  ...powerMutations,
  ...arrayMutations,
  ...datastoreMutations,
  ...runtimeMutations,
  ...guardMutations,
  ...replicaMutations,
  ...regressionMutations,
  ...rareMutations,
  {
    name: 'without the API server, each attempt restarts the arbitration delay',
    edits: [
      edit(
        'consensus/protocol/proposer.ts#mustWaitForOthers',
        'Math.min(attempt.startedAtMs, state.process.proposalSinceMs)',
        'attempt.startedAtMs',
      ),
    ],
    caughtBy: 'P6 it ends',
    schedule: lostWithItsApi,
  },
  {
    name: 'packets that this node dropped count as its peers’ silence',
    edits: [edit('consensus/protocol/contact.ts#silentForMs', 'state.process.droppedAtMs > sinceMs', 'nowMs < 0')],
    caughtBy: 'P3 no self-made outage',
    schedule: overrunRoom,
  },
  {
    name: 'a node that cancels its consent runs again in the same epoch',
    edits: [
      edit('consensus/protocol/running.ts#mayRunUntilMs', 'isInQuarantine(state) || hasConsented(state) ||', 'isInQuarantine(state) ||'),
      edit(
        'consensus/protocol/running.ts#isKilling',
        'mustKill(state) || hasConsented(state) || wantsFence(state)',
        'mustKill(state) || wantsFence(state)',
      ),
      edit('consensus/protocol/proposal.ts#stayProposal', 'isStaying(state, now, node)', 'false'),
    ],
    caughtBy: 'P1 single writer',
    schedule: shutdownAborted,
  },
  {
    name: 'a consent proves a later fence than its own',
    edits: [
      edit(
        'consensus/protocol/consent.ts#isConsenting',
        'consentOf(state, now, node)',
        'node !== state.self.node && state.process.contacts.get(node)?.statement',
      ),
    ],
    caughtBy: 'P1 single writer',
    schedule: shutdownAborted,
  },
  {
    name: 'a node consents before its kill is verified',
    edits: [
      edit('consensus/protocol/running.ts#reviewContainment', "level === 'kill' && isVerified", "level === 'kill'"),
      edit('consensus/protocol/consent.ts#statedKill', 'isClaimed && !isTrue', 'false'),
    ],
    caughtBy: 'P1 single writer',
    schedule: shutdownStuck,
  },
  ...['a fenced node trusts its replica records', 'a replica’s state from before the cut is ignored'].map((name) => ({
    name,
    edits: editsOf(name),
    caughtBy: 'P4 no stale start' as const,
    schedule: unfencedWithoutResync,
  })),
  {
    name: 'the time in which a lost room wrote alone is ignored',
    edits: [edit('domain/drbd/times.ts#MAX_LOST_MS', 'MAX_LOST_MS = 10_000', 'MAX_LOST_MS = Infinity')],
    caughtBy: 'P4 no stale start',
    schedule: aloneForLong,
  },
  {
    name: 'a node without an agent is assumed to have stopped at its last ack',
    edits: [edit('consensus/protocol/last-acked.ts#agentlessUntilMs', '!hasKilled', 'false')],
    caughtBy: 'P4 no stale start',
    schedule: () => rememberedAs('ordinary 912000499'),
  },
  {
    name: 'a wait for slow disks outlasts its epoch',
    edits: [edit('consensus/protocol/learning.ts#learn', 'state.epoch.slowAttempts > 0', 'false')],
    caughtBy: 'P6 it ends',
    schedule: (seed) => reordered(rememberedAs('ordinary 912001551'), seed),
    firstSeed: 5,
  },
  {
    name: 'the witness’s last ack to a lost room is ignored',
    edits: [edit('consensus/protocol/last-acked.ts#lastAck', 'fence.witnessAckedAtMs ?? Infinity', '-1e9')],
    caughtBy: 'P4 no stale start',
    schedule: () => rememberedAs('ordinary 987041308'),
  },
  {
    name: 'the witness is assumed not to have acked a room that it acked until the fence',
    edits: [edit('consensus/protocol/witness-view.ts#hearLastAcks', 'certainlyByMs(proofTimesOf(state), agoMs, nowMs)', '-1e9')],
    caughtBy: 'P1 single writer',
    schedule: ackedByWitness,
  },
  {
    name: 'permits last twice as long as the voters assume',
    edits: editsOf('permits last twice as long as the voters assume'),
    caughtBy: 'P1 single writer',
    schedule: lastPetOfLostRoom,
  },
  {
    name: 'acks of another epoch count',
    edits: [
      edit(
        'consensus/protocol/step.ts#onAck',
        '|| ack.epoch !== membership.epoch || ack.digest !== digestOf(membership)) return',
        ') return',
      ),
      edit(
        'consensus/protocol/step.ts#onHeartbeat',
        'if (heartbeat.epoch < membership.epoch) return teach(state, out, from, nowMs)',
        'if (heartbeat.epoch < membership.epoch) teach(state, out, from, nowMs)\n  else',
      ),
      ...oldStatementOfWatchdog,
    ],
    caughtBy: 'P1 single writer',
    schedule: ackAcrossEpochs,
  },
  {
    name: 'an epoch is proposed before the last one is installed',
    edits: [edit('consensus/protocol/proposal.ts#proposeNext', 'if (!state.epoch.isInstalled) return', ''), ...oldStatementOfWatchdog],
    caughtBy: 'P1 single writer',
    schedule: notInstalled,
  },
  {
    name: 'the timed proof may count from before the previous epoch was installed',
    edits: [
      edit('consensus/protocol/proof.ts#lastAckOf', 'Math.max(fence.floorMs, majority.ackedAtMs)', 'majority.ackedAtMs'),
      ...oldStatementOfWatchdog,
    ],
    caughtBy: 'P1 single writer',
    schedule: oldVotesUntilInstalled,
  },
  {
    name: 'a confirmation of a node that is not fenced is kept for its next fence',
    edits: [
      edit('consensus/protocol/step.ts#takeRequest', 'input.nodes.filter((node) => state.epoch.fences.has(node))', 'input.nodes'),
      edit('consensus/protocol/proof.ts#isOfStandingFence', "&& member.standing === 'fenced' && member.lastFence === epoch)", ')'),
    ],
    caughtBy: 'P1 single writer',
    schedule: retainedStatement,
  },
  {
    name: 'a rolled-back register is trusted',
    edits: editsOf('a rolled-back register is trusted'),
    caughtBy: 'P2 single survivor',
    schedule: registerWentBack,
  },
  {
    name: 'the register is updated from a reading that is older than a peer’s',
    edits: [
      edit(
        'consensus/protocol/witness-view.ts#teachWitness',
        '(isStale || isOlderThanSeen(state, register) || register',
        '(isStale || register',
      ),
    ],
    caughtBy: 'P2 single survivor',
    schedule: rememberedFromBefore,
    seeds: 12,
  },
  {
    // Each of these rules covers the other: an un-fence needs a stated kill, and a node that is un-fenced without one kills first.
    name: 'a node is un-fenced without a kill, and does not kill for a fence that it missed',
    edits: [
      ...noKillBeforeUnfence,
      edit(
        'consensus/protocol/running.ts#mustKill',
        "member.standing === 'fenced' || (member.lastFence > 0 && member.lastFence > state.durable.killedEpoch)",
        "member.standing === 'fenced'",
      ),
    ],
    caughtBy: 'P1 single writer',
    schedule: backWithItsPaused,
  },
  {
    name: 'an un-fenced node does not wait for the permits of uninformed agents',
    edits: noWaitAfterUnfence,
    caughtBy: 'P1 single writer',
    schedule: quarantineUnheard,
  },
  {
    name: 'an un-fenced node does not wait for API calls in flight',
    edits: [edit('consensus/protocol/timings.ts#quarantineMs', '(permitMs + 2 * apiCallMs)', 'permitMs')],
    caughtBy: 'P1 single writer',
    schedule: quarantineWhileUnderWay,
    seeds: 40,
  },
  {
    name: 'a voter reports a watchdog that was stated under other votes',
    // Room b also gets no vote while a voter sends no storage report.
    edits: [...oldStatementOfWatchdog, edit('domain/drbd/site/in-sync.ts#catchUp', 'reported(node) === undefined', 'false')],
    caughtBy: 'P1 single writer',
    schedule: watchdogOfBefore,
  },
  {
    name: 'a node that knows no register version updates the witness',
    edits: [
      edit(
        'consensus/protocol/witness-view.ts#teachWitness',
        'if (!isMember(membership, state.self.node, state.self.incarnation) || !mayTeach(state, membership)) return',
        '',
      ),
    ],
    caughtBy: 'P2 single survivor',
    schedule: taughtWithoutMemory,
    seeds: 12,
  },
  {
    name: 'a witness that was restored twice is initialized again',
    edits: [
      edit('consensus/protocol/witness-view.ts#teachWitness', '&& !isSeatSeen(state)', ''),
      edit('consensus/protocol/proposer.ts#isOlderThanSeen', 'isSeatSeen(state)', 'register.version < 0'),
    ],
    caughtBy: 'P2 single survivor',
    schedule: bornTwice,
  },
  {
    name: 'a restart forgets that an epoch is installed',
    edits: [
      edit('consensus/protocol/state.ts#epochOnDisk', 'durable.installedEpoch === durable.membership.epoch', 'durable.installedEpoch < -1'),
    ],
    caughtBy: 'P6 it ends',
    schedule: installedLongAgo,
  },
  {
    name: 'the quarantine ignores a stall just before an API call',
    edits: [edit('consensus/protocol/timings.ts#quarantineMs', '2 * apiCallMs', 'apiCallMs')],
    caughtBy: 'P1 single writer',
    schedule: quarantineWhileStopped,
    firstSeed: 14,
  },
  {
    name: 'an un-fenced node resumes its pods without checking that they are still bound',
    edits: [
      edit(
        'consensus/protocol/running.ts#reviewQuarantine',
        "out.push({ kind: 'check-bound', lastFence: quarantine.lastFence })",
        'changeDurable(state, out, { freedEpoch: quarantine.lastFence })',
      ),
    ],
    caughtBy: 'P1 single writer',
    schedule: quarantineWithoutApi,
    seeds: 40,
  },
  {
    // A pause in the epoch before the fence is no kill under the fence; so the mutant also pauses where it should kill.
    name: 'a fenced node only pauses, but reports a kill',
    edits: editsOf('a node that learns its fence only pauses, but reports a kill'),
    caughtBy: 'P1 single writer',
    schedule: backWithItsPaused,
  },
  {
    name: 'permits are carried over without a cap',
    edits: editsOf('permits are carried over without a cap'),
    caughtBy: 'P1 single writer',
    schedule: onlyVoterNoMore,
  },
  {
    name: 'the register swaps without comparing',
    edits: editsOf('the register swaps without comparing'),
    caughtBy: 'P2 single survivor',
    schedule: bothSwap,
  },
  {
    name: 'an uncounted witness read grants a permit',
    edits: editsOf('an uncounted witness read grants a permit'),
    caughtBy: 'P1 single writer',
    schedule: readsOnAfterSwap,
  },
  {
    name: 'a received heartbeat extends the permit like an ack',
    edits: editsOf('a received heartbeat extends the permit like an ack'),
    caughtBy: 'P1 single writer',
    schedule: deafEars,
  },
  {
    name: 'an ack counts from its arrival, so a paused workload resumes on a stale ack',
    edits: editsOf('an ack counts from its arrival instead of from its heartbeat'),
    caughtBy: 'P1 single writer',
    schedule: lateAcks,
  },
  {
    name: 'the second watchdog interval is dropped',
    edits: [edit('consensus/protocol/timings.ts#silentAfterMs', '2 * watchdogMs', 'watchdogMs')],
    caughtBy: 'P1 single writer',
    schedule: killedAtTheBrink,
    seeds: 20,
  },
  {
    name: "the kernel's pet at the death of the agent is not counted",
    edits: [edit('consensus/protocol/timings.ts#silentAfterMs', 'Math.max(killMs, watchdogMs)', 'killMs')],
    caughtBy: 'P1 single writer',
    schedule: killedAtTheBrink,
    seeds: 20,
  },
  {
    name: 'I/O still in flight after a reset is not waited for',
    edits: [edit('consensus/protocol/timings.ts#silentAfterMs', '+ ioResidueMs }', '}')],
    caughtBy: 'P1 single writer',
    schedule: killedWithWritesInFlight,
    seeds: 40,
  },
  {
    name: 'silence counts while the observing agent was stalled',
    edits: [
      edit(
        'consensus/protocol/contact.ts#silentForMs',
        'Math.max(lastLifeMs(contactOf(state, node)), state.process.awakeSinceMs)',
        'lastLifeMs(contactOf(state, node))',
      ),
      edit('consensus/protocol/contact.ts#mayStillReturn', 'contact.returnGraceMs > 0', 'false'),
      edit('consensus/protocol/cut-off.ts#undecidedNodes', 'hasAdopted ||', 'true ||'),
      edit('consensus/protocol/veto.ts#fenceVeto', 'nowMs - state.process.awakeSinceMs < detectMs', 'detectMs < 0'),
      edit('consensus/protocol/proposal.ts#proposeNext', '|| nowMs - state.process.awakeSinceMs < state.timings.heartbeatMs', ''),
    ],
    caughtBy: 'P3 no self-made outage',
    schedule: hostStoodStill,
    seeds: 200,
  },
  {
    name: 'a voter promises a lower ballot',
    edits: editsOf('a voter promises a lower ballot'),
    caughtBy: 'P2 single survivor',
    schedule: lowerBallotAfterHigher,
  },
  {
    name: 'a register swap may lower the ballot',
    edits: editsOf('a register swap may lower the ballot'),
    caughtBy: 'P2 single survivor',
    schedule: slowReader,
  },
  {
    // Covered by the truth of what a voter says of its last ack; so the mutant dates that to its acceptance.
    name: 'a voter keeps acking a node whose fence it accepted, and backdates its last ack',
    edits: [
      edit(
        'consensus/protocol/acceptor.ts#isDoorOpen',
        "accepted === undefined || memberOf(accepted.membership, node)?.standing !== 'fenced'",
        'true',
      ),
      edit(
        'consensus/protocol/step.ts#onHeartbeat',
        'contact.ackedAtMs',
        "if (!state.durable.accepted || memberOf(state.durable.accepted.membership, from)?.standing !== 'fenced') contact.ackedAtMs",
      ),
    ],
    caughtBy: 'P1 single writer',
    schedule: acksAfterAccepting,
  },
]
