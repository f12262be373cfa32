/** Mutations of `mutations.ts` that hostile seeds catch too seldom, each with its own schedule. */
import { edit } from '../support/mutation.ts'
import { scheduleOf } from './directed-schedules.ts'
import type { DirectedMutation } from './mutant.ts'
import { editsOf } from './mutations.ts'
import {
  acceptAfterHigherPromise,
  backWithoutKill,
  crashedWhilePaused,
  fullForAMoment,
  losingProposal,
  stuckPause,
} from './rare-schedules.ts'

/** The API server is restored to a backup from before the fence, after the failover has finished. */
const rollbackAfterFailover = (seed: number) =>
  scheduleOf(seed, {
    planned: [
      [2_000, { kind: 'api', how: 'rollback' }],
      [5_000, { kind: 'power-off', target: 'b' }],
      [55_000, { kind: 'api', how: 'rollback' }],
    ],
    untilMs: 58_000,
  })

const stories: readonly Omit<DirectedMutation, 'edits'>[] = [
  { name: 'freeze mode is thawed before the commit', caughtBy: 'P1 single writer', schedule: losingProposal },
  { name: 'a node is un-fenced without a kill', caughtBy: 'P1 single writer', schedule: backWithoutKill },
  { name: 'the watchdog is petted before the pause is verified', caughtBy: 'P1 single writer', schedule: stuckPause },
  { name: 'a failed write is not retried', caughtBy: 'P3 no self-made outage', schedule: fullForAMoment },
  { name: 'workloads that a crashed agent paused are not resumed', caughtBy: 'P7 no stall', schedule: crashedWhilePaused },
  { name: 'a voter accepts a lower ballot than it promised', caughtBy: 'P2 single survivor', schedule: acceptAfterHigherPromise },
  {
    name: 'a fence that an API server rollback erased is not written again',
    caughtBy: 'P5 nothing forgotten',
    schedule: rollbackAfterFailover,
  },
]

/** The API server is slow, room b is lost, and the coordinator crashes at its second delete. */
const crashAmidDeletes = (seed: number) =>
  scheduleOf(seed, {
    planned: [
      [3_000, { kind: 'api', how: 'slow' }],
      [5_000, { kind: 'power-off', target: 'b' }],
    ],
    strikes: [['ordering', 2, { kind: 'crash', target: '@self', backMs: 200 }]],
    untilMs: 60_000,
    isLeftUnrepaired: true,
  })

export const rareMutations: readonly DirectedMutation[] = [
  ...stories.map((story) => ({ ...story, edits: editsOf(story.name) })),
  {
    name: 'a pod is deleted without a precondition on its uid',
    edits: [
      edit('domain/failover/executor/execute-step.ts#executeStep', 'uid: step.pod.uid, gracePeriodSeconds', "uid: '', gracePeriodSeconds"),
    ],
    caughtBy: 'P1 single writer',
    schedule: crashAmidDeletes,
  },
]
