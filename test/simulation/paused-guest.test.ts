/** A node that is a guest, paused by its hypervisor with its clock and its watchdog: why no watchdog may be stated there (docs/limits.md). */
import { describe, expect, it } from 'vitest'
import { HOSTILE_WATCHDOG_MS } from '../../src/testbed/sim/schedule/schedule.ts'
import type { Property } from '../../src/testbed/sim/world/observations.ts'
import { scheduleOf } from './directed-schedules.ts'
import { runSchedule } from './bundled.ts'

async function brokenBy(watchdogMs: number | undefined, isFreezeMode: boolean): Promise<readonly Property[]> {
  const schedule = scheduleOf(1, {
    options: { watchdogMs, isFreezeMode },
    planned: [[5_000, { kind: 'stop', target: 'b', forMs: 15_000, isGuest: true }]],
    untilMs: 26_000,
    isLeftUnrepaired: true,
  })
  const { violations, counts } = await runSchedule(schedule, true)
  expect(counts.get('epochs fence')).toBeGreaterThan(0)
  return [...new Set(violations.map(({ property }) => property))]
}

describe('a room of guests that are paused for longer than their watchdogs', () => {
  it('keeps writing after the other room has restarted its VMs', async () => {
    expect(await brokenBy(HOSTILE_WATCHDOG_MS, false)).toContain('P1 single writer')
  })

  it.each([true, false])('is waited for if it states no watchdog (freeze mode: %s)', async (isFreezeMode) => {
    expect(await brokenBy(undefined, isFreezeMode)).toEqual([])
  })
})
