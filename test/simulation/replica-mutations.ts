/** One broken rule for each of the observer's checks of repairs, verdicts and votes. */
import { edit } from '../support/mutation.ts'
import { cut, type DirectedSchedule, mend, scheduleOf } from './directed-schedules.ts'
import type { DirectedMutation } from './mutant.ts'

const diskless = (replicas = ['a1', 'b1']) =>
  ({ vms: 1, isFreezeMode: true, storage: { volumes: [{ home: 'b2', replicas }], hasQuorum: false, upMs: [0, 0] } }) as const

/** The writer b2 loses both replicas, and resumes on b1 in the old generation. a1 then returns without a resync. */
const oldGeneration: DirectedSchedule = (seed) =>
  scheduleOf(seed, {
    options: diskless(),
    planned: [
      [5_000, { kind: 'power-off', target: 'a1' }, ...cut('b1', 'b2')],
      [6_500, ...mend('b1', 'b2')],
      [20_000, { kind: 'power-on', target: 'a1' }],
    ],
    untilMs: 45_000,
    isLeftUnrepaired: true,
  })

export const replicaMutations: readonly DirectedMutation[] = [
  {
    name: 'a suspect replica overwrites the complete one',
    edits: [
      edit('domain/drbd/plan/repair.ts#planCopy', '(view.suspects.size === 0 && view.keptMarks === undefined) ||', ''),
      edit('domain/drbd/plan/repair.ts#planCopy', 'view.wasJustSuspect === true', 'false'),
      edit(
        'domain/drbd/plan/repair.ts#repairOf',
        'reportOf(peer)?.find((end) => end.peer === self)?.repair ?? {}',
        "({ suspicion: 'full' })",
      ),
      edit('domain/drbd/plan/repair.ts#isReadyForCopy', '!view.currentReplicas().has(self)', 'view.currentReplicas().size !== 1'),
      edit('domain/drbd/plan/repair.ts#mayCopyAll', 'isFirstSource(view, ends)', '!view.currentReplicas().has(view.self)'),
    ],
    caughtBy: 'lost-write',
    seeds: 3,
    schedule: oldGeneration,
  },
  {
    name: 'a copy of the marked blocks ends a suspicion that needs a full one',
    edits: [
      edit('domain/drbd/plan/repair.ts#planCopy', "target === inFull ? 'copy-all' : 'copy-marked'", "'copy-marked'"),
      edit(
        'domain/drbd/volume/suspicion.ts#nextSuspicion',
        'resource.signals?.fullCopyBegan',
        'resource.connections[0]?.signals?.resyncedFrom',
      ),
      // A stale read would be found first.
      edit('domain/drbd/plan/repair.ts#planReads', '!isUnwanted && unread.has(peer)', 'false'),
    ],
    caughtBy: 'lost-write',
    seeds: 3,
    schedule: oldGeneration,
  },
  {
    name: 'a replica that missed writes during its fence calls itself current',
    edits: [edit('domain/drbd/volume/verdict.ts#judgeReplica', 'view.approvedBy !== undefined', 'true')],
    caughtBy: 'P4 no stale start',
    seeds: 3,
    // Its VM waits, so only the verdict is wrong.
    schedule: (seed) =>
      scheduleOf(seed, {
        options: { ...diskless(), nodesOfRooms: [3, 3], paths: 2 },
        planned: [
          [5_000, ...cut('a1', 'a', 'b', 'witness', 'api')],
          [15_000, ...mend('a1', 'a', 'b', 'witness', 'api'), { kind: 'cut', from: 'a1', to: 'b', isOneWay: false, path: 1 }],
          [18_000, { kind: 'unfence', target: 'a1' }],
        ],
        untilMs: 35_000,
        isLeftUnrepaired: true,
      }),
  },
  {
    name: 'a vote waits for a long resync although the witness votes',
    edits: [edit('domain/drbd/site/in-sync.ts#catchUp', '!mayVoteEarly', 'true')],
    caughtBy: 'P7 no stall',
    seeds: 3,
    schedule: (seed) =>
      scheduleOf(seed, {
        options: { ...diskless(), resyncMs: [600_000, 600_000] },
        planned: [
          [5_000, { kind: 'power-off', target: 'a1' }],
          [12_000, { kind: 'power-on', target: 'a1' }],
          [25_000, { kind: 'unfence', target: 'a1' }],
        ],
        untilMs: 95_000,
        isLeftUnrepaired: true,
      }),
  },
  {
    name: 'a source resyncs two targets at once beside a diskless writer',
    edits: [edit('domain/drbd/plan/pauses.ts#waitingTargets', 'all.length < 2', 'true')],
    caughtBy: 'P4 no stale start',
    seeds: 3,
    schedule: (seed) =>
      scheduleOf(seed, {
        options: { ...diskless(['a1', 'a2', 'b1']), hasReconnectRaces: true, resyncMs: [10_000, 10_000] },
        planned: [
          [5_000, { kind: 'power-off', target: 'a' }],
          [12_000, { kind: 'power-on', target: 'a' }],
        ],
        untilMs: 30_000,
        isLeftUnrepaired: true,
      }),
  },
]
