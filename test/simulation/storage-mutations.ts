/** Rules about what the disks say, each taken out, and the scenario that needs it (docs/protocol/freeze-mode.md). */
import { edit } from '../support/mutation.ts'
import type { ScenarioMutation } from './mutant.ts'

/** A fenced node that has killed counts as connected, whatever DRBD says. */
const awayButHeard = edit('domain/drbd/plan/survivor.ts#isLost', 'view.fenced.has(peer)', 'view.nowMs < 0')

export const storageMutations: readonly ScenarioMutation[] = [
  {
    name: 'a Consistent disk is remembered as not UpToDate',
    edits: [edit('domain/drbd/volume/memory.ts#whileConnected', 'if (isUndecided) return known', '')],
    scenario: 'writer-and-tie-breaker-lost',
  },
  {
    name: 'a diskless peer holds up the un-fence of a replica',
    edits: [edit('domain/unfence/checks.ts#agentReport', '&& mayHaveData(end)', "&& end.peer !== 'b1'")],
    scenario: 'last-replica-reboots',
  },
  {
    name: 'a diskless node does not read the verdict of the last replica',
    edits: [edit('domain/drbd/plan/views.ts#mayBeRead', '|| current.has(node)', '')],
    scenario: 'last-replica-reboots',
  },
  {
    name: 'a Consistent replica is not promoted',
    edits: [edit('domain/drbd/plan/survivor.ts#planPromotion', '!isIdle ||', 'true ||')],
    scenario: 'last-replica-and-its-writer-reboot',
  },
  {
    name: 'a vote waits for a replica that has no source',
    edits: [edit('domain/drbd/site/in-sync.ts#catchUp', '&& hasSource(name)', '')],
    scenario: 'stale-replica-returns-first',
  },
  {
    name: 'a rebuilt replica inherits nothing',
    edits: [edit('domain/drbd/volume/saved-verdicts.ts#nextSavedVerdict', '|| isTakenOverAtSource(event, peer)', '')],
    scenario: 'replica-rebuilt-beside-a-dead-node',
  },
  {
    name: 'an inherited takeover is no proof',
    edits: [edit('domain/drbd/volume/report.ts#ownEntries', '|| isTakenOver(peer)', '')],
    scenario: 'replica-rebuilt-after-node-lost',
  },
  {
    name: 'an un-fence waits for volumes that LINSTOR has removed',
    edits: [edit('domain/drbd/runtime/storage.ts#StorageRuntime', 'volume.isAwaited = false', '')],
    scenario: 'node-returns-after-node-lost',
  },
  {
    name: 'a writer disconnects the replica that it writes to',
    edits: [edit('domain/drbd/plan/views.ts#mayBeRead', 'if (isWrittenTo(node))', 'if (false)')],
    scenario: 'source-disk-fails-before-the-unfence',
  },
  {
    name: 'a diskless writer does not confirm a replica beside a failed disk',
    edits: [edit('domain/drbd/volume/verdict.ts#hasWriter', "one.peerRole === 'Primary'", 'false')],
    scenario: 'source-disk-fails-before-the-unfence',
  },
  {
    name: 'a vote waits for a failed disk',
    edits: [edit('domain/drbd/site/in-sync.ts#catchUp', '!isDetached(here)', 'true')],
    scenario: 'node-returns-with-a-failed-disk',
  },
  {
    name: 'a replica stays Consistent beside a failed disk',
    edits: [edit('domain/drbd/plan/survivor.ts#planPromotion', 'detached !== undefined', 'false')],
    scenario: 'only-working-replica-reboots',
  },
  {
    name: 'the storage proof waits for every agent',
    edits: [edit('domain/drbd/site/storage-proof.ts#storageProof', 'mayHave(facts, node, resource)', 'true')],
    scenario: 'room-lost-beside-an-unrelated-missing-agent',
  },
  {
    name: 'a failed disk counts as behind',
    edits: [edit('domain/drbd/volume/verdict.ts#judgeReplica', 'failed !== undefined &&', 'false &&')],
    scenario: 'stale-replica-beside-a-failed-disk',
  },
  {
    name: 'a takeover outlasts a new disk',
    edits: [edit('domain/drbd/volume/saved-verdicts.ts#nextSavedVerdict', 'if (isResyncing &&', 'if (false &&')],
    scenario: 'disk-swapped-while-its-host-is-off',
  },
  {
    name: 'a skipped replica is not resynced',
    edits: [edit('domain/drbd/plan/repair.ts#planCopy', 'view.suspects.size === 0', 'true')],
    scenario: 'skipped-replica-is-repaired',
  },
  {
    name: 'a diskless writer does not admit a replica that has met the one that it writes to',
    edits: [edit('domain/drbd/plan/views.ts#mayBeRead', 'isWrittenTo(peer) &&', 'false &&')],
    scenario: 'replicas-return-to-a-frozen-writer',
  },
  {
    name: 'no agent notices that a writer has resumed in the old generation',
    edits: [
      edit('domain/drbd/volume/old-generation.ts#nextMirrors', "resource.role === 'Primary'", 'false'),
      edit('domain/drbd/volume/accusations.ts#sighting', 'wasAwaited && isLeftAlone', 'false'),
    ],
    scenario: 'replica-returns-in-the-same-generation',
  },
  {
    name: 'a diskless writer reads a suspect replica',
    edits: [
      edit('domain/drbd/plan/repair.ts#planReads', 'suspects.size + unread.size + late.size === 0', 'true'),
      edit('domain/drbd/plan/views.ts#mayAdmitSuspect', "state === 'copying'", 'true'),
    ],
    scenario: 'replica-returns-in-the-same-generation',
  },
  {
    name: 'a diskless writer waits for a verdict that its own absence prevents',
    edits: [edit('domain/drbd/plan/views.ts#mayBeRead', '|| (others.length > 0 && others.every(lacksData))', '')],
    scenario: 'source-reboots-during-a-resync',
  },
  {
    name: 'a diskless writer relies on a connected replica whose disk has failed',
    edits: [edit('domain/drbd/plan/views.ts#mayBeRead', 'reportOf(other)?.[0]?.isOwnUpToDate === false ||', '')],
    scenario: 'last-replica-reboots-beside-a-failed-disk',
  },
  {
    name: 'a diskless writer relies on a replica that was skipped',
    edits: [
      edit('domain/drbd/plan/views.ts#mayBeRead', 'others.every(lacksData)', 'false'),
      edit('domain/drbd/plan/views.ts#mayBeRead', 'isWrittenTo(peer) &&', 'false &&'),
    ],
    scenario: 'source-reboots-before-a-repair',
  },
  {
    name: 'freeze mode is stated for connections without it',
    edits: [edit('domain/drbd/volume/report.ts#ownEntries', 'isFreezing(shown, connection)', 'true')],
    scenario: 'stale-replica-in-own-room',
  },
  {
    name: 'the traffic of a fenced peer is not blocked',
    edits: [
      edit(
        'domain/drbd/plan/next-step.ts#blockedConnections',
        'resource.connections.filter(({ peer }) => held.some((peers) => peers.has(peer)) || isKeptOut(peer))',
        '[]',
      ),
    ],
    scenario: 'adjust-beside-frozen-loser',
  },
  {
    name: 'a writer whose disk failed connects any returning replica',
    edits: [edit('domain/drbd/plan/views.ts#readsFromPeers', '|| isDetached(resource)', '')],
    scenario: 'older-replica-beside-failed-disk',
  },
  {
    name: 'a survivor does not disconnect its replicas from fenced peers',
    edits: [edit('domain/drbd/plan/survivor.ts#planCut', "planConnections('disconnected', view)", 'undefined')],
    scenario: 'diskless-vms-without-watchdog',
  },
  {
    name: 'a peer that LINSTOR removed from a volume is forgotten',
    edits: [
      edit(
        'domain/drbd/plan/survivor.ts#planSurvivor',
        'const removed = [...view.memory.keys()].filter((peer) => isLost',
        'const removed = [...view.memory.keys()].filter((peer) => peer === "" && isLost',
      ),
      edit('domain/drbd/volume/report.ts#ownEntries', 'memory?.keys() ?? []', '[]'),
    ],
    scenario: 'lost-peer-given-up',
  },
  {
    name: 'a peer that maps to no node counts as harmless',
    edits: [edit('domain/drbd/plan/survivor.ts#planTakeover', 'outsider !== undefined', 'outsider === undefined && view.nowMs < 0')],
    scenario: 'peer-with-another-name',
  },
  {
    name: 'a peer that an operator has given up is waited for',
    edits: [edit('domain/drbd/plan/connections.ts#targetState', '|| isGivenUp(view, peer)', '')],
    scenario: 'peer-with-another-name-in-freeze-mode',
  },
  {
    name: 'freeze mode is stated with a failed disk',
    edits: [edit('domain/drbd/volume/freeze-mode.ts#staysFrozen', '&& reasonsOfDisks(resource).length === 0', '')],
    scenario: 'disk-fails-then-rooms-cut',
    isFreezeMode: true,
  },
  {
    name: 'a replica’s own UpToDate is trusted',
    edits: [edit('domain/drbd/volume/verdict.ts#doubtAboutFenced', '!isConfirmed(known)', 'view.nowMs < 0')],
    scenario: 'replica-skipped-by-drbd',
  },
  {
    name: 'the time in which a lost room wrote alone does not matter',
    edits: [edit('domain/drbd/times.ts#MAX_LOST_MS', 'MAX_LOST_MS = 10_000', 'MAX_LOST_MS = Infinity')],
    scenario: 'storage-path-cut-then-room-lost',
  },
  {
    name: 'a fenced node that has killed and reconnected is assumed to have no newer data',
    // Two other rules cover this one while the peer is not connected: it counts as lost, and the volume waits for its connection.
    edits: [
      edit('domain/drbd/plan/next-step.ts#AFTER_A_LOSS', '({ view }) => doubtWithoutLosers(view),', ''),
      awayButHeard,
      edit('domain/drbd/plan/survivor.ts#planSurvivor', 'if (awaited[0] !== undefined) return awaited[0].step', ''),
    ],
    scenario: 'storage-path-cut-then-maintenance',
  },
  {
    name: 'a diskless node never learns which replicas are current',
    edits: [edit('domain/drbd/plan/views.ts#survivorView', 'facts.goodReplicas()', 'NOBODY')],
    scenario: 'diskless-vms-lose-a-room',
    isFreezeMode: true,
  },
  {
    name: 'a node that joined a volume after the fence waits for the lost peer’s statement',
    edits: [edit('domain/drbd/plan/views.ts#survivorView', 'facts.isProvedByStorage()', 'nowMs < 0')],
    scenario: 'diskless-vms-without-watchdog',
  },
  {
    name: 'a restarted survivor forgets that its replica is the newest',
    edits: [edit('domain/drbd/volume/verdict.ts#isSettled', 'view.settled.has(peer) ||', '')],
    scenario: 'survivor-restarts-alone',
    isFreezeMode: true,
  },
  {
    name: 'a fenced node assumes that its replicas are the newest',
    edits: [edit('domain/drbd/volume/saved-verdicts.ts#nextSavedVerdict', '|| presentFence(membership, self) !== undefined', '')],
    scenario: 'stale-survivor-restarts',
  },
  {
    name: 'DRBD’s own quorum is ignored',
    edits: [edit('domain/drbd/plan/survivor.ts#planTakeover', 'planWithoutQuorum(view) ??', '')],
    scenario: 'tie-breaker-and-quorum-lost',
  },
  {
    name: 'a node counts as in sync by its own list of volumes alone',
    edits: [edit('domain/drbd/site/in-sync.ts#catchUp', 'behind.add(resource)', 'behind.delete(resource)')],
    scenario: 'drbd-up-long-after-boot',
  },
  {
    name: 'a host that shuts down does not leave its volumes',
    edits: [edit('domain/drbd/plan/leaving.ts#planLeaver', 'stayers.length === 0', 'stayers.length >= 0')],
    scenario: 'volumes-left-beside-a-helpless-agent',
  },
  {
    name: 'a host that cancels its shutdown does not reconnect its volumes',
    edits: [edit('domain/drbd/plan/connections.ts#targetState', '|| view.returning.has(peer)', '')],
    scenario: 'host-stays-after-all',
  },
  {
    name: 'a fenced node that has killed counts as connected while it is heard',
    edits: [awayButHeard],
    scenario: 'storage-path-to-a-fenced-node-cut',
    isFreezeMode: true,
  },
  {
    name: 'the storage proof also needs a disconnect from nodes that have killed',
    edits: [edit('domain/drbd/site/storage-proof.ts#storageProof', '&& !facts.isStopped(entry.peer as NodeId)', '')],
    scenario: 'node-lost-beside-one-in-maintenance',
  },
  {
    name: 'the fence of one node keeps writers frozen that lost only a tie-breaker',
    edits: [edit('domain/drbd/plan/next-step.ts#thawWithoutTieBreaker', 'thaw !== undefined', 'false')],
    scenario: 'tie-breaker-path-cut-beside-a-fenced-node',
    isFreezeMode: true,
  },
  {
    name: 'a fenced node keeps its diverged writes, so DRBD stays StandAlone',
    edits: [edit('domain/drbd/plan/connections.ts#planConnection', 'view.newest.has(peer)', 'false')],
    scenario: 'written-in-both-rooms',
  },
  {
    name: 'a volume stays closed while a tie-breaker is away',
    edits: [edit('domain/drbd/plan/next-step.ts#AFTER_A_LOSS', 'unlockWithoutTieBreaker(facts, membership, view)', 'undefined')],
    scenario: 'tie-breaker-path-cut-then-room-lost',
    isFreezeMode: true,
  },
]
