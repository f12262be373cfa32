/** Nodes that get other addresses while they are members, and copies of them. */
import { cut, type DirectedSchedule, scheduleOf } from './directed-schedules.ts'

/**
 * A whole room gets other addresses while the API server is away: its nodes know those of the other room, and not each other's. Then the other room is lost.
 */
export const renumberedRoom: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { hasWitness: false, preferredRoom: 'b' },
    planned: [
      [4_000, { kind: 'api', how: 'down' }],
      [5_000, { kind: 'renumber', target: 'b1', backMs: 100 }, { kind: 'renumber', target: 'b2', backMs: 100 }],
      [12_000 + 100 * seed, ...cut('a', 'b')],
    ],
    untilMs: 40_000,
  })

/**
 * A copy of b1's state runs in room a while b1 is away. Then b1 returns, the link is cut, and both restart. Each room would count the vote
 * of its own b1.
 */
export const copiedState: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { hasWitness: false, preferredRoom: 'b', nodesOfRooms: [1, 2], vms: 0 },
    planned: [
      [5_000, { kind: 'leave', target: 'b1', backMs: 500 }],
      [5_200, { kind: 'copy', target: 'b1', at: 'a1', forMs: 60_000 }],
      [13_500 + 100 * seed, ...cut('a', 'b')],
      [13_600 + 100 * seed, { kind: 'crash', target: 'b1', backMs: 100 }, { kind: 'copy', target: 'b1', at: 'a1', forMs: 60_000 }],
    ],
    untilMs: 26_000,
    isLeftUnrepaired: true,
  })
