/** What a failover needs from an operator (docs/operations.md, "The phases of a Fence"). Pure. */
import { type Problem, problemKey } from '../../../lib/problem.ts'
import type { OperatorNeed, VmRecord } from '../fence/fence.ts'
import { compareText, fullName } from '../fence/names.ts'
import { taintText } from '../fence/taints.ts'
import { writePathOf } from './write-path.ts'
import type { AgeMs, Failure, PlanInput } from './plan-input.ts'
import type { PodVerdict } from './pod-verdict.ts'
import { isDelete, type Stage } from './steps.ts'
import { creationObstacle } from './vm.ts'
import { mayRunTwice } from './run-twice.ts'

/** Agents, replicas and controllers normally respond within this time. A longer wait without a known end needs an operator. */
const OPERATOR_AFTER_MS = 10_000
/** A short outage of a webhook or of KubeVirt is normal. With the longest back-off, an operator learns the cause within 30 s. */
const FAILING_AFTER_MS = 15_000

export interface Standstill {
  readonly stages: readonly Stage[]
  readonly workloads: readonly VmRecord[]
  readonly verdicts: readonly PodVerdict[]
  /** Nodes that claim a later un-fence which this agent has not learned. */
  readonly overtaken: ReadonlyMap<string, string>
  /** Nodes whose kubelet still has a volume to release. */
  readonly unreleased: readonly string[]
  /** Besides frozen volumes. */
  readonly stuck: readonly string[]
}

/** Returns only the most urgent need. A refused taint comes first, because it blocks all later steps. */
export function operatorNeed(input: PlanInput, standstill: Standstill, refusals: Refusals, ageMs: AgeMs): Problem | undefined {
  const { key } = input.snapshot.recorded.operator
  const lasting = waitNeed(input, standstill, (subject, afterMs = OPERATOR_AFTER_MS) => ageMs(`operator ${subject}`) >= afterMs)
  // An agent that takes the fence over has not observed the earlier wait.
  const present = !lasting && key ? waitNeed(input, standstill, () => true) : undefined
  const inherited = present && problemKey(present) === key ? present : undefined
  return taintNeed(refusals) ?? lasting ?? inherited ?? deleteNeed(refusals) ?? stepNeed(input, standstill)
}

/** The released form, in which empty text means no need. */
export const storedNeed = (need: Problem | undefined): OperatorNeed =>
  need ? { waitingFor: need.reason, next: need.next, key: problemKey(need) } : { waitingFor: '', next: '', key: '' }

type Refusals = ReturnType<typeof refusalsOf>

/** The planned taints and deletes that the API server has refused. */
export function refusalsOf({ refused }: PlanInput, stages: readonly Stage[]) {
  const all = stages.flatMap(({ steps }) => steps.filter(({ key }) => refused?.has(key)))
  const reasonOf = ({ key }: { readonly key: string }): string => refused?.get(key) ?? ''
  return {
    taints: all.flatMap((step) =>
      step.kind === 'taint' ? [{ node: step.node, taint: taintText(step.taint), reason: reasonOf(step) }] : [],
    ),
    deletes: all.filter(isDelete).map((step) => ({ ...step, reason: reasonOf(step) })),
  }
}

function taintNeed({ taints }: Refusals): Problem | undefined {
  const [first] = taints
  if (!first) return undefined
  const nodes = taints.flatMap(({ node, taint }) => (taint === first.taint ? [node] : [])).join(' ')
  return {
    code: 'TaintRefused',
    subject: [first.taint, nodes],
    reason: `no pod is deleted until the taint is on ${nodes}: ${first.reason}`,
    next: `allow the ServiceAccount of roomfence to taint it, or do it yourself: kubectl taint node ${nodes} ${first.taint}`,
  }
}

function deleteNeed({ deletes }: Refusals): Problem | undefined {
  const [first] = deletes
  if (!first) return undefined
  return {
    code: 'DeleteRefused',
    subject: [fullName(first.pod)],
    reason: `${deletes.length} pods cannot be deleted; ${fullName(first.pod)}: ${first.reason}`,
    next: `allow the ServiceAccount of roomfence to delete them, or delete them yourself: kubectl delete pod --force -n ${first.pod.namespace} ${first.pod.name}`,
  }
}

const stepNeed = ({ failing }: PlanInput, { stages }: Standstill): Problem | undefined =>
  stages.flatMap(({ name, steps }) => steps.flatMap(({ key }) => failureNeed(`a step of "${name}"`, failing?.get(key)) ?? []))[0]

/** The name in the API server's message for a webhook that gives no answer. */
export const failedWebhook = (message: string): string | undefined => /failed calling webhook "([^"]+)"/.exec(message)?.[1]

/** Undefined unless the failure has lasted. */
export function failureNeed(what: string, failure: Failure | undefined): Problem | undefined {
  if (!failure || failure.lastMs - failure.sinceMs < FAILING_AFTER_MS) return undefined
  const webhook = failedWebhook(failure.reason)
  const next =
    webhook === undefined
      ? 'fix the cause in that message; the step is retried automatically'
      : `start the webhook ${webhook} in the surviving room, or set its failurePolicy to Ignore: kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations`
  return { code: 'StepFailing', subject: [webhook ?? ''], reason: `${what} keeps failing: ${failure.reason}`, next }
}

const nodesOf = (verdicts: readonly PodVerdict[]): readonly string[] =>
  [...new Set(verdicts.map(({ pod }) => pod.nodeName))].sort(compareText)

/** After a network proof nothing is detached, so a single-node volume cannot start elsewhere. */
const keepingVolumes = ({ snapshot, config }: PlanInput): readonly string[] =>
  snapshot.volumeAttachments.flatMap(({ persistentVolume, nodeName }) => {
    const volume = snapshot.volumes.get(persistentVolume)
    return volume && writePathOf(volume, config).kind === 'closable' && !volume.accessModes.includes('ReadWriteMany') ? [nodeName] : []
  })

function isRefusedByKubeVirt(workload: VmRecord, { snapshot }: PlanInput): boolean {
  if (workload.state !== 'ordered') return false
  const vmi = snapshot.vmis.get(fullName(workload))
  // The record names an obstacle only once it has lasted.
  if (workload.reason === creationObstacle(workload, { vm: snapshot.vms.get(fullName(workload)), vmi })) return true
  return vmi?.syncFailure !== undefined && vmi.uid !== workload.uid && vmi.unschedulable === undefined
}

function waitNeed(
  input: PlanInput,
  { workloads, verdicts, overtaken, unreleased, stuck }: Standstill,
  isOld: (subject: string, afterMs?: number) => boolean,
): Problem | undefined {
  const { committed, proofs } = input
  const needsKernelProof = (name: string): boolean =>
    keepingVolumes(input).includes(name) ||
    verdicts.some(
      ({ pod, classified: { proofNeeded: needed } }) =>
        pod.nodeName === name &&
        (needed.kind === 'node' ? needed.scope === 'kernel' : needed.kind === 'storage' && needed.drivers.length > 0),
    )
  const hasDate = (name: string): boolean => {
    const node = committed.nodes.find((one) => one === name)
    const answer = node && proofs.node(node, needsKernelProof(name) ? 'kernel' : 'workloads')
    return !answer || answer.isProved || answer.readyInMs !== undefined
  }
  const twice = workloads.find((one) => one.state === 'moved' && one.newNode !== '' && !hasDate(one.node) && mayRunTwice(input, one))
  if (twice)
    return {
      code: 'MayRunTwice',
      subject: [twice.node],
      reason: `${fullName(twice)}: ${twice.reason}`,
      next: `check immediately whether ${twice.node} is off; then: roomfence confirm-dead --node ${twice.node} --by NAME`,
    }
  const waiting = verdicts.filter(({ kind }) => kind === 'waiting')
  const unproved = [...new Set([...nodesOf(waiting), ...keepingVolumes(input)])]
    .sort(compareText)
    .filter((name) => !overtaken.has(name) && !hasDate(name) && isOld(name))
  if (unproved.length > 0)
    return {
      code: 'NoProof',
      subject: unproved,
      reason: `only an operator can tell whether ${unproved.join(', ')} stopped`,
      next: `check that they are off; then: roomfence confirm-dead --node ${unproved.join(',')} --by NAME`,
    }
  const blocked = verdicts.filter(({ kind, pod }) => kind === 'blocked' && isOld(pod.uid))
  const [first] = blocked
  if (first)
    return {
      code: 'Blocked',
      subject: nodesOf(blocked),
      reason: `${blocked.length} pods are blocked; ${fullName(first.pod)}: ${first.reason}`,
      next: `bring ${nodesOf(blocked).join(', ')} back; if that is not possible, see docs/runbook.md, "A workload is blocked"`,
    }
  const mounting = unreleased.filter((name) => isOld(`unmount ${name}`, input.config.volumeAttachmentDeadlineMs)).sort(compareText)
  if (mounting.length > 0)
    return {
      code: 'VolumesMounted',
      subject: mounting,
      reason: `shared volumes may be mounted on ${mounting.join(', ')}, and the kubelet has not released them`,
      next: `repair the kubelet; if you cannot, switch the node off and then run: roomfence confirm-dead --node ${mounting.join(',')} --by NAME`,
    }
  const left = nodesOf(waiting).filter((name) => overtaken.has(name))
  if (left.length > 0 && isOld('overtaken'))
    return {
      code: 'Overtaken',
      subject: left,
      reason: `${left.join(', ')}: ${overtaken.get(left[0] ?? '') ?? ''}`,
      next: `if they were not un-fenced: kubectl annotate node ${left.join(' ')} roomfence.io/unfenced-epoch-`,
    }
  const refused = workloads.find((workload) => isRefusedByKubeVirt(workload, input))
  if (refused && isOld('start'))
    return {
      code: 'StartRefused',
      subject: [fullName(refused)],
      reason: `${fullName(refused)}: ${refused.reason}`,
      next: `remove the cause; see kubectl -n ${refused.namespace} describe ${input.snapshot.vmis.has(fullName(refused)) ? 'vmi' : 'vm'} ${refused.name}`,
    }
  const frozen = input.frozenVolumes(committed.nodes).filter(({ resource }) => resource === undefined || !awaitsProof(input, resource))
  const reason = frozen[0]?.reason ?? stuck[0]
  // The wait begins anew with each thawed volume, because its agent is then still working.
  return reason !== undefined && isOld(`stuck ${frozen.length}`) ? needOfStuck(reason, committed.id, verdicts) : undefined
}

/** Without the `storage` proof, as after the loss of a resync target, the thaw waits for another. That wait has a known end. */
const awaitsProof = ({ committed, proofs }: PlanInput, resource: string): boolean =>
  committed.nodes.some((node) => {
    const answer = proofs.workload(node, [resource])
    return !answer.isProved && answer.readyInMs !== undefined
  })

/** A controller that stays in the lost room is the likely cause of whatever is stuck. */
function needOfStuck(reason: string, fence: string, verdicts: readonly PodVerdict[]): Problem {
  const controller = verdicts.find(
    ({ kind, pod, classified }) => kind === 'skipped' && classified.podClass === 'control' && pod.owner?.kind === 'ReplicaSet',
  )
  if (!controller) return { code: 'Stuck', reason, next: `see status.stuck: kubectl get fence ${fence} -o yaml` }
  const { pod } = controller
  return {
    code: 'ControlPodStays',
    subject: [fullName(pod)],
    reason: `${reason}; the control pod ${fullName(pod)} was not moved: ${controller.reason}`,
    next: `remove that toleration or opt-out from its Deployment, and then: kubectl -n ${pod.namespace} delete pod ${pod.name} --force`,
  }
}
