/** The adversary's moments are where their names say: what strikes there happens before anything else does. */
import { describe, expect, it } from 'vitest'
import { runSchedule } from '../run/run.ts'
import { type Fault, hostileTimings, HOSTILE_WATCHDOG_MS, type Moment, shippedBrakes, type Schedule } from '../schedule/schedule.ts'

const stop: Fault = { kind: 'stop', target: '@self', forMs: 600 }
const cutOff: readonly Fault[] = ['a', 'witness'].map((to) => ({ kind: 'cut', from: 'b', to, isOneWay: false }))

/** One node in room b with three VMs; the room is lost to the others. */
async function logOf(moment: Moment, fault: Fault, faults: readonly Fault[] = cutOff): Promise<readonly string[]> {
  const schedule: Schedule = {
    options: {
      seed: 3,
      nodesOfRooms: [1, 1],
      hasWitness: true,
      paths: 1,
      vms: 6,
      isFreezeMode: false,
      timings: hostileTimings,
      watchdogMs: HOSTILE_WATCHDOG_MS,
      tickMs: 50,
      rebootMs: [1_500, 2_000],
      brakes: shippedBrakes,
    },
    planned: faults.map((one) => ({ atMs: 5_000, fault: one })),
    strikes: [{ moment, nth: 1, fault }],
    untilMs: 20_000,
    finale: undefined,
    isLeftUnrepaired: true,
  }
  const { log, violations } = await runSchedule(schedule, true)
  expect(violations).toEqual([])
  return log.slice(log.findIndex((line) => line.includes(`strike at ${moment} 1`)))
}

const secondsOf = (line: string | undefined): number => Number(line?.trim().split(' ')[0])

describe('the adversary', () => {
  it('strikes when a node learns that its epoch is installed', async () => {
    expect((await logOf('installed', stop, []))[0]).toMatch(/strike at installed 1 on (a1|b1)/)
  })

  it('stops an agent between the pauses of two workloads', async () => {
    const [strike, , ...after] = await logOf('half-paused', stop)
    const next = after.find((line) => line.includes('is paused (no permit)'))
    expect(secondsOf(next) - secondsOf(strike)).toBeGreaterThan(0.59)
  })

  it.each<Moment>(['tainting', 'ordering'])('at %s delays the call with a stop, and prevents it with a power loss', async (moment) => {
    const made = / a1 (taints|deletes)/
    const [strike, , ...after] = await logOf(moment, stop)
    // The call itself takes 5 ms.
    expect(secondsOf(after.find((line) => made.test(line))) - secondsOf(strike)).toBeCloseTo(0.605, 2)
    const off = await logOf(moment, { kind: 'power-off', target: '@self' })
    expect(off.length).toBeGreaterThan(1)
    expect(off.filter((line) => made.test(line))).toEqual([])
  })
})
