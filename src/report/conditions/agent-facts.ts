/** Everything that conditions are evaluated against. Pure. */
import type { Member } from '../../consensus/protocol/membership.ts'
import type { ApiReachability } from '../../consensus/wire/api-probe.ts'
import type { ClockRate } from '../../consensus/wire/probe.ts'
import type { StorageStatus } from '../../domain/drbd/runtime/storage-status.ts'
import type { OperatorNeed, RecordedReturn, Stall } from '../../domain/failover/fence/fence.ts'
import type { VmInventory } from '../../domain/failover/outcome/vm-outcome.ts'
import type { Losses } from '../../domain/failover/outcome/losses.ts'
import type { Outage } from '../../domain/failover/outcome/outages.ts'
import type { Protection } from '../../domain/failover/outcome/protection.ts'
import type { Capacity } from '../../domain/scheduling/capacity.ts'
import type { Finding } from '../check.ts'
import type { Configured } from '../room-loss/as-armed.ts'
import { assessRoomLoss, type LossFacts, type RoomLoss, roomsIn } from '../room-loss/assess.ts'
import { type RoomProblem, withSeverity } from '../room-loss/problems.ts'
import { protectionIn } from '../room-loss/vms.ts'

export interface AgentFacts extends LossFacts {
  /** The coordinator's count in this epoch, if this agent has it. */
  readonly count: Omit<ClusterCount, 'epoch'> | undefined
  readonly configured: Configured & {
    /** Why the configuration file was rejected, if the agent runs on its last valid one. */
    readonly error: string | undefined
    readonly warnings: readonly string[]
    readonly apiServerRooms: readonly string[]
    readonly clusterName?: string
    readonly kubeletStatusMs?: () => number | undefined
  }
  /** Whether the host runs this agent, outside a pod. */
  readonly isOnHost: boolean
  /** The fences that this agent is executing, and what they need from an operator. */
  readonly underWay: readonly string[]
  readonly blockedFailovers: readonly OperatorNeed[]
  readonly returns: readonly RecordedReturn[]
  /** What happened to the VMs of the recent fences, and why that may be outdated. */
  readonly losses?: Losses
  readonly lossesProblem?: string | undefined
  /** The instances as this agent last saw them. Undefined until it has read them. */
  readonly inventory?: VmInventory | undefined
  /** The recent stalls that this agent saw. */
  readonly stalls?: readonly Stall[]
  /** The recent incidents without a Fence, newest first. */
  readonly outages?: readonly Outage[]
  /** This agent's version, and what the others publish. They are read only when an operator asks. */
  readonly version?: string
  readonly agents?: readonly OtherAgent[]
  /** Why the agent cannot see the pods of its node, if it cannot. */
  readonly blindness: string | undefined
  /** Volumes that a pause of this node does not stop. */
  readonly openVolumes: readonly string[]
  readonly isArmed: boolean
  /** Undefined where it was not measured: in dry run, or without cgroups. */
  readonly host?:
    | { readonly maySleep: boolean; readonly bootGuard: 'absent' | 'installed' | 'ran'; readonly hasLockupPanic: boolean | undefined }
    | undefined
  readonly watchdog: WatchdogFacts
  /** The last step of the wall clock since the agent started. */
  readonly clockStep: ClockStep | undefined
  readonly api: Pick<ApiReachability, 'isReachable' | 'failure'>
  /** Undefined until the policies have been read. */
  readonly missingPolicies: readonly string[] | undefined
  /** Only `roomfence check` reads this. */
  readonly lackingRights?: readonly string[] | undefined
  /** Whether the host can run the agent without a pod. Only `roomfence check` reads this. */
  readonly hasHostAgent?: boolean
  /** A room that fell silent together with the witness, and when. */
  readonly witnessLostWith: { readonly room: string; readonly atMs: number } | undefined
  readonly storage: StorageStatus
  /** The power switches of the other nodes. */
  readonly bmcs: readonly { readonly node: string; readonly problem: string | undefined }[]
  /** Why a network fence would fail. Undefined if this agent does not read the addresses. */
  readonly unnamedClients: readonly string[] | undefined
  /** The preferred room of each array: a room, `none`, or undefined if it is not configured. */
  readonly arrays: readonly { readonly driver: string; readonly prefers: string | undefined }[]
  /** Heartbeat paths of this node, and when each peer was last heard on each: `peer path`. */
  readonly paths: readonly string[]
  readonly heardOnMs: ReadonlyMap<string, number>
  /** Since when full-size probes have gone unanswered, keyed by `peer path`. */
  readonly unansweredSinceMs: ReadonlyMap<string, number>
  readonly clockRates: ReadonlyMap<string, ClockRate>
  /** When a packet with an unknown key last arrived, or -Infinity. */
  readonly otherKeyAtMs: number
  /** The members that a key rotation waits for. */
  readonly withoutNewKey?: readonly string[]
  readonly lastSave?: { readonly tookMs: number; readonly failure: string | undefined }
  /** Only `roomfence check` reads the stored state. */
  readonly storedMismatches?: readonly Finding[]
}

/** What the coordinator finds by reading the whole cluster. It publishes this, so that every agent gives the same answer. */
export interface ClusterCount {
  readonly epoch: number
  /** Each VM's own forecast. Show it through `vmProtection`, which adds the verdict on its room. */
  readonly protection: Protection | undefined
  /** What the cluster has against the loss of each room. */
  readonly problems: Readonly<Record<string, readonly RoomProblem[]>>
  /** Non-members that run VMs or StatefulSet pods. */
  readonly unguarded: readonly string[]
  /** For the loss of each room: what would move, and what the other rooms have free. */
  readonly spare?: readonly (Pick<Capacity, 'moving' | 'free'> & { readonly room: string })[]
}

/** The kinds of problem in a count that keep a room from "yes", as `room code`. Most end soon, when the VMs have moved or started. */
export const countedAgainst = ({ problems }: Pick<ClusterCount, 'problems'>): readonly string[] =>
  Object.entries(problems).flatMap(([room, all]) =>
    [...withSeverity('obstacle', all), ...withSeverity('unknown', all)].map(({ code }) => `${room} ${code}`),
  )

export interface OtherAgent {
  readonly node: string
  readonly version: string
  /** When this agent will propose the newer format, which ends the time for a rollback. */
  readonly raisesFormatAtMs: number | undefined
}

interface WatchdogFacts {
  /** Why none is open. */
  readonly problem: string | undefined
  /** Why the open one is too fast for this agent. */
  readonly tooShort: string | undefined
  /** False with `nowayout`. */
  readonly mayDisarm: boolean
  readonly identity?: string | undefined
  readonly options?: string | undefined
}

interface ClockStep {
  readonly atMs: number
  readonly byMs: number
}

/** The other unfenced members. */
export const peersOf = ({ state }: AgentFacts): readonly Member[] =>
  (state.durable.membership?.members ?? []).filter(({ node, standing }) => node !== state.self.node && standing !== 'fenced')

export const roomLosses = (known: LossFacts & Pick<AgentFacts, 'count'>): readonly RoomLoss[] =>
  roomsIn(known.state).map((room) => assessRoomLoss(room, known.count?.problems[room], known))

export const vmProtection = (known: LossFacts & Pick<AgentFacts, 'count'>): Protection | undefined =>
  known.count?.protection && protectionIn(known.count.protection, roomLosses(known))
