/** What agents send to each other and to the witness (docs/protocol/permit.md, docs/protocol/choosing.md). Types only. */
import type { FormatRange } from './formats.ts'
import type { BootId, Epoch, Incarnation, NodeId } from './ids.ts'
import type { Membership } from './membership.ts'
import type { AgreedTimes } from './timings.ts'

/** Rounds persist, so a restarted proposer never reuses a ballot. Ordered by round, then node, then incarnation. */
export interface Ballot {
  readonly round: number
  readonly node: NodeId
  readonly incarnation: Incarnation
}

export interface Accepted {
  readonly ballot: Ballot
  readonly membership: Membership
}

/** What a node states of itself with every heartbeat. */
export interface Statement {
  readonly bootId: BootId
  /** The timeout of this node's watchdog. Undefined without one, which rules out the `timed` proof. */
  readonly watchdogMs: number | undefined
  /** The epoch under which all workloads were verified dead, or -1. The sender's next epoch means that it consents to a fence in that epoch. */
  readonly killedEpoch: number
  /** Every local replica is UpToDate and connected: this node may vote again. */
  readonly isInSync: boolean
  /** Highest register version that this node ever saw in the present witness incarnation, -1: none. */
  readonly witnessVersion: number
  /** The agent is exiting, or the node wants to be fenced. */
  readonly isLeaving: boolean
  /** Only the agent is exiting. Its workloads keep running. */
  readonly isRestarting: boolean
  /** A majority acks it: so it has a permit, or knows why it has none. Also false if it is outnumbered (cut-off.ts). */
  readonly isAcked: boolean
  /** This node reaches a Kubernetes API server: it can execute a fence. */
  readonly isApiReachable: boolean
  /** This node only decides and records. Another node executes a fence if it can. */
  readonly isDryRun: boolean
  /** This node would notice a room that continues alone: it has heard every room since its boot, or booted long ago. */
  readonly isInformed: boolean
  /** It has no permit yet after its un-fence, so it cannot execute a fence. Agents before format 5 do not state this. */
  readonly isInQuarantine?: boolean
  /**
   * How long this node may pet its watchdog without a permit while volumes are open; the timed proof adds it. Absent: an agent before format 3,
   * whose kill and watchdog stop only processes and DRBD.
   */
  readonly graceMs?: number | undefined
}

export interface Heartbeat {
  readonly kind: 'heartbeat'
  /** Counts from 1 in each process. */
  readonly sequence: number
  /** -1 while this node knows no membership. */
  readonly epoch: Epoch
  readonly digest: string
  readonly statement: Statement
}

/** An echo of the peer's own sequence number: the only thing that extends a permit. */
export interface Ack {
  readonly kind: 'ack'
  readonly sequence: number
  readonly epoch: Epoch
  readonly digest: string
}

/** Sent to a node with a lower epoch, and in answer to `want`. */
export interface Learn {
  readonly kind: 'learn'
  readonly membership: Membership
}

export interface Want {
  readonly kind: 'want'
  readonly epoch: Epoch
}

export interface Prepare {
  readonly kind: 'prepare'
  readonly ballot: Ballot
  /** The proposed epoch, so that the voter can veto it. */
  readonly proposal: Membership
  /** The proposer is finishing a value that may already be chosen, so vetoes do not apply. */
  readonly isFinishing: boolean
}

export interface PromiseAnswer {
  readonly kind: 'promise'
  readonly ballot: Ballot
  readonly epoch: Epoch
  readonly accepted: Accepted | null
}

/** A veto, or a ballot that was too low. */
export interface Refusal {
  readonly kind: 'refusal'
  readonly ballot: Ballot
  readonly epoch: Epoch
  readonly reason: RefusalReason
}

export type RefusalReason =
  | { readonly code: 'ballot'; readonly promised: Ballot }
  | { readonly code: 'veto'; readonly text: string }
  | { readonly code: 'epoch'; readonly epoch: Epoch }

export interface Accept {
  readonly kind: 'accept'
  readonly ballot: Ballot
  readonly membership: Membership
}

/** A voter's report on a fenced node that it no longer acks (docs/protocol/proofs.md). */
export interface DoorStatement {
  readonly node: NodeId
  /** The time since this voter last acked the node, or since its own start if it does not remember. */
  readonly ackedAgoMs: number
  /** The time since this voter knew that the epoch before the fence was installed. */
  readonly installedAgoMs: number
  readonly watchdogMs: number | undefined
  /** The node announced this watchdog under the previous votes. It counts only if a majority of those votes confirms it. */
  readonly isOfFormerVotes: boolean
  /** As in `Statement`. Also absent when the voter is older than format 3. */
  readonly graceMs?: number | undefined
}

export interface AcceptedAnswer {
  readonly kind: 'accepted'
  readonly ballot: Ballot
  readonly epoch: Epoch
}

/** Asks a voter for its door statements. It answers only if it has learned `epoch`. */
export interface AskDoors {
  readonly kind: 'ask-doors'
  readonly epoch: Epoch
}

export interface Doors {
  readonly kind: 'doors'
  /** The epoch that the sender has learned. The doors are for the nodes that it fences. */
  readonly epoch: Epoch
  readonly doors: readonly DoorStatement[]
}

/** An operator confirmed that a fenced node is dead. The confirmation is valid only for the fence of `epoch`. */
export interface ConfirmedDeath {
  readonly node: NodeId
  readonly epoch: Epoch
  readonly by: string
}

/** Announces a planned exit. It is evidence of neither life nor death. */
export interface Consent {
  readonly kind: 'consent'
  readonly statement: Statement
}

/**
 * The sender's version and configuration. This is a separate message because it rarely changes, and because older versions reject a longer
 * heartbeat.
 */
export interface Setup {
  readonly kind: 'setup'
  /** The formats that the sender supports. */
  readonly formats: FormatRange
  /** The sender's configured values for the agreed timings. */
  readonly times: AgreedTimes
}

/** A request to power off a fenced node. A voter that knows of an open order vetoes that node's un-fence. */
export interface PowerOrder {
  readonly node: NodeId
  /** The epoch of its fence. */
  readonly fence: Epoch
  readonly by: NodeId
  /** Numbers that agent's orders for the node within this fence. */
  readonly number: number
  /** The BMC has finished with the request. */
  readonly isOver: boolean
}

/** The power state of fenced nodes. Sent by agents that have those nodes' power switches configured. */
export interface Power {
  readonly kind: 'power'
  readonly orders: readonly PowerOrder[]
  /** Seen switched off since that fence. */
  readonly off: readonly { readonly node: NodeId; readonly fence: Epoch }[]
}

/** A request to become a member, from a new node or one that lost its disk. */
export interface Join {
  readonly kind: 'join'
  readonly room: string
  readonly addresses: Membership['members'][number]['addresses']
}

export type Message =
  | Heartbeat
  | Ack
  | Learn
  | Want
  | Prepare
  | PromiseAnswer
  | Refusal
  | Accept
  | AcceptedAnswer
  | AskDoors
  | Doors
  | Consent
  | Join
  | Setup
  | Power

/** The witness's register: a linearizable value, no logic (docs/protocol/choosing.md, "The witness"). */
export interface Register {
  readonly incarnation: string
  /** Counts up with every swap. */
  readonly version: number
  readonly membership: Membership
  readonly accepted: Accepted | null
}

export type WitnessRequest =
  | { readonly kind: 'read'; readonly id: number; readonly epoch: Epoch; readonly digest: string }
  /** Version 0 is that of an empty witness. */
  | { readonly kind: 'swap'; readonly id: number; readonly expectedVersion: number; readonly register: Omit<Register, 'version'> }

/** When the witness last counted a read of a node as an ack. */
export interface WitnessAck {
  readonly node: NodeId
  readonly incarnation: Incarnation
  readonly epoch: Epoch
  /** On the witness's clock, at the moment of its answer. */
  readonly agoMs: number
}

/** Held in memory only. Any read that is not listed happened before the witness started. */
export interface WitnessMemory {
  readonly acks: readonly WitnessAck[]
  readonly startedAgoMs: number
}

export type WitnessAnswer =
  /** `isCounted`: the witness counted this read as an ack to the reader in that very epoch. */
  | {
      readonly kind: 'register'
      readonly id: number
      readonly register: Register
      readonly isCounted: boolean
      /** Only from a witness that keeps one. */
      readonly memory?: WitnessMemory
      /** The formats that the witness supports. Absent means format 1 only. */
      readonly formats?: FormatRange
    }
  | { readonly kind: 'swapped'; readonly id: number; readonly version: number }
  | { readonly kind: 'conflict'; readonly id: number; readonly register: Register }
  /** `isEmpty`: the witness answered, but has no register. */
  | { readonly kind: 'failed'; readonly id: number; readonly reason: string; readonly isEmpty?: true }
