/** The Fence object: the committed fence, and a record from which any agent can continue. Its schema is in deploy/crds. */
import type { ClusterId, Epoch, NodeId, Room } from '../../../consensus/protocol/ids.ts'
import type { Proof } from './proofs.ts'

/** What one agent knew when it learned of the fence. */
export interface FenceEvidence {
  readonly seenBy: string
  /** Absent if that agent only learned the outcome. */
  readonly votes?: readonly string[]
  /** By node: how long ago it was heard, path by path. */
  readonly lastHeard: { readonly [node: string]: string }
  /** By node: its last sign of life on any path, in RFC 3339. */
  readonly lastSeenAt?: { readonly [node: string]: string }
}

export interface FenceSpec {
  readonly epoch: number
  readonly clusterId: string
  readonly nodes: readonly string[]
  readonly rooms: readonly string[]
  /** The nodes that stopped their workloads and asked for the fence. */
  readonly consented?: readonly string[]
  readonly reason: string
  readonly dryRun: boolean
  readonly evidence?: FenceEvidence
}

export interface RecordedNode {
  readonly name: string
  readonly uid: string
  /** The boot id at the time of the fence. Empty if the Node was gone. */
  readonly bootId: string
  readonly fenced: boolean
  readonly outOfService: boolean
  readonly proof: Proof['kind'] | ''
  readonly waitingFor: string
}

/** `moved`: another controller moved a workload that had to stay or wait for a proof. */
export type WorkloadState = 'waiting' | 'held' | 'skipped' | 'ordered' | 'running' | 'stopped' | 'failed' | 'cleared' | 'moved'

export const isSettled = (state: WorkloadState): boolean =>
  state === 'running' || state === 'stopped' || state === 'failed' || state === 'cleared' || state === 'moved'

/** Why a VM does not run. */
export interface VmReason {
  readonly code:
    | 'AwaitingProof'
    | 'AwaitingWave'
    | 'Starting'
    | 'Blocked'
    | 'Failed'
    | 'NoVirtualMachine'
    | 'Unschedulable'
    | 'KubeVirtError'
    | 'IOError'
    | 'OptedOut'
    | 'RunStrategy'
    | 'Stopped'
    | 'Deleted'
  /** Kubernetes' or KubeVirt's own words, where they give any. */
  readonly message: string
}

/** How the loss ended for a VM. It is recorded after the failover, and may differ from the workload's `state`. */
export interface RecordedOutcome {
  readonly state: 'running' | 'off'
  readonly reason?: VmReason
  readonly newNode?: string
  readonly runningAt?: string
  readonly readyAt?: string
}

/** A VM or other workload that the Fence tracks. It is recorded before its pod is deleted, because the cluster then loses these facts. */
export interface RecordedWorkload {
  readonly kind: 'VirtualMachine' | 'VirtualMachineInstance' | 'Pod'
  readonly namespace: string
  readonly name: string
  /** The instance's (or pod's) uid at the time of the fence: it is followed by this, never by name. */
  readonly uid: string
  readonly node: string
  readonly priority: number
  /** For VMs, at the time of the fence. The phase is `Terminating` if the instance was already being deleted. */
  readonly runStrategy: string
  readonly phaseBefore: string
  readonly state: WorkloadState
  readonly proof: Proof['kind'] | ''
  readonly reason: string
  readonly newNode: string
  /** Prevents a second start request. */
  readonly startAsked: boolean
  /** The uid of the VirtualMachineInstanceReplicaSet that owns the instance, if any. */
  readonly set?: string
  /** Name of the instance that the set runs in its place. */
  readonly replacedBy?: string
  readonly outcome?: RecordedOutcome
  readonly at: string
}

/** A VM that stopped on a fenced node before the executor listed it, so that KubeVirt restarts it by itself. */
export interface EarlyVm extends Pick<RecordedWorkload, 'kind' | 'namespace' | 'name' | 'uid' | 'node' | 'outcome'> {
  /** When it was seen to stop. */
  readonly at: string
  /** The epoch of its node's fence, if that was in force already. It is not recorded. */
  readonly fencedIn?: number | undefined
}

/** A time in which a VM stood still without stopping. */
export interface Stall {
  readonly namespace: string
  readonly name: string
  readonly node: string
  /** `frozen`: DRBD held its writes. `paused`: its node had no permit. */
  readonly state: 'frozen' | 'paused'
  /** RFC 3339. */
  readonly from: string
  readonly seconds: number
  /** It has not ended yet. */
  readonly isOpen?: true
}

/** What the coordinator observed. It is for people, and the failover never reads it. */
export interface FenceReport {
  /** The VMs that need an operator. */
  readonly down: number
  readonly earlyVms: readonly EarlyVm[]
  readonly stalls: readonly Stall[]
}

export interface RecordedLease {
  readonly namespace: string
  readonly name: string
  readonly holder: string
  readonly node: string
  readonly released: boolean
}

/** A VolumeAttachment of a fenced node that is not gone yet. */
export interface RecordedAttachment {
  readonly name: string
  readonly node: string
  readonly persistentVolume: string
  /** `namespace/claim`, empty when no claim has the volume (any more). */
  readonly claim: string
  readonly accessModes: readonly string[]
  /** Only one node may have the volume at a time, so its new pod waits for this one. */
  readonly blocks: boolean
  readonly isLate: boolean
  readonly reason: string
}

/** The nodes were fenced and un-fenced not long before: the next un-fence has to wait. */
export interface RecordedFlapping {
  readonly fencesBefore: number
  /** RFC 3339. */
  readonly unfenceNotBefore: string
}

/** A pod that was created after the fence and cannot be scheduled. */
export interface RecordedUnplaced {
  readonly kind: 'VirtualMachine' | 'VirtualMachineInstance' | 'Pod'
  readonly namespace: string
  readonly name: string
  readonly pod: string
  readonly uid: string
  readonly owner: string
  /** The scheduler's message. */
  readonly reason: string
}

export interface RecordedUnfence {
  readonly node: string
  readonly by: string
  readonly at: string
  readonly epoch: number
  readonly overridden: readonly string[]
}

/** A Longhorn replica on a survivor, at the start of the fence. */
export interface RecordedReplica {
  readonly volume: string
  readonly name: string
  readonly node: string
  readonly dataId?: string
  /** Why it is not usable. Empty if it was current. */
  readonly lack: string
}

/** What a node that is still fenced waits for before it comes back. */
export interface RecordedReturn {
  readonly node: string
  readonly waitingFor: string
  /** RFC 3339. */
  readonly since: string
  /** `wait`: an un-fence was requested and rejected, and is retried. Absent in the Fences of earlier releases. */
  readonly step?: 'unfence' | 'end-maintenance' | 'wait'
  /** What an operator may type to end the wait. */
  readonly command: string
}

/** What the failover needs from an operator. Both fields are empty if it needs nothing. */
export interface OperatorNeed {
  readonly waitingFor: string
  /** With the command, where there is one. */
  readonly next: string
}

/** An operator vouches that these nodes are off. The operator writes it on the Fence; agents cannot. */
export interface WrittenConfirmation {
  readonly nodes: readonly string[]
  readonly by: string
  /** RFC 3339. Together with `by`, it identifies the confirmation. */
  readonly at: string
}

/** The single reply to a request that was written as an object. */
export interface WrittenReply {
  readonly reply: 'Accepted' | 'Rejected'
  readonly text: string
  /** The node whose agent replied. */
  readonly repliedBy: string
}

export interface FenceStatus {
  readonly confirmation?: WrittenReply & Pick<WrittenConfirmation, 'by' | 'at'>
  /** See docs/operations.md, "The phases of a Fence". */
  readonly phase: 'Recorded' | 'Acting' | 'Waiting' | 'NeedsOperator' | 'Finished' | 'Unfenced'
  /** In phase `NeedsOperator`: what is to be done first. */
  readonly operator: OperatorNeed
  readonly carriedOutBy: string
  readonly message: string
  readonly nodes: readonly RecordedNode[]
  readonly workloads: readonly RecordedWorkload[]
  readonly leases: readonly RecordedLease[]
  readonly stuck: readonly string[]
  readonly volumeAttachments: readonly RecordedAttachment[]
  readonly unplaced: readonly RecordedUnplaced[]
  readonly unfenced: readonly RecordedUnfence[]
  readonly longhorn?: readonly RecordedReplica[]
  /** By node: which agents asked its BMC to switch it off, and when. */
  readonly powerOrders?: Readonly<Record<string, Readonly<Record<string, string>>>>
  readonly flapping?: RecordedFlapping
  readonly report?: FenceReport
  readonly returns?: readonly RecordedReturn[]
  readonly counts: {
    readonly pods: number
    readonly vms: number
    readonly running: number
    readonly held: number
    readonly unplaced: number
    readonly volumeAttachments: number
  }
  readonly startedAt: string
  readonly updatedAt: string
  readonly finishedAt: string
}

export interface Fence {
  readonly name: string
  readonly uid: string
  readonly resourceVersion: string
  /** By the API server's clock, so it can be compared with the creation time of pods. */
  readonly createdAt: string
  readonly spec: FenceSpec
  readonly confirmation?: WrittenConfirmation
  readonly status: FenceStatus
}

export const emptyFenceStatus: FenceStatus = {
  phase: 'Recorded',
  operator: { waitingFor: '', next: '' },
  carriedOutBy: '',
  message: '',
  nodes: [],
  workloads: [],
  leases: [],
  stuck: [],
  volumeAttachments: [],
  unplaced: [],
  unfenced: [],
  counts: { pods: 0, vms: 0, running: 0, held: 0, unplaced: 0, volumeAttachments: 0 },
  startedAt: '',
  updatedAt: '',
  finishedAt: '',
}

/** The history from which flapping is detected. */
export interface PastFence {
  readonly epoch: number
  readonly createdAt: string
  readonly dryRun: boolean
  /** Excludes nodes that consented: maintenance, drills and orderly reboots are not flaps. */
  readonly lost: readonly string[]
  readonly unfenced: readonly string[]
}

export const pastFence = ({ spec, status, createdAt }: Fence): PastFence => ({
  epoch: spec.epoch,
  createdAt,
  dryRun: spec.dryRun,
  lost: spec.nodes.filter((node) => spec.consented?.includes(node) !== true),
  unfenced: status.unfenced.map(({ node }) => node),
})

// What the failover is given: which nodes a committed fence names, and why (docs/protocol/execution.md).

export interface CommittedFence {
  /** Name of the Fence object, DNS-1123: `fence-7`. */
  readonly id: string
  readonly epoch: Epoch
  readonly clusterId: ClusterId
  readonly nodes: readonly NodeId[]
  readonly rooms: readonly Room[]
  /** The nodes that consented to the fence. */
  readonly consented?: readonly NodeId[]
  readonly reason: string
  /** Absent if the agent has restarted since. */
  readonly evidence?: FenceEvidence
  readonly carriedOutBy: NodeId
  /** Decide and record, touch nothing. */
  readonly isDryRun: boolean
}
