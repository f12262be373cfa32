/**
 * Tries every way in which a few rivals could keep a pod out. The guarantee's weights treat rivals as if they could be split between
 * nodes, which is nearly exact for hundreds of pods, and too careful for ten. Pure.
 */
import type { SchedulableNode } from '../../kubernetes/scheduling.ts'
import type { CountedPod } from './placement.ts'

/** Something of which a node can spare only so much before it refuses the pod: a resource, or the slack of a limit. */
export interface Margin {
  readonly node: SchedulableNode
  readonly spare: number
  /** What the pod itself needs. Rivals can use this as well, but no more than that. */
  readonly own: number
  /** How much of it a rival uses up if it lands on that node. */
  readonly usedBy: (rival: CountedPod, landsOn: SchedulableNode) => number
}

/** Beyond these, the search gives up, so that the agent is never stalled. */
export const MAX_RIVALS = 40
export const MAX_NODES = 8
const MAX_STEPS_FOR_ONE = 3_000
const MAX_STEPS = 30_000

type Rivals = readonly (readonly [CountedPod, readonly SchedulableNode[]])[]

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

/** @returns whether some node keeps all its margins, wherever the rivals land. All calls share one budget. */
export function createSearch(): (margins: readonly Margin[], rivals: Rivals) => boolean {
  let steps = 0
  return (all, rivals) => {
    if (steps >= MAX_STEPS) return false
    const nodes = [...new Set(all.map(({ node }) => node))]
    const mostOf = ({ usedBy }: Margin): number => sum(rivals.map(([pod, reach]) => Math.max(0, ...reach.map((one) => usedBy(pod, one)))))
    const margins = all.filter((margin) => mostOf(margin) > margin.spare)
    const ofNodes = nodes.map((node) => margins.flatMap((margin, at) => (margin.node === node ? [at] : [])))
    const moves = movesOf(margins, rivals)
    // The most that the rivals from each index on can use of each margin.
    const rests = moves.map((_, from) =>
      margins.map((__, at) => sum(moves.slice(from).map((ways) => Math.max(...ways.map((uses) => uses[at] ?? 0))))),
    )
    const mayOverfill = margins.every(({ own }) => own === Infinity)
    const lastStep = Math.min(MAX_STEPS, steps + MAX_STEPS_FOR_ONE)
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
      if (++steps >= lastStep) return true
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
