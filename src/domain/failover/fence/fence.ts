/**
 * The Fence object: the committed fence, and a record from which any agent can continue. This schema is its only definition. The types are
 * inferred from it, and `npm run render` generates the CRD. Agents do not validate what they read: the API server has, and the fields of a
 * later release must survive a write.
 */
import * as z from 'zod/mini'
import type { ClusterId, Epoch, NodeId, Room } from '../../../consensus/protocol/ids.ts'
import type { Proof } from './proofs.ts'

const about = <Schema extends z.ZodMiniType>(description: string, schema: Schema): Schema => schema.check(z.describe(description))
/** The CRD requires only these fields, because the Fences of earlier releases lack others. */
const required = <Schema extends z.ZodMiniType>(schema: Schema): Schema => schema.check(z.meta({ isRequired: true }))
/** The CRD accepts any text, so that a release can add a value without a new CRD. */
const oneOf = <Value extends string>() => z.string() as unknown as z.ZodMiniType<Value>
const text = z.string()
const shortText = (maxLength: number) => z.string().check(z.maxLength(maxLength))
const names = (maxItems: number) => z.array(shortText(253)).check(z.maxLength(maxItems))
const byNode = (maxLength: number) => z.record(text, shortText(maxLength)).check(z.meta({ maxProperties: 1_000 }))
const epochNumber = z.int().check(z.meta({ format: 'int64' }))
const workloadKind = required(z.enum(['VirtualMachine', 'VirtualMachineInstance', 'Pod']))

const evidence = z.object({
  seenBy: about('The node of that agent.', shortText(253)),
  votes: z.optional(about('The nodes that voted for it. Absent if that agent only learned the result.', names(1_001))),
  lastHeard: about('By node: how long ago it was heard on each path.', byNode(1_024)),
  lastSeenAt: z.optional(about('By node: its last sign of life. The downtime of its VMs counts from this time.', byNode(64))),
  maintenanceAt: z.optional(about('When the maintenance or drill began that stopped these nodes.', shortText(64))),
})

const fenceSpec = z.object({
  epoch: required(about('The membership epoch that fenced these nodes.', epochNumber.check(z.minimum(1)))),
  clusterId: required(shortText(253)),
  nodes: required(names(1_000).check(z.minLength(1))),
  rooms: names(100),
  consented: z.optional(about('The nodes that stopped their workloads and asked for the fence.', names(1_000))),
  reason: about('The evidence on which it was proposed.', shortText(1_024)),
  dryRun: about('The fence was decided and recorded, and nothing was changed.', z.boolean()),
  evidence: z.optional(about('What one agent knew when it learned of the fence.', evidence)),
})

const confirmation = z.object({
  nodes: required(names(1_000).check(z.minLength(1))),
  by: required(about('The user of the API call.', shortText(253).check(z.minLength(1)))),
  at: required(about('When it was written. It is rejected after ten minutes.', text.check(z.meta({ format: 'date-time' })))),
})

const reply = z.object({
  by: required(text),
  at: required(text),
  reply: required(z.enum(['Accepted', 'Rejected'])),
  text: required(text),
  repliedBy: about('The node whose agent replied.', text),
})

const outcome = z.object({
  state: z.enum(['running', 'off']),
  reason: z.optional(z.object({ code: oneOf<ReasonCode>(), message: text })),
  newNode: z.optional(text),
  runningAt: z.optional(text),
  readyAt: z.optional(text),
})

const vmRecord = z.object({
  kind: workloadKind,
  namespace: required(text),
  name: required(text),
  uid: required(about('Of the instance or pod that was fenced. It is followed by this, never by name.', text)),
  node: text,
  priority: z.number(),
  runStrategy: about('At the time of the fence.', text),
  phaseBefore: about('At the time of the fence. Terminating if the instance was already being deleted.', text),
  endedAt: z.optional(about('When the pod of a VM ended, if that was before it was recorded.', text)),
  state: required(z.enum(['waiting', 'held', 'skipped', 'ordered', 'running', 'stopped', 'failed', 'cleared', 'moved'])),
  proof: oneOf<Proof['kind'] | ''>(),
  reason: text,
  newNode: text,
  startAsked: about('Prevents a second start request.', z.boolean()),
  set: z.optional(about('The uid of the set that replaces an instance without a VirtualMachine.', text)),
  replacedBy: z.optional(about('The name of the instance that the set runs in its place.', text)),
  outcome: z.optional(about('How the loss ended for a VM. It is absent while the VM is down, and may follow the un-fence.', outcome)),
  at: about('When the state or the proof last changed.', text),
})

const earlyVm = z.pick(vmRecord, { kind: true, namespace: true, name: true, uid: true, node: true, outcome: true, at: true })

const stall = z.object({
  namespace: text,
  name: text,
  node: text,
  state: about('frozen: DRBD held its writes. paused: its node had no permit.', oneOf<'frozen' | 'paused'>()),
  from: text,
  seconds: z.number(),
})

const action = z.object({
  kind: about('suspend or resume.', oneOf<'suspend' | 'resume'>()),
  epoch: epochNumber,
  by: text,
  at: text,
})

const drill = z.object({
  kind: about('consent: the room stopped its workloads and asked for its fence. No link was cut.', oneOf<'consent'>()),
  by: text,
  result: z.optional(
    about('PASSED or FAILED. Absent until the drill ends, and if its command was interrupted.', oneOf<'PASSED' | 'FAILED'>()),
  ),
  failures: z.array(text),
})

const report = z.object({
  next: z.optional(about('What to do for the first VM that is down.', text)),
  down: about('The VMs that do not run and need an operator.', z.int()),
  earlyVms: about('The VMs that stopped on these nodes before the fence. KubeVirt restarts them.', z.array(earlyVm)),
  stalls: about('The VMs on other nodes that were frozen or paused meanwhile.', z.array(stall)),
  actions: z.optional(about('When fencing was suspended or resumed, from the loss until the un-fence.', z.array(action))),
})

const fencedNode = z.object({
  name: required(text),
  uid: text,
  bootId: about('The boot that was fenced. Empty if the Node was gone.', text),
  fenced: about('It has the taint of this fence.', z.boolean()),
  outOfService: z.boolean(),
  proof: about('Why the node is known to have stopped: timed, killed, power or human. Empty until then.', oneOf<Proof['kind'] | ''>()),
  waitingFor: text,
})

const lease = z.object({ namespace: required(text), name: required(text), holder: required(text), node: text, released: z.boolean() })

const attachment = z.object({
  name: required(text),
  node: required(text),
  persistentVolume: text,
  claim: about('namespace/name. Empty if no claim has the volume.', text),
  accessModes: z.array(text),
  blocks: about('Only one node may have the volume at a time, so its new pod waits.', z.boolean()),
  isLate: about('It is attached for longer than failover.volumeAttachmentDeadlineMs.', z.boolean()),
  reason: text,
})

const unplaced = z.object({
  kind: workloadKind,
  namespace: required(text),
  name: required(text),
  pod: text,
  uid: text,
  owner: text,
  reason: required(about("The scheduler's message.", text)),
})

const replica = z.object({
  volume: required(text),
  name: required(text),
  node: required(text),
  dataId: z.exactOptional(about('Its disk and directory, which a migration keeps.', text)),
  lack: required(about('Why it is not usable. Empty if it was current.', text)),
})

const nodeReturn = z.object({
  node: required(text),
  waitingFor: text,
  since: text,
  step: z.optional(about('unfence, end-maintenance, or wait if a rejected un-fence is retried.', oneOf<ReturnStep>())),
  command: about('What an operator may type to end the wait.', text),
})
type ReturnStep = 'unfence' | 'end-maintenance' | 'wait'

const operatorNeed = z.object({ waitingFor: text, next: text, key: z.optional(about('Identifies the need, whatever its wording.', text)) })
const flapping = z.object({ fencesBefore: z.int(), unfenceNotBefore: text })
const unfence = z.object({ node: required(text), by: text, at: text, epoch: epochNumber, overridden: z.array(text) })

const counts = z.object({
  pods: about('The pods that are still bound to the fenced nodes.', z.int()),
  vms: about('The VMs of these nodes, with those that stopped before the fence.', z.int()),
  running: about('The VMs that run on a surviving node.', z.int()),
  held: z.int(),
  unplaced: about('The pods that were created since the fence and cannot be scheduled.', z.int()),
  volumeAttachments: about('Those that the fenced nodes still have.', z.int()),
})

const fenceStatus = z.object({
  confirmation: z.optional(about('The only reply to the confirmation with the same author and time.', reply)),
  phase: z.enum(['Recorded', 'Acting', 'Waiting', 'NeedsOperator', 'Finished', 'Unfenced']),
  operator: about('In phase NeedsOperator: what does not continue by itself, and what to do first. Otherwise empty.', operatorNeed),
  carriedOutBy: about('The node whose agent wrote last.', text),
  message: text,
  startedAt: text,
  updatedAt: text,
  finishedAt: text,
  counts,
  stuck: about('What waits for something that roomfence does not remove, such as a foreign finalizer.', z.array(text)),
  nodes: z.array(fencedNode),
  workloads: about('Each VM or pod is recorded before it is deleted, because the cluster then loses these facts.', z.array(vmRecord)),
  report: z.optional(about('What the coordinator observed. It is for people, and the failover never reads it.', report)),
  drill: z.optional(about('Set if the fence is part of roomfence drill --for-real.', drill)),
  nextStep: z.optional(about('What an operator must do now, for the failover or for a VM that is down.', text)),
  overflow: z.optional(about('The rest of very long lists, as base64 of gzipped JSON. roomfence explain prints all workloads.', text)),
  leases: z.array(lease),
  volumeAttachments: about('What is still attached to the fenced nodes, except the volumes of pods that stay.', z.array(attachment)),
  unplaced: about('The first 200 pods that counts.unplaced counts, by name.', z.array(unplaced)),
  longhorn: z.optional(about('The surviving replicas of Longhorn volumes when the fence began. Each is written once.', z.array(replica))),
  powerOrders: z.optional(about('By node: which agents asked its BMC to switch it off, and when.', z.record(text, z.record(text, text)))),
  flapping: z.optional(about('The nodes were fenced and un-fenced recently, so their next un-fence waits unless it is forced.', flapping)),
  returns: z.optional(about('What each node that is still fenced waits for before it returns.', z.array(nodeReturn))),
  unfenced: z.array(unfence),
})

/** @public deploy/crd.ts generates the CRD from it. */
export const fenceSchema = z.object({
  spec: required(about('What was committed. It never changes.', fenceSpec)),
  confirmation: about('An operator vouches that these nodes are off. It is their proof once status.confirmation accepts it.', confirmation),
  status: fenceStatus,
})

type Immutable<Value> = Value extends object ? { readonly [Key in keyof Value]: Immutable<Value[Key]> } : Value
type Stored<Schema extends z.ZodMiniType> = Immutable<z.infer<Schema>>

export type FenceSpec = Stored<typeof fenceSpec>
export type FenceEvidence = Stored<typeof evidence>
export type WrittenConfirmation = Stored<typeof confirmation>
export type WrittenReply = Omit<Stored<typeof reply>, 'by' | 'at'>
export type StoredStatus = Stored<typeof fenceStatus>
export type FenceStatus = Omit<StoredStatus, 'overflow' | 'nextStep'>
export type FenceReport = Stored<typeof report>
export type RecordedDrill = Stored<typeof drill>
export type OperatorAction = Stored<typeof action>
export type OperatorNeed = Stored<typeof operatorNeed>
/** The record of a VM, or of another workload that needs a proof or must stay. */
export type VmRecord = Stored<typeof vmRecord>
export type RecordedOutcome = Stored<typeof outcome>
export type RecordedNode = Stored<typeof fencedNode>
export type RecordedLease = Stored<typeof lease>
export type RecordedAttachment = Stored<typeof attachment>
export type RecordedUnplaced = Stored<typeof unplaced>
export type RecordedReturn = Stored<typeof nodeReturn>
export type RecordedFlapping = Stored<typeof flapping>
export type RecordedUnfence = Stored<typeof unfence>
/** `fencedIn` is the epoch of its node's fence, if that was in force already. It is not stored. */
export type EarlyVm = Stored<typeof earlyVm> & { readonly fencedIn?: number | undefined }
/** A time in which a VM stood still without stopping. One that `isOpen` has not ended, and is not stored. */
export type Stall = Stored<typeof stall> & { readonly isOpen?: true }

/** `moved`: another controller moved a workload that had to stay or wait for a proof. */
export type WorkloadState = VmRecord['state']

export const isSettled = (state: WorkloadState): boolean =>
  state === 'running' || state === 'stopped' || state === 'failed' || state === 'cleared' || state === 'moved'

export const runsElsewhere = ({ state, newNode }: VmRecord): boolean => state === 'running' || (state === 'moved' && newNode !== '')

/** `down` needs an operator. `off` is intended: by the VM's policy, or because an operator stopped or deleted it. */
export type VmState = 'down' | 'starting' | 'off' | 'running'

/** What can happen to a VM. Each fate has the state that operators see, and the state that the Fence records. */
export const FATES = {
  AwaitingProof: ['starting', 'waiting'],
  AwaitingWave: ['starting', 'waiting'],
  Blocked: ['down', 'held'],
  OptedOut: ['off', 'skipped'],
  Starting: ['starting', 'ordered'],
  Unschedulable: ['down', 'ordered'],
  KubeVirtError: ['down', 'ordered'],
  Running: ['running', 'running'],
  IOError: ['down', 'running'],
  RunStrategy: ['off', 'stopped'],
  Stopped: ['off', 'stopped'],
  Deleted: ['off', 'stopped'],
  Failed: ['down', 'failed'],
  NoVirtualMachine: ['down', 'failed'],
} as const satisfies Record<string, readonly [VmState, string]>

export type FateCode = keyof typeof FATES
type ReasonCode = Exclude<FateCode, 'Running'>
export type VmReason = NonNullable<RecordedOutcome['reason']>

export interface Fence {
  readonly name: string
  readonly uid: string
  readonly resourceVersion: string
  /** By the API server's clock, so it can be compared with the creation time of pods. */
  readonly createdAt: string
  readonly spec: FenceSpec
  readonly confirmation?: WrittenConfirmation | undefined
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

/** What the failover is given: which nodes a committed fence names, and why (docs/protocol/execution.md). */
export interface CommittedFence {
  /** Name of the Fence object, DNS-1123: `fence-7`. */
  readonly id: string
  readonly epoch: Epoch
  readonly clusterId: ClusterId
  readonly nodes: readonly NodeId[]
  readonly rooms: readonly Room[]
  /** The nodes that consented to the fence. */
  readonly consented?: readonly NodeId[] | undefined
  readonly reason: string
  /** Absent if the agent has restarted since. */
  readonly evidence?: FenceEvidence | undefined
  readonly carriedOutBy: NodeId
  /** Decide and record, touch nothing. */
  readonly isDryRun: boolean
}
