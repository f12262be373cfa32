/** Stories of a host that is shut down in order, and of what would happen if its consent meant a little more, or was given a little earlier. */
import type { Fault } from '../../src/testbed/sim/schedule/schedule.ts'
import { cut, type DirectedSchedule, mend, scheduleOf } from './directed-schedules.ts'

const shutDown = (target: string): Fault => ({ kind: 'shutdown', target, backMs: 60_000 })
const restart = (target: string): Fault => ({ kind: 'crash', target, backMs: 10 })

/**
 * Only a1 hears the consent of b1, and can do nothing with it then. The shutdown is aborted: b1 is acked by all others again, and restarts its VM. Then a1 is back among them, and
 * b1 is alone.
 */
export const shutdownAborted: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    timings: { permitMs: 4_000, detectNodeMs: 20_000 },
    planned: [
      [5_000, ...cut('a1', 'a2', 'b2', 'witness'), ...cut('b1', 'a2', 'b2')],
      [5_020, shutDown('b1')],
      [5_500 + 20 * seed, restart('b1'), ...cut('b1', 'a1'), ...mend('b1', 'a2', 'b2')],
      [7_300, ...mend('a1', 'a2', 'b2', 'witness'), ...cut('b1', 'a', 'b2', 'witness', 'api')],
    ],
    untilMs: 14_000,
  })

/** Something on b1 cannot be killed for a while. */
export const shutdownStuck: DirectedSchedule = (seed) =>
  scheduleOf(seed, { planned: [[5_000 + 30 * seed, { kind: 'stuck', target: 'b1', forMs: 3_000 }, shutDown('b1')]], untilMs: 12_000 })
