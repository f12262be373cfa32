/** Errors in the code that pauses, kills and resets a node. The simulator runs that code on simulated cgroups. */
import { edit } from '../support/mutation.ts'
import { onArray } from './array-mutations.ts'
import { cut, mend, scheduleOf } from './directed-schedules.ts'
import type { DirectedMutation } from './mutant.ts'

const isolated = ['a', 'witness', 'api']
const roomCut = [10_000, ...cut('b', ...isolated)] as const

export const guardMutations: readonly DirectedMutation[] = [
  {
    name: 'a pause leaves out the last pod',
    edits: [edit('domain/containment/pods.ts#Pods.contain', 'this.#pause(found)', 'this.#pause(found.slice(0, -1))')],
    caughtBy: 'P1 single writer',
    seeds: 3,
    schedule: (seed) => scheduleOf(seed, { planned: [roomCut], untilMs: 22_000, isLeftUnrepaired: true }),
  },
  {
    name: 'a pause counts as verified without a check',
    edits: [edit('domain/containment/pods.ts#inTwoSteps', 'collect(acted,', 'collect([],')],
    caughtBy: 'P1 single writer',
    seeds: 3,
    schedule: (seed) =>
      scheduleOf(seed, {
        planned: [[...roomCut, { kind: 'stuck', target: 'b', forMs: 20_000 }]],
        untilMs: 22_000,
        isLeftUnrepaired: true,
      }),
  },
  {
    name: 'a reset waits for a slow disk',
    edits: [edit('domain/containment/reboot.ts#reboot', ', sleep(REMEMBER_TIMEOUT_MS)', '')],
    caughtBy: 'invariant',
    seeds: 3,
    schedule: (seed) =>
      scheduleOf(seed, {
        options: { watchdogMs: undefined },
        planned: [[...roomCut, { kind: 'stuck', target: 'b', forMs: 20_000 }, { kind: 'slow-saves', target: 'b', saveMs: 900 }]],
        untilMs: 15_000,
        isLeftUnrepaired: true,
      }),
  },
  {
    name: 'a site in freeze mode gets only the short grace period',
    edits: [edit('app/agent/guard/long-grace.ts#LongGrace.review', 'this.#isFreezeMode && isAllowed', 'false')],
    caughtBy: 'killed unfenced',
    seeds: 3,
    // The switches restart. That takes longer than the short period.
    schedule: onArray(
      [
        [...roomCut, ...cut('a', 'witness', 'api')],
        [26_000, ...mend('b', ...isolated), ...mend('a', 'witness', 'api')],
      ],
      { vms: 4, isFreezeMode: true, array: { homes: ['b1', 'b1'], longGraceMs: 20_000 } },
    ),
  },
]
