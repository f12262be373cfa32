/** Episodes that a site sees in an ordinary year: staged failures, blackouts, planned work and partly broken networks. */
import type { Draft } from './episodes.ts'
import type { Random } from './random.ts'
import type { Fault, Planned } from './schedule.ts'

type Episode = (draft: Draft) => number

const cut = (from: string, to: string, isOneWay = false): Fault => ({ kind: 'cut', from, to, isOneWay })

function shuffled<Item>(random: Random, items: readonly Item[]): readonly Item[] {
  const left = [...items]
  return items.flatMap(() => left.splice(random.integer(0, left.length - 1), 1))
}

const nodesIn = ({ nodes }: Draft, room: string): readonly string[] => nodes.filter((node) => node.startsWith(room))

/** Draws the start of an episode of the given length. */
const beginOf = ({ random, startMs, untilMs }: Draft, lengthMs: number): number =>
  Math.round(random.between(startMs, Math.max(startMs, untilMs - lengthMs)))

/** Removes all other faults during the episode. */
function clearAll({ planned }: Draft, fromMs: number, toMs: number): void {
  for (let i = planned.length - 1; i >= 0; i--) {
    const atMs = planned[i]?.atMs ?? 0
    if (atMs >= fromMs && atMs < toMs) planned.splice(i, 1)
  }
}

/** One node of a room dies, and the others follow at about the time of its fence. */
const stages: Episode = (draft) => {
  const { random, options, rooms, planned } = draft
  const { detectNodeMs } = options.timings
  const atMs = beginOf(draft, 6 * detectNodeMs)
  clearAll(draft, atMs - 1_000, atMs + 5 * detectNodeMs)
  const [first = '', ...others] = shuffled(random, nodesIn(draft, random.pick(rooms)))
  planned.push({ atMs, fault: { kind: 'power-off', target: first } })
  const restMs = atMs + Math.round(detectNodeMs * random.between(0.75, 1.1))
  for (const target of others) planned.push({ atMs: restMs + random.integer(0, 300), fault: { kind: 'power-off', target } })
  return Math.max(draft.untilMs, atMs + 6 * detectNodeMs)
}

/** All lose their power at once, and boot one after the other. */
const blackout: Episode = (draft) => {
  const { random, options, rooms, nodes, planned } = draft
  const spreadMs = options.timings.detectNodeMs * random.pick([0.3, 2, 6])
  const atMs = beginOf(draft, spreadMs)
  clearAll(draft, atMs, atMs + spreadMs)
  for (const target of rooms) planned.push({ atMs, fault: { kind: 'power-off', target } })
  for (const target of nodes) planned.push({ atMs: Math.round(atMs + random.between(500, spreadMs)), fault: { kind: 'power-on', target } })
  return Math.max(draft.untilMs, Math.round(atMs + spreadMs + options.rebootMs[0]))
}

/** A room or node dies for good. */
const goneForEver: Episode = (draft) => {
  const { random, options, rooms, nodes, planned } = draft
  const target = random.pick(random.chance(0.7) ? rooms : nodes)
  const atMs = beginOf(draft, 0)
  const untilMs = atMs + Math.round(options.timings.detectNodeMs * random.between(5, 12))
  const isBack = ({ atMs: thenMs, fault }: Planned): boolean =>
    thenMs >= atMs && (fault.kind === 'power-on' || (random.chance(0.8) && fault.kind !== 'confirm-dead'))
  planned.splice(0, planned.length, ...planned.filter((one) => !isBack(one)))
  planned.push({ atMs, fault: { kind: 'power-off', target } })
  return untilMs
}

/** A node or a room is shut down in order, and most of the time comes back. */
const inOrder: Episode = (draft) => {
  const { random, options, rooms, nodes, planned } = draft
  const { detectNodeMs } = options.timings
  const target = random.pick(random.chance(0.5) ? rooms : nodes)
  const atMs = beginOf(draft, 4 * detectNodeMs)
  clearAll(draft, atMs - 500, atMs + 3 * detectNodeMs)
  const backMs = Math.round(detectNodeMs * (random.chance(0.7) ? random.between(0.1, 4) : 1_000))
  planned.push({ atMs, fault: { kind: 'shutdown', target, backMs, isGraceful: random.chance(0.5) } })
  return Math.max(draft.untilMs, atMs + 5 * detectNodeMs)
}

const pairsOf = (sites: readonly string[]): readonly (readonly [string, string])[] =>
  sites.flatMap((a, i) => sites.slice(i + 1).map((b) => [a, b] as const))

/** All links are cut, and heal one after the other. */
const pairByPair: Episode = (draft) => {
  const { random, options, nodes, planned } = draft
  const pairs = pairsOf([...nodes, ...(options.hasWitness ? ['witness'] : []), 'api'])
  const forMs = random.integer(1_000, 4_000)
  const healMs = random.integer(500, 9_000)
  const atMs = beginOf(draft, forMs + healMs)
  clearAll(draft, atMs, atMs + forMs)
  for (const [a, b] of pairs) planned.push({ atMs, fault: cut(a, b) })
  for (const between of pairs) planned.push({ atMs: atMs + forMs + random.integer(0, healMs), fault: { kind: 'heal', between } })
  return Math.max(draft.untilMs, atMs + forMs + healMs)
}

/** Each direction of each link is cut or not, by chance. */
const directed: Episode = (draft) => {
  const { random, options, nodes, planned } = draft
  const sites = [...nodes, ...(options.hasWitness ? ['witness'] : [])]
  const share = random.between(0.1, 0.7)
  const atMs = beginOf(draft, 8_000)
  clearAll(draft, atMs, atMs + 4_000)
  for (const from of sites)
    for (const to of sites) if (from !== to && random.chance(share)) planned.push({ atMs, fault: cut(from, to, true) })
  if (random.chance(0.7)) planned.push({ atMs: atMs + random.integer(4_000, 12_000), fault: { kind: 'heal' } })
  return Math.max(draft.untilMs, atMs + 8_000)
}

/** Rooms are cut from each other, but for a few pairs of nodes. */
const leakyCut: Episode = (draft) => {
  const { random, rooms, planned } = draft
  const atMs = beginOf(draft, 8_000)
  const leak = random.between(0.05, 0.4)
  clearAll(draft, atMs, atMs + 5_000)
  for (const [a, b] of pairsOf(rooms))
    for (const from of nodesIn(draft, a))
      for (const to of nodesIn(draft, b)) if (!random.chance(leak)) planned.push({ atMs, fault: cut(from, to, random.chance(0.1)) })
  if (random.chance(0.6)) planned.push({ atMs: atMs + random.integer(5_000, 12_000), fault: { kind: 'heal' } })
  return Math.max(draft.untilMs, atMs + 8_000)
}

/** Every link loses the same share of packets. */
const lossEverywhere: Episode = (draft) => {
  const { random, options, rooms, planned } = draft
  const loss = random.between(0.02, 0.6)
  const atMs = beginOf(draft, 8_000)
  const sites = [...rooms, ...(options.hasWitness ? ['witness'] : []), 'api']
  for (const from of sites)
    for (const to of sites) planned.push({ atMs, fault: { kind: 'degrade', from, to, loss, delayMs: 0.3, jitterMs: 0.5, duplicate: 0 } })
  planned.push({ atMs: atMs + random.integer(2_000, 8_000), fault: { kind: 'heal' } })
  return Math.max(draft.untilMs, atMs + 8_000)
}

/** Disks die at any time, also together or just after a witness restore. */
const lostDisks: Episode = (draft) => {
  const { random, options, nodes, planned } = draft
  const atMs = beginOf(draft, 3_000)
  if (options.hasWitness && random.chance(0.5)) planned.push({ atMs, fault: { kind: 'witness', how: 'restore' } })
  for (const target of shuffled(random, nodes).slice(0, random.chance(0.8) ? 1 : 2))
    planned.push({ atMs: atMs + random.integer(0, 3_000), fault: { kind: 'disk', target, how: 'dead' } })
  return draft.untilMs
}

/** Weighted episodes. */
const episodes: readonly (readonly [name: string, share: number, episode: Episode])[] = [
  ['death in stages', 2, stages],
  ['blackout', 1, blackout],
  ['gone for ever', 2, goneForEver],
  ['shutdown in order', 2, inOrder],
  ['pair by pair', 1, pairByPair],
  ['directed cuts', 1, directed],
  ['leaky cut', 1, leakyCut],
  ['loss everywhere', 1, lossEverywhere],
  ['lost disks', 1, lostDisks],
]
const drawn = episodes.flatMap((one) => Array.from({ length: one[1] }, () => one))

/** Returns the episode's name and the new end of the faults. */
export function addOrdinaryTrouble(draft: Draft): { readonly trouble: string; readonly untilMs: number } {
  const [trouble, , episode] = draft.random.pick(drawn)
  return { trouble, untilMs: episode(draft) }
}
