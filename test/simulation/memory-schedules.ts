/** Stories of what was said, born or installed long ago, and is asked for again. */
import { cut, type DirectedSchedule, mend, scheduleOf } from './directed-schedules.ts'

/** a1's agent exits and withdraws its watchdog while room b is fenced. Room b returns with the old statement and fences a1, whose VMs still run. */
export const watchdogOfBefore: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { vms: 1, storage: { volumes: [{ home: 'a1', replicas: ['a1', 'a2'] }], hasQuorum: false, upMs: [0, 0] } },
    // Believed until room b votes.
    timings: { restartMs: 12_000 },
    planned: [
      [5_000, ...cut('b', 'a', 'witness', 'api')],
      // Its kubelet's Lease would veto the fence.
      [13_000, ...cut('a1', 'api'), { kind: 'leave', target: 'a1', backMs: 5_000 }],
      [16_000, ...mend('b', 'a', 'witness', 'api')],
      ...Array.from({ length: 16 }, (_, i) => [16_000 + 500 * i, { kind: 'unfence', target: 'b' }] as const),
      [34_000 + 10 * seed, ...cut('a1', 'a', 'b', 'witness', 'api')],
    ],
    untilMs: 52_000,
    isLeftUnrepaired: true,
  })

/**
 * Room b fenced room a and is off, and the witness was restored to just before that. Of room a, which boots, one node has lost its disk: it takes the
 * register for the newest that there is.
 */
export const taughtWithoutMemory: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { nodesOfRooms: [3, 3] },
    planned: [
      [4_000, { kind: 'maintenance', target: 'b3', isOn: true }],
      [6_000, { kind: 'maintenance', target: 'b3', isOn: false }],
      [10_000, { kind: 'power-off', target: 'a' }],
      [14_000, { kind: 'power-off', target: 'b' }],
      [15_000, { kind: 'witness', how: 'restore' }],
      [15_100, { kind: 'disk', target: 'a1', how: 'dead' }],
      [15_200 + 10 * seed, { kind: 'power-on', target: 'a1' }],
      [19_000, { kind: 'power-on', target: 'a' }],
    ],
    untilMs: 35_000,
    isLeftUnrepaired: true,
  })

/** The witness is restored and gets a new incarnation. Just after room a has won, it is restored to a still older backup. */
export const bornTwice: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { nodesOfRooms: [1, 1], vms: 2 },
    planned: [
      [4_000, { kind: 'suspension', isSuspended: true }],
      [7_000, { kind: 'suspension', isSuspended: false }],
      [10_000, { kind: 'witness', how: 'restore' }],
      [25_000 + 10 * seed, ...cut('a', 'b'), ...cut('b', 'api')],
    ],
    strikes: [['chosen', 1, ...cut('a', 'witness'), { kind: 'witness', how: 'restore-earlier' }]],
    untilMs: 45_000,
    isLeftUnrepaired: true,
  })

/** Room b votes again. Then a1, which voted for that, loses its disk and all agents restart, so the installation cannot be confirmed again. */
export const installedLongAgo: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: { nodesOfRooms: [2, 1], hasWitness: false, vms: 3 },
    planned: [
      [5_000, ...cut('b', 'a', 'api')],
      [13_000, ...mend('b', 'a', 'api')],
      ...Array.from({ length: 10 }, (_, i) => [13_500 + 500 * i, { kind: 'unfence', target: 'b' }] as const),
      [
        40_000 + 10 * seed,
        { kind: 'disk', target: 'a1', how: 'dead' },
        { kind: 'power-off', target: 'a' },
        { kind: 'power-off', target: 'b' },
      ],
    ],
    untilMs: 42_000,
  })
