/** Schedules about what a replica lacks (docs/protocol/freeze-mode.md, "Which replica is the newest"). */
import { cut, type DirectedSchedule, mend, scheduleOf } from './directed-schedules.ts'

/** Without freeze mode. The storage path alone is cut; both rooms write on for forty seconds, each on its own replicas. Then one of them dies. */
export const aloneForLong: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { paths: 2 },
    planned: [
      [5_000, { kind: 'cut', from: 'a', to: 'b', isOneWay: false, path: 1 }],
      [45_000 + 37 * seed, { kind: 'power-off', target: 'b' }],
    ],
    untilMs: 75_000,
  })

/** b1 is fenced while a1 keeps writing. It is un-fenced with its storage path still cut, and then a1 dies. */
export const unfencedWithoutResync: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { nodesOfRooms: [3, 3], paths: 2, vms: 1 },
    planned: [
      [8_000, ...cut('b1', 'a', 'b', 'witness', 'api')],
      [20_000, ...mend('b1', 'a', 'b', 'witness', 'api'), { kind: 'cut', from: 'a1', to: 'b1', isOneWay: false, path: 1 }],
      [23_000, { kind: 'unfence', target: 'b1' }],
      [35_000, { kind: 'power-off', target: 'a1' }],
    ],
    untilMs: 55_000,
    isLeftUnrepaired: true,
  })
