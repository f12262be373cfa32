/** Applies the rules for suspect replicas to one reading of a volume. Adapter shell. */
import { type Connection, hasDisk, isConnectedTo, isSameData, isDisklessPeer } from '../model.ts'
import { isCurrentReplica } from '../../../consensus/wire/storage-report.ts'
import { SUSPICION_SETTLE_MS } from '../times.ts'
import { type AccusationReading, accusedInFull, nextAccusations, nextKeepers, suspectPeers, unseenTargets } from '../volume/accusations.ts'
import { nextBitmapUuids } from '../volume/bitmap-uuids.ts'
import { nextDiffering } from '../volume/differing.ts'
import { nextKeptMarks } from '../volume/kept-marks.ts'
import { isWriting, nextMirrors, unseenCompletions } from '../volume/old-generation.ts'
import { nextProgress } from '../volume/resync-progress.ts'
import type { SavedVolume } from '../volume/saved-volume.ts'
import { isResyncHeldUp } from '../volume/stall-causes.ts'
import { nextStalls } from '../volume/stalls.ts'
import { repairAsJson } from '../volume/state-file-repair.ts'
import { accusationIn, endTo, FULL, isNew, nextSuspicion } from '../volume/suspicion.ts'
import { nextLostMarks, nextUnsavedMarks } from '../volume/unsaved-marks.ts'
import type { UpVolume } from './volume.ts'
import type { Volumes } from './volumes.ts'

export type RepairFacts = Omit<
  AccusationReading,
  'resource' | 'previous' | 'isSuspect' | 'isChosenOver' | 'isRemembered' | 'isJustDemoted' | 'keptMarks'
> & {
  /** Whether an operator has accepted this replica for the present fence of that peer. */
  readonly isApprovedOver: (peer: string) => boolean
  /** Whether this agent may close and open the connection to that peer, if nothing is wrong with the volume. */
  readonly mayReconnect?: (peer: string) => boolean
  readonly hasResyncLimit?: boolean
  /** See kept-marks.ts. */
  readonly keepsMarks?: boolean
  /** The priority of the volume's pods on this node. */
  readonly ownPriority?: () => number
}

export function reviewRepair(volume: UpVolume, volumes: Volumes, facts: RepairFacts): void {
  const { resource, previous, lastWriting, lastUpToDate, saved } = volume
  const { self, reportOf, isFenced, wasLost, isTakenOver, incarnationOf, nowMs } = facts
  // An operator may choose this replica before its agent hears of an accusation. The choice stands, so the other replicas need a full copy.
  const isOverruled = (peer: string): boolean => facts.isApprovedOver(peer) && accusationIn(endTo(reportOf(peer), self)) !== undefined
  const overruled = resource.connections.map(({ peer }) => peer).filter(isOverruled)
  const isGivenUp = (one: Connection): boolean =>
    overruled.length > 0 && !isDisklessPeer(one) && saved.accused?.get(one.peer)?.isChosen !== true
  const known = accusedInFull(
    saved.accused,
    resource.connections.filter(isGivenUp).map(({ peer }) => peer),
    nowMs,
    true,
  )
  if (isNew(resource.signals?.demoted, { previous })) volume.demotedAtMs = nowMs
  // DRBD also marks the recent writes of a lost Primary, which every replica has.
  const isLostWriter = ({ peer, peerRole }: Connection): boolean => peerRole === 'Primary' && !isConnectedTo(resource, peer)
  if (previous?.connections.some(isLostWriter)) volume.demotedAtMs = -Infinity
  const { keptMarks, hasVerifyMarks } = facts.keepsMarks === true ? nextKeptMarks(saved, { resource, previous, reportOf, wasLost }) : {}
  const reading = {
    self,
    reportOf,
    isFenced,
    wasLost,
    wasWriter: facts.wasWriter,
    isTakenOver,
    incarnationOf,
    nowMs,
    resource,
    previous,
    lastUpToDate,
    keptMarks,
    isSuspect: saved.suspicion !== undefined,
    // If an operator has chosen both, both become suspect, and the next choice counts.
    isChosenOver: (peer: string) =>
      overruled.includes(peer) || (known?.get(peer)?.isChosen === true && endTo(reportOf(peer), self)?.repair?.isChosen !== true),
    isRemembered: (peer: string) => saved.memory?.has(peer) === true,
    hasOldFormat: facts.hasOldFormat === true,
    hasResyncLimit: facts.hasResyncLimit === true,
    isJustDemoted: nowMs - volume.demotedAtMs < SUSPICION_SETTLE_MS,
  }
  const { mirrors, leftOut } = nextMirrors(saved.mirrors, reading, lastWriting, saved.memory)
  const { keepers, forgotten } = nextKeepers(saved.keepers, reading)
  const { lostMarks, lacking } = nextLostMarks(saved.lostMarks, reading)
  const unaccused = [...leftOut, ...unseenCompletions(reading, saved.memory), ...forgotten, ...lacking].filter((peer) => !known?.has(peer))
  const { givesWayTo = [], ...accusations } = nextAccusations({ ...saved, accused: accusedInFull(known, unaccused, nowMs) }, reading)
  const suspects = suspectPeers(resource, accusations.accused, (peer) => reportOf(peer)?.ends)
  const source = resource.connections.find(({ peer }) => !suspects.has(peer) && reportOf(peer)?.ends.some(isCurrentReplica))
  // It must stay a source if it may have other data that a peer lacks, or if it has met only suspects.
  const hasMore = saved.differing !== undefined || saved.awaitingResync !== undefined
  const givesWay = !hasMore && [...givesWayTo].some((peer) => source !== undefined || !suspects.has(peer))
  const suspicion = nextSuspicion(givesWay ? FULL : saved.suspicion, reading, (peer) => suspects.has(peer) || volume.suspects.has(peer))
  const targets = suspicion ? unseenTargets(reading, (peer) => suspects.has(peer)) : []
  const resync = nextProgress(volume.resync, resource, nowMs, isResyncHeldUp(reading))
  const stalls = nextStalls(volume.stalls, reading, resync)
  const change = {
    ...accusations,
    accused: accusedInFull(accusations.accused, targets, nowMs),
    ...nextUnsavedMarks(saved, reading, volume.shown),
    lostMarks,
    keptMarks,
    hasVerifyMarks,
    keepers,
    mirrors,
    suspicion,
    rollbackSource: suspicion && (source?.peer ?? self),
    // A suspicion that needs a full copy takes the place of a known difference.
    differing: nextDiffering(
      suspicion?.kind === 'full' ? undefined : saved.differing,
      stalls,
      reading,
      (peer) => suspicion !== undefined || suspects.size > 0 || keptMarks?.has(peer) === true,
    ),
  } satisfies Partial<SavedVolume>
  volumes.change(volume, change, !isSameData(repairAsJson(saved), repairAsJson({ ...saved, ...change })))
  for (const peer of volume.checkedPeers) if (!change.awaitingResync?.has(peer)) volume.checkedPeers.delete(peer)
  const isInDoubt = suspects.size > 0 || [suspicion, change.differing, change.awaitingResync].some((one) => one !== undefined)
  volume.bitmapUuids = nextBitmapUuids(volume.bitmapUuids, {
    ...reading,
    mayReconnect: (peer) => !isInDoubt && facts.mayReconnect?.(peer) === true,
  })
  Object.assign(volume, { suspects, overruled, stalls, previous: resource, resync })
  if (suspicion) volume.suspectAtMs = nowMs
  const priority = suspects.size === 0 ? undefined : writerPriority(volume, facts)
  if (priority !== volume.priority) volumes.outdate(Object.assign(volume, { priority }))
  if (hasDisk(resource, 'UpToDate')) volume.lastUpToDate = resource
  if (resource.role !== 'Primary') volume.lastWriting = undefined
  else if (isWriting(resource)) volume.lastWriting = resource
}

function writerPriority({ resource }: UpVolume, { reportOf, ownPriority }: RepairFacts): number | undefined {
  if (resource.role === 'Primary') return ownPriority?.() ?? 0
  const writer = resource.connections.find(({ peerRole }) => peerRole === 'Primary')
  return writer && (reportOf(writer.peer)?.ends[0]?.repair?.priority ?? 0)
}
