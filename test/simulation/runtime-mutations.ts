/** Mutations of the code that drives the planners. Each was once a released bug. */
import { edit } from '../support/mutation.ts'
import { scheduleOf } from './directed-schedules.ts'
import type { DirectedMutation } from './mutant.ts'

export const runtimeMutations: readonly DirectedMutation[] = [
  {
    name: 'a plan of the previous epoch counts as a completed takeover',
    edits: [edit('storage/drbd/runtime/plans.ts#stepsOfEpoch', 'plannedIn !== epoch()', 'false')],
    caughtBy: 'P4 no stale start',
    // Room b writes alone for long, and is then lost. The survivors review their replicas while they save its fence.
    schedule: (seed) =>
      scheduleOf(seed, {
        options: { paths: 2 },
        planned: [
          [3_000, { kind: 'cut', from: 'a', to: 'b', isOneWay: false, path: 1 }],
          [33_000, { kind: 'power-off', target: 'b' }],
        ],
        strikes: [['chosen', 1, { kind: 'slow-saves', target: 'a', saveMs: 900 }]],
        untilMs: 50_000,
        isLeftUnrepaired: true,
      }),
  },
]
