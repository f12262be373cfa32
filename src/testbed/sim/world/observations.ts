/** What the observer has seen so far: the true state of the world, never the agents' opinions. */
import type { Membership } from '../../../consensus/protocol/membership.ts'
import type { ArrayMount } from './array.ts'
import type { MeshEnd } from './mesh.ts'

export type Property =
  | 'P1 single writer'
  | 'P2 single survivor'
  | 'P3 no self-made outage'
  | 'P4 no stale start'
  | 'P5 nothing forgotten'
  | 'P6 it ends'
  | 'P7 no stall'
  | 'lost-write'
  | 'reboot with permit'
  | 'killed unfenced'
  | 'invariant'

export interface Violation {
  readonly property: Property
  readonly text: string
  readonly atMs: number
}

export interface PeerHistory {
  /** When both nodes had last been healthy and in contact for long enough to hear each other's statements. */
  togetherAtMs: number
  /** When a packet of the peer could last arrive. */
  reachedAtMs: number
  /** The last moment of an outage that took both the peer and this node's majority. */
  outageAtMs: number
}

export interface NodeHistory {
  /** By node index. */
  readonly peers: PeerHistory[]
  /** Since when cut links have kept it from a majority; otherwise Infinity. */
  cutOffSinceMs: number
  /** When its kernel last ran while it was not fenced. */
  unfencedAtMs: number
  /** Its latest time without a permit. */
  readonly lapse: { sinceMs: number; untilMs: number }
  /** The grace period for its open volumes, in one life of its agent. */
  grace: {
    readonly life: number
    wantedMs: number
    sinceMs: number
    grantedMs: number
    /** For how long the agent could see each mount, and whether it could then ask the API server about its pod. */
    readonly mounts: Map<ArrayMount, { seenForMs: number; isAsked: boolean }>
  }
}

/** One connection of a replica, in one life of its agent. */
export interface Confirmation {
  life: number
  losses: number
  /** Since when both agents could report on it; otherwise Infinity. */
  sinceMs: number
  confirmedAtMs: number
  connectedAtMs: number
}

/** The one clock of a VM that does not write. */
export interface Stall {
  readonly sinceMs: number
  /** The newest fence, which starts the clock again. */
  lastFence: number
  /** The time in which it could have run. */
  countedMs: number
  /** The time under an exception, and the time in which the site seemed to restart its switches. */
  excusedMs: number
  outnumberedMs: number
  /** The most VMs that were down at once. */
  vmsDown: number
}

export interface VolumeHealth {
  /** Since when nothing is wrong with it; otherwise Infinity. */
  sinceMs: number
  /** When that had last been so for long enough that every agent knew it, and in which epoch. */
  knownAtMs: number
  epoch: number
}

export interface Observations {
  readonly violations: Violation[]
  /** The nodes that an operator has confirmed dead while they had power. */
  readonly wronglyConfirmed: Set<string>
  isMistakeInForce: boolean
  /** The VMs whose freeze a snapshot lifted before their agent could pause them, until their replicas have one history again. */
  readonly thawedUnseen: Set<number>
  /** By node index. */
  readonly history: NodeHistory[]
  readonly confirmations: WeakMap<MeshEnd, Confirmation>
  /** By VM, from its last write to its next. */
  readonly stalls: Map<number, Stall>
  /** By DRBD resource. */
  readonly health: Map<string, VolumeHealth>
  /** Every epoch that anyone ever learned. */
  readonly chosen: Map<number, Membership>
  latest: Membership | undefined
  /** The highest epoch of which the adversary has heard. */
  announcedEpoch: number
  /** When each of them was first learned, by number. */
  readonly chosenAtMs: Map<number, number>
  /** When a value was last proposed, by digest. */
  readonly proposedAtMs: Map<string, number>
  /** A fence is judged when it is first accepted, and the judgement is passed if it is chosen. By digest. */
  readonly judgements: Map<string, readonly (() => void)[]>
  /** When a fence of each node was last accepted for the first time. */
  readonly fenceBegunAtMs: Map<string, number>
  /** Who accepted a value under a ballot, by digest and ballot. */
  readonly acceptedBy: Map<string, Map<string, Set<string>>>
  /** The last fence for which each incarnation has killed. */
  readonly killedFor: Map<string, number>
}

export const createObservations = (): Observations => ({
  violations: [],
  wronglyConfirmed: new Set(),
  isMistakeInForce: false,
  thawedUnseen: new Set(),
  history: [],
  confirmations: new WeakMap(),
  stalls: new Map(),
  health: new Map(),
  chosen: new Map(),
  latest: undefined,
  announcedEpoch: 0,
  chosenAtMs: new Map(),
  proposedAtMs: new Map(),
  judgements: new Map(),
  fenceBegunAtMs: new Map(),
  acceptedBy: new Map(),
  killedFor: new Map(),
})
