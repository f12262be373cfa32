/** Measures how long VMs stand still without stopping: frozen by DRBD, or paused with their node. Pure. */
import type { Stall } from '../../domain/failover/fence/fence.ts'
import { fullName } from '../../domain/failover/fence/names.ts'
import { type SiteFacts, siteNodes, frozenOn, instanceJudge } from './site.ts'

const MAX_STALLS = 2_000

/** Two stalls with a shorter gap are one. A new epoch voids the reports, so a frozen VM can seem to run for a moment. */
const MAX_GAP_MS = 2_000

/** DRBD's default timeouts notice a lost peer within this time. */
const MAX_UNNOTICED_MS = 15_000

/** Writes stop when a replica's node dies, and DRBD reports the freeze only when it has noticed that. */
function unnoticedMs({ state, nowMs }: SiteFacts): number {
  const silences = [...state.process.contacts].flatMap(([node, { heardAtMs }]) => (node === state.self.node ? [] : [nowMs - heardAtMs]))
  const recent = silences.filter((ms) => ms > 3 * state.timings.heartbeatMs && ms < MAX_UNNOTICED_MS)
  return recent.length === 0 ? 0 : Math.min(...recent)
}

/** @returns the stalls, oldest first, with the open ones extended to now or ended */
export function followStalls(before: readonly Stall[], facts: SiteFacts, wallMs: number): readonly Stall[] {
  const nodes = siteNodes(facts)
  const isCalm = nodes.every(({ node, state }) => state !== 'paused' && (frozenOn(facts, node)?.size ?? 0) === 0)
  if (!facts.inventory || (isCalm && !before.some(({ isOpen }) => isOpen))) return before
  const judge = instanceJudge(facts, nodes)
  const now = new Map([...facts.inventory.instances].map(([key, instance]) => [key, { instance, state: judge(instance).state }]))
  const extended = before.map((stall): Stall => {
    const { isOpen, ...ended } = stall
    if (!isOpen) return stall
    const state = now.get(fullName(stall))?.state
    // A report that is missing for a moment does not end a stall.
    const continues =
      state === 'frozen' ||
      state === 'paused' ||
      (state === 'unknown' && nodes.some((one) => one.node === stall.node && one.state !== 'silent'))
    return { ...ended, seconds: Math.round((wallMs - Date.parse(stall.from)) / 100) / 10, ...(continues && { isOpen }) }
  })
  const lastOf = new Map(extended.map((stall, index) => [fullName(stall), index]))
  const frozenSinceMs = wallMs - unnoticedMs(facts)
  for (const [key, { instance, state }] of now) {
    if (state !== 'frozen' && state !== 'paused') continue
    const fromMs = state === 'frozen' ? frozenSinceMs : wallMs
    const index = lastOf.get(key) ?? -1
    const last = extended[index]
    if (last && (last.isOpen || Date.parse(last.from) + 1_000 * last.seconds + MAX_GAP_MS >= fromMs))
      extended[index] = { ...last, isOpen: true }
    else {
      const { namespace, name, nodeName: node } = instance
      extended.push({ namespace, name, node, state, from: new Date(fromMs).toISOString(), seconds: 0, isOpen: true })
    }
  }
  return extended.slice(-MAX_STALLS)
}
