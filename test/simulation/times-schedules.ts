/** Schedules in which the agreed timings change without one live node learning of it. */
import type { Fault } from '../../src/testbed/sim/schedule/schedule.ts'
import { cut, type DirectedSchedule, filter, lastPets, mend, scheduleOf } from './directed-schedules.ts'

const SHORT_MS = 2_000
const LONG_MS = 12_000

/** Node by node, as a DaemonSet rolls out a configuration. */
const rollOut = (fromMs: number, permitMs: number, ...nodes: readonly string[]) =>
  nodes.map((target, index): readonly [number, Fault] => [
    fromMs + 500 * index,
    { kind: 'install', target, timings: { permitMs }, backMs: 100 },
  ])
const all = ['a1', 'a2', 'b1', 'b2']

/** All want a shorter permit. Room b is lost in the moment in which that is agreed: it does not know, and has its last permit by the longer one. */
export const shorterUnheard: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    timings: { permitMs: LONG_MS },
    planned: [
      [4_000, ...filter('learn', ['a'], ['b'], 'lost'), ...cut('b', 'witness')],
      ...rollOut(5_000, SHORT_MS, ...all),
      [7_500 + 100 * seed, ...cut('b', 'a', 'api')],
    ],
    strikes: lastPets,
    untilMs: 30_000,
  })

/** The same with a watchdog that takes longer than all the other times: the former permit is over, and room b still writes. */
export const shorterBeforeProof: DirectedSchedule = (seed) => {
  const watchdogMs = 4_000
  const { options, planned } = shorterUnheard(seed)
  const stall: Fault = { kind: 'stall', target: '@self', forMs: 0.78 * watchdogMs, thenMs: 30_000 }
  return {
    options: { ...options, watchdogMs },
    planned,
    strikes: [1, 2].map((nth) => ({ moment: 'last-pet', nth, fault: stall })),
    untilMs: 45_000,
    finale: undefined,
  }
}

/** All agree on a longer permit, and room b is lost with one. */
export const longerBeforeLoss: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    timings: { permitMs: SHORT_MS },
    planned: [...rollOut(5_000, LONG_MS, ...all), [8_100 + 100 * seed, ...cut('b', 'a', 'witness', 'api')]],
    strikes: lastPets,
    untilMs: 36_000,
  })

/** a2 misses both the change to a shorter permit and room b's un-fence. It moves room b's VMs at the end of its longer permit. */
export const shorterBeforeUnfence: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { watchdogMs: undefined },
    timings: { permitMs: LONG_MS },
    planned: [
      [5_000 + 10 * seed, ...cut('b', 'a', 'witness')],
      [12_000, ...cut('a', 'api'), ...cut('a2', 'witness'), ...filter('prepare', ['a2'], ['a1'], 'lost')],
      [13_000, ...mend('b', 'a', 'witness')],
      ...rollOut(13_100, SHORT_MS, 'a2'),
      [13_600, { kind: 'install', target: 'a1', timings: { permitMs: SHORT_MS }, backMs: 25 }],
      [15_500, { kind: 'unfence', target: 'b' }, { kind: 'api', how: 'slow' }],
      [19_000, ...mend('a2', 'api')],
    ],
    strikes: [['decided', 2, ...cut('a2', 'a1', 'b', 'witness')]],
    untilMs: 32_000,
  })

/** The configuration of room b says a longer permit than all agreed on, as after half of a roll-out. */
export const otherConfiguration: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { timingsOf: { b: { permitMs: LONG_MS } } },
    timings: { permitMs: SHORT_MS },
    planned: [[8_000 + 100 * seed, ...cut('b', 'a', 'witness', 'api')]],
    strikes: lastPets,
    untilMs: 26_000,
  })
