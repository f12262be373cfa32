/** State that is valid for one epoch. `newEpoch` rebuilds all of it, so nothing is carried over by accident. */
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
  askedAtMs: number
  readonly promises: Set<VoterKey>
  /** Voters that promised and had accepted nothing for this epoch. They can no longer accept a lower ballot. */
  readonly unbound: Set<VoterKey>
  /** Whether the discovered value was certainly not chosen. `ifWitnessHoldsNone` still needs a read of the register. */
  ruledOut: 'no' | 'ifWitnessHoldsNone' | 'yes'
  readonly accepts: Set<VoterKey>
  witnessRequestId: number
  /** When the witness confirmed the swap of this value. Undefined if it was not asked. */
  swappedAtMs: number | undefined
}

/** A voter's statement about a fenced node that it no longer acks, converted to this node's clock. */
export interface Door {
  /** An upper bound that includes clock errors. */
  readonly ackedAtMs: number
  /** As the voter stated it. */
  readonly statedAckedAtMs: number
  readonly watchdogMs: number | undefined
  /** The node announced this watchdog under the votes that preceded those of its fence. */
  readonly isOfFormerVotes: boolean
  /** See `DoorStatement`. */
  readonly graceMs?: number | undefined
}

/** The votes that were in force before an epoch changed them. */
export interface FormerVotes {
  /** The earliest epoch that had them, as far as this node knows. */
  readonly sinceEpoch: number
  readonly votes: Votes
}

/** This agent's evidence about one node's fence. It lasts until the node is un-fenced or fenced again. */
export interface FenceView {
  /** `votesSinceEpoch` of the preceding epoch. Undefined if this process started after the fence. */
  readonly votesSinceEpoch: number | undefined
  /** `formerVotes` of that epoch. */
  readonly formerVotes: FormerVotes | undefined
  /** When this node knew that the epoch before the fence was installed. No proof counts from an earlier time. */
  floorMs: number
  readonly doors: Map<VoterKey, Door>
  /** The witness has not acked the node after this time. Undefined if no known register value closes its door. */
  witnessDoorAtMs: number | undefined
  /** An upper bound on the witness's last ack. Undefined until the witness reports it with its door closed. */
  witnessAckedAtMs: number | undefined
  /** Since when the node's heartbeats state its kill for this fence, or undefined. */
  killSeenAtMs: number | undefined
  /** Since when the BMC has reported Off without interruption, or undefined. */
  offSeenAtMs: number | undefined
  /** After this time, workloads from before the fence certainly cannot write. */
  offFromMs: number | undefined
  /** When this node learned of the fence. The fenced node's last majority of acks was earlier. */
  readonly learnedAtMs: number
}

export interface EpochState {
  readonly learnedAtMs: number
  /** This node's entry, or undefined if it is not a member. */
  readonly own: Member | undefined
  /** This node's voter key, or undefined if it has no vote. */
  readonly ownVoter: VoterKey | undefined
  /** Whether this version understands the whole membership. If not, the node contains itself and does not vote. */
  readonly isUnderstood: boolean
  isInstalled: boolean
  /** Infinity: not known to be installed. */
  installedAtMs: number
  readonly grants: Map<VoterKey, number>
  /** The cached result of `permitUntilMs`. A new grant clears it. */
  grantedUntilMs: number | undefined
  /** Permit carried over from the epoch before. */
  carriedUntilMs: number
  /** The earliest known epoch since which the votes have not changed. */
  readonly votesSinceEpoch: number
  /** The previous votes, or undefined if this node did not see them. */
  readonly formerVotes: FormerVotes | undefined
  /** One entry for each node that is fenced in this epoch. */
  readonly fences: ReadonlyMap<NodeId, FenceView>
  attempt: Attempt | undefined
  failedAttempts: number
  /** How many of them failed while a disk was slow. */
  slowAttempts: number
  /** The latest forced epoch that this node has rejected, and will overrule. */
  rejected: Membership | undefined
  /** This process proposed the epoch, and its swap of the register succeeded. */
  hasWitnessVote: boolean
  /** Since when a value for the next epoch is accepted here, and seen in the witness; Infinity: none. */
  acceptedSinceMs: number
  registerAcceptedSinceMs: number
  /** Another membership of the same number was seen. */
  hasConflict: boolean
}

/** The inputs of a new epoch. All other fields start from their defaults. */
export interface EpochBeginning {
  readonly nowMs: number
  readonly self: { readonly node: NodeId; readonly incarnation: Incarnation }
  /** Undefined: none is known yet. */
  readonly membership: Membership | undefined
  readonly isUnderstood: boolean
  /** True if a starting process read from disk that the epoch is installed. */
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
    // The real time was earlier. Using the present only makes waits longer.
    installedAtMs: isInstalled ? nowMs : Infinity,
    grants: new Map(),
    grantedUntilMs: undefined,
    attempt: undefined,
    failedAttempts: 0,
    slowAttempts: 0,
    rejected: undefined,
    hasWitnessVote: false,
    acceptedSinceMs: hasAccepted ? nowMs : Infinity,
    // Reset in each epoch, or no-op epochs would follow each other for ever.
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
    killSeenAtMs: undefined,
    offSeenAtMs: undefined,
    offFromMs: undefined,
    learnedAtMs,
  }
}
