/** Everything that conditions are evaluated against. Pure. */
import type { OperatorNeed, RecordedReturn } from '../failover/fence/fence.ts'
import type { ApiReachability } from '../evidence/api-probe.ts'
import type { ClockRate } from '../evidence/probe.ts'
import type { Member } from '../protocol/membership.ts'
import type { State } from '../protocol/state.ts'
import type { StorageStatus } from '../storage/drbd/runtime/storage-status.ts'
import type { LossFacts } from './room-loss.ts'

export interface Known extends LossFacts {
  readonly state: State
  readonly nowMs: number
  readonly configured: {
    /** Why the configuration file was rejected, if the agent runs on its last valid one. */
    readonly error: string | undefined
    readonly warnings: readonly string[]
    readonly apiServerRooms: readonly string[]
    readonly hasWitness: boolean
    /** The timeout that the watchdog would have if it were opened now. */
    readonly watchdogMs: () => number | undefined
  }
  /** Whether the host runs this agent, outside a pod. */
  readonly isOnHost: boolean
  /** The fences that this agent is executing, and what they need from an operator. */
  readonly underWay: readonly string[]
  readonly blockedFailovers: readonly OperatorNeed[]
  readonly returns: readonly RecordedReturn[]
  /** Why the agent does not see the pods of its node; undefined: it does. */
  readonly blindness: string | undefined
  /** Volumes that a pause of this node does not stop. */
  readonly openVolumes: readonly string[]
  readonly isArmed: boolean
  readonly watchdog: WatchdogFacts
  /** When the wall clock was last set instead of slewed; undefined: not since the agent began. */
  readonly clockStep: ClockStep | undefined
  readonly api: Pick<ApiReachability, 'isReachable' | 'failure'>
  /** Admission policies that are not in force; undefined: nobody could say yet. */
  readonly missingPolicies: readonly string[] | undefined
  /** Of those that the agents use; undefined: nobody was asked. */
  readonly lackingRights?: readonly string[] | undefined
  /** Whether this host can run the agent itself; absent: nobody looked. */
  readonly hasHostAgent?: boolean
  /** A room that fell silent together with the witness, and when. */
  readonly witnessLostWith: { readonly room: string; readonly atMs: number } | undefined
  /** Nodes that run VMs or pods of StatefulSets and are no members. Only the agent that counts pods knows them. */
  readonly unguarded: readonly string[]
  readonly storage: StorageStatus
  /** Of the other nodes, and why this agent could not have one switch off its node. */
  readonly bmcs: readonly { readonly node: string; readonly problem: string | undefined }[]
  /** Why the storage of a driver in `networkFence` could not be closed to a node; undefined: this agent does not read it. */
  readonly unnamedClients: readonly string[] | undefined
  /** Storages that may choose a room by themselves, and which they prefer: `none`, or undefined where nobody has said it. */
  readonly arrays: readonly { readonly driver: string; readonly prefers: string | undefined }[]
  /** Heartbeat paths of this node, and when each peer was last heard on each: `peer path`. */
  readonly paths: readonly string[]
  readonly heardOnMs: ReadonlyMap<string, number>
  /** Since when no packet as large as one gets has come back, by `peer path`. */
  readonly unansweredSinceMs: ReadonlyMap<string, number>
  readonly clockRates: ReadonlyMap<string, ClockRate>
  /** When a packet with a key that this agent does not have last came; -Infinity: never. */
  readonly otherKeyAtMs: number
}

/** What is known of this node's watchdog beside whether it is open. */
interface WatchdogFacts {
  /** Why none is open. */
  readonly problem: string | undefined
  /** Why the open one is too fast for this agent. */
  readonly tooShort: string | undefined
  /** False with `nowayout`. */
  readonly mayDisarm: boolean
}

interface ClockStep {
  readonly atMs: number
  readonly byMs: number
}

/** Others that are not fenced. */
export const peersOf = ({ state }: Known): readonly Member[] =>
  (state.durable.membership?.members ?? []).filter(({ node, standing }) => node !== state.self.node && standing !== 'fenced')
