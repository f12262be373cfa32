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

/** b1 is lost with the datastore's primary, and its VM moves to room a. Then room a is lost, and b1 returns with its old datastore. */
export const oldPrimaryOfLastRoom: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { preferredRoom: 'b', datastore: { nodes: ['b1', 'a1'], isSynchronous: true } },
    planned: [
      [6_000, { kind: 'power-off', target: 'b1' }],
      [17_000, ...cut('a', 'b', 'witness')],
      [20_000, { kind: 'power-on', target: 'b1' }],
      [23_000, { kind: 'unfence', target: 'b1' }],
    ],
    untilMs: 34_000,
    isLeftUnrepaired: true,
  })

/** The diskless b2 is about to start its VM again. The fenced a1 returns with old data, and reaches b2 but not the newest replica on b1. */
export const disklessBetweenReplicas: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: {
      paths: 2,
      vms: 1,
      isFreezeMode: true,
      rebootMs: [200, 300],
      storage: { volumes: [{ home: 'b2', replicas: ['a1', 'b1'] }], hasQuorum: false, upMs: [0, 0] },
    },
    planned: [
      [4_000, ...cut('a', 'b', 'witness')],
      [12_000, { kind: 'api', how: 'down' }, { kind: 'power-off', target: 'b2' }, { kind: 'power-on', target: 'b2' }],
      [15_000, { kind: 'heal' }, { kind: 'cut', from: 'a1', to: 'b1', isOneWay: false, path: 1 }],
      [18_000, { kind: 'api', how: 'up' }],
    ],
    untilMs: 22_000,
    isLeftUnrepaired: true,
  })

/** DRBD skips the replica on a1 while its agent restarts. The agent of the writer b1 reports nothing more, and then room b dies. */
export const skippedDuringRestart: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { vms: 1, isFreezeMode: true, storage: { volumes: [{ home: 'b1', replicas: ['a1', 'b1'] }], hasQuorum: false, upMs: [0, 0] } },
    planned: [
      [8_000, { kind: 'storage', target: 'b1', how: 'hang', forMs: 5_000 }, { kind: 'crash', target: 'a1', backMs: 800 }],
      [8_050, { kind: 'storage', target: 'a1', how: 'skip' }],
      [9_500, { kind: 'power-off', target: 'b' }],
    ],
    untilMs: 25_000,
    isLeftUnrepaired: true,
  })
