/** Mutations of the rules of what all must share, each with the story in which its absence hurts. */
import { edit } from '../support/mutation.ts'
import { copiedState, renumberedRoom } from './address-schedules.ts'
import type { DirectedMutation } from './mutant.ts'
import { longerBeforeLoss, otherConfiguration, shorterBeforeProof, shorterBeforeUnfence, shorterUnheard } from './times-schedules.ts'

export const directedShared: readonly DirectedMutation[] = [
  {
    name: 'each node uses its configured timings instead of the agreed ones',
    edits: [edit('consensus/protocol/timings.ts#timesInForce', '...membership?.times,', '')],
    caughtBy: 'P1 single writer',
    schedule: otherConfiguration,
  },
  {
    name: 'proofs adopt longer timings late',
    edits: [
      edit(
        'consensus/protocol/agreement.ts#timesProposal',
        'largerOf(times, isShortened ? now.times : now.proofTimes)',
        'isShortened ? now.times : now.proofTimes',
      ),
    ],
    caughtBy: 'P1 single writer',
    schedule: longerBeforeLoss,
  },
  {
    name: 'proofs adopt shorter timings at once',
    edits: [edit('consensus/protocol/agreement.ts#timesProposal', 'largerOf(times, isShortened ? now.times : now.proofTimes)', 'times')],
    caughtBy: 'P1 single writer',
    schedule: shorterUnheard,
  },
  {
    name: 'proofs adopt shorter timings before the longer ones have expired',
    edits: [edit('consensus/protocol/agreement.ts#hasSettled', 'nowMs - epoch.installedAtMs >', 'nowMs >= 0 *')],
    caughtBy: 'P1 single writer',
    schedule: shorterUnheard,
  },
  {
    name: 'a proof uses the current timings instead of those of its fence',
    edits: [
      edit('consensus/protocol/proof.ts#timedProof', 'silentAfterMs(times, watchdogMs)', 'silentAfterMs(proofTimesOf(state), watchdogMs)'),
    ],
    caughtBy: 'P1 single writer',
    schedule: shorterBeforeProof,
  },
  {
    name: 'the quarantine uses the timings in force instead of the proof timings',
    edits: [edit('consensus/protocol/running.ts#reviewQuarantine', 'proofTimesOf(state)', 'state.timings')],
    caughtBy: 'P1 single writer',
    schedule: shorterBeforeUnfence,
  },
  {
    name: 'the last of two agents that run as one node is trusted',
    edits: [edit('consensus/protocol/step.ts#onMessage', 'if (isCopied(state, from, incarnation)) return', '')],
    caughtBy: 'P2 single survivor',
    schedule: copiedState,
  },
  {
    name: 'a member’s address never changes',
    edits: [
      edit(
        'consensus/protocol/proposal.ts#joinProposal',
        'isPresent && room === before.room && isSameAddresses(before.addresses, addresses)',
        'isPresent',
      ),
    ],
    caughtBy: 'P7 no stall',
    schedule: renumberedRoom,
  },
]
