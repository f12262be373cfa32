/**
 * Which resyncs this agent pauses (docs/protocol/suspect-replicas.md, "Paused resyncs"). Pure.
 *
 *   this node is                     it pauses                         because otherwise
 *   a suspect that needs a copy      each source that is not current   it may choose that one as the source of its full copy
 *   the source of several resyncs    all but one                       DRBD 9.3.3 can overwrite a new write with old data on one target
 */
import type { Need } from '../../../consensus/wire/storage-report.ts'
import type { NextStep } from '../commands.ts'
import { type Connection, connectionTo, hasDisk, isConnectedUpToDate, isDisklessPeer, isIn, isPausedHere, markedKib } from '../model.ts'
import { isUnproven, type RepairView } from './repair.ts'

/**
 * At the source, a write waits for the read that one resync has begun. The other resync's read does not wait for that write, so its target
 * gets the old data after the write. Nothing marks that block.
 *
 * No target waits for a replica that is still away. A paused target shows its old data generation, and DRBD 9.3.3 would resync it from that
 * replica, over the writes that it gets meanwhile.
 */
function waitingTargets({ resource, paused }: RepairView, returning: readonly string[]): readonly Connection[] {
  const targets = resource.connections.filter((one) => isIn(one, 'SyncSource', 'PausedSyncS'))
  // An exchange of bitmaps can hang, so it must not stop a resync that runs.
  const exchanging = resource.connections.filter((one) => isIn(one, 'WFBitMapS') && !targets.includes(one))
  const away = returning
    .flatMap((peer) => connectionTo(resource, peer) ?? [])
    .filter((one) => one.connectionState !== 'Connected' && !isDisklessPeer(one))
  const all = [...targets, ...exchanging, ...away]
  if (all.length < 2 || !hasDisk(resource, 'UpToDate')) return []
  const canRun = (one: Connection): boolean =>
    (paused.has(one.peer) || !isPausedHere(one)) && !one.volumes.every(({ resyncSuspended }) => resyncSuspended.includes('peer'))
  const byPause = (a: Connection, b: Connection): number => Number(paused.has(a.peer)) - Number(paused.has(b.peer))
  // The shortest resync goes first, so that a replica that was away briefly does not wait for a new disk.
  const runnable = targets.filter(canRun).toSorted((a, b) => markedKib(a) - markedKib(b) || byPause(a, b))
  const [first] = [...runnable, ...exchanging.toSorted(byPause), ...(away.length > 0 ? targets : []), ...away.toSorted(byPause)]
  return first ? all.filter((one) => one !== first) : []
}

/** Such a resync copies nothing. While it is paused, its target stays Inconsistent, and the repair of this replica waits for that. */
function awaitsEmptyResync({ self, reportOf, suspects, currentReplicas }: RepairView, target: Connection): boolean {
  if (!isIn(target, 'SyncSource', 'PausedSyncS') || markedKib(target) > 0 || suspects.has(target.peer)) return false
  const ends = reportOf(target.peer) ?? []
  // Its end cancels any other resync, so the target must have got everything from a current replica.
  const hasSource = ends.some(({ peer, isConnected }) => isConnected && currentReplicas().has(peer))
  return hasSource && ends.find(({ peer }) => peer === self)?.resync?.leftKib === 0
}

/**
 * @param state the suspicion of this replica, if the agents may repair it
 * @param returning fenced replicas that this agent is connecting, in the order in which it expects them. The second is paused
 *   beforehand, because both would begin at the same block
 */
export function planPause(
  view: RepairView,
  state: Need | 'copying' | undefined,
  returning: readonly string[],
): Extract<NextStep, { kind: 'run' }> | undefined {
  const { resource, paused } = view
  const { name, connections } = resource
  const waiting = waitingTargets(view, returning)
  if (state !== 'full' && paused.size + waiting.length === 0) return undefined
  const isResyncing = ({ peer, volumes }: Connection): boolean =>
    !paused.has(peer) && volumes.some(({ replicationState }) => replicationState !== 'Established' && replicationState !== 'Off')
  // A source that has become suspect pauses the copy, and its own repair waits for this resync.
  const isAbandoned = ({ peer, volumes }: Connection): boolean =>
    state === 'full' &&
    view.suspects.has(peer) &&
    volumes.every(({ resyncSuspended }) => resyncSuspended.includes('peer')) &&
    connections.some((one) => one.connectionState === 'Connected' && view.currentReplicas().has(one.peer))
  // The reading and the signal of a copy come in either order. Once the copy has ended, a paused resync would keep the disk Inconsistent.
  const isCopyShown = !hasDisk(resource, 'UpToDate') && connections.some((one) => isResyncing(one) && !isAbandoned(one))
  if (state === 'copying' ? isCopyShown || !hasDisk(resource, 'Inconsistent') : state === 'full' && isCopyShown) return undefined
  const hasSource = state === 'full' && connections.some((one) => isConnectedUpToDate(one) && !isUnproven(view, one))
  const unproven = hasSource ? connections.filter((one) => isUnproven(view, one) && !awaitsEmptyResync(view, one)) : []
  const step = (kind: 'pause-resync' | 'resume-resync', { peer, peerNodeId }: Connection, why: string) =>
    ({
      kind: 'run',
      command: { kind, resource: name, peer, peerNodeId, volumes: resource.volumes.map(({ volume }) => volume) },
      why,
    }) as const
  const source = unproven.find((one) => one.connectionState === 'Connected' && !isPausedHere(one))
  if (source) return step('pause-resync', source, `the replica on ${source.peer} must not be the source of a repair`)
  const target = waiting.find((one) => !isPausedHere(one))
  if (target)
    return step('pause-resync', target, `the resync to ${target.peer} waits for another one, because two at once can lose a write`)
  const free = connections.find((one) => paused.has(one.peer) && !unproven.includes(one) && !waiting.includes(one))
  return free && step('resume-resync', free, `resyncs with ${free.peer} may run again`)
}
