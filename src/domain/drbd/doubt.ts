/** P4, no stale start: reasons to doubt that this replica has the newest data (docs/protocol/freeze-mode.md). Pure. */
import type { NextStep } from './commands.ts'
import { wasFrozenBeforeBoot } from './memory.ts'
import { isConnectedUpToDate, isDisklessPeer, isKnownBehind, type Volume } from './model.ts'
import { skippedBy } from './skipped.ts'
import type { SurvivorView } from './survivor-view.ts'

/** Without freeze mode, a takeover accepts the loss of this much time of writes (docs/limits.md). */
const MAX_LOST_MS = 10_000

/** @param lost fenced peers that have, or had, a connection. @returns undefined when the data here is the newest there is. */
export function doubtAboutData(view: SurvivorView, lost: readonly string[]): NextStep | undefined {
  const { volumes, name } = view.resource
  if (volumes.length === 0) return { kind: 'wait', reason: `${name} has no volume here` }
  if (volumes.every(({ isClient }) => isClient)) return doubtOfDiskless(view)
  const bad = volumes.find(({ diskState }) => diskState !== 'UpToDate')
  const isBlackedOut = (peer: string): boolean =>
    wasFrozenBeforeBoot(view.memory.get(peer)) && wasFrozen(view, peer) && areOthersThere(view)
  const isFoundOut = (peer: string): boolean => (view.settled.has(peer) && areOthersThere(view)) || isBlackedOut(peer)
  const isKnown = view.approvedBy !== undefined || (lost.length > 0 && lost.every(isFoundOut))
  if (bad !== undefined && !(bad.diskState === 'Consistent' && isKnown)) return doubtOfDisk(view, bad)
  const [source] = skippedBy(view.memory)
  if (source !== undefined)
    return {
      kind: 'blocked',
      reason: `DRBD skipped this replica: it lacks writes that ${source} has`,
      nextStep: nextStepOf(view),
      mayNeedApproval: true,
    }
  if (isKnown) return undefined
  for (const peer of lost) {
    if (isFoundOut(peer)) continue
    const reason = reasonAgainst(view, peer)
    if (reason !== undefined) return { kind: 'blocked', reason, nextStep: nextStepOf(view), mayNeedApproval: true }
    if (!wasFrozen(view, peer) && view.resource.role !== 'Primary' && isAsked(view, peer))
      return {
        kind: 'wait',
        mayNeedApproval: true,
        reason: `asking the voters for their last ack to ${peer}; if they do not know, ${nextStepOf(view)}`,
      }
  }
  return undefined
}

const nextStepOf = ({ resource }: SurvivorView): string =>
  `bring the lost room back, or accept the loss of the missing writes: roomfence use-replica --resource ${resource.name} --by NAME, on this node`

/** Why a replica that calls itself UpToDate may lack writes that `peer` has acknowledged. */
function reasonAgainst(view: SurvivorView, peer: string): string | undefined {
  const known = view.memory.get(peer)
  const connection = view.resource.connections.find((one) => one.peer === peer)
  if (known === undefined)
    return connection !== undefined && isDisklessPeer(connection)
      ? undefined
      : `there is no record that this replica was UpToDate while ${peer} was connected`
  if (isWithoutDisk(view, peer) && isEveryReplicaHere(view)) return undefined
  if (!known.wasUpToDate) return `this replica was not UpToDate when ${peer} was last connected: it says UpToDate now, but may be stale`
  // The writer has the newest data.
  if (view.resource.role === 'Primary') return undefined
  if (!known.isVouched)
    return `${peer} has not confirmed that this replica was UpToDate since they last connected, so its writes may be missing here`
  return reasonOfTime(view, peer)
}

/** Checks both then and now, because LINSTOR can add a disk to a diskless writer. */
function isWithoutDisk({ resource, memory }: SurvivorView, peer: string): boolean {
  const connection = resource.connections.find((one) => one.peer === peer)
  return memory.get(peer)?.isClient === true && (connection === undefined || isDisklessPeer(connection))
}

/** Every acknowledged write is on some replica, so it is here if all are in sync. An unknown peer may be another replica. */
function isEveryReplicaHere(view: SurvivorView): boolean {
  const { connections } = view.resource
  return (
    connections.every(({ peer }) => view.memory.has(peer)) &&
    [...view.memory].every(([peer, { isVouched }]) => {
      const connection = connections.find((one) => one.peer === peer)
      return isWithoutDisk(view, peer) || (isVouched && connection !== undefined && isConnectedUpToDate(connection))
    })
  )
}

/** A peer's freeze mode covers only its own writes. A diskless node without freeze mode towards this one may have written through that peer. */
const wasFrozen = ({ statedFreezeMode, memory, fenced, unlocked }: SurvivorView, peer: string): boolean =>
  statedFreezeMode.has(peer) && (memory.get(peer)?.absentClients ?? []).every((client) => fenced.has(client) || unlocked.has(client))

/** The host's unit waits this long for the agent. */
const MAX_SHUTDOWN_MS = 30_000

/**
 * Until when the peer is known to have been unable to write. A node that shuts down in order outdates its replica, and may keep its permit
 * for long afterwards. DRBD lets nobody write to that replica alone. Both ends must agree, because an operator can force it to be Primary.
 * Even then the last report says nothing about the time before it, and an agent reports the same after a boot. So it counts only for as long
 * as a shutdown takes. Every other absent replica must be behind too, or the peer could have caught up from it and written again.
 */
function behindUntilMs(view: SurvivorView, peer: string): number {
  const { connections } = view.resource
  const absent = connections.filter((one) => one.connectionState !== 'Connected' && !isDisklessPeer(one))
  // DRBD knows nothing of a replica whose connection LINSTOR has deleted.
  const areAllKnown = [...view.memory].every(([other, { isClient }]) => isClient || connections.some((one) => one.peer === other))
  const isBehind = areAllKnown && absent.some((one) => one.peer === peer) && absent.every(isKnownBehind) && areOthersThere(view)
  const reportedAtMs = (isBehind ? view.reportedBehindAtMs.get(peer) : undefined) ?? -Infinity
  return Math.min(reportedAtMs, (view.memory.get(peer)?.lostAtMs ?? -Infinity) + MAX_SHUTDOWN_MS)
}

/** How long the peer may have written alone. Not finite if unknown. */
const aloneMs = (view: SurvivorView, peer: string): number =>
  (view.lastAcks.get(peer)?.atMs ?? Infinity) - Math.max(view.memory.get(peer)?.lostAtMs ?? Infinity, behindUntilMs(view, peer))

/** Outstanding answers from voters could still shorten that time enough. */
const isAsked = (view: SurvivorView, peer: string): boolean =>
  view.lastAcks.get(peer)?.isWhole !== true && aloneMs(view, peer) > MAX_LOST_MS

/** A peer in freeze mode cannot have written alone, however long it was away. */
function reasonOfTime(view: SurvivorView, peer: string): string | undefined {
  const forMs = aloneMs(view, peer)
  if (wasFrozen(view, peer) || isAsked(view, peer) || !(forMs > MAX_LOST_MS)) return undefined
  const since = Number.isFinite(forMs) ? `for ${Math.round(forMs / 1000)} s` : 'for an unknown time'
  return `${peer} ran on ${since} after its connection to this replica was lost, without freeze mode: it may have written alone`
}

/** A completed takeover stays valid for its fence, even after a restart, provided that every node that may have written since is connected. */
function areOthersThere({ resource, fenced, memory }: SurvivorView): boolean {
  const isThere = (peer: string): boolean => resource.connections.some((one) => one.peer === peer)
  return (
    [...memory.keys()].every((peer) => fenced.has(peer) || isThere(peer)) &&
    resource.connections.every(
      (connection) => fenced.has(connection.peer) || isDisklessPeer(connection) || connection.connectionState === 'Connected',
    )
  )
}

function doubtOfDisk(view: SurvivorView, { volume, diskState }: Volume): NextStep {
  if (diskState === 'Consistent') {
    // Normal for up to a ping timeout after a loss. It lasts after a restart, or if DRBD suspects that another survivor is ahead.
    return {
      kind: 'wait',
      mayNeedApproval: true,
      reason: `volume ${volume} is Consistent: DRBD is settling after the loss, or was restarted while the peer was away; if this lasts, ${nextStepOf(view)}`,
    }
  }
  return {
    kind: 'blocked',
    reason: `volume ${volume} is ${diskState} here, but must be UpToDate`,
    nextStep: 'bring the lost room back: the newest data is there',
  }
}

/** A diskless node reads from any connected replica, so each of them must be the newest. */
function doubtOfDiskless({ resource, goodReplicas, fenced }: SurvivorView): NextStep | undefined {
  const read = resource.connections.filter((connection) => !fenced.has(connection.peer) && isConnectedUpToDate(connection))
  const doubtful = read.find(({ peer }) => !goodReplicas.has(peer))
  if (read.length > 0 && doubtful === undefined) return undefined
  const agent = doubtful === undefined ? 'the agent of a connected survivor' : `the agent of ${doubtful.peer}`
  return {
    kind: 'wait',
    reason: `diskless here: waiting until ${agent} finds its replica to be the newest; if that agent is missing, start it`,
  }
}
