/**
 * Finds the moving pods that are certain to fit, although the scheduler may preempt. Pure.
 *
 * A pod preempts only if it finds no node otherwise, and then it takes victims of the lowest possible priority. So the search begins with
 * the assumption that nothing is preempted. If a pod might then need to preempt, every pod below its priority may lose its place, is
 * scheduled again, and becomes a rival of the others. That can crowd out a pod of still higher priority, so the question is asked again.
 */
import type { SchedulableNode } from '../../kubernetes/scheduling.ts'
import { type Contest, createGuarantee } from './guarantee.ts'
import { cached, type CountedPod, type Free, freeOf, lacking, type Limit, type Mover, type Placed, slackOf, take } from './placement.ts'

interface Cluster {
  readonly movers: readonly Mover[]
  readonly survivors: readonly SchedulableNode[]
  readonly placed: Placed
}

/** The nodes that the pods in `fixed` leave to a mover. A spread excludes none, because it changes while the old pods are deleted. */
function reachOf(
  { pod, nodes, limits, anchors }: Mover,
  fixed: Placed,
  free: ReadonlyMap<SchedulableNode, Free>,
): readonly SchedulableNode[] {
  if (pod.constraints.affinity.length > 0 && anchors.length === 0) return []
  const slacks = limits.filter(({ spread }) => !spread).map((limit) => slackOf(limit, pod, fixed))
  return nodes.filter(
    (node) => lacking(pod.constraints.requests, free.get(node)) === undefined && slacks.every((slack) => slack(node) >= 0),
  )
}

/** @returns whether pods of lower priority can be what keeps a pod off a node. Only then does preempting them help it. */
function obstructionOf(rivals: Contest['rivals'], free: Contest['free']): (mover: Mover, node: SchedulableNode) => boolean {
  const crowded = new Map([...free].map(([node, amounts]): readonly [SchedulableNode, Free] => [node, { ...amounts }]))
  for (const [pod, nodes] of rivals) for (const node of nodes) take(crowded.get(node), pod)
  return ({ pod, limits }, node) =>
    Object.keys(pod.constraints.requests).some((resource) => (crowded.get(node)?.[resource] ?? 0) < 0) ||
    !rivals.get(pod)?.includes(node) ||
    limits.some(({ pods }) => pods.some(({ priority }) => priority < pod.priority))
}

/** The pods that stay in place if those below `level` may be preempted. */
const keptAt = (level: number, placed: Placed): Placed => new Map([...placed].filter(([pod]) => pod.priority >= level))

/** @returns the contest of a pod that can preempt every pod below `from`, if pods below `level` may be preempted at all. */
function contestsAt(level: number, { movers, survivors, placed }: Cluster, certain: Contest['certain']): (from: number) => Contest {
  const mayBePreempted = ({ priority }: CountedPod): boolean => priority < level
  const residents = [...placed].filter(([, node]) => survivors.includes(node))
  const kept = keptAt(level, placed)
  const left = freeOf(survivors, kept)
  const lists = new Map<string, readonly SchedulableNode[]>()
  const rivals = [
    ...movers.map((mover) => {
      const nodes = reachOf(mover, kept, left)
      return [mover.pod, cached(lists, nodes.map(({ name }) => name).join(), () => nodes)] as const
    }),
    ...residents.flatMap(([pod]) => (mayBePreempted(pod) && !pod.isStayingBehind ? [[pod, survivors] as const] : [])),
  ]
  const priorities = [...new Set(rivals.map(([{ priority }]) => priority))]
  // That takes three priorities: the victim's, the nominated pod's, and that of the pod which takes the space.
  const mayOverfill = priorities.some((own) => own <= level && own > Math.min(...priorities) && own < Math.max(...priorities))
  return (from) => ({
    placed,
    free: freeOf(
      survivors,
      residents.filter(([pod]) => pod.priority >= from && (!mayBePreempted(pod) || pod.isStayingBehind)),
    ),
    rivals: new Map(rivals.filter(([pod]) => pod.priority >= from)),
    mayBePreempted,
    certain,
    mayOverfill,
  })
}

/**
 * The mover without its conflicts with the pods that it can preempt. Undefined if it cannot rely on preemption: that frees only the node
 * which it is tried on, so it may not end a conflict with a larger domain. And if the anti-affinity was the victim's, the scheduler of
 * Kubernetes 1.34 removes the victim but leaves the pod Pending.
 */
function afterPreemption(mover: Mover, victimsBelow: number, nodes: readonly SchedulableNode[]): Mover | undefined {
  const isKept = ({ priority }: CountedPod): boolean => priority >= victimsBelow
  const isByNode = ({ spread, isTheirs, domainOf }: Limit): boolean =>
    !spread && !isTheirs && new Set(nodes.map(domainOf)).size === nodes.length
  const withVictims = mover.limits.filter(({ pods }) => !pods.every(isKept))
  // The scheduler tries a node without all pods of lower priority, and then misses an anchor among them.
  if (mover.anchors.some(({ priority }) => priority < mover.pod.priority)) return undefined
  if (!mover.pod.constraints.mayPreempt || !withVictims.every(isByNode)) return undefined
  return {
    ...mover,
    limits: mover.limits.map((limit) => (withVictims.includes(limit) ? { ...limit, pods: limit.pods.filter(isKept) } : limit)),
  }
}

function provedAt(level: number, cluster: Cluster) {
  const certain = new Set<CountedPod>()
  const contestFrom = contestsAt(level, cluster, certain)
  const nodes = [...new Set([...cluster.survivors, ...cluster.placed.values()])]
  const guarantees = new Map<number, (mover: Mover) => boolean>()
  // A pod with an affinity to another moving pod can be proved only after that pod.
  for (const mover of cluster.movers.toSorted((a, b) => Math.sign(a.anchors.length) - Math.sign(b.anchors.length))) {
    const victimsBelow = Math.min(mover.pod.priority, level)
    const preempting = afterPreemption(mover, victimsBelow, nodes)
    const from = preempting ? victimsBelow : -Infinity
    if (cached(guarantees, from, () => createGuarantee(contestFrom(from)))(preempting ?? mover)) certain.add(mover.pod)
  }
  return { certain, contestFrom }
}

export function certainToFit(cluster: Cluster, level = -Infinity): ReadonlySet<CountedPod> {
  const { movers, survivors, placed } = cluster
  const { certain, contestFrom } = provedAt(level, cluster)
  const pods = [...placed.keys(), ...movers.map(({ pod }) => pod)]
  const lowest = pods.reduce((least, { priority }) => (priority >= level ? Math.min(least, priority) : least), Infinity)
  const doubtful = movers.filter(({ pod }) => !certain.has(pod) && pod.constraints.mayPreempt && pod.priority > lowest)
  if (doubtful.length === 0) return certain
  const { rivals, free } = contestFrom(-Infinity)
  const isObstructed = obstructionOf(rivals, free)
  const ceilings = new Map<number, { readonly kept: Placed; readonly left: Contest['free'] }>()
  const preempting = doubtful.filter((mover) => {
    const { kept, left } = cached(ceilings, mover.pod.priority, () => {
      const above = keptAt(mover.pod.priority, placed)
      return { kept: above, left: freeOf(survivors, above) }
    })
    return reachOf(mover, kept, left).some((node) => isObstructed(mover, node))
  })
  if (preempting.length === 0) return certain
  const highest = preempting.reduce((most, { pod }) => Math.max(most, pod.priority), -Infinity)
  return certainToFit(cluster, highest)
}
