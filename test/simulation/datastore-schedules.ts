/** Schedules for the API server's datastore: each is the shortest story in which the absence of one rule hurts. */
import { cut, type DirectedSchedule, filter, scheduleOf } from './directed-schedules.ts'
import type { Fault, Schedule } from '../../src/testbed/sim/schedule/schedule.ts'

const datastore = { nodes: ['a1', 'b1'], isSynchronous: true } as const

/**
 * Room a is cut off, and its datastore with it. Its links are back, but not that of the storage: so nothing there knows of the copies in room b but an API server,
 * and its own one has the old instance behind it.
 */
export const oldApiServer: DirectedSchedule = (seed) => cutOffWithItsApi(seed)

/** The same, and the agent beside the old instance never hears that the other one went on. */
export const unheardTakeover: DirectedSchedule = (seed) => cutOffWithItsApi(seed, filter('datastore', ['b1'], ['a1'], 'lost'))

const cutOffWithItsApi = (seed: number, afterwards: readonly Fault[] = []): Schedule =>
  scheduleOf(seed, {
    options: { paths: 2, datastore },
    planned: [
      [8_000, ...cut('a', 'b', 'witness')],
      [18_000, { kind: 'heal' }, { kind: 'cut', from: 'a', to: 'b', isOneWay: false, path: 1 }, ...afterwards],
      [21_000, { kind: 'unfence', target: 'a' }],
      [22_000, { kind: 'unfence', target: 'a' }],
    ],
    untilMs: 45_000,
    isLeftUnrepaired: true,
  })

/** Room a is cut off with an asynchronous primary. Its node secures that instance, so room b eventually takes over. */
export const securedPrimary: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { datastore: { ...datastore, isSynchronous: false, mayGiveUpMs: 10_000 } },
    planned: [
      [8_000, ...cut('a', 'b', 'witness')],
      [30_000, { kind: 'heal' }],
    ],
    untilMs: 45_000,
    isLeftUnrepaired: true,
  })

/**
 * The primary went on without its standby, whose node is back and lacks writes when the primary is lost. The others of its room have kept their votes: a room
 * without any would wait for the standby.
 */
export const standbyBehind: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { nodesOfRooms: [2, 3], datastore },
    planned: [
      [8_000, { kind: 'power-off', target: 'b1' }, { kind: 'datastore', target: 'b1', forMs: 32_000 }],
      [14_000, { kind: 'power-on', target: 'b1' }],
      ...[18_000, 20_000, 22_000].map((atMs) => [atMs, { kind: 'unfence', target: 'b1' }] as const),
      [40_700, { kind: 'power-off', target: 'a' }],
    ],
    untilMs: 55_000,
    isLeftUnrepaired: true,
  })

/** The control plane is lost with the preferred room: no survivor reaches an API server before the fence. */
export const lostWithItsApi: DirectedSchedule = (seed) => ({
  // Long enough that rivals end each other's attempts meanwhile.
  ...scheduleOf(seed, {
    options: { nodesOfRooms: [3, 4], datastore },
    timings: { arbitrationDelayMs: 1_000 },
    planned: [],
    untilMs: 8_000,
  }),
  finale: 'a',
  finaleHow: 'cut',
})
