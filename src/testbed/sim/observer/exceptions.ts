/** Every case in which the observer accepts harm to a VM or its data. A sweep prints in how many schedules each applied. */
import type { World } from '../world/world.ts'

/** Each row has the property, the case, and the first words of the entry in docs/limits.md that admits it. */
export const exceptions = {
  falseConfirmation: ['P1', 'an operator confirmed that a live node is off', 'A mistaken operator'],
  suspendedHost: ['P1', 'a suspended host outlived its timed proof', 'A suspended host'],
  rolledBack: ['P1', 'a node was rolled back unheard', 'The first two builds of 0.1.0'],
  releasedAgents: ['P1', 'an agent of format 2 believed another', 'The first two builds of 0.1.0'],
  snapshotThaw: ['P1', 'a snapshot thawed a writer before its agent could pause it', 'A LINSTOR snapshot or clone'],
  witnessChoice: ['P3', 'the witness chose the other side', 'In a link cut, the witness picks one side'],
  newAddresses: ['P3', 'two nodes changed their addresses', 'Two nodes that both changed their address'],
  formerVotes: ['P3', 'a new epoch lacked the previous votes', 'A second fault during a fence'],
  halfChosenFence: ['P3', 'a fence of the node was half chosen', 'A second fault during a fence'],
  newEpoch: ['P3', 'a new epoch had no acks yet', 'A second fault during a fence'],
  resetAfterGrace: ['P3', 'a node with open volumes reset after its grace period', 'A node with shared storage other than DRBD'],
  resetWithoutGrace: ['P3', 'a node with open volumes had no grace period yet', 'A node that is cut off just after it mounted'],
  doomedWriter: ['P3', 'a VM was killed because DRBD would drop its pending write', 'A VM on a resync target is killed'],
  droppedWrite: [
    'P4',
    'DRBD dropped a pending write before the agent could kill its VM',
    'A VM on a resync target or a failed disk can lose writes',
  ],
  hiddenGap: ['P4', 'DRBD hid a gap', 'A replica that DRBD skipped'],
  missedWrite: ['P4', 'a VM read a replica that missed its write, before the repair', 'A diskless VM that lost all its replicas'],
  lateReplica: ['P4', 'a newer replica was not there yet', 'Without freeze mode, writes can be lost'],
  cutOffStart: ['P4', 'the node was cut off from a good replica', 'Without freeze mode, writes can be lost'],
  forgottenExit: ['P4', 'the survivor restarted while the writer had no agent', 'Without freeze mode, writes can be lost'],
  evictedReplica: ['P4', 'LINSTOR evicted the newest replica', "LINSTOR's auto-eviction"],
  forcedEpoch: ['P4', 'a forced epoch gave up writes', 'A room that was declared dead'],
  divergedReplicas: ['P4', 'replicas diverged after another exception or a failed disk', 'In freeze mode, a second fault'],
  blockedVm: ['P5', 'a VM stayed on its fenced node for lack of a confirmed replica', 'A VM waits if nothing shows'],
  stuckDatastore: ['P5', 'the datastore waited for an operator', 'A room may win a cut while its standby lacks writes'],
  lostVotes: ['P6', 'a majority of the votes lost its state', 'Lost state directories'],
  lostChoice: ['P6', 'state was lost while an epoch was being chosen', 'Lost state directories'],
  earlyReset: ['P6', 'survivors without a majority reset before format 3', 'The first two builds of 0.1.0'],
  dryRun: ['P7', 'the agents were in dry run', 'A dry run and `suspend`'],
  suspended: ['P7', 'fencing was suspended', 'A dry run and `suspend`'],
  brake: ['P7', 'too many nodes of a live room were silent', 'A dry run and `suspend`'],
  bootGrace: ['P7', 'the survivors had just booted', 'After a blackout'],
  untaughtWitness: ['P7', 'the witness had missed an epoch', 'After a blackout'],
  undecidable: ['P7', 'state was lost while an epoch was being chosen', 'Lost state directories'],
  halfChosenEpoch: ['P7', 'voters were lost while an epoch was being chosen', 'A second fault during a fence'],
  absentAgent: ['P7', 'the agent of a peer had exited', 'A node without an agent'],
  noProof: ['P7', 'the survivors knew of no watchdog', 'A watchdog counts only if the survivors heard of it'],
  unconfirmedReplica: ['P7', 'the replica was not confirmed', 'A VM waits if nothing shows'],
  unconfirmedSource: ['P7', 'no replica that a diskless VM could read was confirmed', 'A VM waits if nothing shows'],
  removedNode: ['P7', 'LINSTOR removed a node that had no proof or had not confirmed the replica', '`linstor node lost` proves nothing'],
  storagePath: ['P7', 'only the storage path was cut', 'If only the storage network is cut'],
} as const satisfies Record<string, readonly [property: string, when: string, limit: string]>

export type Exception = keyof typeof exceptions

/** Records that an exception applied, once for each schedule. */
export function allow(world: World, exception: Exception): void {
  const [property, when, limit] = exceptions[exception]
  const name = `exception ${property}: ${when} (${limit})`
  if (!world.counts.has(name)) world.count(name)
}
