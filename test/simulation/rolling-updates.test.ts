/** Agents of two versions in one cluster, node by node and back again. */
import { describe, expect, it } from 'vitest'
import type { Fault } from '../../src/testbed/sim/schedule/schedule.ts'
import { scheduleOf } from './directed-schedules.ts'
import { runSchedule } from './bundled.ts'

const install = (target: string, newestFormat: number): Fault => ({ kind: 'install', target, newestFormat, backMs: 100 })
const raise: Fault = { kind: 'raise-format' }
const update = (newestFormat: number, ...nodes: readonly string[]) =>
  nodes.map((node, index) => [5_000 + 3_000 * index, install(node, newestFormat)] as const)

async function run(seed: number, newestFormat: number, planned: Parameters<typeof scheduleOf>[1]['planned']) {
  const { violations, log } = await runSchedule(scheduleOf(seed, { options: { newestFormat }, planned, untilMs: 40_000 }), true)
  return { violations, chosen: log.filter((line) => / epoch \d+ chosen: /.test(line)).map((line) => line.replace(/^.* chosen: /, '')) }
}

describe.each([
  [1, 2, 1],
  [1, 2, 2],
  [1, 2, 3],
  [3, 4, 2],
  [3, 4, 3],
])('from format %i to %i, seed %i', (older, newer, seed) => {
  it('a rolling upgrade ends in the newer format, and causes no other epoch', async () => {
    const { violations, chosen } = await run(seed, older, [...update(newer, 'a1', 'a2', 'b1', 'b2'), [20_000, raise]])
    expect(violations).toEqual([])
    expect(chosen).toEqual(['genesis', 'format by operator'])
  })

  it('the newer format waits for the last node, and a rollback works until then', async () => {
    const { violations, chosen } = await run(seed, older, [
      ...update(newer, 'a1', 'a2', 'b1'),
      [18_000, raise],
      [22_000, install('a1', older)],
      [25_000, install('a2', older)],
      [30_000, raise],
    ])
    expect(violations).toEqual([])
    expect(chosen).toEqual(['genesis'])
  })

  it('a node that is rolled back too late runs nothing, and the others continue without it', async () => {
    const { violations, chosen } = await run(seed, older, [
      ...update(newer, 'a1', 'a2', 'b1', 'b2'),
      [20_000, raise],
      [24_000, install('b1', older)],
    ])
    expect(violations).toEqual([])
    expect(chosen.slice(0, 3)).toEqual(['genesis', 'format by operator', expect.stringMatching(/^fence b1/)])
  })
})
