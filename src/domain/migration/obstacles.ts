/** Predicts which VMs cannot migrate to a set of nodes. Pure. */
import { FENCED_TAINT_KEY, fullName } from '../failover/fence/names.ts'
import { capacityAfterLoss, fitText } from '../scheduling/capacity.ts'
import type { CountedPod } from '../scheduling/placement.ts'
import type { Guest, Host, Site } from './cluster.ts'

const CORDON_TAINT = 'node.kubernetes.io/unschedulable'
const MODEL = 'cpu-model-migration.node.kubevirt.io/'
const FEATURE = 'cpu-feature.node.kubevirt.io/'
const VENDOR = 'cpu-vendor.node.kubevirt.io/'

const endings = (labels: object, prefix: string): readonly string[] =>
  Object.keys(labels).flatMap((key) => (key.startsWith(prefix) ? [key.slice(prefix.length)] : []))

/**
 * The labels that KubeVirt requires of a migration's target. With the CPU model `host-model`, a guest keeps the processor of the node on
 * which it started. Its first migration takes that from the node's labels, and later ones from the selector of its launcher.
 */
function processorLabels({ hasHostModel, launcher }: Guest, source: Host | undefined): readonly string[] {
  const [labels, selector] = [source?.labels ?? {}, launcher?.nodeSelector ?? {}]
  const vendor = endings(labels, VENDOR).map((name) => `${VENDOR}${name}`)
  const kept = Object.keys(selector).filter((key) => key.startsWith(MODEL) || key.startsWith(FEATURE))
  if (kept.length > 0 || !hasHostModel) return [...vendor, ...kept]
  return [
    ...vendor,
    ...endings(labels, 'host-model-cpu.node.kubevirt.io/').map((name) => `${MODEL}${name}`),
    ...endings(labels, 'host-model-required-features.node.kubevirt.io/').map((name) => `${FEATURE}${name}`),
  ]
}

function ownObstacle(
  { refusal }: Guest,
  processor: readonly string[],
  targets: readonly Host[],
  fenced: ReadonlySet<string>,
): string | undefined {
  if (refusal !== '') return `it cannot migrate: ${refusal}`
  if (targets.length === 0) return 'there is no uncordoned node to migrate to'
  if (targets.every(({ name }) => fenced.has(name))) return 'all other nodes are fenced or in maintenance: see kubectl roomfence status'
  const [fewest = []] = targets
    .map(({ labels }) => processor.filter((key) => labels[key] !== 'true'))
    .toSorted((a, b) => a.length - b.length)
  return fewest.length === 0 ? undefined : `no target node has a compatible processor (missing label: ${fewest[0]})`
}

/** A launcher as the target pod of its migration. It counts as fitting only if it need not preempt, because that could stop another VM. */
function asTarget(pod: CountedPod, processor: readonly string[]): CountedPod {
  const nodeSelector = { ...pod.constraints.nodeSelector, ...Object.fromEntries(processor.map((key) => [key, 'true'])) }
  return { ...pod, isStayingBehind: false, constraints: { ...pod.constraints, nodeSelector, mayPreempt: false } }
}

/** Why each of `guests` cannot move to one of `targets`, by its uid. The targets are taken to be uncordoned. */
export function obstaclesOf({ hosts, usage }: Site, guests: readonly Guest[], targets: readonly Host[]): ReadonlyMap<string, string> {
  const obstacles = new Map<string, string>()
  const fenced = new Set(usage.nodes.flatMap(({ name, taints }) => (taints.some(({ key }) => key === FENCED_TAINT_KEY) ? [name] : [])))
  const moving = new Map<string, { readonly uid: string; readonly processor: readonly string[] }>()
  for (const guest of guests) {
    const source = hosts.find(({ name }) => name === guest.node)
    const processor = processorLabels(guest, source)
    const obstacle = ownObstacle(guest, processor, targets, fenced)
    if (obstacle !== undefined) obstacles.set(guest.uid, obstacle)
    else if (guest.launcher) moving.set(fullName({ ...guest, name: guest.launcher.name }), { uid: guest.uid, processor })
  }
  const { fits } = capacityAfterLoss(
    usage.nodes.map((node) => ({ ...node, taints: node.taints.filter(({ key }) => key !== CORDON_TAINT) })),
    usage.pods.map((pod) => {
      const mover = moving.get(fullName(pod))
      return mover ? asTarget(pod, mover.processor) : { ...pod, isStayingBehind: true }
    }),
    new Set(hosts.filter((host) => !targets.includes(host)).map(({ name }) => name)),
  )
  for (const [pod, { uid }] of moving) {
    const fit = fits.get(pod)
    if (fit?.answer === 'does-not-fit') obstacles.set(uid, `it would not fit: ${fitText(fit)}`)
  }
  return obstacles
}
