/** Checks whether the survivors have capacity for the pods of a lost room. Pure. */
import { quantity } from '../../kubernetes/requests.ts'
import type { NodeView, PodView, Taint } from '../../kubernetes/resources.ts'
import { toleratesTaint } from '../fence/taints.ts'

export interface Amount {
  readonly cpuMilli: number
  readonly memoryBytes: number
  readonly pods: number
}

export type CountedPod = Pick<PodView, 'namespace' | 'name' | 'nodeName' | 'priority' | 'requests' | 'tolerations'> & {
  /** True for DaemonSet pods, mirror pods and opted-out pods. */
  readonly isStayingBehind: boolean
}

export interface Capacity {
  /** Requests of the pods that would be cleared from the lost nodes. */
  readonly moving: Amount
  /** Allocatable minus requests on the ready survivors. Negative if they are overcommitted. */
  readonly free: Amount
  /** `namespace/name` of moving pods that no survivor has room for. */
  readonly unplaced: readonly string[]
}

/**
 * Approximates the scheduler: pods are placed by priority and size, each on the node with the most free memory. Selectors, affinities and
 * replicas are ignored, so the result is optimistic. `pods` excludes finished pods; `fenced` nodes accept nothing.
 */
export function capacityAfterLoss(
  nodes: readonly NodeView[],
  pods: readonly CountedPod[],
  lost: ReadonlySet<string>,
  fenced: ReadonlySet<string> = new Set(),
): Capacity {
  const survivors = nodes
    .filter(({ name, isReady: ready }) => ready && !lost.has(name) && !fenced.has(name))
    .map((node) => ({ node, free: less(allocatableOf(node), sum(pods.filter((pod) => pod.nodeName === node.name).map(amountOf))) }))
  const free = sum(survivors.map((survivor) => survivor.free))
  const moving = pods.filter((pod) => lost.has(pod.nodeName) && !pod.isStayingBehind)
  const unplaced: string[] = []
  for (const pod of moving.toSorted(byImportance)) {
    const needed = amountOf(pod)
    const fitting = survivors
      .filter((survivor) => fits(needed, survivor.free) && isTolerated(pod, survivor.node.taints))
      .sort((a, b) => b.free.memoryBytes - a.free.memoryBytes)[0]
    if (fitting === undefined) unplaced.push(`${pod.namespace}/${pod.name}`)
    else fitting.free = less(fitting.free, needed)
  }
  return { moving: sum(moving.map(amountOf)), free, unplaced }
}

const byImportance = (a: CountedPod, b: CountedPod): number =>
  b.priority - a.priority || b.requests.memoryBytes - a.requests.memoryBytes || b.requests.cpuMilli - a.requests.cpuMilli

const amountOf = ({ requests }: CountedPod): Amount => ({ ...requests, pods: 1 })

/** A node that does not say how many pods it takes sets no limit. */
const allocatableOf = ({ allocatable: { cpu, memory, pods } }: NodeView): Amount => ({
  cpuMilli: 1_000 * quantity(cpu),
  memoryBytes: quantity(memory),
  pods: pods === '' ? Infinity : quantity(pods),
})

/** The scheduler checks a resource only if the pod requests it. */
const fits = (needed: Amount, free: Amount): boolean =>
  (needed.cpuMilli === 0 || needed.cpuMilli <= free.cpuMilli) &&
  (needed.memoryBytes === 0 || needed.memoryBytes <= free.memoryBytes) &&
  needed.pods <= free.pods

const isTolerated = ({ tolerations }: CountedPod, taints: readonly Taint[]): boolean =>
  taints.filter(({ effect }) => effect === 'NoSchedule' || effect === 'NoExecute').every((taint) => toleratesTaint(tolerations, taint))

const nothing: Amount = { cpuMilli: 0, memoryBytes: 0, pods: 0 }

const sum = (amounts: readonly Amount[]): Amount =>
  amounts.reduce(
    (total, one) => ({
      cpuMilli: total.cpuMilli + one.cpuMilli,
      memoryBytes: total.memoryBytes + one.memoryBytes,
      pods: total.pods + one.pods,
    }),
    nothing,
  )

const less = (from: Amount, taken: Amount): Amount => ({
  cpuMilli: from.cpuMilli - taken.cpuMilli,
  memoryBytes: from.memoryBytes - taken.memoryBytes,
  pods: from.pods - taken.pods,
})
