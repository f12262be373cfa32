/** P7, no stall: a VM writes if its node has long been healthy and in a majority that has a good replica. */
import { isMajority, memberOf, votesOf } from '../../../protocol/membership.ts'
import { graceLastsMs, silentAfterMs } from '../../../protocol/timings.ts'
import { longGraceOf } from '../world/array.ts'
import { isLive, isWriting } from '../world/copies.ts'
import type { Mesh } from '../world/mesh.ts'
import { hasNewestOn, missedOn, replicaNodesOf } from '../world/volumes.ts'
import type { State } from '../../../protocol/state.ts'
import { waitsForOperator } from '../world/agent-storage.ts'
import type { Copy, World } from '../world/world.ts'
import { excuseFor, ownExcuse } from './excuses.ts'
import { groupAround } from './group.ts'
import { isBlocked } from './outage.ts'
import { violate } from './violations.ts'
import { isFencedInTruth } from './writers.ts'
import { hasPermit } from '../../../protocol/running.ts'
import { isUndecidable } from './lost.ts'

/** The time for a sequence of DRBD commands. */
const STORAGE_MS = 3_000

/** The longest allowed stall after a replica is lost: the time to strand, fence or prove its node, plus the DRBD commands. */
function longestStallMs(world: World): number {
  const { timings, watchdogMs } = world.options
  const { clockRateError, detectNodeMs, attemptMs, heartbeatMs, arbitrationDelayMs, strandedMs } = timings
  const fencedMs = (1 + clockRateError) * (detectNodeMs + 3 * (attemptMs + 6 * heartbeatMs + arbitrationDelayMs))
  return Math.max(fencedMs, watchdogMs === undefined ? 0 : provedAfterMs(world, watchdogMs)) + strandedMs + STORAGE_MS
}

/** The time from a node's last ack to its timed proof. */
export const provedAfterMs = ({ observer, genesis, options }: World, watchdogMs: number): number =>
  silentAfterMs((observer.latest ?? genesis).proofTimes ?? options.timings, watchdogMs) +
  (options.array ? graceLastsMs(options.timings, longGraceOf(options) ?? options.timings.unmountGraceMs) : 0)

/** Called at each turn. */
export function checkStalls(world: World): void {
  const { nowMs } = world.timeline
  for (const copy of world.copies) {
    if (isWriting(copy, nowMs) || !(mustWrite(world, copy) || mustMove(world, copy))) copy.stalledSinceMs = Infinity
    else if (copy.stalledSinceMs === Infinity) copy.stalledSinceMs = nowMs
    else if (nowMs - copy.stalledSinceMs > longestStallMs(world)) {
      const seconds = ((nowMs - copy.stalledSinceMs) / 1000).toFixed(1)
      copy.stalledSinceMs = nowMs
      violate(
        world,
        'P7 no stall',
        `vm${copy.vm} has not written for ${seconds} s on ${world.nodes[copy.node]?.name}, ${mustMove(world, copy) ? 'which cannot run it and is not fenced' : 'which is well and in a majority'}`,
      )
    }
  }
}

/** It is paused on a node whose agent is missing or cannot save, and the healthy nodes have a majority without the witness to fence that node. */
function mustMove(world: World, copy: Copy): boolean {
  const node = world.nodes[copy.node]
  if (copy.state !== 'paused' || !node || (node.state && !(node.disk.how === 'full' && node.state.disk.unsent.length > 0))) return false
  if (isFencedInTruth(world, copy.node) || isUndecidable(world)) return false
  const latest = world.observer.latest ?? world.genesis
  const { nowMs } = world.timeline
  return world.nodes.some((other) => {
    const { state } = other
    if (!state || other.wellSinceMs > nowMs || !hasPermit(state, state.process.lastTickMs)) return false
    const voters = groupAround(world, other, latest, (sinceMs) => sinceMs <= nowMs)?.voters
    const isAble = isMajority(votesOf(latest), (voter) => !voter.startsWith('witness/') && voters?.has(voter) === true)
    return isAble && (excuseFor(world, state, node, undefined) ?? ownExcuse(world, state)) === undefined
  })
}

function mustWrite(world: World, copy: Copy): boolean {
  const node = world.nodes[copy.node]
  const volume = world.volumes[copy.vm]
  const state = node?.state
  const known = state?.durable.membership
  if (!node || !volume || !known || !isLive(copy) || copy.state === 'incoming' || world.api.placement[copy.vm] !== copy.node) return false
  const { nowMs } = world.timeline
  if (node.wellSinceMs > nowMs || node.stuckUntilMs > nowMs) return false
  const latest = world.observer.latest ?? world.genesis
  const member = memberOf(latest, node.name)
  if (!member || member.standing === 'fenced' || member.isInMaintenance || member.incarnation !== node.incarnation) return false
  // It is in quarantine.
  if (member.lastFence > 0 && member.lastFence > state.durable.freedEpoch) return false
  const group = groupAround(world, node, latest, (sinceMs) => sinceMs <= nowMs)
  // A node that has not learned the last epoch also needs a majority of the one that it knows.
  if (!group || ![known, latest].every((membership) => isMajority(votesOf(membership), (voter) => group.voters.has(voter)))) return false
  const survivors = group.nodes.filter(({ name }) => memberOf(latest, name)?.standing !== 'fenced')
  if (!hasNewestOn(volume, new Set(survivors.map(({ index }) => index)))) return false
  if (isBlocked(world, latest, node, group.nodes, group.voters)) return false
  const excuse = excuseOf(world, state, volume, copy.node)
  if (excuse === undefined) return true
  if (copy.excuse !== excuse) world.count(`stands still: ${excuse}`)
  copy.excuse = excuse
  return false
}

function excuseOf(world: World, state: State, volume: Mesh, index: number): string | undefined {
  const blockedBy = volume.sides
    .map(({ node }) => waitsForOperator(world.nodes[node]?.storage, volume.vm))
    .find((reason) => reason !== undefined)
  // A diskless writer also waits for the agent of each replica that it reads from.
  const replicas = replicaNodesOf(volume)
  const unreported = replicas.includes(index) ? [] : replicas.filter((other) => world.nodes[other]?.state === undefined)
  for (const other of [...missedOn(volume, index), ...unreported]) {
    const peer = world.nodes[other]
    // A diskless peer is waited for only when it is fenced.
    if (!replicas.includes(other) && !isFencedInTruth(world, other)) continue
    const excuse = peer && excuseFor(world, state, peer, blockedBy)
    if (excuse !== undefined) return excuse
  }
  return ownExcuse(world, state)
}
