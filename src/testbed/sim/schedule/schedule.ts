/** A schedule: the world's shape and the faults that happen in it, as plain data, so that it can be replayed, shrunk and read. */
import type { Message, WitnessRequest } from '../../../consensus/protocol/messages.ts'
import type { ReturnPolicy } from '../../../consensus/protocol/rejoin.ts'
import type { Brakes } from '../../../consensus/protocol/state.ts'
import { defaultTimings, type Timings } from '../../../consensus/protocol/timings.ts'

/** `array`: hostile schedules with a storage array and faulty hosts. `steady`: the hostile schedules, but members, versions and the two replicas of each volume stay as they are. `linstor`: hostile, always on LINSTOR's default layout. */
export type Profile = 'array' | 'ordinary' | 'hostile' | 'steady' | 'linstor'

export interface WorldOptions {
  readonly seed: number
  /** Nodes of each room, 1-5 each; rooms are named a, b, c. */
  readonly nodesOfRooms: readonly number[]
  readonly hasWitness: boolean
  /** Heartbeat paths between nodes, 1 or 2; storage uses the last one. */
  readonly paths: number
  readonly vms: number
  /** The VMs with `runStrategy: Manual`. The others have `Always`. */
  readonly manualVms?: readonly number[] | undefined
  /** The VMs whose disks are ReadWriteOnce, so that they cannot migrate. If it is absent, DRBD volumes have no attachments. */
  readonly singleNodeVms?: readonly number[] | undefined
  /** DRBD with `fencing resource-and-stonith`. */
  readonly isFreezeMode: boolean
  readonly timings: Timings
  /** Undefined: no watchdog. */
  readonly watchdogMs: number | undefined
  readonly tickMs: number
  /** Shortest and longest time from reset to the agent's start. */
  readonly rebootMs: readonly [number, number]
  /** Default: `a`. */
  readonly preferredRoom?: string
  /** If set, the petting thread wakes at least this often per watchdog period, so that its last pet is as late as possible. */
  readonly petsAPeriod?: number
  /** Half of the clocks run at the limit of the allowed error. */
  readonly areClocksAtEdge?: boolean
  /** VMs per wave. Default: all at once. */
  readonly waveSize?: number
  /** `shippedBrakes`, or those of a schedule that says so. */
  readonly brakes: Brakes
  /** Default: no automatic return. */
  readonly rejoin?: ReturnPolicy
  /** Replaces the back-off for a node that is fenced repeatedly. */
  readonly unfenceBackoffMs?: number
  /** The format of genesis and of all agents at the start. Default: the current one. */
  readonly newestFormat?: number
  /** Volumes of more than a pair of replicas; absent: each has two, in different rooms. */
  readonly storage?: StorageWorld
  /** If set, every node has a BMC. */
  readonly bmcs?: BmcWorld
  /** Volumes on a storage array, by the node on which each pod starts. A `late` watchdog takes twice its driver's timeout, and a `dead` one never fires. */
  readonly array?: {
    readonly homes: readonly string[]
    /** Replaces the long grace period. */
    readonly longGraceMs?: number
    readonly watchdogs?: Readonly<Record<string, 'late' | 'dead'>>
  }
  /** If absent, the API server never loses its datastore. */
  readonly datastore?: DatastoreWorld
  /** Initial overrides of `timings`, by room or node. */
  readonly timingsOf?: Readonly<Record<string, Partial<Timings>>>
  /** The time that DRBD takes to notice a lost peer. Default: a share of `detectMs`. */
  readonly pingMs?: number
  /** The shortest and longest time that a resync takes. Default: 0.3 to 4 s. */
  readonly resyncMs?: readonly [number, number]
  /** How long a copy of every block takes. */
  readonly fullCopyMs?: number
  /** DRBD's connections return in any order, and a writer may resume before it knows that a replica has become UpToDate. */
  readonly hasReconnectRaces?: boolean
  /** The nodes run DRBD 9.3.5, of which the model has only two differences from 9.3.3. */
  readonly hasNewHandshake?: boolean
  /** The share of DRBD commands that fail, until the repair. */
  readonly commandFailureRate?: number
}

export interface BmcWorld {
  /** Shortest and longest time from a question to its answer. */
  readonly answerMs: readonly [number, number]
  /** From an order until the power is off. */
  readonly executeMs: readonly [number, number]
  /** Until somebody presses the button of a node that was switched off. */
  readonly backMs: readonly [number, number]
}

/** The API server's datastore, where it has one instance in each of two rooms. */
export interface DatastoreWorld {
  /** The nodes with its primary and its standby at first. */
  readonly nodes: readonly [string, string]
  readonly isSynchronous: boolean
  /** As in the configuration. Default: 0. */
  readonly mayGiveUpMs?: number
}

/** Where a volume is, by names of nodes. */
export interface VolumePlan {
  /** Where its VM runs at first, with or without a replica. */
  readonly home: string
  readonly replicas: readonly string[]
  readonly tieBreaker?: string | undefined
  /** The replicas of each further disk of the same VM. */
  readonly moreDisks?: readonly (readonly string[])[] | undefined
}

export interface StorageWorld {
  /** One per VM. */
  readonly volumes: readonly VolumePlan[]
  /** DRBD's own quorum, as LINSTOR sets it. */
  readonly hasQuorum: boolean
  /** Which connections have freeze mode, if it is on. Default: everywhere. */
  readonly fencing?: 'everywhere' | 'between-rooms' | undefined
  /** The scheduler ignores replicas and picks the node with the fewest VMs, so most VMs restart diskless. Default: beside a replica. */
  readonly isSpread?: boolean | undefined
  /** DRBD runs in the network namespace of the satellite's pod. */
  readonly hasPodNetwork?: boolean
  /** How long after the agent's start DRBD is up on a node that has booted. */
  readonly upMs: readonly [number, number]
  /** Nodes on which DRBD's usermode helper is enabled, so that freeze mode is not trusted. */
  readonly withHelper?: readonly string[] | undefined
  /** Nodes that DRBD knows by another name. */
  readonly peerNames?: Readonly<Record<string, string>> | undefined
}

/** The kinds of message that a filter can match. */
export type Traffic = Message['kind'] | WitnessRequest['kind'] | 'answer' | 'datastore'

/**
 * Targets name a room (`a`), a node (`a1`), `witness` or `api`. In a strike also `@self` (where the moment was), `@room` (its room),
 * `@others` (every other room), `@peer` (one node of another room).
 */
export type Fault =
  | { readonly kind: 'cut'; readonly from: string; readonly to: string; readonly isOneWay: boolean; readonly path?: number | undefined }
  | {
      readonly kind: 'degrade'
      readonly from: string
      readonly to: string
      readonly path?: number | undefined
      readonly loss: number
      readonly delayMs: number
      readonly jitterMs: number
      readonly duplicate: number
    }
  /** Delays or drops one kind of message on a link. 0 ends the filter. */
  | { readonly kind: 'filter'; readonly from: string; readonly to: string; readonly message: Traffic; readonly lateMs: number | 'lost' }
  | { readonly kind: 'flap'; readonly from: string; readonly to: string; readonly everyMs: number; readonly times: number }
  /** Heals all links, or those between two targets. */
  | { readonly kind: 'heal'; readonly between?: readonly [string, string] | undefined }
  | { readonly kind: 'power-off'; readonly target: string }
  /** `isOverruled` also switches on nodes that were declared dead. */
  | { readonly kind: 'power-on'; readonly target: string; readonly isOverruled?: boolean }
  | { readonly kind: 'crash'; readonly target: string; readonly backMs: number }
  /** `isDeaf`: the whole host stalls and loses incoming packets. `isGuest`: a hypervisor pauses it, with its clock and watchdog. */
  | { readonly kind: 'stop'; readonly target: string; readonly forMs: number; readonly isDeaf?: boolean; readonly isGuest?: boolean }
  /** Its kernel drops what other nodes send it: the receive queue of its heartbeats is full. */
  | { readonly kind: 'overrun'; readonly target: string; readonly forMs: number }
  /** The agent stalls, does one pending thing, and stalls again. */
  | { readonly kind: 'stall'; readonly target: string; readonly forMs: number; readonly thenMs: number }
  /** From its next critical pet on, the agent runs only just before its watchdog would fire. It does one thing each time, `times` times. */
  | { readonly kind: 'brink'; readonly target: string; readonly times: number }
  | { readonly kind: 'clock'; readonly target: string; readonly rate: number }
  | { readonly kind: 'disk'; readonly target: string; readonly how: 'slow' | 'full' | 'good' | 'dead' }
  | { readonly kind: 'stuck'; readonly target: string; readonly forMs: number }
  | { readonly kind: 'witness'; readonly how: 'down' | 'up' | 'slow' | 'quick' | 'restore' | 'restore-earlier' | 'empty' }
  | { readonly kind: 'api'; readonly how: 'down' | 'up' | 'slow' | 'quick' | 'rollback' }
  /** The API server refuses the agents' deletes, as a webhook may. */
  | { readonly kind: 'refuse-deletes'; readonly forMs: number }
  /** Open watches deliver nothing, and calls still work. */
  | { readonly kind: 'hang-watches'; readonly forMs: number }
  /** An operator deletes the pod of a VM by force. */
  | { readonly kind: 'force-delete'; readonly vm: number }
  /** With `isChecked`, the request waits until the shipped checks allow it. Otherwise it is forced. */
  | { readonly kind: 'unfence'; readonly target: string; readonly isChecked?: boolean | undefined }
  | { readonly kind: 'confirm-dead'; readonly target: string }
  /** An operator types `confirm-dead` on the node `at` and answers yes to all questions, whether that is true or not. */
  | { readonly kind: 'type-confirm-dead'; readonly target: string; readonly at: string }
  /** Each save of these nodes, or of the witness, takes about this long. */
  | { readonly kind: 'slow-saves'; readonly target: string; readonly saveMs: number }
  /** Where the agent has exited, a successor starts that cannot read its configuration, and pauses the node. */
  | { readonly kind: 'inert'; readonly target: string }
  /** All fencing is suspended by an operator, or resumed. `at`: only the agents named hear of it. */
  | { readonly kind: 'suspension'; readonly isSuspended: boolean; readonly at?: string }
  | { readonly kind: 'maintenance'; readonly target: string; readonly isOn: boolean }
  /** The agent ends in order, and its node runs on. */
  | { readonly kind: 'leave'; readonly target: string; readonly backMs: number }
  /** Replaces the agent with one of another version or with other timings. */
  | {
      readonly kind: 'install'
      readonly target: string
      readonly newestFormat?: number | undefined
      readonly timings?: Partial<Timings> | undefined
      readonly backMs: number
    }
  /** The agent restarts with an address that its peers do not know. */
  | { readonly kind: 'renumber'; readonly target: string; readonly backMs: number }
  /** A copy of its state directory is started beside another node, under its name. */
  | { readonly kind: 'copy'; readonly target: string; readonly at: string; readonly forMs: number }
  /** Moves and relabels a node that is out of service. */
  | { readonly kind: 'move'; readonly target: string; readonly room: string; readonly backMs: number }
  /** An operator requests the newest format that all agents speak. */
  | { readonly kind: 'raise-format' }
  /** An orderly shutdown, with power back after `backMs`. With `isGraceful`, the kubelet ends the pods first. */
  | { readonly kind: 'shutdown'; readonly target: string; readonly backMs: number; readonly isGraceful?: boolean }
  /** In worlds with an `array`. */
  | { readonly kind: 'host'; readonly target: string; readonly how: 'lose-array' | 'suspend' | 'soft-reboot'; readonly forMs: number }
  /** By default to the node of another replica, and only if all are in sync. */
  | { readonly kind: 'migrate'; readonly vm: number; readonly to?: string | undefined; readonly forMs?: number }
  /** An operator creates a new replica in the same room for each one of a fenced node. `isNodeLost`: after `linstor node lost`. */
  | { readonly kind: 'rebuild'; readonly target: string; readonly isNodeLost?: boolean | undefined }
  /**
   * Applies to all volumes of a node, or to those of `vm`.
   *
   * - `disk-fails`: the replica has no disk, also after a reboot, until `disk-replaced`.
   * - `adjust`: LINSTOR restores the configured connections and options.
   * - `dont-care`: somebody turns freeze mode off.
   * - `evict`: LINSTOR evicts the node.
   * - `skip`: writers consider the replica Outdated although it is connected.
   * - `hang`: drbdsetup hangs for `forMs`.
   * - `use`: an operator runs `use-replica`.
   * - `delete`: an operator deletes the replica if its room has another current one.
   * - `snapshot`: LINSTOR suspends the volume for `forMs`.
   */
  | {
      readonly kind: 'storage'
      readonly target: string
      readonly how:
        | 'disk-fails'
        | 'last-disk-fails'
        | 'disk-replaced'
        | 'adjust'
        | 'dont-care'
        | 'evict'
        | 'skip'
        | 'hang'
        | 'use'
        | 'delete'
        | 'snapshot'
      readonly vm?: number | undefined
      readonly forMs?: number | undefined
    }
  /** Stops the node's datastore instance for `forMs`. */
  | { readonly kind: 'datastore'; readonly target: string; readonly forMs: number }
  /** An operator releases the primary for `forMs`. */
  | { readonly kind: 'release-datastore'; readonly target: string; readonly forMs: number }
  /** Everything works again: links, power, witness, API, disks, agents, brakes. */
  | { readonly kind: 'repair' }

export type FaultOf<Kind extends Fault['kind']> = Extract<Fault, { readonly kind: Kind }>

/** A moment of the protocol, counted over the whole run: the `nth` time that it comes, the fault strikes before anything else happens. */
export type Moment =
  | 'proposing'
  | 'finishing'
  | 'promise'
  | 'accept'
  | 'accepted'
  | 'swap'
  | 'swapped'
  | 'chosen'
  /** An epoch is learned by its first node. */
  | 'decided'
  | 'learned'
  /** A node knows for the first time that its epoch is installed. */
  | 'installed'
  | 'persist'
  | 'persisted'
  | 'permit-lost'
  | 'permit-ending'
  | 'pausing'
  /** One workload of a node is paused, and the next is not yet. */
  | 'half-paused'
  | 'killing'
  | 'thawing'
  | 'petting'
  /** Petting with so little of the permit left that it may be the last time. */
  | 'last-pet'
  | 'tainting'
  | 'ordering'
  | 'starting'

export interface Planned {
  readonly atMs: number
  readonly fault: Fault
}

export interface Strike {
  readonly moment: Moment
  readonly nth: number
  /** Counted from then on, not from the beginning. */
  readonly fromMs?: number
  readonly fault: Fault
}

export interface Schedule {
  readonly options: WorldOptions
  readonly planned: readonly Planned[]
  readonly strikes: readonly Strike[]
  /** The name of its episode from year.ts, for the summary. */
  readonly trouble?: string
  /** When the faults end; then comes repair and what must follow it. */
  readonly untilMs: number
  /** Which room is lost after all has settled, undefined: none. */
  readonly finale: string | undefined
  /** Default: `power`. */
  readonly finaleHow?: 'power' | 'cut'
  /** With the recommended settings, the repair then uses no force, and replaces no failed disk that a volume can do without. */
  readonly isFullSite?: boolean
  /** Skips the repair and the liveness checks. */
  readonly isLeftUnrepaired?: boolean
}

export const hostileTimings: Timings = {
  ...defaultTimings,
  heartbeatMs: 250,
  permitMs: 2_000,
  detectMs: 1_200,
  detectNodeMs: 3_000,
  bootGraceMs: 9_000,
  arbitrationDelayMs: 500,
  killMs: 500,
  lingerMs: 1_200,
  attemptMs: 800,
  ioResidueMs: 400,
  lateMs: 400,
  restartGraceMs: 800,
  restartMs: 6_000,
  strandedMs: 5_000,
  unmountGraceMs: 4_000,
  witnessReadMs: 350,
  witnessShiftMs: 1_500,
  witnessRecentMs: 750,
  witnessReturnMs: 2_000,
  clockRateError: 0.02,
  settleMs: 1_000,
  apiCallMs: 1_500,
}

export const HOSTILE_WATCHDOG_MS = 1_200

export const ORDINARY_WATCHDOG_MS = 5_000

/** A test keeps these equal to the defaults in src/domain/config. */
export const shippedBrakes: Brakes = { isDryRun: false, maxFencedShareOfRoom: 0.5 }

/** As `shippedBrakes`. */
export const shippedRejoin: ReturnPolicy = { nodes: 'automatic', rooms: 'manual', rejoinAfterMs: 60_000, isPromptAfterConsent: true }

/** Freeze mode on all connections, no usermode helper, and DRBD's quorum off. */
export const hasRecommendedStorage = ({ isFreezeMode, storage }: WorldOptions): boolean =>
  isFreezeMode &&
  (storage === undefined ||
    (!storage.hasQuorum && storage.fencing !== 'between-rooms' && storage.withHelper === undefined && storage.peerNames === undefined))
