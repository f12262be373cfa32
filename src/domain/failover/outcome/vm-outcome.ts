/**
 * What happened to each VM of a fence (docs/operations.md, "What happened to the VMs"). The Fence records what roomfence did, and KubeVirt
 * reports what runs. Where they differ, KubeVirt is right. Every surface prints this record, and none judges a VM by itself. Pure.
 */
import type { EarlyVm, Fence, RecordedOutcome, VmRecord, VmReason } from '../fence/fence.ts'
import { compareText, fenceId, fullName } from '../fence/names.ts'
import { newRecord } from '../plan/record.ts'
import { lastSeenAtOf } from './fence-report.ts'
import type { LiveInstance, LiveVm, LiveVms, Survivor } from './live-vms.ts'

/** `down` needs an operator. `off` is intended: by the VM's policy, or because an operator stopped or deleted it. */
export type VmState = 'down' | 'starting' | 'off' | 'running'

/** Times are RFC 3339, and absent until they have happened. */
export interface VmOutcome {
  readonly namespace: string
  readonly name: string
  readonly fence: string
  readonly state: VmState
  readonly reason?: VmReason
  readonly node: string
  readonly newNode?: string
  readonly lastSeenAt: string
  readonly orderedAt?: string
  readonly runningAt?: string
  readonly readyAt?: string
  /** When it stopped again, after it had returned. */
  readonly stoppedAgainAt?: string
  /** From the last sign of life until it ran, or until now. Absent if it is off, or if the time of its return is unknown. */
  readonly downSeconds?: number
  /** The Fence has no last sign of life, as with an earlier CRD. The downtime then counts from the fence, and is too short. */
  readonly isLowerBound?: true
}

export interface OutcomeInput {
  readonly fence: Fence
  /** Undefined if KubeVirt's objects were not read. The Fence alone then decides. */
  readonly live?: LiveVms | undefined
  /** The previous result for this fence, by `namespace/name`. */
  readonly before?: ReadonlyMap<string, VmOutcome> | undefined
  readonly survivors?: readonly Survivor[] | undefined
  /** The default is those that the Fence has recorded. */
  readonly early?: readonly EarlyVm[]
  /** The wall clock. */
  readonly nowMs: number
  /** The longest time from a node's last sign of life to a proof that comes by itself. */
  readonly proofWithinMs?: number
}

/** A VM without a known cause needs an operator this long after its expected time. */
const OVERDUE_MS = 120_000
/** The scheduler, KubeVirt and the data gate all report errors for a few seconds in a normal failover. */
const LASTING_MS = 15_000

type Judgement = Pick<VmOutcome, 'state' | 'reason'>
const judged = (state: VmState, code: VmReason['code'], message: string): Judgement => ({ state, reason: { code, message } })

export function vmOutcomes(input: OutcomeInput): readonly VmOutcome[] {
  const { spec, status } = input.fence
  if (spec.dryRun) return []
  // A VM has two records if a second instance was started on a fenced node. The later one counts.
  const listed = [...new Map(status.workloads.filter(({ kind }) => kind !== 'Pod').map((one) => [fullName(one), one])).values()]
  const stopped = new Map((input.early ?? status.report?.earlyVms ?? []).map((vm) => [fullName(vm), vm]))
  const names = new Set(listed.map(fullName))
  const early = [...stopped].flatMap(([name, vm]) => (names.has(name) ? [] : [earlyRecord(vm)]))
  const records = [...listed, ...early]
  const lastOrderMs = records.reduce((latest, record) => Math.max(latest, Date.parse(orderedAtOf(record) ?? '') || 0), 0)
  return [
    ...records.map((record) =>
      outcomeOf(record, input, lastOrderMs, stopped.get(fullName(record))?.at ?? lastSeenAtOf(input.fence, record.node)),
    ),
    ...stalledSurvivors(records, input),
    ...stoppedSurvivors(records, input),
  ]
}

const earlyRecord = (vm: EarlyVm): VmRecord =>
  newRecord({ ...vm, state: 'cleared', reason: 'it stopped before the fence, and KubeVirt restarts it' })

/** The plan sets `at` when it orders the restart, and keeps it while it follows the VM. */
const orderedAtOf = ({ state, at }: VmRecord): string | undefined =>
  state === 'waiting' || state === 'held' || state === 'skipped' || at === '' ? undefined : at

const secondsBetween = (from: string, toMs: number): number => Math.max(0, Math.round((toMs - Date.parse(from)) / 100) / 10)

function outcomeOf(record: VmRecord, input: OutcomeInput, lastOrderMs: number, lastSeenAt: string): VmOutcome {
  const { fence, nowMs } = input
  const before = input.before?.get(fullName(record))
  const known = before ?? record.outcome
  const now = new Date(nowMs).toISOString()
  const instance = newInstanceOf(record, input)
  const hasReturned = known?.runningAt !== undefined
  const stoppedAgainAt = hasReturned ? (before?.stoppedAgainAt ?? now) : undefined
  const orderedAt = orderedAtOf(record)
  const waitsUntilMs = Math.max(Date.parse(lastSeenAt) + (input.proofWithinMs ?? 0), record.proof === '' ? 0 : lastOrderMs)
  const sinceMs = Date.parse(stoppedAgainAt ?? orderedAt ?? '')
  const ages = { lateMs: nowMs - (sinceMs || waitsUntilMs), stateMs: nowMs - (sinceMs || Date.parse(record.at)) }
  const closed = closedAs(record, known, input)
  const judgement = closed ?? judge(record, instance, input, { ...ages, hasReturned })
  const seen = closed === undefined && judgement.state === 'running' ? instance : undefined
  // The recorded times come first, so that all agents agree. A change that this agent watched is timed by its own clock, like the last
  // sign of life. KubeVirt's times have whole seconds.
  const runningAt =
    record.outcome?.runningAt ?? known?.runningAt ?? (seen && (before && before.state !== 'running' ? now : seen.runningAt || undefined))
  const readyAt =
    record.outcome?.readyAt ?? known?.readyAt ?? (seen?.isReady === true ? laterOf(seen.readyAt || now, runningAt) : undefined)
  const newNode = known?.newNode ?? seen?.node ?? (record.newNode || undefined)
  const isOut = judgement.state === 'down' || judgement.state === 'starting'
  const downUntilMs = isOut ? nowMs : Date.parse(runningAt ?? '')
  return {
    namespace: record.namespace,
    name: record.name,
    fence: fenceId(fence.spec.epoch),
    ...judgement,
    node: record.node,
    lastSeenAt,
    ...(lastSeenAt === fence.createdAt && { isLowerBound: true }),
    ...(newNode !== undefined && { newNode }),
    ...(orderedAt !== undefined && { orderedAt }),
    ...(runningAt !== undefined && { runningAt }),
    ...(readyAt !== undefined && { readyAt }),
    ...(isOut && stoppedAgainAt !== undefined && { stoppedAgainAt }),
    ...(!Number.isNaN(downUntilMs) && { downSeconds: secondsBetween((isOut ? stoppedAgainAt : undefined) ?? lastSeenAt, downUntilMs) }),
  }
}

const laterOf = (time: string, other: string | undefined): string =>
  other !== undefined && Date.parse(other) > Date.parse(time) ? other : time

/** After the un-fence, a VM that has returned or was switched off is history: its later life is not an effect of this loss. */
function closedAs(record: VmRecord, known: RecordedOutcome | VmOutcome | undefined, { fence, live }: OutcomeInput) {
  if (fence.status.phase !== 'Unfenced' && live !== undefined) return undefined
  if (known?.state === 'running' || known?.state === 'off') return { state: known.state, ...(known.reason && { reason: known.reason }) }
  return known === undefined && (record.state === 'running' || record.state === 'stopped') ? byRecord(record) : undefined
}

/** The old instance stays Running in the API for as long as its node is silent, so it counts only if it has left that node. */
function newInstanceOf(record: VmRecord, { fence, live }: OutcomeInput): LiveInstance | undefined {
  const instance = live?.instances.get(`${record.namespace}/${record.replacedBy ?? record.name}`)
  return instance?.uid === record.uid && fence.spec.nodes.some((node) => node === instance.node || node === instance.postCopyNode)
    ? undefined
    : instance
}

interface Progress {
  /** The time since the VM was expected to start, and since it entered its present state. */
  readonly lateMs: number
  readonly stateMs: number
  readonly hasReturned: boolean
}

type Judged = Pick<VmRecord, 'kind' | 'namespace' | 'name' | 'state' | 'reason' | 'proof' | 'newNode' | 'set' | 'replacedBy'>

function judge(record: Judged, instance: LiveInstance | undefined, input: OutcomeInput, progress: Progress): Judgement {
  const { live } = input
  const vm = live?.vms.get(fullName(record))
  if (instance?.ioError !== undefined) return judged('down', 'IOError', instance.ioError)
  if (instance?.phase === 'Running') return { state: 'running' }
  const off = live && switchedOff(record, instance, live, progress.hasReturned)
  if (off) return off
  const isRestarted = instance !== undefined && instance.phase !== 'Failed'
  const recorded = byRecord(record)
  if (recorded.state === 'off' ? !isRestarted : recorded.state === 'running' && !live) return recorded
  const error = errorOf(vm, instance) ?? (record.state === 'held' && !isRestarted ? recorded.reason : undefined)
  if (record.state === 'failed' && !progress.hasReturned) return error ? { state: 'down', reason: error } : recorded
  if (error) return { state: progress.stateMs >= LASTING_MS ? 'down' : 'starting', reason: error }
  const reason = (instance ? undefined : recorded.reason) ?? { code: 'Starting', message: instanceText(instance) }
  return { state: progress.lateMs >= OVERDUE_MS ? 'down' : 'starting', reason }
}

const instanceText = (instance: LiveInstance | undefined): string =>
  instance === undefined
    ? 'it has no instance'
    : `its instance is ${instance.phase || 'Pending'}${instance.notReadyReason === '' ? '' : ` (${instance.notReadyReason})`}`

function errorOf(vm: LiveVm | undefined, instance: LiveInstance | undefined): VmReason | undefined {
  if (instance?.unschedulable !== undefined) return { code: 'Unschedulable', message: instance.unschedulable }
  const message = instance?.error ?? vm?.error
  return message === undefined ? undefined : { code: 'KubeVirtError', message }
}

/** Whether an operator, or the guest, has ended the VM on purpose. */
function switchedOff(record: Judged, instance: LiveInstance | undefined, live: LiveVms, hasReturned: boolean) {
  const hasInstance = live.instances.has(`${record.namespace}/${record.replacedBy ?? record.name}`)
  // Until the failover is done with a VM, a missing instance is one that is being replaced.
  const isLeftAlone = !hasInstance && (hasReturned || ['failed', 'running', 'cleared'].includes(record.state))
  if (record.kind === 'VirtualMachineInstance' && instance?.phase === 'Succeeded') return judged('off', 'Stopped', 'it was shut down')
  if (record.kind === 'VirtualMachineInstance')
    return isLeftAlone && (record.set === undefined || record.replacedBy !== undefined)
      ? judged('off', 'Deleted', 'its instance was deleted')
      : undefined
  const vm = live.vms.get(fullName(record))
  if (vm === undefined || vm.isTerminating) return judged('off', 'Deleted', 'its VirtualMachine was deleted')
  if (vm.runStrategy === 'Halted') return judged('off', 'Stopped', 'runStrategy Halted')
  const isStopped = instance?.phase === 'Succeeded' || (isLeftAlone && vm.error === undefined)
  return isStopped && vm.runStrategy !== 'Always' && !vm.isStartPending ? judged('off', 'Stopped', 'it was stopped') : undefined
}

/** What the Fence alone says. */
function byRecord({ kind, state, reason, proof, newNode }: Judged): Judgement {
  switch (state) {
    case 'running':
      return { state: 'running' }
    case 'stopped':
      return judged('off', 'RunStrategy', reason)
    case 'skipped':
      return judged('off', 'OptedOut', reason)
    case 'failed':
      return judged('down', kind === 'VirtualMachineInstance' ? 'NoVirtualMachine' : 'Failed', reason)
    case 'held':
      return judged('down', 'Blocked', reason)
    case 'waiting':
      return judged('starting', proof === '' ? 'AwaitingProof' : 'AwaitingWave', reason)
    case 'moved':
    case 'cleared':
    case 'ordered':
      return newNode === '' ? judged('starting', 'Starting', reason) : { state: 'running' }
    default:
      return state satisfies never
  }
}

/** A VM in the surviving room can lose its storage with the other room. The Fence does not list it. */
function stalledSurvivors(records: readonly VmRecord[], { fence, live, before, nowMs }: OutcomeInput): readonly VmOutcome[] {
  const listed = new Set(records.map(({ namespace, name, replacedBy }) => `${namespace}/${replacedBy ?? name}`))
  return [...(live?.instances ?? [])].flatMap(([key, { namespace, name, node, ioError }]) => {
    if (ioError === undefined || listed.has(key) || (fence.status.phase === 'Unfenced' && before?.has(key) !== true)) return []
    const lastSeenAt = before?.get(key)?.lastSeenAt ?? new Date(nowMs).toISOString()
    const about = { namespace, name, fence: fenceId(fence.spec.epoch), node, lastSeenAt }
    return [{ ...about, ...judged('down', 'IOError', ioError), downSeconds: secondsBetween(lastSeenAt, nowMs) }]
  })
}

/** A VM in the surviving room can be preempted, or fail without the other room. It is listed only while it needs an operator. */
function stoppedSurvivors(records: readonly VmRecord[], input: OutcomeInput): readonly VmOutcome[] {
  const { fence, live, before, nowMs, survivors = [] } = input
  const listed = new Set(records.map(({ namespace, name, replacedBy }) => `${namespace}/${replacedBy ?? name}`))
  return survivors.flatMap(({ namespace, name, node, stoppedAtMs }) => {
    const key = `${namespace}/${name}`
    if (!live || stoppedAtMs === undefined || listed.has(key) || (fence.status.phase === 'Unfenced' && before?.has(key) !== true)) return []
    const instance = live.instances.get(key)
    const kind = live.vms.has(key) ? 'VirtualMachine' : 'VirtualMachineInstance'
    if (instance?.ioError !== undefined) return []
    const ages = { lateMs: nowMs - stoppedAtMs, stateMs: nowMs - stoppedAtMs, hasReturned: true }
    const judgement = judge({ kind, namespace, name, state: 'running', reason: '', proof: '', newNode: node }, instance, input, ages)
    if (judgement.state !== 'down') return []
    const lastSeenAt = new Date(stoppedAtMs).toISOString()
    return [
      { namespace, name, fence: fenceId(fence.spec.epoch), ...judgement, node, lastSeenAt, downSeconds: secondsBetween(lastSeenAt, nowMs) },
    ]
  })
}

const ATTENTION: readonly VmState[] = ['down', 'starting', 'off', 'running']

export function countsOf(outcomes: readonly VmOutcome[]): Readonly<Record<VmState, number>> {
  const counts = { down: 0, starting: 0, off: 0, running: 0 }
  for (const { state } of outcomes) counts[state] += 1
  return counts
}

export const longestDownSeconds = (outcomes: readonly VmOutcome[]): number =>
  outcomes.reduce((longest, { downSeconds = 0 }) => Math.max(longest, downSeconds), 0)

/** VMs that need attention come first. */
export const byAttention = (a: VmOutcome, b: VmOutcome): number =>
  ATTENTION.indexOf(a.state) - ATTENTION.indexOf(b.state) || compareText(fullName(a), fullName(b))

/** The part of an outcome that the Fence keeps, because KubeVirt forgets it with the instance. */
export function recordedOutcome({ state, reason, newNode, runningAt, readyAt }: VmOutcome): RecordedOutcome | undefined {
  if (state !== 'running' && state !== 'off') return undefined
  return {
    state,
    ...(reason && { reason }),
    ...(newNode !== undefined && { newNode }),
    ...(runningAt !== undefined && { runningAt }),
    ...(readyAt !== undefined && { readyAt }),
  }
}
