/**
 * Proves that a pod finds a node, in whatever order the other pods arrive and whichever nodes the scheduler gives them. Pure.
 *
 * To keep the pod out, the others must fill every node that suits it: use more of one resource than the node can spare, or exceed a limit
 * such as an anti-affinity. A rival that takes the share s of what a node can spare fills that node by s, at most by 1, and a node is full
 * only when these shares add up to 1. Give each node a weight. Each rival goes to one node, so it adds at most its best weighted share. If
 * the sum over all rivals is less than the sum of the weights, some node is never full. That holds for any weights, so several are tried.
 */
import type { NodeView } from '../../lib/kubernetes/node.ts'
import type { Amounts } from '../../lib/kubernetes/resources.ts'
import { cached, type CountedPod, lacking, type Mover, nearAnchors, type Placed, slackOf } from './placement.ts'

export interface Contest {
  /** The pods that stay where they are. */
  readonly placed: Placed
  /** What each node has for the pod and its rivals. */
  readonly free: ReadonlyMap<NodeView, Amounts>
  /** Every pod that may be scheduled before it, with the nodes where it may land. It includes the pod itself. */
  readonly rivals: ReadonlyMap<CountedPod, readonly NodeView[]>
  /** Whether a pod that stays may be preempted, and so cannot be relied on for an affinity. */
  readonly mayBePreempted: (pod: CountedPod) => boolean
  /** Moving pods that are already proved to find a node. */
  readonly certain: ReadonlySet<CountedPod>
  /** Whether a node may hold more than it has space for: a pod keeps its claim to a node that it was nominated for and then lost. */
  readonly mayOverfill: boolean
}

interface Slack {
  readonly limit: Mover['limits'][number]
  readonly slack: (node: NodeView) => number
}

interface Group {
  readonly requests: Amounts
  readonly nodes: ReadonlySet<NodeView>
  readonly pods: ReadonlySet<CountedPod>
}

type Weights = ReadonlyMap<NodeView, number>

/** Bounds the work for each pod. Beyond this, similar rivals are counted as if each were the largest of them. */
const MAX_GROUPS = 48
/** Bounds the computations times their nodes, so that the agent is never stalled. Beyond it, the answer is unknown. */
const MAX_WORK = 10_000
/** Sums of shares must not pass by a rounding error. */
const MARGIN = 1 - 1e-9

function groupsOf(rivals: Contest['rivals']): readonly Group[] {
  const keyOf = ([{ constraints }, nodes]: readonly [CountedPod, readonly NodeView[]]): string =>
    `${JSON.stringify(constraints.requests)} ${nodes.map(({ name }) => name).join()}`
  const memoryOf = (group: readonly (readonly [CountedPod, unknown])[]): number => group[0]?.[0].constraints.requests['memory'] ?? 0
  const exact = [...Map.groupBy(rivals, keyOf).values()].sort((a, b) => memoryOf(a) - memoryOf(b))
  const size = Math.ceil(exact.length / MAX_GROUPS)
  return [...Map.groupBy(exact, (_, index) => Math.floor(index / size)).values()].map((similar) => {
    const members = similar.flat()
    const requests: Record<string, number> = {}
    for (const [pod] of members)
      for (const [resource, amount] of Object.entries(pod.constraints.requests))
        requests[resource] = Math.max(requests[resource] ?? 0, amount)
    return { requests, nodes: new Set(similar.flatMap((group) => group[0]?.[1] ?? [])), pods: new Set(members.map(([pod]) => pod)) }
  })
}

interface Attempt {
  readonly weights: Weights
  /** The weight that the rivals cannot fill by their requests. */
  readonly left: number
}

/** @param own the index of the pod's group */
function attemptsOf(
  requests: Amounts,
  own: number,
  open: readonly NodeView[],
  groups: readonly Group[],
  free: Contest['free'],
): readonly Attempt[] {
  const needs = Object.entries(requests)
  const bySpare = needs.map(([resource, amount]) => open.map((node) => (free.get(node)?.[resource] ?? 0) - amount + 1))
  const shares = groups.map((group) =>
    open.map((node, at) => {
      if (!group.nodes.has(node)) return 0
      return Math.min(
        1,
        needs.reduce((maximum, [resource], index) => Math.max(maximum, (group.requests[resource] ?? 0) / (bySpare[index]?.[at] ?? 1)), 0),
      )
    }),
  )
  const counts = groups.map(({ pods }, index) => pods.size - Number(index === own))
  return weightings(shares, counts, bySpare).map((weights) => {
    const total = weights.reduce((sum, weight) => sum + weight, 0)
    const filled = shares.reduce(
      (sum, row, index) =>
        sum + (counts[index] ?? 0) * row.reduce((maximum, share, at) => Math.max(maximum, share * (weights[at] ?? 0)), 0),
      0,
    )
    return { weights: new Map(open.map((node, at) => [node, weights[at] ?? 0])), left: total * MARGIN - filled }
  })
}

/** @returns whether a node will satisfy the pod's affinity, wherever the pods that it requires end up. */
function certainlyNear(mover: Mover, { placed, rivals, mayBePreempted, certain }: Contest): (node: NodeView) => boolean {
  const { pod, anchors } = mover
  const stays = (anchor: CountedPod): NodeView | undefined => (mayBePreempted(anchor) ? undefined : placed.get(anchor))
  const isNearStaying = nearAnchors(
    mover,
    anchors.flatMap((anchor) => stays(anchor) ?? []),
  )
  const nearEach = new Map<readonly NodeView[], readonly ((node: NodeView) => boolean)[]>()
  const landsNear = (anchor: CountedPod, node: NodeView): boolean => {
    const nodes = rivals.get(anchor)
    return (
      nodes !== undefined && cached(nearEach, nodes, () => nodes.map((one) => nearAnchors(mover, [one]))).every((isNear) => isNear(node))
    )
  }
  return (node) =>
    isNearStaying(node) ||
    anchors.some((anchor) => anchor !== pod && certain.has(anchor) && landsNear(anchor, node)) ||
    // The first of several pods that require each other may go anywhere.
    (anchors.includes(pod) && anchors.every((anchor) => anchor === pod || (!placed.has(anchor) && landsNear(anchor, node))))
}

function marginsOf(requests: Amounts, slacks: readonly Slack[], open: readonly NodeView[], free: Contest['free']): readonly Margin[] {
  const limits = slacks.map(({ limit: { pods, domainOf }, slack }) => ({ pods: new Set(pods), domainOf, slack }))
  return open.flatMap((node): readonly Margin[] => [
    ...Object.entries(requests).map(
      ([resource, amount]): Margin => ({
        node,
        spare: (free.get(node)?.[resource] ?? 0) - amount,
        own: amount,
        usedBy: ({ constraints }, landsOn) => (landsOn === node ? (constraints.requests[resource] ?? 0) : 0),
      }),
    ),
    ...limits.map(
      ({ pods, domainOf, slack }): Margin => ({
        node,
        spare: slack(node),
        own: Infinity,
        usedBy: (rival, landsOn) => Number(pods.has(rival) && domainOf(landsOn) === domainOf(node)),
      }),
    ),
  ])
}

/** @returns whether a pod is certain to find a node in this contest. */
export function createGuarantee(contest: Contest): (mover: Mover) => boolean {
  const { placed, free, rivals, mayBePreempted } = contest
  const groups = groupsOf(rivals)
  const known = new Map<string, readonly Attempt[]>()
  const search = new Search()
  return (mover) => {
    const { pod, limits } = mover
    const own = groups.findIndex(({ pods }) => pods.has(pod))
    const slacks = limits.map((limit) => ({ limit, slack: slackOf(limit, pod, placed, mayBePreempted) }))
    const isNear = certainlyNear(mover, contest)
    const allowed = mover.nodes.filter((node) => isNear(node) && slacks.every(({ slack }) => slack(node) >= 0))
    const openFor = (requests: Amounts) => allowed.filter((node) => lacking(requests, free.get(node)) === undefined)
    const isProvedByWeights = (requests: Amounts): boolean => {
      const open = openFor(requests)
      const key = `${own} ${JSON.stringify(requests)} ${open.map(({ name }) => name).join()}`
      if (!known.has(key) && known.size * open.length >= MAX_WORK) return false
      return cached(known, key, () => attemptsOf(requests, own, open, groups, free)).some(
        ({ weights, left }) => left > 0 && slacks.reduce((sum, one) => sum + filledByLimit(one, weights, pod, rivals), 0) < left,
      )
    }
    const { requests } = pod.constraints
    // Where the largest pod of its group fits, it fits too. So one computation usually serves the whole group.
    if ([groups[own]?.requests ?? requests, requests].some(isProvedByWeights)) return true
    if (rivals.size > MAX_RIVALS || allowed.length > MAX_NODES) return false
    const margins = marginsOf(requests, slacks, openFor(requests), free)
    const others = [...rivals].filter(([rival]) => rival !== pod)
    // The search is much shorter if rivals may overfill a node, and that is usually enough.
    const unbounded = margins.map((margin) => ({ ...margin, own: Infinity }))
    return search.isOneNodeLeft(unbounded, others) || (!contest.mayOverfill && search.isOneNodeLeft(margins, others))
  }
}

/** Equal weights, weights by what each node can spare of each resource, and weights by how hard the rivals find it to fill each node. */
function weightings(shares: readonly (readonly number[])[], counts: readonly number[], bySpare: readonly (readonly number[])[]) {
  const loads = (bySpare[0] ?? []).map((_, at) => shares.reduce((sum, row, index) => sum + (counts[index] ?? 0) * (row[at] ?? 0), 0))
  const least = Math.min(...loads)
  return [loads.map(() => 1), loads.map((load) => 1 / (load + 1e-6)), loads.map((load) => Number(load === least)), ...bySpare]
}

/** A rival under a limit fills every node of the domain in which it lands. */
function filledByLimit({ limit: { pods, domainOf }, slack }: Slack, weights: Weights, own: CountedPod, rivals: Contest['rivals']): number {
  const byDomain = new Map<string | undefined, number>()
  for (const [node, weight] of weights) byDomain.set(domainOf(node), (byDomain.get(domainOf(node)) ?? 0) + weight / (slack(node) + 1))
  const best = new Map<readonly NodeView[], number>()
  return pods.reduce((sum, pod) => {
    const nodes = pod === own ? undefined : rivals.get(pod)
    return nodes
      ? sum + cached(best, nodes, () => nodes.reduce((maximum, node) => Math.max(maximum, byDomain.get(domainOf(node)) ?? 0), 0))
      : sum
  }, 0)
}

// Tries every way in which a few rivals could keep a pod out. The guarantee's weights treat rivals as if they could be split between
// nodes, which is nearly exact for hundreds of pods, and too careful for ten. Pure.

/** Something of which a node can spare only so much before it refuses the pod: a resource, or the slack of a limit. */
export interface Margin {
  readonly node: NodeView
  readonly spare: number
  /** What the pod itself needs. Rivals can use this as well, but no more than that. */
  readonly own: number
  /** How much of it a rival uses up if it lands on that node. */
  readonly usedBy: (rival: CountedPod, landsOn: NodeView) => number
}

/** Beyond these, the search gives up, so that the agent is never stalled. */
const MAX_RIVALS = 40
const MAX_NODES = 8
const MAX_STEPS_FOR_ONE = 3_000
const MAX_STEPS = 30_000

type Rivals = readonly (readonly [CountedPod, readonly NodeView[]])[]

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

/** For each rival, the ways in which it can land: what it then uses of each margin. The largest rivals come first. */
function movesOf(margins: readonly Margin[], rivals: Rivals): readonly (readonly (readonly number[])[])[] {
  const sizeOf = (ways: readonly (readonly number[])[]): number =>
    Math.max(...ways.flatMap((uses) => uses.map((used, at) => used / ((margins[at]?.spare ?? 0) + 1))))
  return rivals
    .map(([rival, nodes]) => nodes.map((node) => margins.map(({ usedBy }) => usedBy(rival, node))).filter((uses) => sum(uses) > 0))
    .filter((ways) => ways.length > 0)
    .sort((a, b) => sizeOf(b) - sizeOf(a))
}

/** All calls share one budget. */
class Search {
  #steps = 0

  /** Whether some node keeps all its margins, wherever the rivals land. */
  isOneNodeLeft(all: readonly Margin[], rivals: Rivals): boolean {
    if (this.#steps >= MAX_STEPS) return false
    const nodes = [...new Set(all.map(({ node }) => node))]
    const maxUsageOf = ({ usedBy }: Margin): number =>
      sum(rivals.map(([pod, reach]) => Math.max(0, ...reach.map((one) => usedBy(pod, one)))))
    const margins = all.filter((margin) => maxUsageOf(margin) > margin.spare)
    const ofNodes = nodes.map((node) => margins.flatMap((margin, at) => (margin.node === node ? [at] : [])))
    const moves = movesOf(margins, rivals)
    // The most that the rivals from each index on can use of each margin.
    const rests = moves.map((_, from) =>
      margins.map((__, at) => sum(moves.slice(from).map((ways) => Math.max(...ways.map((uses) => uses[at] ?? 0))))),
    )
    const mayOverfill = margins.every(({ own }) => own === Infinity)
    const lastStep = Math.min(MAX_STEPS, this.#steps + MAX_STEPS_FOR_ONE)
    const tried = new Set<string>()
    const mayFillAll = (next: number, spares: readonly number[]): boolean => {
      const open = ofNodes.filter((ats) => ats.every((at) => (spares[at] ?? 0) >= 0))
      if (open.length === 0) return true
      if (open.some((ats) => ats.every((at) => (spares[at] ?? 0) >= (rests[next]?.[at] ?? 0)))) return false
      const key = `${next} ${open
        .flat()
        .map((at) => `${at}:${spares[at]}`)
        .join()}`
      if (tried.has(key)) return false
      tried.add(key)
      if (++this.#steps >= lastStep) return true
      const fits = (uses: readonly number[]): boolean =>
        open.flat().every((at) => (uses[at] ?? 0) <= (spares[at] ?? 0) + (margins[at]?.own ?? 0))
      const landed = (moves[next] ?? []).filter(fits).map((uses) => spares.map((spare, at) => spare - (uses[at] ?? 0)))
      // The rival may also be one of those that find no node.
      return (mayOverfill ? landed : [...landed, spares]).some((after) => mayFillAll(next + 1, after))
    }
    return !mayFillAll(
      0,
      margins.map(({ spare }) => spare),
    )
  }
}
