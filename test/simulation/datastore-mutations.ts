/** Mutations of the datastore's rules, each with the shortest story in which its absence hurts. */
import { edit } from '../support/mutation.ts'
import { oldApiServer, securedPrimary, standbyBehind, unheardTakeover } from './datastore-schedules.ts'
import type { DirectedMutation } from './mutant.ts'

export const datastoreMutations: readonly DirectedMutation[] = [
  {
    name: 'an old datastore instance stays open, and its room uses it',
    edits: [
      edit('domain/datastore/takeover.ts#closing', "actAnyway('close', reason)", "{ kind: 'none' }"),
      edit('domain/datastore/takeover.ts#withoutPermit', 'isFollowed || isHeardNow(facts) || isAlone || isStarting', 'true'),
    ],
    caughtBy: 'P1 single writer',
    schedule: oldApiServer,
  },
  {
    name: 'a datastore instance keeps serving without a permit while the other one is silent',
    edits: [edit('domain/datastore/takeover.ts#withoutPermit', 'isFollowed || isHeardNow(facts) || isAlone || isStarting', 'true')],
    caughtBy: 'P1 single writer',
    schedule: unheardTakeover,
  },
  {
    name: 'a secured datastore instance keeps serving without a permit',
    edits: [edit('domain/datastore/takeover.ts#isAnsweredNow', 'nowMs - answeredAtMs <= IN_TOUCH_MS', 'nowMs >= answeredAtMs')],
    caughtBy: 'P4 no stale start',
    schedule: securedPrimary,
  },
  {
    name: 'an asynchronous standby takes over before its secured primary has stopped',
    edits: [edit('domain/datastore/takeover.ts#takingOver', 'facts.nowMs < facts.otherStopsAtMs', 'facts.nowMs < 0')],
    caughtBy: 'P4 no stale start',
    schedule: securedPrimary,
  },
  {
    name: 'a datastore standby is promoted although its primary did not vouch for it',
    edits: [edit('domain/datastore/takeover.ts#isVouchedStandby', 'statement.vouchesFor !== self', 'statement.vouchesFor === 0')],
    caughtBy: 'P4 no stale start',
    schedule: standbyBehind,
  },
]
