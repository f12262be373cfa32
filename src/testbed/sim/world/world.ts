/** The types of the simulated world. */
import type { Agent } from '../../../app/agent/agent.ts'
import type { Incarnation, NodeId, Room } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import type { ContainmentLevel } from '../../../consensus/protocol/process.ts'
import type { Input, State } from '../../../consensus/protocol/state.ts'
import type { Timings } from '../../../consensus/protocol/timings.ts'
import type { Toleration } from '../../../lib/kubernetes/pod.ts'
import type { Random } from '../schedule/random.ts'
import type { Moment, Schedule, Strike, WorldOptions } from '../schedule/schedule.ts'
import type { AgentStorage } from './agent-storage.ts'
import type { SimArray } from './array.ts'
import type { Clock } from './clock.ts'
import type { SimDatastore } from './datastore.ts'
import type { SimDisk } from './disk.ts'
import type { Mesh } from './mesh.ts'
import type { Network } from './network.ts'
import type { Observations } from './observations.ts'
import type { Timeline } from './timeline.ts'
import type { SimWitness } from './witness.ts'

export interface SimNode {
  readonly index: number
  readonly name: NodeId
  /** Its physical room and label. */
  room: Room
  incarnation: Incarnation
  lives: number
  /** The newest format of the agent that starts next. */
  newestFormat: number
  /** Its configured timings. */
  timings: Timings
  /** Incremented when its address changes. */
  address: number
  /** The address on its Node object. */
  publishedAddress: number
  /** The addresses that peers have announced to this process, by index. */
  readonly introduced: Map<number, number>
  disk: SimDisk
  boot: number
  /** Counts agent processes, so that events for an earlier one are dropped. */
  life: number
  isPowered: boolean
  /** An operator confirmed its death: it gets no power before everything is repaired. */
  isDeclaredDead: boolean
  /** The agent has started in this boot. No pod starts before that. */
  hasBooted: boolean
  /** Its host shuts down in order. */
  isShuttingDown: boolean
  /** On its own clock; -Infinity: long before the run. */
  bootedAtMs: number
  /** Both are undefined while no agent runs. */
  agent: Agent | undefined
  state: State | undefined
  /** Stopped (SIGSTOP, swap, a slow hypervisor) until then, true ms. What reaches it meanwhile waits in `backlog`. */
  stoppedUntilMs: number
  backlog: (() => void)[]
  /** Until then the host is stalled and loses incoming packets. */
  deafUntilMs: number
  /** Until when its kernel drops packets, and whether it has since the agent looked last. */
  overrunUntilMs: number
  hasDropped: boolean
  /** Its hypervisor has paused it until then, its kernel and its VMs too, true ms. */
  pausedUntilMs: number
  /** The length of a second stall after its next action. */
  nextStallMs: number
  /** How many more times an adversary starves this process to the brink of its watchdog, and whether that has begun. */
  starveLeft: number
  isStarving: boolean
  /** The rest of the effects that were being executed waits at the head of `backlog`. */
  hasRest: boolean
  readonly clock: Clock
  watchdogPlan: number
  /** This life of the agent has opened the watchdog: its death pets once more. */
  hasOpenWatchdog: boolean
  /** True ms; Infinity: not armed. */
  watchdogFiresAtMs: number
  watchdogRate: number
  /** What the kernel enforces now (frozen cgroups outlive the agent). */
  guard: ContainmentLevel
  /** The protocol has ordered a kill since the pods last resumed. */
  isKillOrdered: boolean
  /** The boot guard's mark that it has held every pod in this boot. */
  isHeld: boolean
  /** Its agent closed the watchdog and ended in good order, and is not back yet. */
  hasConsented: boolean
  /** The boot in which, according to its Node, its agent exited and left the workloads running. */
  exitedInBoot?: number | undefined
  /** When its agent last exited and left its workloads running, in true time. */
  exitedAtMs?: number
  /** When its agent last began to exit, in true time. */
  announcedExitAtMs?: number
  /** Orders statements, so that an overtaken one is ignored (docs/develop/wire-format.md). */
  sentCount: number
  readonly heardOf: Map<number, { readonly life: number; readonly order: number }>
  /** It belongs to the group that received a forcing confirmation. */
  isInformed: boolean
  /** Since when its kubelet has been unreachable; otherwise Infinity. */
  unreadySinceMs: number
  /** A task in uninterruptible sleep: no pause and no kill is verified until then. */
  stuckUntilMs: number
  /** Since when its power, agent, disk and timers have been healthy; otherwise Infinity. */
  wellSinceMs: number
  startedAtMs: number
  permitWarnedMs: number
  /** Undefined until the first agent starts on this disk. */
  storage: AgentStorage | undefined
  /** Until then drbdsetup answers nothing new. */
  stuckReadsUntilMs: number
  /** Since when its vote has waited only for a resync. */
  withheldSinceMs?: number | undefined
}

/** A second agent that runs as a node, on a copy of its state directory. */
export interface Twin {
  readonly node: SimNode
  readonly incarnation: Incarnation
  readonly life: string
  /** The node whose network position it shares. */
  readonly site: number
  readonly state: State
}

/** Which of two agents under one name a node hears. */
export interface Believed {
  readonly life: string
  /** Replaced processes, and since when each was heard again; otherwise Infinity. */
  readonly replaced: Map<string, number>
}

export interface SimVm {
  readonly vm: number
  /** The node on which it starts first. */
  readonly home: number
  readonly disks: readonly Mesh[]
}

export interface Copy {
  readonly vm: number
  readonly node: number
  /** `incoming`: the target of a live migration before the switch-over; `draining`: dead, its last writes still on the way to the disk. */
  state: 'running' | 'paused' | 'incoming' | 'draining' | 'dead'
  /** When it was started, true ms. */
  readonly sinceMs: number
  /** Set while it is frozen since its start, and has not opened its volume. */
  opensAs: 'ordered' | 'other' | undefined
  /** An acknowledged write was erased while it was paused. */
  hasErased: boolean
  /** Since when it has had a write that DRBD will acknowledge and drop. */
  doomedAtMs?: number
  /** The agent pauses it in place of DRBD's freeze, which a snapshot has lifted. */
  isPausedForVolume?: boolean
  /** When a write was last acknowledged to it, true ms. */
  wroteAtMs: number
}

/** What the API server holds. */
export interface SimApi {
  isUp: boolean
  /** Each write may take as long as a call may. */
  isSlow: boolean
  refusesDeletesUntilMs: number
  watchesHangUntilMs: number
  /** By node index. */
  readonly nodeVersions: number[]
  /** By VM: how many pods it has had, this one included. */
  readonly pods: number[]
  /** By VM: the index of the node its pod is bound to, undefined: pending. */
  placement: (number | undefined)[]
  /** Manual VMs that have lost their pod and wait for a start, each with the node of its failed instance. */
  readonly failedOn: Map<number, number>
  /** By VM: the nodes to which its disks are attached. */
  readonly attachedTo: (readonly number[])[]
  /** Each Node's `status.volumesInUse`, by node index. */
  readonly volumesInUse: (readonly string[])[]
  /** Fenced taint by node index: the epoch. */
  readonly taints: Map<number, number>
  readonly outOfService: Set<number>
  /** The Fence objects, by name. */
  readonly fences: Map<string, object>
  /** The last resource version of a Fence. */
  version: number
  rollbacks: number
  /** Changed tolerations by pod uid. */
  readonly tolerations: Map<string, readonly Toleration[]>
  /** Uids of pods that Kubernetes evicted: they go once their kubelet, or podgc on a node out of service, has ended them. */
  readonly terminating: Set<string>
  /** By node index. */
  readonly annotations: Map<number, Readonly<Record<string, string>>>
  backup:
    | {
        readonly placement: (number | undefined)[]
        readonly taints: readonly (readonly [number, number])[]
        readonly fences: SimApi['fences']
      }
    | undefined
}

/** `agent`: it could not verify a pause or a kill. */
export type ResetCause = 'power' | 'disk lost' | 'watchdog' | 'agent'

export interface World {
  readonly options: WorldOptions
  readonly schedule: Schedule
  readonly timeline: Timeline
  readonly random: Random
  /** A separate stream, so that one more storage report does not change the timing of everything else. */
  readonly storageRandom: Random
  /** The resyncs that miss a write as they end. A test of another rule can set it to 0. */
  lateGenerationShare: number
  readonly nodes: readonly SimNode[]
  readonly nodeByName: ReadonlyMap<string, SimNode>
  readonly network: Network
  readonly witness: SimWitness
  readonly witnessSite: number
  readonly apiSite: number
  readonly api: SimApi
  /** If undefined, the API server never loses its datastore. */
  readonly datastore: SimDatastore | undefined
  readonly vms: readonly SimVm[]
  /** The first disk of each VM, by VM, followed by the other disks. */
  readonly volumes: readonly Mesh[]
  readonly copies: Copy[]
  readonly array: SimArray | undefined
  /** VMs that a failover has ordered elsewhere, and that have not started since. */
  readonly ordered: Set<number>
  readonly twins: Map<string, Twin>
  /** Only of nodes that have had a twin. */
  readonly believed: Map<string, Believed>
  readonly observer: Observations
  readonly genesis: Membership
  /** Pending BMC orders by node index. */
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
  /** Counts for the strikes that have `fromMs`. */
  readonly strikeCounts: Map<Strike, number>
  note(text: string): void
  count(what: string): void
  /** The adversary's turn, at a moment of the protocol. */
  strike(moment: Moment, node: SimNode): void
  /** Gives the agent of a node an input: now, or when it is awake. */
  feed(node: SimNode, input: Input): void
  /** Resets a node, as its watchdog does or its agent orders. */
  reset(node: SimNode, cause: ResetCause): void
}
