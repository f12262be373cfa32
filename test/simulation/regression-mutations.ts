import { edit } from '../support/mutation.ts'
import { cut, mend, scheduleOf } from './directed-schedules.ts'
import { type DirectedMutation, reordered } from './mutant.ts'
import { rememberedAs } from './remembered.ts'
import { disklessBetweenReplicas, oldPrimaryOfLastRoom, skippedDuringRestart } from './storage-schedules.ts'

/** As it was remembered, and then in other orders. */
const replayed = (name: string): Pick<DirectedMutation, 'schedule' | 'seeds'> => ({
  schedule: (seed) => reordered(rememberedAs(name), seed),
})

export const regressionMutations: readonly DirectedMutation[] = [
  {
    name: 'an API server reads a datastore’s state from before its node’s fence',
    edits: [
      edit(
        'domain/datastore/takeover.ts#isLeftBehind',
        "reading.role === 'primary' && reading.followedTo === undefined",
        'reading.position < 0',
      ),
    ],
    caughtBy: 'P4 no stale start',
    schedule: oldPrimaryOfLastRoom,
  },
  {
    name: 'a restarted agent waits again for a proof that it has already used',
    edits: [
      edit('domain/drbd/plan/survivor.ts#planTakeover', 'provedStopped.has(peer) || view.settled.has(peer)', 'provedStopped.has(peer)'),
    ],
    caughtBy: 'P7 no stall',
    ...replayed('hostile 852021723'),
  },
  {
    name: 'a diskless node connects a returning replica before the newest replica has',
    edits: [edit('domain/drbd/plan/views.ts#mayBeRead', '!readsFromPeers(resource)', 'true')],
    caughtBy: 'P4 no stale start',
    schedule: disklessBetweenReplicas,
  },
  {
    name: 'a node that an unfinished value kept from acks is fenced right after a forced epoch',
    // This schedule needs the early fence that the wait after an outage prevents.
    edits: [
      edit('consensus/protocol/learning.ts#beginInProcess', "membership.cause.kind === 'forced'", 'nowMs < 0'),
      edit('consensus/protocol/contact.ts#mayStillReturn', 'contact.returnGraceMs > 0', 'false'),
    ],
    caughtBy: 'P3 no self-made outage',
    // Few orders show it. The 107th is the first.
    schedule: (seed) => reordered(rememberedAs('hostile 849437726'), 106 + seed),
  },
  {
    name: 'a diskless node’s report that it left a volume counts only once it votes',
    edits: [edit('domain/drbd/site/reports.ts#peerStatements', 'standing !== undefined', 'standing === undefined')],
    caughtBy: 'P7 no stall',
    ...replayed('hostile storage 807404923'),
    seeds: 40,
  },
  {
    name: 'a diskless node reads from a stale replica as long as it also has a current one',
    edits: [
      edit(
        'domain/drbd/plan/survivor.ts#doubtWithoutDisk',
        'doubtful === undefined) return undefined',
        'read.some(({ peer }) => goodReplicas.has(peer))) return undefined',
      ),
    ],
    caughtBy: 'P4 no stale start',
    // From format 3 on, the agent resyncs the skipped replica first. In format 2 it is never repaired.
    schedule: (seed) => {
      const schedule = reordered(rememberedAs('hostile 850407167'), seed)
      return { ...schedule, isLeftUnrepaired: true, options: { ...schedule.options, newestFormat: 2 } }
    },
  },
  {
    name: 'a node without a watchdog is assumed to stop writing when its permit ends',
    edits: [edit('consensus/protocol/last-acked.ts#agentlessUntilMs', 'stopsAtMs(state, node, -Infinity) === Infinity', 'false')],
    caughtBy: 'P4 no stale start',
    ...replayed('array 916022040'),
  },
  {
    name: 'the witness decides a fence although a room peer has just gone silent',
    edits: [edit('consensus/protocol/proposer.ts#advancePrepare', 'mayBeOutnumbered(state, now, attempt, nowMs)', 'false')],
    caughtBy: 'P3 no self-made outage',
    ...replayed('hostile 201063'),
  },
  {
    name: 'the witness decides a fence although the voters that are heard have not answered',
    edits: [edit('consensus/protocol/cut-off.ts#mayBeOutnumbered', ' && statement?.isAcked === false', '')],
    caughtBy: 'P3 no self-made outage',
    ...replayed('hostile 47000359'),
  },
  {
    name: 'a restarted agent relies on the confirmation of a connection that it has not watched',
    edits: [edit('domain/drbd/volume/memory.ts#whileAway', "|| before.confirmation === 'restored'", '')],
    caughtBy: 'P4 no stale start',
    schedule: skippedDuringRestart,
  },
  {
    name: 'a node that shuts down exits before it has announced the epoch of its fence',
    edits: [edit('app/agent/lifecycle.ts#leaveWithHost', '&& state().process.heartbeatAtMs > -Infinity', '')],
    caughtBy: 'P7 no stall',
    ...replayed('array 201998'),
  },
  {
    name: 'freeze mode is turned off although the record of that could not be saved',
    edits: [edit('domain/drbd/runtime/volumes.ts#Volumes', 'return !isUnsaved()', 'return true')],
    caughtBy: 'P4 no stale start',
    ...replayed('hostile 219947'),
  },
  {
    name: 'a fence is abandoned when a later fence takes one of its nodes',
    edits: [edit('app/agent/fences/failovers.ts#Failovers.ensureStarted', "result.outcome === 'superseded'", 'false')],
    caughtBy: 'P7 no stall',
    ...replayed('hostile 30000418'),
  },
  {
    name: 'a running failover keeps a node that was un-fenced before the others',
    edits: [edit('app/agent/fences/failovers.ts#Failovers', "one.standing !== 'fenced'", 'false')],
    caughtBy: 'P1 single writer',
    // The delete is refused until b1 runs its VM again, and no watch shows the un-fence.
    // The kill of b2, which stays fenced, still gives that VM a storage proof.
    schedule: (seed) =>
      scheduleOf(seed, {
        options: { vms: 1, storage: { volumes: [{ home: 'b1', replicas: ['a1', 'b1', 'b2'] }], hasQuorum: false, upMs: [0, 0] } },
        planned: [
          [7_000, { kind: 'refuse-deletes', forMs: 14_000 }, ...cut('b', 'a', 'witness')],
          [11_000, ...mend('b', 'a', 'witness')],
          [13_000, { kind: 'hang-watches', forMs: 19_000 }, { kind: 'unfence', target: 'b1' }],
        ],
        untilMs: 32_000,
        isLeftUnrepaired: true,
      }),
  },
]
