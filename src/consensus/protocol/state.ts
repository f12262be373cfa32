/** An agent's state, grouped by lifetime, and the inputs and effects of a step. Pure. */
import { type EpochState, newEpoch, newFence } from './epoch.ts'
import { type FormatRange, isUnderstood, SPOKEN } from './formats.ts'
import type { BootId, Epoch, Incarnation, NodeId, Room } from './ids.ts'
import { type Address, fencedNodes, type Membership } from './membership.ts'
import type { Accepted, Ballot, ConfirmedDeath, Message, PowerOrder, WitnessAnswer, WitnessRequest } from './messages.ts'
import { type ContainmentLevel, newProcess, type ProcessState, type WorkloadFacts } from './process.ts'
import { type AgreedTimes, type Timings, timesInForce } from './timings.ts'

/** Who this agent is. */
export interface Self {
  readonly node: NodeId
  readonly room: Room
  readonly incarnation: Incarnation
  readonly bootId: BootId
  readonly addresses: readonly Address[]
}

/** Limits that an operator set. */
export interface Brakes {
  /** The agent decides and records, but never prepares, accepts or swaps. */
  readonly isDryRun: boolean
  /** Largest share of a room's members that may be fenced one by one while the room lives, 0..1; an operator's confirmation lifts it. */
  readonly maxFencedShareOfRoom: number
}

/** A fenced node's watchdog, as this voter knew it when it learned the fence. */
export interface LostWatchdog {
  readonly node: NodeId
  /** The epoch that fenced it. */
  readonly fence: Epoch
  readonly watchdogMs: number
  /** See `DoorStatement`. */
  readonly isOfFormerVotes: boolean
  readonly graceMs?: number | undefined
}

/** The saved state. Each change creates a new object, so that it can be written while the protocol continues. */
export interface Durable {
  readonly membership: Membership | undefined
  /** For the epoch after `membership`; undefined: none. */
  readonly promised: Ballot | undefined
  readonly accepted: Accepted | undefined
  /** Highest round this node ever used or saw. */
  readonly round: number
  /** The last epoch known to be installed, or -1. It is saved because a voter that later loses its disk cannot confirm it again. */
  readonly installedEpoch: number
  /** The epoch for which this node's kill was verified, or -1. The number of the next epoch means that it consents to a fence. */
  readonly killedEpoch: number
  /** This node's last fence whose quarantine has ended, or -1. */
  readonly freedEpoch: number
  /** Highest register version seen, with the incarnation it belongs to. */
  readonly witnessSeen: { readonly incarnation: string; readonly version: number } | undefined
  /** The watchdogs of fenced nodes. They are saved because a restarted voter is still asked, and cannot hear those nodes. */
  readonly watchdogs: readonly LostWatchdog[]
  /** The last boot that had a permit. If the current boot differs, nothing has been allowed to run in it yet. */
  readonly bootId: BootId
  /** Deaths that operators confirmed after a fence, kept while it stands. Earlier confirmations are in the membership. */
  readonly confirmedDeaths: readonly ConfirmedDeath[]
  /** Orders to power off the nodes that are fenced now. */
  readonly powerOrders: readonly PowerOrder[]
  /** Nodes whose BMC reported Off while they sent heartbeats, and has not reported On since. */
  readonly distrustedBmcs: readonly NodeId[]
  /** No timed proof of this node can exist: it never stated a watchdog, or a majority acked that it has none. Set only by a blind agent. */
  readonly isWatchdogWithdrawn: boolean
}

/** The author and arrival time of an operator request. Requests expire. */
export interface RequestOrigin {
  readonly by: string
  readonly requestedAtMs: number
}

export interface ConfirmationRequest extends RequestOrigin {
  /** The confirmation may replace votes only if they were already missing when it was given. */
  readonly mayForce: boolean
  /** The operator accepts that nodes without a vote take over (forced.ts). */
  readonly isRecovery: boolean
}

/** How much of `durable` is on disk, and the effects that wait for the rest. */
export interface DiskWrites {
  /** Counts changes of `durable`; effects wait until `persistedVersion` has caught up. */
  version: number
  persistedVersion: number
  /** Since when no save has completed after this version, although one is pending. */
  waitingAfter?: { readonly version: number; readonly sinceMs: number } | undefined
  failure: string | undefined
  readonly unsent: { readonly version: number; readonly effect: Effect }[]
}

/** Operator requests that no epoch has fulfilled yet. */
export interface Requests {
  readonly unfence: Map<NodeId, RequestOrigin>
  /** Nodes that an operator confirmed dead, and that are not fenced yet (docs/protocol/operator.md, "Confirm dead"). */
  readonly confirmedDead: Map<NodeId, ConfirmationRequest>
  suspension: (RequestOrigin & { readonly isSuspended: boolean }) | undefined
  readonly maintenance: Map<NodeId, RequestOrigin & { readonly isOn: boolean }>
  /** A request to use the newest format that all nodes support. */
  format: RequestOrigin | undefined
}

/** Grouped by lifetime. state.test.ts lists which file may write each field. */
export interface State {
  /** Its room changes when the node is moved. */
  self: Self
  /** The formats that this version supports. */
  readonly formats: FormatRange
  /** The timings from the configuration. */
  readonly configured: Timings
  /** The timings in force: the configured ones, overridden by the agreed ones. */
  timings: Timings
  readonly brakes: Brakes
  /** Outlives the process. */
  durable: Durable
  readonly disk: DiskWrites
  /** Lives as long as the process. */
  readonly process: ProcessState
  /** Lives as long as `durable.membership` is the present one. */
  epoch: EpochState
  /** Live until they are answered. */
  readonly requests: Requests
}

export interface NodeReading {
  /** Whether its last agent exited and left the workloads running, in the current boot. */
  readonly hasExited: boolean
  /** The `renewTime` of its kubelet's Lease. It is only compared with an earlier value, never with a clock. */
  readonly renewTime: string
}

export type Input =
  | { readonly kind: 'tick' }
  | { readonly kind: 'message'; readonly from: NodeId; readonly incarnation: Incarnation; readonly message: Message }
  | { readonly kind: 'witness'; readonly answer: WitnessAnswer }
  | { readonly kind: 'persisted'; readonly version: number }
  | { readonly kind: 'persist-failed'; readonly reason: string }
  /** DRBD connections that are up now, by peer node. */
  | {
      readonly kind: 'storage'
      readonly connected: readonly NodeId[]
      readonly isInSync: boolean
      /** This room lacks a complete replica of some volume, so it yields in a link cut. */
      readonly isRoomBehind?: boolean
      /** A local replica lacks freeze mode, so it could diverge from another room's. Absent if unknown. */
      readonly mayDiverge?: boolean
      /** Disconnected peers without whose fence a volume here cannot be written. */
      readonly stalledBy?: readonly NodeId[]
    }
  | { readonly kind: 'api'; readonly isReachable: boolean }
  /** What the API server shows of a node whose agent is silent (agentless.ts). */
  | ({ readonly kind: 'node-read'; readonly node: NodeId } & NodeReading)
  /** Two agents were found to run as that node. */
  | { readonly kind: 'copied'; readonly node: NodeId; readonly incarnation: Incarnation }
  /** The room in this node's label, reported while the node may be moved. */
  | { readonly kind: 'room'; readonly room: Room }
  /** The epoch in the fence taint that this node has. */
  | { readonly kind: 'tainted'; readonly epoch: number }
  /** The kernel dropped packets for this agent since it was asked last, as its receive queue was full. */
  | { readonly kind: 'dropped' }
  | { readonly kind: 'watchdog'; readonly timeoutMs: number | undefined }
  | { readonly kind: 'contained'; readonly level: ContainmentLevel; readonly isVerified: boolean; readonly isUnmounting?: boolean }
  | { readonly kind: 'workloads'; readonly facts: WorkloadFacts }
  /** The host was suspended, and the monotonic clock did not count that time. */
  | { readonly kind: 'woke' }
  /** The answer to `check-bound`: all live pods are still bound to this node. */
  | { readonly kind: 'bound'; readonly lastFence: number }
  | { readonly kind: 'unfence'; readonly nodes: readonly NodeId[]; readonly by: string }
  /** An operator's confirmation. It is a proof for fenced nodes. For others it requests a fence, which is forced if votes are missing. */
  | { readonly kind: 'confirm-dead'; readonly nodes: readonly NodeId[]; readonly by: string; readonly isRecovery?: boolean }
  | { readonly kind: 'suspend-fencing'; readonly isSuspended: boolean; readonly by: string }
  | { readonly kind: 'maintenance'; readonly nodes: readonly NodeId[]; readonly isOn: boolean; readonly by: string }
  | { readonly kind: 'raise-format'; readonly by: string }
  /** Nodes whose BMC is in the configuration. */
  | { readonly kind: 'bmcs'; readonly nodes: readonly NodeId[] }
  /** What a BMC answered, and when it was asked. */
  | { readonly kind: 'power-seen'; readonly node: NodeId; readonly isOff: boolean; readonly isOn: boolean; readonly sentAtMs: number }
  /** The final answer to `switch-off`, whatever it was. */
  | { readonly kind: 'power-ordered'; readonly node: NodeId; readonly number: number }
  /** The answer to `look-power`: the BMC has nothing left to do. */
  | { readonly kind: 'power-clear'; readonly node: NodeId; readonly sentAtMs: number }
  /** The agent is about to exit. With `isHostStopping`, the node is shutting down and its workloads are killed first. */
  | { readonly kind: 'leaving'; readonly isHostStopping: boolean }
  /** A membership from outside the protocol's messages: genesis, read once by an agent whose disk is empty. */
  | { readonly kind: 'genesis'; readonly membership: Membership }

export type NoteCode =
  | 'learned'
  | 'fence-chosen'
  | 'proposing'
  | 'attempt-ended'
  | 'veto'
  | 'finishing'
  | 'ruled-out'
  | 'permit-lost'
  | 'permit-regained'
  | 'quarantine'
  | 'own-fence'
  | 'conflict'
  | 'forced-rejected'
  | 'late'
  | 'would-propose'
  | 'witness-stale'
  | 'door-closed'
  | 'invariant-broken'
  | 'not-understood'
  | 'copied'

export type Effect =
  | { readonly kind: 'persist'; readonly version: number; readonly durable: Durable }
  /** To a node, this one included (delivered by the shell, never lost). */
  | { readonly kind: 'send'; readonly to: NodeId; readonly message: Message }
  | { readonly kind: 'witness'; readonly request: WitnessRequest }
  /** Asked again at each change; the shell answers with `contained`. */
  | { readonly kind: 'contain'; readonly level: ContainmentLevel }
  /** Asks whether all live pods are still bound to this node, with a fresh read. Repeated until `bound` arrives. */
  | { readonly kind: 'check-bound'; readonly lastFence: number }
  /** Powers off a fenced node. The shell checks the permit again first. */
  | { readonly kind: 'switch-off'; readonly node: NodeId; readonly number: number }
  /** Asks whether the BMC still has a pending request. */
  | { readonly kind: 'look-power'; readonly node: NodeId }
  /** Containment was not verified in time, so the node must reset. */
  | { readonly kind: 'reboot'; readonly reason: string }
  /** On disk by now: peers, failover and storage follow it. */
  | { readonly kind: 'learned'; readonly membership: Membership; readonly before: Membership | undefined }
  | { readonly kind: 'note'; readonly code: NoteCode; readonly text: string; readonly nodes?: readonly NodeId[] }

/** An operator request expires after this many attempts. */
const FRESH_FOR_ATTEMPTS = 8

export const isFresh = ({ timings }: State, requestedAtMs: number, nowMs: number): boolean =>
  nowMs - requestedAtMs <= FRESH_FOR_ATTEMPTS * timings.attemptMs

export interface StepResult {
  readonly state: State
  readonly effects: readonly Effect[]
}

export interface StartOptions {
  readonly self: Self
  /** Defaults to `SPOKEN`. The simulator sets it to simulate older versions. */
  readonly formats?: FormatRange
  readonly timings: Timings
  readonly brakes: Brakes
  /** What was on the disk, undefined for an empty one. */
  readonly durable: Durable | undefined
  readonly nowMs: number
  /** When this node booted, on the same clock; absent: long ago. */
  readonly bootedAtMs?: number
  /** A witness is configured here, whether or not the membership has a seat for it. */
  readonly hasWitness?: boolean
  /** Any number. It seeds the jitter. */
  readonly seed: number
}

/** The state of a node that has learned nothing yet. */
export const newDurable = (boot: BootId): Durable => ({
  membership: undefined,
  promised: undefined,
  accepted: undefined,
  round: 0,
  installedEpoch: -1,
  killedEpoch: -1,
  freedEpoch: -1,
  witnessSeen: undefined,
  watchdogs: [],
  bootId: boot,
  confirmedDeaths: [],
  powerOrders: [],
  distrustedBmcs: [],
  isWatchdogWithdrawn: false,
})

export function start({
  self,
  formats = SPOKEN,
  timings,
  brakes,
  durable,
  nowMs,
  bootedAtMs = -Infinity,
  hasWitness = false,
  seed,
}: StartOptions): State {
  const isFreshBoot = durable !== undefined && durable.bootId !== self.bootId
  return {
    self,
    formats,
    configured: timings,
    timings: timesInForce(timings, durable?.membership),
    brakes,
    durable: durable ?? newDurable(self.bootId),
    disk: { version: 0, persistedVersion: 0, failure: undefined, unsent: [] },
    process: newProcess({
      hasWitness,
      nowMs,
      bootedAtMs: isFreshBoot ? nowMs : bootedAtMs,
      isFreshBoot,
      isDiskEmpty: durable === undefined,
      seed,
    }),
    epoch: epochOnDisk(self, durable, formats, nowMs),
    requests: { unfence: new Map(), confirmedDead: new Map(), suspension: undefined, maintenance: new Map(), format: undefined },
  }
}

/** The timings for proofs about another node, which may not know of a change yet. */
export const proofTimesOf = ({ durable, timings }: State): AgreedTimes => durable.membership?.proofTimes ?? timings

/** The present epoch as a process finds it. */
function epochOnDisk(self: Self, durable: Durable | undefined, formats: FormatRange, nowMs: number): EpochState {
  return newEpoch({
    nowMs,
    self,
    membership: durable?.membership,
    isUnderstood: durable?.membership === undefined || isUnderstood(durable.membership, formats),
    isInstalled: durable?.membership !== undefined && durable.installedEpoch === durable.membership.epoch,
    hasAccepted: durable !== undefined && durable.accepted !== undefined,
    carriedUntilMs: -Infinity,
    votesSinceEpoch: durable?.membership?.epoch ?? -1,
    formerVotes: undefined,
    fences: new Map(durable?.membership ? fencedNodes(durable.membership).map((node) => [node, newFence(nowMs, nowMs)]) : []),
  })
}

/** Whether this node is fenced and has killed its workloads, so that it may be switched off. */
export const isOut = ({ epoch: { own }, durable }: State): boolean => own?.standing === 'fenced' && durable.killedEpoch >= own.lastFence

/**
 * After an un-fence, an agent that has not learned of it may still execute the fence. The quarantine lasts until such an agent has lost its
 * permit and its last calls have ended.
 */
export function isInQuarantine(state: State): boolean {
  const member = state.epoch.own
  return !!member && member.standing !== 'fenced' && member.lastFence > 0 && member.lastFence > state.durable.freedEpoch
}
