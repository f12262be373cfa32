/** Schedules for rules whose absence hostile seeds show too seldom. */
import type { Fault } from '../../src/testbed/sim/schedule/schedule.ts'
import { cut, type DirectedSchedule, filter, mend, scheduleOf } from './directed-schedules.ts'

/** The rooms are cut. Room b proposes first, but its swap is lost, and its agents hang before room a's fence is chosen. */
export const losingProposal: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { nodesOfRooms: [1, 1], vms: 2, isFreezeMode: true, watchdogMs: undefined, preferredRoom: 'b' },
    timings: { arbitrationDelayMs: 1_500, attemptMs: 1_500 },
    planned: [
      [8_000, ...cut('b', 'a', 'api'), ...filter('swap', ['b'], ['witness'], 'lost')],
      [9_900 + 50 * seed, { kind: 'stop', target: 'b', forMs: 30_000 }],
    ],
    untilMs: 20_000,
    isLeftUnrepaired: true,
  })

/** Room b's VMs are frozen by DRBD and were replaced. It cannot kill them, and an operator asks for its return. */
export const backWithoutKill: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { isFreezeMode: true, watchdogMs: undefined },
    // Otherwise the nodes would reset themselves.
    timings: { killMs: 20_000 },
    planned: [
      [8_000 + 10 * seed, ...cut('b', 'a', 'witness', 'api'), { kind: 'stuck', target: 'b', forMs: 30_000 }],
      [15_000, ...mend('b', 'a', 'witness')],
      [17_000, { kind: 'unfence', target: 'b' }],
    ],
    untilMs: 24_000,
    isLeftUnrepaired: true,
  })

/** Room b is cut off, and cannot pause its VMs. */
export const stuckPause: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { isFreezeMode: false },
    planned: [[8_000, ...cut('b', 'a', 'witness', 'api'), { kind: 'stuck', target: 'b', forMs: 30_000 }]],
    untilMs: 20_000,
    isLeftUnrepaired: true,
  })

const disk = (how: 'full' | 'good'): Fault => ({ kind: 'disk', target: 'b1', how })

/** The disk of b1 is full for a moment, just when it has to save an epoch. Nothing else makes it write afterwards. */
export const fullForAMoment: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    planned: [
      [5_000, disk('full'), { kind: 'suspension', isSuspended: true }],
      [5_600, disk('good')],
    ],
    untilMs: 20_000,
  })

/** An agent pauses its workloads during a short outage, and then crashes. Its successor has a permit at once. */
export const crashedWhilePaused: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { watchdogMs: undefined },
    timings: { detectNodeMs: 10_000 },
    planned: [
      [5_000, ...cut('b1', 'a', 'b2', 'witness')],
      [7_500 + 10 * seed, { kind: 'crash', target: 'b1', backMs: 100 }, { kind: 'heal' }],
    ],
    untilMs: 20_000,
  })

/** a1 and a2 are deaf to each other and propose different values. The accepts of a1 arrive after the voters have promised a higher ballot. */
export const acceptAfterHigherPromise: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { nodesOfRooms: [2, 2, 2], hasWitness: false, vms: 0 },
    timings: { attemptMs: 4_000, detectNodeMs: 30_000 },
    planned: [
      [
        5_000,
        ...cut('a1', 'a2'),
        ...filter('accept', ['a1'], ['b', 'c'], 1_500),
        ...filter('accept', ['a2'], ['b', 'c'], 1_500),
        ...filter('learn', ['a'], ['b', 'c'], 'lost'),
      ],
      [5_010, { kind: 'suspension', isSuspended: true, at: 'a1' }],
      [5_100 + 50 * seed, { kind: 'suspension', isSuspended: true, at: 'a2' }],
    ],
    untilMs: 11_000,
    isLeftUnrepaired: true,
  })
