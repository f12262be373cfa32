/** The virtual world around the shipped decision code, as types: what there is, and the few calls by which its parts reach one another. */
import type { Incarnation, NodeId, Room } from '../../protocol/ids.ts'
import type { FenceStatus } from '../../failover/fence/fence.ts'
import type { Snapshot } from '../../failover/plan/snapshot.ts'
import type { Membership } from '../../protocol/membership.ts'
import type { ContainmentLevel } from '../../protocol/process.ts'
import type { NodeReturn } from '../../protocol/rejoin.ts'
import type { Input, State } from '../../protocol/state.ts'
import type { Timings } from '../../protocol/timings.ts'
import type { Random } from '../schedule/random.ts'
import type { Moment, Schedule, Strike, WorldOptions } from '../schedule/schedule.ts'
import type { Clock } from './clock.ts'
import type { SimDisk } from './disk.ts'
import type { Network } from './network.ts'
import type { Observations } from './observations.ts'
import type { AgentStorage } from './agent-storage.ts'
import type { SimDatastore } from './datastore.ts'
import type { Mesh } from './mesh.ts'
import type { Timeline } from './timeline.ts'
import type { SimWitness } from './witness.ts'

type Tolerations = Snapshot['pods'][number]['tolerations']

export interface SimNode {
  readonly index: number
  readonly name: NodeId
  /** Where it stands, and what its label says. */
  room: Room
  incarnation: Incarnation
  lives: number
  /** What the program speaks that starts next. */
  newestFormat: number
  /** What its configuration says. */
  timings: Timings
  /** Counts its addresses. */
  address: number
  /** The one that its Node says. */
  publishedAddress: number
  /** Addresses of others that told this process of theirs, by index. */
  readonly introduced: Map<number, number>
  disk: SimDisk
  boot: number
  /** Counts agent processes: what was meant for an earlier one is not for this one. */
  life: number
  isPowered: boolean
  /** An operator confirmed its death: it gets no power before everything is repaired. */
  isDeclaredDead: boolean
  /** The boot has come as far as the agent once: before that nothing is started on this node. */
  hasBooted: boolean
  /** Its host shuts down in order. */
  isShuttingDown: boolean
  /** On its own clock; -Infinity: long before the run. */
  bootedAtMs: number
  state: State | undefined
  /** Stopped (SIGSTOP, swap, a slow hypervisor) until then, true ms. What reaches it meanwhile waits in `backlog`. */
  stoppedUntilMs: number
  backlog: (() => void)[]
  /** The whole host stands still until then: what is sent to it is lost. */
  deafUntilMs: number
  /** Until when its kernel drops packets, and whether it has since the agent looked last. */
  overrunUntilMs: number
  hasDropped: boolean
  /** Its hypervisor has paused it until then, its kernel and its VMs too, true ms. */
  pausedUntilMs: number
  /** After the next thing that it does, stopped again for so long. */
  stallAgainMs: number
  /** How many more times an adversary starves this process to the brink of its watchdog, and whether that has begun. */
  starveLeft: number
  isStarving: boolean
  /** A pet was refused when it was due. */
  isPetDue: boolean
  /** The rest of the effects that were being executed waits at the head of `backlog`. */
  hasRest: boolean
  readonly clock: Clock
  watchdogPlan: number
  /** This life of the agent has opened the watchdog: its death pets once more. */
  hasOpenWatchdog: boolean
  /** True ms; Infinity: not armed. */
  watchdogFiresAtMs: number
  watchdogRate: number
  /** What the kernel enforces now (frozen cgroups outlive the agent), and how often that was ordered. */
  guard: ContainmentLevel
  containment: number
  /** Its agent closed the watchdog and ended in good order, and is not back yet. */
  hasConsented: boolean
  /** The boot in which, according to its Node, its agent exited and left the workloads running. */
  exitedInBoot?: number | undefined
  /** Heartbeats and consents sent so far, and the latest of each other node that came: what comes after a later one says nothing (docs/wire-format.md). */
  sentCount: number
  readonly heardOf: Map<number, { readonly life: number; readonly order: number }>
  /** An operator who confirmed a death without which these would have no majority. */
  isInformed: boolean
  /** A write of its to the API server is under way. */
  isCalling: boolean
  /** What its failovers saw waiting since when, by epoch and subject, and when it looks at the cluster again: its own clock. */
  readonly waitingSinceMs: Map<number, ReadonlyMap<string, number>>
  looksAgainAtMs: number
  /** Since when its kubelet has been away, true ms; Infinity: it is there. */
  unreadySinceMs: number
  /** What it has contained was not let go, or not wholly, and is asked again. */
  isReleaseDue: boolean
  /** A task in uninterruptible sleep: no pause and no kill is verified until then. */
  stuckUntilMs: number
  /** Since when power, agent, disk and timers have been as they should, Infinity: they are not. */
  wellSinceMs: number
  startedAtMs: number
  /** What its agent knows of those who may come back by themselves. */
  returns: readonly NodeReturn[]
  permitWarnedMs: number
  /** Undefined until the first agent starts on this disk. */
  storage: AgentStorage | undefined
  /** Until then drbdsetup answers nothing new. */
  stuckReadsUntilMs: number
}

/** A second agent that runs as a node, on a copy of its state directory. */
export interface Twin {
  readonly node: SimNode
  readonly incarnation: Incarnation
  readonly life: string
  /** Beside this node. */
  readonly site: number
  readonly state: State
}

/** Which of two agents under one name a node hears. */
export interface Believed {
  readonly life: string
  /** Lives that were replaced, and since when each has been heard all the same; Infinity: it was not. */
  readonly replaced: Map<string, number>
}

export interface Copy {
  readonly vm: number
  readonly node: number
  /** `incoming`: the target of a live migration before the switch-over; `draining`: dead, its last writes still on the way to the disk. */
  state: 'running' | 'paused' | 'incoming' | 'draining' | 'dead'
  /** When it was started, true ms. */
  readonly sinceMs: number
  /** It was started on a contained node, and opens its volume when that lets it go; undefined: it has. */
  opensAs: 'ordered' | 'other' | undefined
  /** A write that its kernel has acknowledged is gone, and it was paused since before: it does not know yet. */
  hasErased: boolean
  /** When a write was last acknowledged to it, true ms. */
  wroteAtMs: number
  /** Since when it should write and does not, Infinity: it does, or need not. */
  stalledSinceMs: number
  /** The last reason for which it need not. */
  excuse: string | undefined
}

/** What the API server holds. */
export interface SimApi {
  isUp: boolean
  /** Each write may take as long as a call may. */
  isSlow: boolean
  /** By node index. */
  readonly nodeVersions: number[]
  /** By VM: how many pods it has had, this one included. */
  readonly pods: number[]
  /** By VM: the index of the node its pod is bound to, undefined: pending. */
  placement: (number | undefined)[]
  /** Fenced taint by node index: the epoch. */
  readonly taints: Map<number, number>
  readonly outOfService: Set<number>
  /** The status of each Fence object, by epoch. */
  readonly fences: Map<number, FenceStatus>
  /** Of pods that differ from what each is given, by uid. */
  readonly tolerations: Map<string, Tolerations>
  /** Uids of pods that Kubernetes evicted: they go once their kubelet, or podgc on a node out of service, has ended them. */
  readonly terminating: Set<string>
  /** The epoch that un-fenced a node last, on its Node object. */
  readonly unfenced: Map<number, number>
  backup:
    | {
        readonly placement: (number | undefined)[]
        readonly taints: readonly (readonly [number, number])[]
        readonly fences: SimApi['fences']
      }
    | undefined
}

export interface World {
  readonly options: WorldOptions
  readonly schedule: Schedule
  readonly timeline: Timeline
  readonly random: Random
  /** A separate stream, so that one more storage report does not change the timing of everything else. */
  readonly storageRandom: Random
  readonly nodes: readonly SimNode[]
  readonly nodeByName: ReadonlyMap<string, SimNode>
  readonly network: Network
  readonly witness: SimWitness
  readonly witnessSite: number
  readonly apiSite: number
  readonly api: SimApi
  /** Undefined: nothing here takes the API server's objects away. */
  readonly datastore: SimDatastore | undefined
  /** By VM. */
  readonly volumes: readonly Mesh[]
  readonly copies: Copy[]
  /** VMs that a failover has ordered elsewhere, and that have not started since. */
  readonly ordered: Set<number>
  readonly twins: Map<string, Twin>
  /** Only of nodes that have had a twin. */
  readonly believed: Map<string, Believed>
  readonly observer: Observations
  readonly genesis: Membership
  /** By node index: orders to switch it off that its BMC has still to obey. */
  readonly powerOrders: Map<number, number>
  /** `roomfence init` makes genesis only where every node hears every other. */
  readonly isGenesisMade: boolean
  readonly counts: Map<string, number>
  readonly log: string[] | undefined
  /** Disks that died with a membership on them. */
  disksLost: number
  /** Faults are over: nothing strikes any more. */
  isRepaired: boolean
  readonly moments: Map<Moment, number>
  /** Of the strikes that count from a time on. */
  readonly strikeCounts: Map<Strike, number>
  note(text: string): void
  count(what: string): void
  /** The adversary's turn, at a moment of the protocol. */
  strike(moment: Moment, node: SimNode): void
  /** Gives the agent of a node an input: now, or when it is awake. */
  feed(node: SimNode, input: Input): void
  /** Resets a node, as its watchdog does or its agent orders. */
  reset(node: SimNode, reason: string): void
}
