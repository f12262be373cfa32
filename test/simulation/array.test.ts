/** Sites whose volumes are on a storage array. Long sweeps: `npm run simulate -- --profile array`. */
import { expect, it } from 'vitest'
import { defaultTimings } from '../../src/consensus/protocol/timings.ts'
import { generate } from '../../src/testbed/sim/schedule/generate.ts'
import { onArray } from './array-mutations.ts'
import { cut } from './directed-schedules.ts'
import { runSchedule } from './bundled.ts'

async function runWithDefaults(...planned: Parameters<typeof onArray>[0]) {
  const options = { watchdogMs: 5_000, array: { homes: ['b1', 'b1', 'a1'] }, rebootMs: [90_000, 90_000] as const }
  const { violations, counts, log } = await runSchedule(onArray(planned, options, { timings: defaultTimings, untilMs: 80_000 })(1), true)
  expect(violations).toEqual([])
  const movedAfterSeconds = Number.parseFloat(log.findLast((line) => line.includes(' mounts lun')) ?? '') - 10
  return {
    resets: (counts.get('reboots') ?? 0) + (counts.get('watchdog resets') ?? 0),
    mounts: counts.get('array mounts'),
    movedAfterSeconds,
  }
}

it('a switch restart of 20 s resets no node and moves no pod', async () => {
  const cuts = ['a1', 'a2', 'b1', 'b2'].flatMap((node, index, all) => cut(node, ...all.slice(index + 1), 'witness', 'api'))
  expect(await runWithDefaults([10_000, ...cuts], [30_000, { kind: 'heal' }])).toMatchObject({ resets: 0, mounts: 3 })
})

it('in an isolated room only the node with open volumes resets, and its pods move after the longer proof', async () => {
  const { movedAfterSeconds, ...counts } = await runWithDefaults([10_000, ...cut('b', 'a', 'witness', 'api')])
  expect(counts).toEqual({ resets: 1, mounts: 5 })
  expect(movedAfterSeconds).toBeGreaterThan(44)
  expect(movedAfterSeconds).toBeLessThan(60)
})

it.each([
  { kind: 'maintenance', target: 'b1', isOn: true },
  { kind: 'shutdown', target: 'b1', backMs: 100_000 },
  { kind: 'host', target: 'b1', how: 'soft-reboot', forMs: 3_000 },
] as const)('a node that shuts down cleanly unmounts without a reset: %o', async (fault) => {
  const { movedAfterSeconds, ...counts } = await runWithDefaults([10_000, fault])
  expect(counts).toEqual({ resets: 0, mounts: 5 })
  expect(movedAfterSeconds).toBeLessThan(10)
})

it('hostile schedules violate no property, and reach the release of volumes and the start of Manual VMs', async () => {
  const counted: string[] = []
  for (let seed = 1; seed <= 25; seed++) {
    const { violations, counts } = await runSchedule(generate(seed, 'array'))
    expect(violations, `seed ${seed}`).toEqual([])
    counted.push(...counts.keys())
  }
  expect(counted).toEqual(expect.arrayContaining(['volumes released', 'manual starts', 'graceful deletes']))
})
