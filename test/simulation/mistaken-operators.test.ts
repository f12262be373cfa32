/**
 * An operator in an isolated room confirms that the healthy room is dead, at a random moment. VMs may then run twice, and the isolated room's writes are lost
 * (docs/limits.md). Nothing else may happen. `MISTAKES=500` runs more schedules.
 */
import { expect, it } from 'vitest'
import { memberOf } from '../../src/consensus/protocol/membership.ts'
import { findScenario } from '../../src/testbed/sim/run/scenarios.ts'
import { randomFrom } from '../../src/testbed/sim/schedule/random.ts'
import type { Planned } from '../../src/testbed/sim/schedule/schedule.ts'
import { isWriting } from '../../src/testbed/sim/world/copies.ts'
import type { Copy, World } from '../../src/testbed/sim/world/world.ts'
import { runSchedule } from './bundled.ts'

const seeds = Array.from({ length: Number(process.env['MISTAKES'] ?? 8) }, (_, index) => index + 1)

it.each(seeds)('the healthy room keeps its VMs, and the cluster recovers (%i)', async (seed) => {
  const random = randomFrom(seed)
  const { schedule } = random.pick(findScenario('false-confirmation'))
  const [isolated, healthy] = random.pick([
    ['a', 'b'],
    ['b', 'a'],
  ] as const)
  const typedAtMs = random.integer(16_000, 60_000)
  const healsAtMs = typedAtMs + random.integer(100, 70_000)
  // A room that still reaches the witness learns its fence, so its confirmation is a recovery.
  const lost = isolated === 'b' && random.chance(0.5) ? [healthy, 'api'] : [healthy, 'api', 'witness']
  const planned: Planned[] = [
    ...lost.map((to): Planned => ({ atMs: 10_000, fault: { kind: 'cut', from: isolated, to, isOneWay: false } })),
    { atMs: typedAtMs, fault: { kind: 'type-confirm-dead', target: healthy, at: `${isolated}${random.integer(1, 3)}` } },
    { atMs: random.integer(typedAtMs, healsAtMs + 10_000), fault: { kind: 'heal', between: [isolated, 'witness'] } },
    { atMs: healsAtMs, fault: { kind: 'heal' } },
  ]
  let running: readonly Copy[] = []
  const remember = ({ copies, nodes }: World): readonly string[] => {
    running = copies.filter(({ node }) => nodes[node]?.room === healthy)
    return []
  }
  const harm = ({ nodes, timeline, observer, genesis }: World): readonly string[] => [
    ...nodes
      .filter(({ name, room }) => room === healthy && memberOf(observer.latest ?? genesis, name)?.lastFence !== 0)
      .map(({ name }) => `${name} was fenced`),
    ...running.filter((copy) => !isWriting(copy, timeline.nowMs) || copy.hasErased).map(({ vm }) => `vm${vm} was stopped, or lost writes`),
  ]
  const untilMs = healsAtMs + 30_000
  const checkpoints = [
    { atMs: typedAtMs, unmet: remember },
    { atMs: untilMs, unmet: harm },
  ]
  const { violations, unmet } = await runSchedule(
    { ...schedule, options: { ...schedule.options, seed }, planned, untilMs },
    false,
    checkpoints,
  )
  expect(running).not.toEqual([])
  expect([...unmet, ...violations]).toEqual([])
})
