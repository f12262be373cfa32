/** BMCs that answer of another life, and that do late what they were asked. */
import type { BmcWorld, Fault } from '../../src/testbed/sim/schedule/schedule.ts'
import { cut, type DirectedSchedule, mend, scheduleOf } from './directed-schedules.ts'

const isolated = ['a', 'witness', 'api']
const never: BmcWorld['executeMs'] = [60_000, 60_000]
const suspension = (isSuspended: boolean): Fault => ({ kind: 'suspension', isSuspended })

/**
 * b1 has no power for a while, which is no reason to fence it: an operator has suspended that. It runs again when its room is cut off, and its agent is
 * stopped while its VM writes on. What its BMC said of the time before comes now.
 */
export const answerOfAnotherLife: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { watchdogMs: 8_000, bmcs: { answerMs: [28_000, 28_000], executeMs: never, backMs: [500, 500] } },
    planned: [
      [12_000, suspension(true)],
      [13_000, { kind: 'power-off', target: 'b1' }],
      [19_000, { kind: 'power-on', target: 'b1' }],
      [23_000, suspension(false)],
      [24_000 + 50 * seed, ...cut('b', ...isolated), { kind: 'stop', target: 'b1', forMs: 7_500 }],
    ],
    untilMs: 34_000,
    isLeftUnrepaired: true,
  })

/** Its room is back, and an operator wants it to be used, when the BMC of b1 gets round to what it was asked. */
export const switchedOffLate: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { bmcs: { answerMs: [20, 200], executeMs: [12_000, 12_000], backMs: [500, 500] } },
    planned: [
      [5_000 + 50 * seed, ...cut('b', ...isolated)],
      [9_000, ...mend('b', ...isolated)],
      ...[11_000, 12_000, 13_000, 14_000, 15_000].map((atMs) => [atMs, { kind: 'unfence', target: 'b' }] as const),
    ],
    untilMs: 24_000,
  })
