/** P7, no stall: a VM runs if a healthy majority has a good replica of it. That covers paused, frozen, blocked and never restarted VMs. */
import { fencedNodes, isMajority, memberOf, type Membership, votesOf } from '../../../consensus/protocol/membership.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import { graceLastsMs, silentAfterMs } from '../../../consensus/protocol/timings.ts'
import { longGraceOf } from '../world/array.ts'
import { isLive, isWriting, liveCopy } from '../world/copies.ts'
import { isAwake, reachesApi } from '../world/links.ts'
import type { Mesh } from '../world/mesh.ts'
import { hasNewestOn, missedOn, replicaNodesOf } from '../world/volumes.ts'
import type { Copy, SimNode, World } from '../world/world.ts'
import { allow, type Exception } from './exceptions.ts'
import { excuseFor, isHeldByBrake, lacksConfirmation, type Waiter, waitsForSwitches } from './excuses.ts'
import { groupAround } from './group.ts'
import { mayReach } from './history.ts'
import { isBlocked } from './outage.ts'
import { violate } from './violations.ts'
import { isFencedInTruth } from './writers.ts'

/** The time for a sequence of DRBD commands. */
const STORAGE_MS = 3_000
/** The time to delete and start one VM's pod, in a wave of its own. */
const START_MS = 2_000
/** The longest restart of the switches that a site must survive without a fence. */
const SWITCH_RESTART_MS = 200_000

/** The longest allowed stall after a replica is lost: the time to strand, fence or prove its node, plus the DRBD commands. */
function longestStallMs(world: World): number {
  const { timings } = world.options
  const { clockRateError, detectNodeMs, attemptMs, heartbeatMs, arbitrationDelayMs, strandedMs } = timings
  const fencedMs = (1 + clockRateError) * (detectNodeMs + 3 * (attemptMs + 6 * heartbeatMs + arbitrationDelayMs))
  return Math.max(fencedMs, proofMs(world)) + strandedMs + STORAGE_MS
}

const proofMs = (world: World): number => (world.options.watchdogMs === undefined ? 0 : provedAfterMs(world, world.options.watchdogMs))

/** The time from a node's last ack to its timed proof. */
export const provedAfterMs = ({ observer, genesis, options }: World, watchdogMs: number): number =>
  silentAfterMs((observer.latest ?? genesis).proofTimes ?? options.timings, watchdogMs) +
  (options.array ? graceLastsMs(options.timings, longGraceOf(options) ?? options.timings.unmountGraceMs) : 0)

/** Why a VM must run now, or the limit that lets it wait. Undefined if no majority could run it. */
type Verdict = { readonly why: string; readonly extraMs?: number } | Exception | undefined

/** Called at each turn. */
export function checkStalls(world: World): void {
  const { nowMs } = world.timeline
  for (const { vm, disks } of world.vms) {
    const copies = world.copies.filter((copy) => copy.vm === vm)
    if (copies.some((copy) => isWriting(copy, nowMs))) {
      world.observer.stalls.delete(vm)
      continue
    }
    const host = world.nodes[world.api.placement[vm] ?? -1]
    const copy = host && liveCopy(world, vm, host.index)
    const inPlace = host && copy && (ofAllDisks(disks, (disk) => mustWrite(world, disk, copy, host)) ?? mustMove(world, copy, host))
    const isFenced = host !== undefined && isFencedInTruth(world, host.index)
    const startsMs = world.vms.length * START_MS
    const restart = (): Verdict => ofAllDisks(disks, (disk) => mustRestart(world, disk, host))
    if (inPlace) judge(world, vm, inPlace, longestStallMs(world))
    else judge(world, vm, restart(), (isFenced ? proofMs(world) + STORAGE_MS : longestStallMs(world)) + startsMs)
  }
}

/** A VM must run only if each of its disks lets it. */
function ofAllDisks(disks: readonly Mesh[], verdictOf: (disk: Mesh) => Verdict): Verdict {
  const verdicts = disks.map(verdictOf)
  if (verdicts.includes(undefined)) return undefined
  return verdicts.find((one) => typeof one === 'string' || one?.extraMs !== undefined) ?? verdicts[0]
}

/**
 * A new reason is a new fault, and gets the whole bound. A reason that returns continues its count, so alternating reasons hide no stall.
 * An exception counts only if the stall outlasts its bound.
 */
function judge(world: World, vm: number, verdict: Verdict, withinMs: number): void {
  const { stalls } = world.observer
  const { nowMs } = world.timeline
  if (verdict === undefined) return void stalls.delete(vm)
  const why = typeof verdict === 'string' ? verdict : verdict.why
  const stall = stalls.get(vm)
  const spentMs = stall?.spentMs ?? new Map<string, number>()
  const stalledMs = (spentMs.get(why) ?? 0) + (stall?.why === why ? nowMs - stall.atMs : 0)
  stalls.set(vm, { why, atMs: nowMs, spentMs: spentMs.set(why, stalledMs) })
  if (stalledMs <= withinMs + (typeof verdict === 'string' ? 0 : (verdict.extraMs ?? 0))) return
  if (typeof verdict === 'string') return allow(world, verdict)
  stalls.delete(vm)
  violate(world, 'P7 no stall', `vm${vm} has not written for ${(stalledMs / 1000).toFixed(1)} s ${why}`)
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
  const exception = excuseFor(waiter, peers) ?? (lacksConfirmation(world, volume, node.index) ? 'unconfirmedReplica' : undefined)
  // The storage path is down then too, but that limit is about a cut of the storage network alone.
  if ((exception && exception !== 'storagePath') || !waitsForSwitches(waiter, peers)) return exception
  return { why: 'while every group of nodes is outnumbered', extraMs: SWITCH_RESTART_MS }
}

function mustWrite(world: World, volume: Mesh, copy: Copy, host: SimNode): Verdict {
  const waiter = isLive(copy) && copy.state !== 'incoming' ? asWaiter(world, host) : undefined
  const survivors = waiter?.group.nodes.map(({ index }) => index).filter((index) => !isFencedInTruth(world, index))
  if (!waiter || !hasNewestOn(volume, new Set(survivors))) return undefined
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

const isLostTo = ({ world, group }: Waiter, host: SimNode): boolean =>
  isFencedInTruth(world, host.index) ||
  !isAwake(world, host) ||
  group.nodes.every(({ index }) => index !== host.index && !(mayReach(world, index, host.index) && mayReach(world, host.index, index)))
