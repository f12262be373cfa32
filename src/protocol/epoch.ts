/**
 * What this agent knows under one epoch alone. It is made whole anew when the next one is learned (`newEpoch`), so nothing of an epoch before is taken
 * along unseen. Pure.
 */
import type { Incarnation, NodeId } from './ids.ts'
import { type Member, memberOf, type Membership, nodeVoter, type VoterKey, type Votes, votesOf } from './membership.ts'
import type { Ballot } from './messages.ts'

export interface Attempt {
  readonly ballot: Ballot
  readonly proposal: Membership
  readonly isFinishing: boolean
  readonly startedAtMs: number
  phase: 'prepare' | 'witness-read' | 'witness-swap' | 'accept'
  phaseAtMs: number
  value: Membership
  highest: Ballot | undefined
  hasAdopted: boolean
  /** Nodes to which prepare was sent. */
  readonly asked: Set<NodeId>
  readonly promises: Set<VoterKey>
  /** Those of them that had accepted nothing for this epoch: by their promise they accept nothing of a lower ballot any more. */
  readonly unbound: Set<VoterKey>
  /** A value that was found was certainly not chosen; `ifWitnessHoldsNone`: once the register is read. */
  ruledOut: 'no' | 'ifWitnessHoldsNone' | 'yes'
  readonly accepts: Set<VoterKey>
  witnessRequestId: number
  /** When the witness's swap of this value was confirmed, undefined: not asked. */
  swappedAtMs: number | undefined
}

/** What a voter whose door to a fenced node is closed stated of it, converted to this node's clock. */
export interface Door {
  /** Certainly past then, whatever the clocks' errors. */
  readonly ackedAtMs: number
  /** As the voter stated it. */
  readonly statedAckedAtMs: number
  readonly watchdogMs: number | undefined
  /** The watchdog was stated while the votes before those that fenced the node counted. */
  readonly isOfFormerVotes: boolean
  /** See `DoorStatement`. */
  readonly graceMs?: number | undefined
}

/** Votes that counted for a while, until an epoch changed them. */
export interface FormerVotes {
  /** The earliest epoch that had them, as far as this node knows. */
  readonly sinceEpoch: number
  readonly votes: Votes
}

/** What this agent knows of one fence of one node, from learning it until the node is un-fenced or fenced anew. */
export interface FenceView {
  /** `votesSinceEpoch` of the epoch before it; undefined where this process began with the fence. */
  readonly votesSinceEpoch: number | undefined
  /** `formerVotes` of that epoch. */
  readonly formerVotes: FormerVotes | undefined
  /** When this node first knew, at the latest, that the epoch before the fence was installed: no proof counts from earlier. */
  floorMs: number
  readonly doors: Map<VoterKey, Door>
  /** From then on the witness has certainly acked the node no more; undefined: this node knows of no register value that closes its door. */
  witnessDoorAtMs: number | undefined
  /** When the witness acked the node last, at the latest; undefined: it has not stated it since its door is closed. */
  witnessAckedAtMs: number | undefined
  /** When its BMC was first seen to say, without another state since, that it is off; undefined: it was not. */
  offSeenAtMs: number | undefined
  /** From then on it is certain that what ran there before the fence writes no more. */
  offFromMs: number | undefined
  /** When this node learned of the fence: whoever a majority has fenced was acked last before that. */
  readonly learnedAtMs: number
}

export interface EpochState {
  readonly learnedAtMs: number
  /** This node in the membership; undefined: it is no member. */
  readonly own: Member | undefined
  /** By which its vote counts; undefined: it has none. */
  readonly ownVoter: VoterKey | undefined
  /** This program knows all that the membership says: else this node contains itself, and never votes. */
  readonly isUnderstood: boolean
  isInstalled: boolean
  /** Infinity: not known to be installed. */
  installedAtMs: number
  readonly grants: Map<VoterKey, number>
  /** What `permitUntilMs` says of the grants; undefined: one was added since. */
  grantedUntilMs: number | undefined
  /** Permit carried over from the epoch before. */
  carriedUntilMs: number
  /** The earliest epoch since which, as far as this node knows, all had the votes of the present one. */
  readonly votesSinceEpoch: number
  /** Those that counted right before; undefined where this node was not there. */
  readonly formerVotes: FormerVotes | undefined
  /** By node, all that are fenced in this epoch and no others. */
  readonly fences: ReadonlyMap<NodeId, FenceView>
  attempt: Attempt | undefined
  failedAttempts: number
  /** How many of them failed while a disk was slow. */
  slowAttempts: number
  /** The latest forced epoch that this node has rejected, and will overrule. */
  rejected: Membership | undefined
  /** This process had the epoch chosen, and the register accepted it by its swap. */
  hasWitnessVote: boolean
  /** Since when a value for the next epoch is accepted here, and seen in the witness; Infinity: none. */
  acceptedSinceMs: number
  registerAcceptedSinceMs: number
  /** Another membership of the same number was seen. */
  hasConflict: boolean
}

/** All that is known in the moment in which an epoch begins here. What is not named begins anew. */
export interface EpochBeginning {
  readonly nowMs: number
  readonly self: { readonly node: NodeId; readonly incarnation: Incarnation }
  /** Undefined: none is known yet. */
  readonly membership: Membership | undefined
  readonly isUnderstood: boolean
  /** The disk said so, to a process that begins in this epoch. */
  readonly isInstalled: boolean
  readonly hasAccepted: boolean
  /** Carried over from the epoch before. */
  readonly carriedUntilMs: number
  readonly votesSinceEpoch: number
  readonly formerVotes: FormerVotes | undefined
  readonly fences: ReadonlyMap<NodeId, FenceView>
}

export function newEpoch({ nowMs, self, membership, isInstalled, hasAccepted, ...known }: EpochBeginning): EpochState {
  const voter = nodeVoter(self.node, self.incarnation)
  return {
    ...known,
    own: membership && memberOf(membership, self.node),
    ownVoter: membership && votesOf(membership).has(voter) ? voter : undefined,
    learnedAtMs: nowMs,
    isInstalled,
    // Known since earlier; what is counted from it is only later for that.
    installedAtMs: isInstalled ? nowMs : Infinity,
    grants: new Map(),
    grantedUntilMs: undefined,
    attempt: undefined,
    failedAttempts: 0,
    slowAttempts: 0,
    rejected: undefined,
    hasWitnessVote: false,
    acceptedSinceMs: hasAccepted ? nowMs : Infinity,
    // Counted anew in each epoch, or no-op follows no-op.
    registerAcceptedSinceMs: Infinity,
    hasConflict: false,
  }
}

/** @param floorMs see `FenceView` */
export function newFence(learnedAtMs: number, floorMs: number, votesSinceEpoch?: number, formerVotes?: FormerVotes): FenceView {
  return {
    votesSinceEpoch,
    formerVotes,
    floorMs,
    doors: new Map(),
    witnessDoorAtMs: undefined,
    witnessAckedAtMs: undefined,
    offSeenAtMs: undefined,
    offFromMs: undefined,
    learnedAtMs,
  }
}
