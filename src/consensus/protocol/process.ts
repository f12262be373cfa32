/** State that lasts across epochs but not across a restart: clocks, contacts, containment and the shell's reports. */
import type { Epoch, Incarnation, NodeId, Room } from './ids.ts'
import type { Address, VoterKey } from './membership.ts'
import type { PowerOrder, Register, Setup, Statement, WitnessMemory } from './messages.ts'

export type ContainmentLevel = 'none' | 'pause' | 'kill'

interface Absence {
  readonly hasExited: boolean
  readonly firstReadAtMs: number
  readonly readAtMs: number
  readonly renewTime: string
  /** When `renewTime` was last seen to change. */
  readonly renewedAtMs: number
}

/** What is known of one peer. Times: this node's clock, -Infinity for never. */
export interface Contact {
  heardAtMs: number
  /** When it last sent a bare sign of life. */
  aliveAtMs: number
  /** When its last heartbeat arrived that did not follow a forced epoch unknown to this node. */
  unforcedAtMs: number
  /** What the API server has shown since its last heartbeat; undefined: it was not asked. */
  absence: Absence | undefined
  /** When this agent learned that the peer's announced exit was over. */
  exitEndedAtMs: number
  /** Last time that a DRBD connection to it was seen up. */
  storageAtMs: number
  /** Last time this node acked it: from then on it may run for a permit's length. */
  ackedAtMs: number
  statement: Statement | undefined
  /** When it first consented to a fence, if each statement since says that it is leaving. Otherwise Infinity. */
  consentedSinceMs: number
  incarnation: Incarnation | undefined
  /** The incarnation in which two agents run as this node; undefined: none is known. */
  copiedAs: Incarnation | undefined
  epoch: number
  /** The incarnations in which it reported its register version to this process. A past incarnation's report stays valid. */
  readonly versionStatedAs: Set<Incarnation>
  /** Since when it was heard and in sync without a gap. */
  inSyncSinceMs: number
  /** When the first heartbeat of its agent's process arrived. */
  startedAtMs: number
  /** Since when its heartbeats report that it has no majority of acks, or Infinity. */
  unackedSinceMs: number
  /** When this node first lacked a majority in the peer's present silence, and how long the peer may still take to return. */
  outageAtMs: number
  returnGraceMs: number
  learnSentAtMs: number
  /** Its latest setup message. */
  setup: Setup | undefined
  setupAtMs: number
}

/** The witness as this agent sees it. */
export interface WitnessView {
  readonly isConfigured: boolean
  register: Register | undefined
  /** Send time of the last read that the witness counted as an ack, and of the last that it answered at all. */
  ackedAtMs: number
  answeredAtMs: number
  /** When its last answer arrived, and the first one after a gap. */
  heardAtMs: number
  backAtMs: number
  /** Since when it answers and is current, Infinity: not. */
  currentSinceMs: number
  /** When this process first knew of the highest version, from an answer or from a peer. */
  seenAtMs: number
  /** The witness's latest report of its acks, if any. */
  memory: WitnessMemory | undefined
  /** The newest format that the witness supports. */
  newestFormat: number
  isStale: boolean
  askedAtMs: number
  nextId: number
  readonly pending: Map<number, { readonly sentAtMs: number; readonly purpose: 'ack' | 'attempt' | 'teach' }>
  failure: string | undefined
}

/** What this process knows of the nodes' BMCs, and asks of them. */
export interface PowerView {
  /** Nodes whose BMC is in its configuration; undefined: not read yet. */
  bmcs: ReadonlySet<NodeId> | undefined
  /** The last order that this process made for each node. */
  readonly orders: Map<NodeId, { readonly fence: Epoch; readonly number: number; readonly atMs: number; isSent: boolean }>
  /** Each voter's latest list of orders. */
  readonly heard: Map<VoterKey, readonly PowerOrder[]>
  /** Since when each order is known here. */
  readonly knownSinceMs: Map<string, number>
  /** When the last order for each node was over. */
  readonly endedAtMs: Map<NodeId, number>
  readonly lookedAtMs: Map<NodeId, number>
  /** When each BMC first answered Off, without an On since. */
  readonly offSinceMs: Map<NodeId, number>
  spokeAtMs: number
  /** How many nodes were said to be off. */
  offCount: number
}

export type InvariantName = 'membership' | 'promise' | 'acceptance' | 'counter' | 'grant' | 'unwritten' | 'ack' | 'containment'

/** A bug in this program (docs/protocol/README.md, "Invariants"). */
export interface BrokenInvariant {
  readonly invariant: InvariantName
  readonly text: string
}

/** A node that asks to be a member in this incarnation. */
export interface Candidate {
  readonly incarnation: Incarnation
  readonly room: Room
  readonly addresses: readonly Address[]
  readonly atMs: number
}

/** What the guard reports about this node's workloads. */
export interface WorkloadFacts {
  /** The kernel can write to a shared volume that is not DRBD, whatever its processes do. */
  readonly hasOpenVolumes: boolean
  /** The agent cannot see or cannot contain the pods. */
  readonly isBlind: boolean
  /** Something other than this agent keeps workloads from starting. */
  readonly areHeld: boolean
  /** The kubelet's directory holds no workload, so the kubelet can restart none. Absent: unknown. */
  readonly isEmpty?: boolean
  /** A longer grace period that this node wants, because no VM needs its timed proof. */
  readonly longGraceMs?: number | undefined
}

/** What this node states about its own reset, from which heartbeat on, and which voters have acked it. */
interface Terms {
  readonly watchdogMs: number | undefined
  readonly graceMs: number
  /** The shortest period that a majority may still hold. It applies until they have acked `graceMs`. */
  readonly unackedGraceMs: number
  readonly fromSequence: number
  readonly ackedBy: Set<VoterKey>
  isAcked: boolean
}

export const newTerms = (fromSequence: number, watchdogMs: number | undefined, graceMs: number, unackedGraceMs = 0): Terms => ({
  watchdogMs,
  graceMs,
  unackedGraceMs,
  fromSequence,
  ackedBy: new Set(),
  isAcked: false,
})

export interface ProcessState {
  readonly startedAtMs: number
  /** When this boot began, at the latest; -Infinity: long ago. */
  readonly bootedAtMs: number
  /** This boot has had no permit yet. Nothing runs, and the agent must listen for a while first. */
  readonly isFreshBoot: boolean
  /** The start of the grace period in which running workloads wait for the first permit: the process start or genesis. -Infinity for none. */
  graceFromMs: number
  /** From here on this process keeps its workloads paused and does nothing else. */
  broken: BrokenInvariant | undefined
  /** The state of the random generator for jitter. */
  random: number

  // Clocks and peers.
  lastTickMs: number
  awakeSinceMs: number
  /** When this node last dropped packets that it had received; -Infinity: never. */
  droppedAtMs: number
  /** The epoch in the fence taint that this node last had. */
  taintEpoch?: number
  /** When this node, a peer or the witness was last seen waiting for its disk. */
  slowSaveAtMs: number
  readonly contacts: Map<NodeId, Contact>
  readonly joins: Map<NodeId, Candidate>
  readonly witness: WitnessView
  doorsAskedAtMs: number
  readonly power: PowerView

  // Outgoing heartbeats.
  readonly sentAtMs: Map<number, number>
  sequence: number
  heartbeatAtMs: number
  /** Set while leaving: the heartbeat that first withdrew the watchdog, and who acked that or a later one. */
  withdrawal: { readonly fromSequence: number; readonly ackedBy: Set<VoterKey> } | undefined
  terms: Terms
  hasNeverStatedWatchdog: boolean
  isLeaving: boolean
  isHostStopping: boolean
  /** Since when a majority acks this node without a gap; Infinity: it does not. */
  majoritySinceMs: number
  /** When this node was last outnumbered (cut-off.ts). */
  outnumberedAtMs: number

  // Proposals.
  nextAttemptAtMs: number
  proposalKey: string
  proposalSinceMs: number
  /** The nodes that this agent last meant to fence, until their outage ends. */
  proposedNodes: readonly NodeId[]
  lastVeto: string | undefined
  /** The highest round of a proposal that this voter has refused by a veto; 0: none. */
  vetoedRound: number
  /** Since when all nodes support a newer format, or Infinity. */
  newerFormatSinceMs: number

  // Permit and containment.
  hasHadPermit: boolean
  /** When this node last saw that it had a permit. The grace period counts from here. */
  permitSeenAtMs: number
  /** Since when a node that was un-fenced has the acks of a majority again, and after which fence. */
  quarantine: { readonly lastFence: number; readonly ackedAtMs: number; askedAtMs: number } | undefined
  containment: ContainmentState

  // What the shell reports.
  isApiReachable: boolean
  workloads: WorkloadFacts
  watchdogMs: number | undefined
  isInSync: boolean
  isRoomBehind?: boolean
  /** A local replica could be written without its peers, because it lacks freeze mode or its mode is unknown. */
  mayDiverge: boolean
  /** See the input `storage`. */
  stalledBy: readonly NodeId[]
}

/** The target level for this node's workloads, and the level that the shell last reported. */
interface ContainmentState {
  readonly target: ContainmentLevel
  readonly targetSinceMs: number
  readonly level: ContainmentLevel
  readonly isVerified: boolean
  /** Only open volumes keep the containment from being verified. */
  readonly isUnmounting: boolean
  /** When a kill that is still under way last found all pods paused and no volume open. */
  readonly pausedAtMs: number
}

/** A new target, which is not verified yet. */
export const newContainment = (target: ContainmentLevel, nowMs: number): ContainmentState => ({
  target,
  targetSinceMs: nowMs,
  level: 'none',
  isVerified: false,
  isUnmounting: false,
  pausedAtMs: -Infinity,
})

export interface ProcessStart {
  readonly hasWitness: boolean
  readonly nowMs: number
  readonly bootedAtMs: number
  readonly isDiskEmpty: boolean
  readonly isFreshBoot: boolean
  /** Any number. It seeds the jitter. */
  readonly seed: number
}

export function newProcess({ hasWitness, nowMs, bootedAtMs, isFreshBoot, isDiskEmpty, seed }: ProcessStart): ProcessState {
  return {
    startedAtMs: nowMs,
    bootedAtMs,
    isFreshBoot,
    graceFromMs: isFreshBoot ? -Infinity : nowMs,
    broken: undefined,
    random: seed >>> 0,
    lastTickMs: nowMs,
    awakeSinceMs: nowMs,
    droppedAtMs: -Infinity,
    slowSaveAtMs: -Infinity,
    contacts: new Map(),
    joins: new Map(),
    witness: newWitnessView(hasWitness),
    doorsAskedAtMs: -Infinity,
    power: {
      bmcs: undefined,
      orders: new Map(),
      heard: new Map(),
      knownSinceMs: new Map(),
      endedAtMs: new Map(),
      lookedAtMs: new Map(),
      offSinceMs: new Map(),
      spokeAtMs: -Infinity,
      offCount: 0,
    },
    sentAtMs: new Map(),
    sequence: 0,
    heartbeatAtMs: -Infinity,
    withdrawal: undefined,
    terms: newTerms(1, undefined, 0),
    hasNeverStatedWatchdog: isDiskEmpty,
    isLeaving: false,
    isHostStopping: false,
    majoritySinceMs: Infinity,
    outnumberedAtMs: -Infinity,
    nextAttemptAtMs: nowMs,
    proposalKey: '',
    proposalSinceMs: nowMs,
    proposedNodes: [],
    lastVeto: undefined,
    vetoedRound: 0,
    newerFormatSinceMs: Infinity,
    hasHadPermit: false,
    permitSeenAtMs: -Infinity,
    quarantine: undefined,
    containment: newContainment(isFreshBoot ? 'pause' : 'none', nowMs),
    isApiReachable: true,
    workloads: { hasOpenVolumes: false, isBlind: false, areHeld: false },
    watchdogMs: undefined,
    isInSync: false,
    mayDiverge: true,
    stalledBy: [],
  }
}

const newWitnessView = (isConfigured: boolean): WitnessView => ({
  isConfigured,
  register: undefined,
  ackedAtMs: -Infinity,
  answeredAtMs: -Infinity,
  heardAtMs: -Infinity,
  backAtMs: -Infinity,
  currentSinceMs: Infinity,
  seenAtMs: -Infinity,
  memory: undefined,
  newestFormat: 1,
  isStale: false,
  askedAtMs: -Infinity,
  nextId: 1,
  pending: new Map(),
  failure: undefined,
})
