/**
 * Predicts the failover of a room to its end. It asks the executor's own planner what is deleted and restarted, with the proofs that would
 * come, and asks the capacity count where the replacements would fit, in that order. Pure.
 */
import { claimsOf } from '../../../lib/kubernetes/pod.ts'
import { type Capacity, capacityAfterLoss, type Fit, fitText } from '../../scheduling/capacity.ts'
import type { OperatorNeed, VmRecord } from '../fence/fence.ts'
import { fullName } from '../fence/names.ts'
import type { ProofAnswer, Proofs } from '../fence/proofs.ts'
import { byRisk, type VmForecast } from '../outcome/protection.ts'
import { isSingleNode } from '../plan/attachments.ts'
import { writePathOf } from '../plan/classify.ts'
import type { PlanInput } from '../plan/plan-input.ts'
import { type Plan, planFailover } from '../plan/plan.ts'
import type { PodVerdict } from '../plan/pod-verdict.ts'
import { volumesByClaim } from '../plan/snapshot.ts'
import { advanceVm, isFinal } from '../plan/vm.ts'
import type { SeenCluster, SeenPod } from './read-cluster.ts'

export interface ForecastInput extends Pick<PlanInput, 'committed' | 'snapshot' | 'dataGate' | 'config'> {
  readonly cluster: SeenCluster
  /** Nodes that are fenced already. */
  readonly fenced: ReadonlySet<string>
  /** The time from the loss to the fence. */
  readonly fenceMs: number
  /**
   * The time from the loss until the node's timed proof holds, or undefined if it has no watchdog. A power switch does not count: it is in
   * the room, so it loses its power or its link together with the node.
   */
  readonly provedAfterMs: (node: string) => number | undefined
  /** Whether these DRBD resources would freeze on the node, which is a proof as soon as it is fenced. */
  readonly isFreezing: (node: string, resources: readonly string[]) => boolean
  /** Drivers whose storage is asked for its data or a proof only after a fence. */
  readonly unaskedDrivers: readonly string[]
  /** The RBAC rules of earlier releases do not allow that. */
  readonly mayReleaseVolumes: boolean
  /** Why the room might not be fenced, or one of these volumes not be taken over. */
  readonly obstacleFor: (handles: readonly string[]) => string | undefined
}

export interface Forecast {
  /** The plan once every proof that comes by itself holds. */
  readonly plan: Plan
  readonly capacity: Capacity
  readonly vms: readonly VmForecast[]
  /** The pods that would be deleted, in order. Those that need no proof come first. */
  readonly moves: readonly { readonly stage: string; readonly workloads: readonly string[] }[]
  /** What the failover would ask of an operator. */
  readonly operator: OperatorNeed | undefined
}

/** Longer than any wait after which the planner calls an operator. */
const LATER_MS = 3_600_000

function proofsAt(afterMs: number, { provedAfterMs, isFreezing }: ForecastInput): Proofs {
  const ofNode = (node: string): ProofAnswer => {
    const dueMs = provedAfterMs(node)
    if (dueMs === undefined)
      return {
        isProved: false,
        reason: `${node} has no watchdog, and a power switch is lost with its room, so an operator must confirm that it is off`,
      }
    if (dueMs > afterMs) return { isProved: false, reason: 'its proof is not due yet', readyInMs: dueMs - afterMs }
    return { isProved: true, proof: { kind: 'timed', sinceMs: 0 } }
  }
  return {
    node: ofNode,
    workload: (node, resources, drivers = []) =>
      drivers.length === 0 && resources.length > 0 && isFreezing(node, resources)
        ? { isProved: true, proof: { kind: 'storage' } }
        : ofNode(node),
  }
}

function planAt(afterMs: number, input: ForecastInput, before?: Plan): Plan {
  const { committed, snapshot, dataGate, config } = input
  return planFailover({
    committed: { ...committed, isDryRun: true },
    snapshot: { ...snapshot, nodes: new Map([...snapshot.nodes].map(([name, node]) => [name, { ...node, isReady: false }])) },
    proofs: proofsAt(afterMs, input),
    dataGate,
    frozenVolumes: () => [],
    // All waves are shown, whether one waits for the other or not.
    config: { ...config, waveReadinessGate: false },
    nowMs: afterMs,
    sinceMs: new Map([...(before?.subjects ?? [])].map((subject) => [subject, 0])),
    isoTime: '',
  })
}

const deletesOf = ({ stages }: Plan) =>
  stages.flatMap(({ name, steps }) => steps.flatMap((step) => (step.kind === 'delete-pod' ? [{ stage: name, step }] : [])))

export function forecast(input: ForecastInput): Forecast {
  const early = planAt(input.fenceMs, input)
  const plan = planAt(LATER_MS, input, early)
  const launchers = new Map(
    plan.verdicts.flatMap((one) =>
      one.classified.podClass === 'launcher' && one.classified.vmi ? [[one.classified.vmi.uid, one] as const] : [],
    ),
  )
  const vms = plan.status.workloads.flatMap((record) => {
    const verdict = launchers.get(record.uid)
    return verdict && !isFinal(record.phaseBefore) ? [{ record, verdict, stop: stopOf(record, verdict, input) }] : []
  })
  const stopped = new Set(vms.flatMap(({ verdict, stop }) => (stop ? [verdict.pod.uid] : [])))
  // Nothing starts in the place of these.
  const ended = new Set(
    plan.verdicts.flatMap(({ pod, classified }) => (classified.isFinished || classified.podClass === 'migration-target' ? [pod.uid] : [])),
  )
  const first = new Set(deletesOf(early).map(({ step }) => step.pod.uid))
  // Even a storage proof takes a moment, in which the pods without a proof are deleted.
  const turnOf = ({ step }: ReturnType<typeof deletesOf>[number]): number => (step.proof === 'none' ? 0 : first.has(step.pod.uid) ? 1 : 2)
  const deletes = deletesOf(plan)
    .filter(({ step }) => !stopped.has(step.pod.uid) && !ended.has(step.pod.uid))
    .sort((a, b) => turnOf(a) - turnOf(b))
  const capacity = countInOrder(
    deletes.map(({ step }) => fullName(step.pod)),
    plan,
    input,
  )
  const nextStarts = new Map(input.cluster.pods.map((pod) => [fullName(pod), pod.nextStart]))
  const context = { input, early, plan, first, nextStarts, byClaim: volumesByClaim(input.snapshot) }
  return {
    plan,
    capacity,
    vms: vms
      .map(({ record: { namespace, name, node }, verdict, stop }) => ({
        namespace,
        name,
        node,
        ...(stop ?? restartOf(verdict, capacity.fits.get(fullName(verdict.pod)), context)),
      }))
      .sort(byRisk),
    moves: [...Map.groupBy(deletes, ({ stage }) => stage)]
      .map(([stage, ofStage]) => ({
        stage,
        workloads: ofStage
          .filter(({ step }) => capacity.fits.get(fullName(step.pod))?.answer !== 'does-not-fit')
          .map(({ step }) => step.vm ?? fullName(step.pod)),
      }))
      .filter(({ workloads }) => workloads.length > 0),
    operator: plan.status.operator.next === '' ? undefined : plan.status.operator,
  }
}

/** A pod that the plan does not replace takes no space. One that waits for an operator is counted last. */
function countInOrder(order: readonly string[], { verdicts }: Plan, { cluster, committed, fenced }: ForecastInput): Capacity {
  const turns = new Map(order.map((name, turn) => [name, turn]))
  const unreplaced = new Set(
    verdicts.flatMap(({ kind, pod, classified: { podClass } }) =>
      podClass === 'migration-target' || (kind !== 'waiting' && kind !== 'blocked' && podClass !== 'hotplug' && !turns.has(fullName(pod)))
        ? [fullName(pod)]
        : [],
    ),
  )
  const pods = cluster.pods
    .map((pod) => ({
      pod: unreplaced.has(fullName(pod)) ? { ...pod, isStayingBehind: true } : pod,
      turn: turns.get(fullName(pod)) ?? order.length,
    }))
    .sort((a, b) => a.turn - b.turn)
  return capacityAfterLoss(
    cluster.nodes,
    pods.map(({ pod }) => pod),
    new Set<string>(committed.nodes),
    fenced,
  )
}

type Judgement = Omit<VmForecast, 'namespace' | 'name' | 'node'>
const judged = (state: VmForecast['state'], code: NonNullable<VmForecast['reason']>['code'], message: string): Judgement => ({
  state,
  reason: { code, message },
})

/** Why nothing would start the VM once its instance has failed. */
function stopOf(record: VmRecord, { kind, reason, classified: { vm, vmi } }: PodVerdict, { committed, config }: ForecastInput) {
  if (kind === 'skipped') return judged('off', 'OptedOut', reason)
  const failed = vmi && { ...vmi, phase: 'Failed' }
  const end = advanceVm(record, { vm, vmi: failed, fencedNodes: committed.nodes }, { config, clearedForMs: 0, controllerIdleMs: 0 }).record
  if (end.state === 'stopped') return judged('off', 'RunStrategy', end.reason)
  return end.state === 'failed' ? judged('unprotected', 'NotRestarted', end.reason) : undefined
}

interface Context {
  readonly input: ForecastInput
  readonly early: Plan
  readonly plan: Plan
  /** The uids of the pods that are deleted right after the fence. */
  readonly first: ReadonlySet<string>
  readonly nextStarts: ReadonlyMap<string, SeenPod['nextStart']>
  readonly byClaim: ReturnType<typeof volumesByClaim>
}

function restartOf(verdict: PodVerdict, fit: Fit | undefined, { input, early, plan, first, nextStarts, byClaim }: Context): Judgement {
  const { pod, classified, kind, reason } = verdict
  const unasked = classified.volumes.find(({ name }) => input.unaskedDrivers.includes(name.driver))?.name.driver
  const ofStorage = judged('unknown', 'Storage', `the storage of ${unasked} is asked only after a fence`)
  if (fit?.answer === 'does-not-fit') return judged('unprotected', 'NoPlace', fitText(fit))
  const { missingNetworks = [], isPredictable = true } = nextStarts.get(fullName(pod)) ?? {}
  if (missingNetworks.length > 0)
    return judged('unprotected', 'NoNetwork', `its network definition ${missingNetworks.join(', ')} does not exist`)
  if (kind === 'blocked') return judged('unprotected', 'Blocked', reason)
  if (kind === 'waiting') return unasked === undefined ? judged('unprotected', 'NoProof', reason) : ofStorage
  // A DRBD volume is released by itself. Any other for a single node is detached only when that node is out of service, which takes the
  // proofs of all its pods.
  const isExclusive = claimsOf(pod)
    .flatMap((claim) => byClaim.get(`${pod.namespace}/${claim}`) ?? [])
    .filter((volume) => isSingleNode(volume.accessModes) && !(input.mayReleaseVolumes && writePathOf(volume, input.config).kind === 'drbd'))
    .some(({ name }) => input.snapshot.volumeAttachments.some((one) => one.persistentVolume === name))
  const attachedFor = ({ status }: Plan): string =>
    (isExclusive ? status.nodes.find(({ name }) => name === pod.nodeName)?.waitingFor : '') ?? ''
  if (attachedFor(plan) !== '')
    return judged('unprotected', 'VolumeAttached', `its volume stays attached to ${pod.nodeName}: ${attachedFor(plan)}`)
  const afterMs = first.has(pod.uid) && attachedFor(early) === '' ? 0 : (input.provedAfterMs(pod.nodeName) ?? 0)
  const restart = {
    ...(verdict.proof !== 'none' && { proof: verdict.proof }),
    seconds: Math.ceil(Math.max(input.fenceMs, afterMs) / 1_000),
  }
  const obstacle = input.obstacleFor(classified.volumes.map(({ name }) => name.handle))
  if (obstacle !== undefined) return { ...judged('unknown', 'Room', obstacle), ...restart }
  if (!isPredictable)
    return {
      ...judged('unknown', 'TemplateChanged', 'its template has changes that wait for a restart, and may need another node'),
      ...restart,
    }
  if (fit?.answer !== 'fits')
    return { ...judged('unknown', 'Placement', fit ? fitText(fit) : 'its pod was created during the count'), ...restart }
  return { ...(unasked === undefined ? { state: 'protected' } : ofStorage), ...restart }
}
