/**
 * Predicts the failover of a room to its end. It asks the executor's own planner what is deleted and restarted, with the proofs that would
 * come, and asks the capacity count where the replacements would fit, in that order. Pure.
 */
import { claimsOf } from '../../../lib/kubernetes/pod.ts'
import { type PersistentVolumeView, resourceOfHandle } from '../../../lib/kubernetes/volumes.ts'
import { type Capacity, capacityAfterLoss, type Fit, fitText } from '../../scheduling/capacity.ts'
import { matchesTerms } from '../../scheduling/placement.ts'
import type { OperatorNeed, VmRecord } from '../fence/fence.ts'
import { fullName } from '../fence/names.ts'
import type { ProofAnswer, Proofs } from '../fence/proofs.ts'
import { byRisk, type VmForecast } from '../outcome/protection.ts'
import { isSingleNode } from '../plan/attachments.ts'
import { writePathOf } from '../plan/write-path.ts'
import type { PlanInput } from '../plan/plan-input.ts'
import { type Plan, planFailover } from '../plan/plan.ts'
import type { PodVerdict } from '../plan/pod-verdict.ts'
import { volumesByClaim } from '../plan/snapshot.ts'
import { advanceVm, isFinal } from '../plan/vm.ts'
import type { NextStart, SeenCluster } from './read-cluster.ts'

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
  /** Why one of these DRBD resources would not be taken over. The obstacles of the whole room are added later (room-loss/vms.ts). */
  readonly obstacleFor: (resources: readonly string[]) => string | undefined
  /** Whether DRBD has a resource of this name, whatever its CSI driver. */
  readonly isDrbdResource?: (resource: string) => boolean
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
  /** The pods of the VMs that stay off, as `namespace/name`, and the DRBD resources that only they use. They spoil nothing. */
  readonly idle: { readonly pods: readonly string[]; readonly resources: readonly string[] }
  /** The VMs that an earlier loss killed, and that nothing has started since. The failover cannot tell them from its own, and starts them. */
  readonly revived: readonly string[]
  /** The CSI drivers that serve DRBD resources, and are missing from `failover.drbdDrivers`. */
  readonly unlistedDrivers: readonly string[]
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
  const recorded = plan.status.workloads.flatMap((record) => {
    const verdict = launchers.get(record.uid)
    return verdict ? [{ record, verdict, stop: stopOf(record, verdict, input), isDown: isFinal(verdict.classified.vmi?.phase ?? '') }] : []
  })
  const vms = recorded.filter(({ isDown }) => !isDown)
  const stopped = new Set(vms.flatMap(({ verdict, stop }) => (stop ? [verdict.pod.uid] : [])))
  const offUids = new Set(vms.flatMap(({ record, stop }) => (stop?.state === 'off' ? [record.uid] : [])))
  const isOff = ({ classified }: PodVerdict): boolean => offUids.has(classified.vmi?.uid ?? '')
  const idle = idlePart(plan, isOff)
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
    idle.pods,
  )
  const nextStarts = new Map(input.cluster.pods.map((pod) => [fullName(pod), pod.nextStart]))
  const context = { input, early, plan, first, nextStarts, byClaim: volumesByClaim(input.snapshot) }
  const held = plan.verdicts.filter(({ kind }) => kind === 'waiting' || kind === 'blocked')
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
    operator: plan.status.operator.next === '' || (held.length > 0 && held.every(isOff)) ? undefined : plan.status.operator,
    idle,
    revived: recorded.flatMap(({ record, stop, isDown }) => (isDown && !stop && record.runStrategy === 'Manual' ? [fullName(record)] : [])),
    unlistedDrivers: [
      ...new Set([...input.snapshot.volumes.values()].flatMap((volume) => (isUnlisted(volume, input) ? [volume.driver] : []))),
    ],
  }
}

const isUnlisted = ({ driver, handle }: PersistentVolumeView, { config, isDrbdResource }: ForecastInput): boolean =>
  handle !== '' && !config.drbdDrivers.includes(driver) && isDrbdResource?.(resourceOfHandle(handle)) === true

function idlePart({ verdicts }: Plan, isOff: (verdict: PodVerdict) => boolean): Forecast['idle'] {
  const resourcesOf = (some: readonly PodVerdict[]) =>
    new Set(some.flatMap(({ classified }) => classified.volumes.map(({ name }) => name.handle)))
  const off = verdicts.filter(isOff)
  const needed = resourcesOf(verdicts.filter((verdict) => !isOff(verdict)))
  return { pods: off.map(({ pod }) => fullName(pod)), resources: [...resourcesOf(off)].filter((resource) => !needed.has(resource)) }
}

/** A pod that the plan does not replace takes no space. One that waits for an operator is counted last. */
function countInOrder(
  order: readonly string[],
  { verdicts }: Plan,
  { cluster, committed, fenced }: ForecastInput,
  idle: readonly string[],
): Capacity {
  const turns = new Map(order.map((name, turn) => [name, turn]))
  const unreplaced = new Set([
    ...idle,
    ...verdicts.flatMap(({ kind, pod, classified: { podClass } }) =>
      podClass === 'migration-target' || (kind !== 'waiting' && kind !== 'blocked' && podClass !== 'hotplug' && !turns.has(fullName(pod)))
        ? [fullName(pod)]
        : [],
    ),
  ])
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
  readonly nextStarts: ReadonlyMap<string, NextStart | undefined>
  readonly byClaim: ReturnType<typeof volumesByClaim>
}

/** The volumes of the next start. The failover holds no VM for those that its old instance cannot write, but it cannot start without them. */
function nextVolumes({ pod }: PodVerdict, next: NextStart | undefined, { input, byClaim }: Context) {
  const claims = next?.claims ?? claimsOf(pod)
  const volumes = claims.flatMap((claim) => byClaim.get(`${pod.namespace}/${claim}`) ?? [])
  const isDrbd = (volume: PersistentVolumeView): boolean => input.config.drbdDrivers.includes(volume.driver) || isUnlisted(volume, input)
  return {
    resources: volumes.filter(isDrbd).map(({ handle }) => resourceOfHandle(handle)),
    unbound: claims.filter((claim) => !byClaim.has(`${pod.namespace}/${claim}`)),
  }
}

/** Why the VM would certainly stay down, although the failover deletes its pod. */
function startObstacle(verdict: PodVerdict, next: NextStart | undefined, context: Context): Judgement | undefined {
  const { dataGate, obstacleFor, config } = context.input
  const { resources } = nextVolumes(verdict, next, context)
  const gate = dataGate(resources.map((handle) => ({ driver: config.drbdDrivers[0] ?? '', handle })))
  const reason = gate.isOpen ? obstacleFor([...resources, ...verdict.classified.volumes.map(({ name }) => name.handle)]) : gate.reason
  return reason === undefined ? undefined : judged('unprotected', 'NoReplica', reason)
}

/** What cannot be predicted about a VM that has no obstacle. */
function doubtAbout(verdict: PodVerdict, fit: Fit | undefined, next: NextStart | undefined, context: Context): Judgement | undefined {
  const { cluster, committed, fenced } = context.input
  if (next?.isPredictable === false)
    return judged('unknown', 'TemplateChanged', 'its template has changes that wait for a restart, and may need another node')
  const { unbound } = nextVolumes(verdict, next, context)
  if (unbound.length > 0)
    return judged('unknown', 'Storage', `its next start needs the claim ${unbound.join(', ')}, which has no volume yet`)
  const [hostDisk] = next?.hostDisks ?? []
  if (hostDisk !== undefined)
    return judged('unknown', 'Storage', `its hostDisk ${hostDisk} is a file on its node, which another node may lack`)
  if (fit?.answer !== 'fits') return judged('unknown', 'Placement', fit ? fitText(fit) : 'its pod began or ended during the count')
  const survivors = cluster.nodes.filter(
    ({ name, isReady }) => isReady && !fenced.has(name) && !committed.nodes.some((one) => one === name),
  )
  return next?.hotplugAffinities.some((terms) => survivors.some((node) => !matchesTerms(terms, node))) === true
    ? judged('unknown', 'Placement', 'the scheduler may choose a node that cannot attach its hot-plugged disk')
    : undefined
}

function restartOf(verdict: PodVerdict, fit: Fit | undefined, context: Context): Judgement {
  const { input, early, plan, first, nextStarts, byClaim } = context
  const { pod, classified, kind, reason } = verdict
  const unasked = classified.volumes.find(({ name }) => input.unaskedDrivers.includes(name.driver))?.name.driver
  const ofStorage =
    unasked === undefined ? undefined : judged('unknown', 'Storage', `the storage of ${unasked} is asked only after a fence`)
  if (fit?.answer === 'does-not-fit') return judged('unprotected', 'NoPlace', fitText(fit))
  const next = nextStarts.get(fullName(pod))
  const { missingNetworks = [], lostClaims = [] } = next ?? {}
  if (missingNetworks.length > 0)
    return judged('unprotected', 'NoNetwork', `its network definition ${missingNetworks.join(', ')} does not exist`)
  if (kind === 'blocked') return judged('unprotected', 'Blocked', reason)
  if (kind === 'waiting' && !ofStorage) return judged('unprotected', 'NoProof', reason)
  const obstacle = startObstacle(verdict, next, context) ?? (kind === 'waiting' ? ofStorage : undefined)
  if (obstacle) return obstacle
  // A DRBD volume is released by itself. Any other for a single node is detached only when that node is out of service, which takes the
  // proofs of all its pods.
  const isExclusive = (next?.claims ?? claimsOf(pod))
    .flatMap((claim) => byClaim.get(`${pod.namespace}/${claim}`) ?? [])
    .filter((volume) => isSingleNode(volume.accessModes) && !(input.mayReleaseVolumes && writePathOf(volume, input.config).kind === 'drbd'))
    .some(({ name }) => input.snapshot.volumeAttachments.some((one) => one.persistentVolume === name))
  const attachedFor = ({ status }: Plan): string =>
    (isExclusive ? status.nodes.find(({ name }) => name === pod.nodeName)?.waitingFor : '') ?? ''
  if (attachedFor(plan) !== '')
    return judged('unprotected', 'VolumeAttached', `its volume stays attached to ${pod.nodeName}: ${attachedFor(plan)}`)
  const afterMs = first.has(pod.uid) && attachedFor(early) === '' ? 0 : (input.provedAfterMs(pod.nodeName) ?? 0)
  return {
    ...(doubtAbout(verdict, fit, next, context) ?? ofStorage ?? { state: 'protected' }),
    ...(verdict.proof !== 'none' && { proof: verdict.proof }),
    seconds: Math.ceil(Math.max(input.fenceMs, afterMs) / 1_000),
    ...(lostClaims.length > 0 && { lostClaims }),
  }
}
