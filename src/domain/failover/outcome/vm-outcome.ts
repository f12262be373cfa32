/** The fate and the downtime of each VM of a fence (docs/operations.md, "What happened to the VMs"). Every surface prints these. Pure. */
import type { VirtualMachineInstanceView, VirtualMachineView } from '../../../lib/kubernetes/kubevirt.ts'
import { type EarlyVm, FATES, type Fence, type RecordedOutcome, type VmRecord, type VmState } from '../fence/fence.ts'
import { compareText, fenceId, fullName } from '../fence/names.ts'
import { newRecord } from '../plan/record.ts'
import { awaitsVolumes, type Fate, ioErrorOf, judgeVm, OVERDUE_MS, recordedFate } from '../plan/vm.ts'
import { lastSeenAtOf, wasOffBefore } from './fence-report.ts'

/** Times are RFC 3339, and absent until they have happened. */
export interface VmOutcome extends Omit<RecordedOutcome, 'state'>, Pick<VmRecord, 'namespace' | 'name' | 'node'> {
  readonly fence: string
  readonly state: VmState
  readonly lastSeenAt: string
  readonly orderedAt?: string | undefined
  /** The proof with which its old pod was deleted. A VM that `isEarly` ended before that, and needed none. */
  readonly proof?: Exclude<VmRecord['proof'], ''> | undefined
  readonly isEarly?: true | undefined
  /** When it stopped again, after it had returned. */
  readonly stoppedAgainAt?: string | undefined
  /** From the last sign of life until it ran, or until now. Absent if it is off, or if the time of its return is unknown. */
  readonly downSeconds?: number | undefined
  /** The Fence has no last sign of life, as with an earlier CRD. The downtime then counts from the fence, and is too short. */
  readonly isLowerBound?: true | undefined
}

/** By `namespace/name`. */
export interface LiveVms {
  readonly vms: ReadonlyMap<string, VirtualMachineView>
  readonly instances: ReadonlyMap<string, VirtualMachineInstanceView>
}

export interface VmInventory extends Pick<LiveVms, 'instances'> {
  /** The DRBD resource, or other volume handle, by `namespace/claim`. */
  readonly resources: ReadonlyMap<string, string>
  /** Those of a listed DRBD driver. */
  readonly drbdResources: ReadonlySet<string>
  /** Changes may have been missed. */
  readonly isOutdated?: boolean
}

/** A VM that ran outside the fenced nodes when the fence began. The Fence does not list it, but the loss can stop it too. */
export interface Survivor extends Pick<VmRecord, 'namespace' | 'name' | 'node'> {
  /** The wall clock when it was first seen not to run. Absent while it runs. */
  readonly stoppedAtMs?: number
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
  readonly maxProofMs?: number
  /** The wall clock when a survivor last got a volume of one of these VMs. */
  readonly attachedAtMs?: number | undefined
}

/** The scheduler, KubeVirt and the data gate all report errors for a few seconds in a normal failover. */
const LASTING_MS = 15_000
const TRANSIENT: readonly Fate['code'][] = ['Unschedulable', 'KubeVirtError', 'Blocked']

type Judgement = Pick<VmOutcome, 'state' | 'reason'>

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
  const lastSeenAt = (record: VmRecord): string => stopped.get(fullName(record))?.at ?? lastSignOf(record, input.fence)
  const runningAt = (record: VmRecord) => (input.before?.get(fullName(record)) ?? record.outcome)?.runningAt ?? ''
  const progressMs = records.reduce((latest, record) => Math.max(latest, Date.parse(runningAt(record)) || 0), input.attachedAtMs ?? 0)
  const outcomes = records.flatMap((record) => {
    const outcome = outcomeOf(record, input, { lastOrderMs, progressMs }, lastSeenAt(record))
    // The failover may start a VM that was off already. That is no downtime of this incident, unless the start needs an operator.
    return wasOffBefore(input.fence, record) && outcome.state !== 'down' ? [] : [outcome]
  })
  return [...outcomes, ...downSurvivors(records, input)]
}

/** The kubelet's times are cut to whole seconds. */
function lastSignOf({ node, endedAt = '' }: VmRecord, fence: Fence): string {
  const ofNode = lastSeenAtOf(fence, node)
  return Date.parse(endedAt) + 1_000 < Date.parse(ofNode) ? new Date(endedAt).toISOString() : ofNode
}

/** A drill ends with its result, and any other incident with the un-fence. */
const isOver = ({ status }: Fence): boolean => status.phase === 'Unfenced' || status.drill?.result !== undefined

const EARLY = 'it stopped before the fence, and KubeVirt restarts it'

const earlyRecord = (vm: EarlyVm): VmRecord => newRecord({ ...vm, state: 'cleared', reason: EARLY })

/** The plan sets `at` when it orders the restart, and keeps it while it follows the VM. */
const orderedAtOf = ({ state, at }: VmRecord): string | undefined =>
  state === 'waiting' || state === 'held' || state === 'skipped' || at === '' ? undefined : at

const secondsBetween = (from: string, toMs: number): number => Math.max(0, Math.round((toMs - Date.parse(from)) / 100) / 10)

const instanceName = ({ namespace, name, replacedBy }: VmRecord): string => `${namespace}/${replacedBy ?? name}`

/** When the last restart of the fence was ordered, and when a volume was last attached or a VM began to run. */
type Queue = Readonly<Record<'lastOrderMs' | 'progressMs', number>>

function outcomeOf(record: VmRecord, input: OutcomeInput, { lastOrderMs, progressMs }: Queue, lastSeenAt: string): Required<VmOutcome> {
  const { fence, live, nowMs } = input
  const before = input.before?.get(fullName(record))
  const known = before ?? record.outcome
  const now = new Date(nowMs).toISOString()
  const stoppedAgainAt = known?.runningAt === undefined ? undefined : (before?.stoppedAgainAt ?? now)
  const orderedAt = orderedAtOf(record)
  const waitsUntilMs = Math.max(Date.parse(lastSeenAt) + (input.maxProofMs ?? 0), record.proof === '' ? 0 : lastOrderMs)
  const sinceMs = Date.parse(stoppedAgainAt ?? orderedAt ?? '')
  const queuedUntilMs = awaitsVolumes(record, live?.instances.get(instanceName(record))) ? progressMs : 0
  const ages = { lateMs: nowMs - Math.max(sinceMs || waitsUntilMs, queuedUntilMs), stateMs: nowMs - (sinceMs || Date.parse(record.at)) }
  const closed = closedAs(record, known, input)
  // A VM that has returned is judged as one that ran, whatever the failover recorded last.
  const { state, reason } = closed ?? judge(stoppedAgainAt ? { ...record, state: 'running' } : record, input, ages)
  const seen = closed === undefined && state === 'running' ? live?.instances.get(instanceName(record)) : undefined
  // The recorded times come first, so that all agents agree. A change that this agent watched is timed by its own clock, like the last
  // sign of life. KubeVirt's times have whole seconds.
  const runningAt =
    record.outcome?.runningAt ?? known?.runningAt ?? (seen && (before && before.state !== 'running' ? now : seen.runningAt || undefined))
  const isOut = state === 'down' || state === 'starting'
  const downUntilMs = isOut ? nowMs : Date.parse(runningAt ?? '')
  return {
    namespace: record.namespace,
    name: record.name,
    fence: fenceId(fence.spec.epoch),
    state,
    reason,
    node: record.node,
    lastSeenAt,
    isLowerBound: lastSeenAt === fence.createdAt || undefined,
    newNode: known?.newNode ?? seen?.nodeName ?? (record.newNode || undefined),
    orderedAt,
    proof: record.proof || undefined,
    isEarly: record.reason === EARLY || undefined,
    runningAt,
    readyAt: record.outcome?.readyAt ?? known?.readyAt ?? (seen && !seen.isUnready ? laterOf(seen.readyAt || now, runningAt) : undefined),
    stoppedAgainAt: isOut ? stoppedAgainAt : undefined,
    downSeconds: Number.isNaN(downUntilMs) ? undefined : secondsBetween((isOut && stoppedAgainAt) || lastSeenAt, downUntilMs),
  }
}

const laterOf = (time: string, other: string | undefined): string =>
  other !== undefined && Date.parse(other) > Date.parse(time) ? other : time

/** After the incident, a VM that has returned or was switched off is history: its later life is not an effect of this loss. */
function closedAs(record: VmRecord, known: Judgement | undefined, { fence, live }: OutcomeInput): Judgement | undefined {
  if (!isOver(fence) && live !== undefined) return undefined
  if (known) return known.state === 'running' || known.state === 'off' ? known : undefined
  return record.state === 'running' || record.state === 'stopped' ? judgementOf(recordedFate(record)) : undefined
}

const judgementOf = ({ code, message }: Fate): Judgement => ({
  state: FATES[code][0],
  reason: code === 'Running' ? undefined : { code, message },
})

/** @param ages the time since the VM was expected to start, and since it entered its present state */
function judge(record: VmRecord, { fence, live }: OutcomeInput, ages: { readonly lateMs: number; readonly stateMs: number }): Judgement {
  const vmi = live?.instances.get(instanceName(record))
  // A later instance may run on a node that has returned.
  const fencedNodes = vmi?.uid === record.uid ? fence.spec.nodes : []
  const fate = live ? judgeVm(record, { vm: live.vms.get(fullName(record)), vmi, fencedNodes }) : recordedFate(record)
  const { state, reason } = judgementOf(fate)
  const isTransient = TRANSIENT.includes(fate.code) && ages.stateMs < LASTING_MS && record.state !== 'failed'
  if (state !== 'starting' && !isTransient) return { state, reason }
  return { state: ages.lateMs >= OVERDUE_MS ? 'down' : 'starting', reason }
}

/** @param before the previous result for this fence. Without one, the VMs that run now are taken. */
export function followSurvivors(before: readonly Survivor[] | undefined, fence: Fence, live: LiveVms, nowMs: number): readonly Survivor[] {
  const { spec, status } = fence
  const instances = before || status.phase === 'Unfenced' ? [] : [...live.instances.values()]
  const first = instances.filter(({ phase, nodeName }) => phase === 'Running' && !spec.nodes.includes(nodeName))
  return (before ?? first.map(survivorOf)).map((survivor) => {
    const instance = live.instances.get(fullName(survivor))
    return instance?.phase === 'Running' ? survivorOf(instance) : { stoppedAtMs: nowMs, ...survivor }
  })
}

const survivorOf = ({ namespace, name, nodeName }: VirtualMachineInstanceView): Survivor => ({ namespace, name, node: nodeName })

/** A VM in the surviving room can be preempted, or lose its storage with the other room. It is listed only while it needs an operator. */
function downSurvivors(records: readonly VmRecord[], input: OutcomeInput): readonly VmOutcome[] {
  const { fence, live, before, nowMs, survivors = [] } = input
  const listed = new Set(records.map(instanceName))
  const paused = [...(live?.instances.values() ?? [])].filter((vmi) => ioErrorOf(vmi) !== undefined).map(survivorOf)
  return [...survivors.filter(({ stoppedAtMs }) => stoppedAtMs !== undefined), ...paused].flatMap(({ stoppedAtMs, ...vm }) => {
    const key = fullName(vm)
    if (!live || listed.has(key) || (isOver(fence) && before?.has(key) !== true)) return []
    const lastSeenAt = new Date(stoppedAtMs ?? before?.get(key)?.lastSeenAt ?? nowMs).toISOString()
    const downMs = nowMs - Date.parse(lastSeenAt)
    const kind = live.vms.has(key) ? 'VirtualMachine' : 'VirtualMachineInstance'
    const judgement = judge(newRecord({ ...vm, kind, uid: '', state: 'running', at: '' }), input, { lateMs: downMs, stateMs: downMs })
    const outcome = { ...vm, ...judgement, fence: fenceId(fence.spec.epoch), lastSeenAt, downSeconds: secondsBetween(lastSeenAt, nowMs) }
    return judgement.state === 'down' ? [outcome] : []
  })
}

const ATTENTION: readonly VmState[] = ['down', 'starting', 'off', 'running']

export function countsOf(outcomes: readonly VmOutcome[]): Readonly<Record<VmState, number>> {
  const counts = { down: 0, starting: 0, off: 0, running: 0 }
  for (const { state } of outcomes) counts[state] += 1
  return counts
}

export const longestDownSeconds = (outcomes: readonly VmOutcome[]): number =>
  outcomes.reduce((maximum, { downSeconds = 0 }) => Math.max(maximum, downSeconds), 0)

/** VMs that need attention come first. */
export const byAttention = (a: VmOutcome, b: VmOutcome): number =>
  ATTENTION.indexOf(a.state) - ATTENTION.indexOf(b.state) || compareText(fullName(a), fullName(b))

/** The part of an outcome that the Fence keeps, because KubeVirt forgets it with the instance. */
export const recordedOutcome = ({ state, reason, newNode, runningAt, readyAt }: VmOutcome): Required<RecordedOutcome> | undefined =>
  state === 'running' || state === 'off' ? { state, reason, newNode, runningAt, readyAt } : undefined
