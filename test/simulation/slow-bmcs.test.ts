/** Hostile schedules in which every node has a BMC: it answers late, and does late what it was asked. */
import { expect, it } from 'vitest'
import { generate } from '../../src/testbed/sim/schedule/generate.ts'
import type { BmcWorld } from '../../src/testbed/sim/schedule/schedule.ts'
import { runSchedule } from './bundled.ts'

const SEEDS = 24
const slowOf = (seed: number): BmcWorld => ({
  answerMs: [5, seed % 3 === 0 ? 8_000 : 600],
  executeMs: [20, seed % 2 === 0 ? 12_000 : 2_000],
  backMs: [500, 2_000],
})

it('with slow BMCs, no power-off hits an unfenced node, and no answer gives a false proof', async () => {
  let orders = 0
  for (let seed = 100; seed < 100 + SEEDS; seed++) {
    const schedule = generate(seed, 'hostile')
    const options = { ...schedule.options, bmcs: slowOf(seed), rebootMs: [1_500, 6_000] as const }
    const { violations, counts } = await runSchedule({ ...schedule, options })
    expect(violations, `seed ${seed}`).toEqual([])
    orders += counts.get('orders to switch off') ?? 0
  }
  expect(orders).toBeGreaterThan(SEEDS)
})
