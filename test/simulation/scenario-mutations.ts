/** A rule that is taken out, and a scenario that does not end as it must without it. */
import { edit } from '../support/mutation.ts'
import type { ScenarioMutation } from './mutant.ts'
import { storageMutations } from './storage-mutations.ts'
import { harmMutations } from './harm-mutations.ts'
import { livenessMutations } from './liveness-mutations.ts'

export const scenarioMutations: readonly ScenarioMutation[] = [
  ...storageMutations,
  ...livenessMutations,
  ...harmMutations,
  {
    name: 'a Manual VM is not started',
    edits: [edit('domain/failover/plan/vm.ts#byRunStrategy', "started', { kind: 'start' })", "started')")],
    scenario: 'manual-vms-lose-a-room',
  },
  {
    name: 'a Manual VM is started although something else deleted its pod before the proof',
    edits: [edit('domain/failover/plan/plan.ts#followVms', "if (workload.proof === '') return", 'if (false) return')],
    scenario: 'pods-force-deleted-before-the-proof',
  },
  {
    name: 'a ReadWriteOnce disk waits for the out-of-service taint',
    edits: [edit('domain/failover/plan/attachments.ts#releaseVolumeSteps', 'volumes.length === 0', 'true')],
    scenario: 'volume-released-beside-a-waiting-pod',
  },
  {
    name: 'a volume is released without a proof',
    // Each rule covers the other.
    edits: [
      edit('domain/failover/plan/attachments.ts#releasableOn', 'hasUnprovedDeletion(node, input, present)', 'false'),
      edit(
        'domain/failover/plan/attachments.ts#releasableOn',
        'proofs.workload(node, [path.name.handle]).isProved && dataGate([path.name]).isOpen',
        'true',
      ),
    ],
    scenario: 'pods-force-deleted-before-the-proof',
  },
  {
    name: 'a pod is deleted by force without a check of its node’s boot',
    edits: [edit('domain/failover/executor/execute-step.ts#checkBoot', '.bootId === bootId', '')],
    scenario: 'node-reboots-behind-a-stale-watch',
  },
  {
    name: 'a writer keeps running when a snapshot lifts its freeze',
    edits: [edit('domain/drbd/volume/frozen-writers.ts#frozenWriter', 'suspended.user || isThawed', 'false')],
    scenario: 'snapshot-ends-after-a-link-cut',
    isFreezeMode: true,
  },
  {
    name: 'the guard does not pause the pod of a thawed volume',
    edits: [edit('domain/containment/pods.ts#Pods.pauseVolumeUsers', 'pauseAll(this.#control, users)', 'pauseAll(this.#control, [])')],
    scenario: 'snapshot-ends-after-a-link-cut',
    isFreezeMode: true,
  },
  {
    name: 'a pause for a snapshot ends with the snapshot',
    edits: [edit('domain/drbd/volume/frozen-writers.ts#frozenWriter', '|| isThawed', '')],
    scenario: 'snapshot-while-the-storage-path-is-cut',
    isFreezeMode: true,
  },
  {
    name: 'a node that reports no majority forever counts as alive',
    edits: [edit('consensus/protocol/contact.ts#isStranded', "member !== undefined && member.standing !== 'fenced'", 'false')],
    scenario: 'room-heard-but-not-reached',
  },
  {
    name: 'a node in maintenance does not consent to its fence',
    edits: [edit('consensus/protocol/consent.ts#wantsFence', '|| member.isInMaintenance', '')],
    scenario: 'all-others-leave',
  },
  {
    name: 'a node whose maintenance is over must show that it is steady',
    // It also consented, so each rule covers the other.
    edits: [
      edit('consensus/protocol/rejoin.ts#reviewReturns', 'member.isInMaintenance || known?.wasMaintained === true', 'false'),
      edit('consensus/protocol/rejoin.ts#reviewReturns', 'policy.isPromptAfterConsent === true', 'false'),
    ],
    scenario: 'empty-disk-after-witness-restore',
    isFreezeMode: true,
  },
  {
    name: 'a host that shuts down does not consent to its fence',
    edits: [edit('consensus/protocol/consent.ts#wantsFence', 'return process.isHostStopping ||', 'return')],
    scenario: 'node-rebooted-in-order',
  },
  {
    name: 'a node that was not heard since a boot counts as dead instead of booting',
    edits: [edit('consensus/protocol/contact.ts#isAwaited', 'isBooting(state, nowMs)', 'false')],
    scenario: 'blackout-with-staggered-boots',
  },
  {
    name: 'the veto of format 2 counts nodes that an operator confirmed dead',
    edits: [
      edit('consensus/protocol/veto.ts#fenceVeto', 'braked && !holdsWorkloads(now)', 'braked'),
      edit('consensus/protocol/veto.ts#fenceVeto', 'lost.filter((node) => !isConfirmed(node))', 'lost'),
    ],
    scenario: 'two-of-three-nodes-lost',
  },
  {
    name: 'votes change while a room goes silent',
    edits: [edit('consensus/protocol/veto.ts#vetoOf', 'stagedVeto(state, now, next, nowMs),', '')],
    scenario: 'room-lost-after-two-nodes',
  },
  {
    name: 'a statement made under the previous votes is discarded',
    edits: [edit('consensus/protocol/proof.ts#lastAckOf', 'fence.formerVotes && earliestMajority', 'false && earliestMajority')],
    scenario: 'room-lost-after-two-nodes',
  },
  {
    name: 'a node that was moved stays a member of its former room',
    edits: [
      edit('consensus/protocol/proposal.ts#joinProposal', 'isPresent && !isMovable(before) ? before.room', 'isPresent ? before.room'),
    ],
    scenario: 'node-moved-to-the-other-room',
  },
  {
    name: 'a node with too old a version is un-fenced',
    edits: [
      edit(
        'consensus/protocol/agreement.ts#isTooOld',
        'formatOf(now) > (contactOf(state, node).setup?.formats.most ?? Infinity)',
        'formatOf(now) < 0',
      ),
    ],
    scenario: 'node-off-during-an-update',
  },
  {
    name: 'a permanently removed node counts towards its room’s vote',
    edits: [
      edit('consensus/protocol/membership.ts#maySpeakForRoom', 'member.room === room && !member.isInMaintenance', 'member.room === room'),
    ],
    scenario: 'node-taken-out-for-good',
  },
  {
    name: 'the brake counts a node that was given up',
    edits: [edit('consensus/protocol/brake.ts#countedIn', '!member.isInMaintenance &&', '')],
    scenario: 'node-fails-after-one-was-given-up',
  },
  {
    name: 'another incarnation of a fenced node may run',
    edits: [edit('consensus/protocol/proposal.ts#joinProposal', "before?.standing === 'fenced' ? 'fenced' : 'observing'", "'observing'")],
    scenario: 'node-replaced',
  },
  {
    // A node that does not know the next epoch cannot vote in it, so each rule covers the other.
    name: 'a newer format is used before all nodes support it',
    edits: [
      edit(
        'consensus/protocol/agreement.ts#speaks',
        '(setupFrom(state, member, nowMs)?.formats.most ?? FIRST_FORMAT) >= format',
        'format > 0',
      ),
      edit('consensus/protocol/acceptor.ts#mayVote', 'isUnderstood(next, state.formats) &&', ''),
    ],
    scenario: 'version-rolled-forth-and-back',
  },
  {
    name: 'a restarted voter forgets the watchdogs of lost nodes',
    edits: [edit('consensus/protocol/lost-watchdogs.ts#savedWatchdog', 'saved?.watchdogMs', 'undefined')],
    scenario: 'survivors-restart-before-the-proof',
    isFreezeMode: false,
  },
  {
    name: 'no node returns automatically',
    edits: [edit('consensus/protocol/rejoin.ts#waitOf', "? 'kill' : 'steady'", "? 'kill' : 'kill'")],
    scenario: 'node-panics-and-returns',
  },
]
