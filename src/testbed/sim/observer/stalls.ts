/** P7, no stall: a VM runs if a healthy majority has a good replica of it. That covers paused, frozen, blocked and never restarted VMs. */
import { fencedNodes, isMajority, memberOf, type Membership, votesOf } from '../../../consensus/protocol/membership.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import { graceLastsMs, silentAfterMs } from '../../../consensus/protocol/timings.ts'
import { longGraceOf } from '../world/array.ts'
import { isLive, isWriting, liveCopy } from '../world/copies.ts'
import { isAwake, reachesApi } from '../world/links.ts'
import type { Mesh } from '../world/mesh.ts'
import type { Stall } from '../world/observations.ts'
import { hasNewestOn, missedOn, replicaNodesOf } from '../world/volumes.ts'
import type { Copy, SimNode, World } from '../world/world.ts'
import { isCleanLoss } from './confirmed.ts'
import { allow, type Exception } from './exceptions.ts'
import { excuseFor, isHeldByBrake, lacksConfirmation, lacksProof, type Waiter, waitsForSwitches } from './excuses.ts'
import { groupAround } from './group.ts'
import { mayReach, TURN_MS } from './history.ts'
import { isBlocked } from './outage.ts'
import { violate } from './violations.ts'
import { isFencedInTruth } from './writers.ts'

/** The time for a sequence of DRBD commands. */
const STORAGE_MS = 3_000
/** The time to delete and start one VM's pod, in a wave of its own. */
const START_MS = 2_000
/** The longest restart of the switches that a site must survive without a fence. */
const SWITCH_RESTART_MS = 200_000

/** The time to strand and fence a node. The timed proof runs meanwhile. */
function fenceMs({ options }: World, proofMs: number): number {
  const { clockRateError, detectNodeMs, attemptMs, heartbeatMs, arbitrationDelayMs, strandedMs } = options.timings
  const silenceMs = (1 + clockRateError) * (detectNodeMs + 3 * (attemptMs + 6 * heartbeatMs + arbitrationDelayMs))
  return Math.max(silenceMs, proofMs) + strandedMs
}

/** The time from a node's last ack to its timed proof. */
export const provedAfterMs = ({ observer, genesis, options }: World, watchdogMs: number): number =>
  silentAfterMs((observer.latest ?? genesis).proofTimes ?? options.timings, watchdogMs) +
  (options.array ? graceLastsMs(options.timings, longGraceOf(options) ?? options.timings.unmountGraceMs) : 0)

/** Why a VM must run now, or the limit that lets it wait. Undefined if no majority could run it. */
type Verdict = { readonly why: string; readonly isOutnumbered?: boolean } | Exception | undefined

/** Called at each turn. */
export function checkStalls(world: World): void {
  const { nowMs } = world.timeline
  const { stalls } = world.observer
  const writing = new Set(world.copies.filter((copy) => isWriting(copy, nowMs)).map(({ vm }) => vm))
  for (const vm of writing) stalls.delete(vm)
  for (const { vm, disks } of world.vms) {
    if (writing.has(vm)) continue
    const stall = stalls.get(vm) ?? { sinceMs: nowMs, lastFence: 0, countedMs: 0, excusedMs: 0, outnumberedMs: 0, vmsDown: 0 }
    stalls.set(vm, stall)
    stall.vmsDown = Math.max(stall.vmsDown, world.vms.length - writing.size)
    const host = world.nodes[world.api.placement[vm] ?? -1]
    const copy = host && liveCopy(world, vm, host.index)
    const inPlace = host && copy && (ofAllDisks(disks, (disk) => mustWrite(world, disk, copy, host)) ?? mustMove(world, copy, host))
    const verdict = inPlace ?? ofAllDisks(disks, (disk) => mustRestart(world, disk, host) ?? mustStart(world, disk, host))
    const { watchdogMs } = world.options
    const proofMs = watchdogMs === undefined || disks.every((disk) => isCleanLoss(world, disk)) ? 0 : provedAfterMs(world, watchdogMs)
    const isFenced = !inPlace && host !== undefined && isFencedInTruth(world, host.index)
    judge(world, vm, stall, verdict, (isFenced ? proofMs : fenceMs(world, proofMs)) + STORAGE_MS + (inPlace ? 0 : stall.vmsDown * START_MS))
  }
}

/** A VM must run only if each of its disks lets it. */
function ofAllDisks(disks: readonly Mesh[], verdictOf: (disk: Mesh) => Verdict): Verdict {
  const verdicts = disks.map(verdictOf)
  if (verdicts.includes(undefined)) return undefined
  return verdicts.find((one) => typeof one === 'string' || one?.isOutnumbered === true) ?? verdicts[0]
}

/**
 * The clock runs while the VM could run, whatever the reason, and otherwise only stops. A fence starts it again, because the lost node is
 * then known. An exception counts only if it outlasts the bound.
 */
function judge(world: World, vm: number, stall: Stall, verdict: Verdict, maxMs: number): void {
  const lastFence = Math.max(...latestOf(world).members.map((member) => member.lastFence))
  if (lastFence !== stall.lastFence) Object.assign(stall, { lastFence, countedMs: 0 })
  if (verdict === undefined) return
  if (typeof verdict === 'string') {
    stall.excusedMs += TURN_MS
    return stall.excusedMs > maxMs ? allow(world, verdict) : undefined
  }
  if (verdict.isOutnumbered === true && stall.outnumberedMs < SWITCH_RESTART_MS) stall.outnumberedMs += TURN_MS
  else stall.countedMs += TURN_MS
  if (stall.countedMs <= maxMs) return
  violate(world, 'P7 no stall', `vm${vm} has not written for ${(stall.countedMs / 1000).toFixed(1)} s ${verdict.why}`)
  stall.countedMs = 0
}

const latestOf = ({ observer, genesis }: World): Membership => observer.latest ?? genesis

/** The node, if it is healthy, may run VMs, and is in contact with a majority. */
function asWaiter(world: World, node: SimNode): Waiter | undefined {
  const { nowMs } = world.timeline
  const { state } = node
  const known = state?.durable.membership
  if (!known || node.wellSinceMs > nowMs || node.stuckUntilMs > nowMs) return undefined
  const latest = latestOf(world)
  const member = memberOf(latest, node.name)
  if (!member || member.standing === 'fenced' || member.isInMaintenance || member.incarnation !== node.incarnation) return undefined
  // It is in quarantine.
  if (member.lastFence > 0 && member.lastFence > state.durable.freedEpoch) return undefined
  const group = groupAround(world, node, latest, (sinceMs) => sinceMs <= nowMs)
  // A node that has not learned the last epoch also needs a majority of the one that it knows.
  if (!group || ![known, latest].every((one) => isMajority(votesOf(one), (voter) => group.voters.has(voter)))) return undefined
  return { world, node, state, group, latest }
}

function excuseOf(waiter: Waiter, volume: Mesh, host?: SimNode): Verdict {
  const { world, node, group, latest } = waiter
  if (isBlocked(world, latest, node, group.nodes, group.voters)) return 'halfChosenEpoch'
  const replicas = replicaNodesOf(volume)
  // A diskless writer also waits for the agent of each replica that it reads from.
  const unreported = replicas.includes(node.index) ? [] : replicas.filter((other) => world.nodes[other]?.state === undefined)
  // A diskless peer is waited for only when it is fenced.
  const missed = [...missedOn(volume, node.index), ...unreported].filter(
    (other) => replicas.includes(other) || isFencedInTruth(world, other),
  )
  const peers = world.nodes.filter((peer) => peer !== node && (peer === host || missed.includes(peer.index)))
  const isClean = isCleanLoss(world, volume)
  const exception = excuseFor(waiter, peers, isClean) ?? (isClean ? undefined : missingEvidence(waiter, volume))
  // The storage path is down then too, but that limit is about a cut of the storage network alone.
  if ((exception && exception !== 'storagePath') || !waitsForSwitches(waiter, peers)) return exception
  return { why: 'while every group of nodes is outnumbered', isOutnumbered: true }
}

/** Why the agents cannot know that a removed node has stopped, or that a replica is the newest. */
function missingEvidence(waiter: Waiter, volume: Mesh): Exception | undefined {
  const { world, node } = waiter
  const removed = world.nodes.filter(({ index }) => volume.lostNodes?.includes(index) === true)
  if (removed.some((peer) => lacksProof(waiter, peer))) return 'removedNode'
  const lacks = (index: number): boolean => lacksConfirmation(world, volume, index)
  if (lacks(node.index)) return removed.length > 0 ? 'removedNode' : 'unconfirmedReplica'
  const sources = [...survivorsOf(waiter)].filter((index) => hasNewestOn(volume, new Set([index])))
  return sources.length > 0 && sources.every(lacks) ? 'unconfirmedSource' : undefined
}

function mustWrite(world: World, volume: Mesh, copy: Copy, host: SimNode): Verdict {
  const waiter = isLive(copy) && copy.state !== 'incoming' ? asWaiter(world, host) : undefined
  if (!waiter || !hasNewestOn(volume, survivorsOf(waiter))) return undefined
  return excuseOf(waiter, volume) ?? { why: `on ${host.name}, which is well and in a majority` }
}

/** It is paused on a node whose agent is missing or cannot save, and the healthy nodes have a majority without the witness to fence that node. */
function mustMove(world: World, copy: Copy, host: SimNode): Verdict {
  if (copy.state !== 'paused' || (host.state && !(host.disk.how === 'full' && host.state.disk.unsent.length > 0))) return undefined
  if (isFencedInTruth(world, host.index)) return undefined
  const latest = latestOf(world)
  const { nowMs } = world.timeline
  const excuses = world.nodes.flatMap((node) => {
    const { state } = node
    if (!state || node.wellSinceMs > nowMs || !hasPermit(state, state.process.lastTickMs)) return []
    const group = groupAround(world, node, latest, (sinceMs) => sinceMs <= nowMs)
    if (!group || !isMajority(votesOf(latest), (voter) => !voter.startsWith('witness/') && group.voters.has(voter))) return []
    return [excuseFor({ world, node, state, group, latest }, [host])]
  })
  return excuses.includes(undefined) ? { why: `on ${host.name}, which cannot run it and is not fenced` } : excuses[0]
}

/** The VM's node is lost or has not started it, and a healthy majority that reaches the API server has the newest data. */
function mustRestart(world: World, volume: Mesh, host: SimNode | undefined): Verdict {
  let excuse: Verdict
  for (const index of replicaNodesOf(volume)) {
    const node = world.nodes[index]
    const waiter = node && hasNewestOn(volume, new Set([index])) ? asWaiter(world, node) : undefined
    if (!waiter || !waiter.group.nodes.every((one) => reachesApi(world, one))) continue
    if (host && (host === node ? liveCopy(world, volume.vm, index) !== undefined : !isLostTo(waiter, host))) continue
    excuse = host && isHeldByBrake(waiter, host) ? 'brake' : excuseOf(waiter, volume, host)
    if (excuse !== undefined) continue
    const majority = waiter.group.nodes.map(({ name }) => name).join(', ')
    const fenced = fencedNodes(waiter.latest).join(', ') || 'none'
    return { why: `since it stopped on ${host?.name ?? 'no node'}, although ${majority} could run it (fenced: ${fenced})` }
  }
  return excuse
}

/** The VM is bound to a healthy node that reaches the newest data, with or without a replica of its own, and has not started there. */
function mustStart(world: World, volume: Mesh, host: SimNode | undefined): Verdict {
  const waiter = host && !liveCopy(world, volume.vm, host.index) && !host.isShuttingDown ? asWaiter(world, host) : undefined
  if (!waiter || !waiter.group.nodes.every((one) => reachesApi(world, one)) || !hasNewestOn(volume, survivorsOf(waiter))) return undefined
  return excuseOf(waiter, volume) ?? { why: `since it was bound to ${waiter.node.name}, which is well and in a majority` }
}

const survivorsOf = ({ world, group }: Waiter): ReadonlySet<number> =>
  new Set(group.nodes.map(({ index }) => index).filter((index) => !isFencedInTruth(world, index)))

const isLostTo = ({ world, group }: Waiter, host: SimNode): boolean =>
  isFencedInTruth(world, host.index) ||
  !isAwake(world, host) ||
  group.nodes.every(({ index }) => index !== host.index && !(mayReach(world, index, host.index) && mayReach(world, host.index, index)))
