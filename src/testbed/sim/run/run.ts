/** Runs one schedule: the faults, the repair, and then what must follow from it (docs/develop/simulation.md, "Liveness"). */
import { FORCED_STEP } from '../../../consensus/protocol/forced.ts'
import { fencedNodes, type Member, memberOf } from '../../../consensus/protocol/membership.ts'
import { quarantineMs } from '../../../consensus/protocol/timings.ts'
import { UNFENCE_ANSWER_ANNOTATION } from '../../../domain/unfence/annotations.ts'
import { applyFault } from '../faults/faults.ts'
import { LOST_AMID_CHOICE } from '../faults/services.ts'
import { wavesMs } from '../node/configuration.ts'
import { areConfirmed } from '../node/replicas.ts'
import { idleOnArray, watchEarlyResets } from '../observer/array.ts'
import { isConfirmed } from '../observer/confirmed.ts'
import { datastoreUnrest, isDatastoreStuck } from '../observer/datastore.ts'
import { describeCause } from '../observer/epochs.ts'
import { allow } from '../observer/exceptions.ts'
import { hasMajority, isRegisterRemembered, isUndecidable } from '../observer/lost.ts'
import { provedAfterMs } from '../observer/stalls.ts'
import { violate } from '../observer/violations.ts'
import { type Fault, hasRecommendedStorage, type Schedule } from '../schedule/schedule.ts'
import { waitsForOperator } from '../world/agent-storage.ts'
import { isWriting } from '../world/copies.ts'
import { mayOpenMesh, type Mesh } from '../world/mesh.ts'
import type { Property, Violation } from '../world/observations.ts'
import { hasFailedDisk, outOfStep, replicaNodesOf } from '../world/volumes.ts'
import type { World } from '../world/world.ts'
import type { Checkpoint } from './expectation.ts'
import { createWorld } from './make-world.ts'

export interface Outcome {
  readonly violations: readonly Violation[]
  readonly counts: ReadonlyMap<string, number>
  readonly log: readonly string[]
  readonly virtualMs: number
  /** From the final loss of a room until its last VM runs elsewhere; 0 if no room was lost. */
  readonly stallMs: number
  /** What a scenario expected and did not get. */
  readonly unmet: readonly string[]
}

const POLL_MS = 500

export async function runSchedule(schedule: Schedule, isTracing = false, checkpoints: readonly Checkpoint[] = []): Promise<Outcome> {
  const world = createWorld(schedule, isTracing)
  for (const { atMs, fault } of schedule.planned) world.timeline.at(atMs, () => applyFault(world, fault, undefined))
  if (schedule.trouble !== undefined) world.count(`trouble: ${schedule.trouble}`)
  const unmet: string[] = []
  for (const checkpoint of checkpoints) world.timeline.at(checkpoint.atMs, () => void unmet.push(...checkpoint.unmet(world)))
  let stallMs = 0
  // A trace and a scenario's checkpoints also need what follows a violation.
  const isOver = (): boolean => !isTracing && checkpoints.length === 0 && world.observer.violations.length > 0
  do await world.timeline.runUntil(Math.min(schedule.untilMs, world.timeline.nowMs + 4 * POLL_MS))
  while (world.timeline.nowMs < schedule.untilMs && !isOver())
  if (world.observer.violations.length === 0 && schedule.isLeftUnrepaired !== true) stallMs = await afterwards(world)
  return {
    violations: world.observer.violations,
    counts: world.counts,
    log: world.log ?? [],
    virtualMs: world.timeline.nowMs,
    stallMs,
    unmet,
  }
}

/** Runs until `holds` returns undefined, and returns the time taken. A timeout violates `property`. */
async function until(
  world: World,
  maxMs: number,
  what: string,
  holds: () => string | undefined,
  each?: () => void,
  property: Property = 'P6 it ends',
): Promise<number | undefined> {
  const startMs = world.timeline.nowMs
  for (;;) {
    const reason = holds()
    if (reason === undefined) return world.timeline.nowMs - startMs
    if (world.timeline.nowMs - startMs >= maxMs) {
      violate(world, property, `${what}: after ${maxMs} ms ${reason}`)
      return undefined
    }
    each?.()
    await world.timeline.runUntil(world.timeline.nowMs + POLL_MS)
    if (world.observer.violations.length > 0) return undefined
  }
}

async function afterwards(world: World): Promise<number> {
  const { timings, watchdogMs, rebootMs, hasWitness } = world.options
  applyFault(world, { kind: 'repair' }, undefined)
  // Let stalled agents finish their pending work.
  await world.timeline.runUntil(world.timeline.nowMs + POLL_MS)
  const isUp = await until(world, rebootMs[1] * 3 + 15_000, 'all nodes boot', () => {
    const down = world.nodes.filter((node) => !node.state)
    return down.length > 0 ? `${down.map(({ name }) => name).join(', ')} is not up` : undefined
  })
  if (isUp === undefined) return 0
  // An operator abandoned one instance and the other was then lost, so only an operator can choose.
  if (world.datastore?.current.isHeld === true) {
    allow(world, 'stuckDatastore')
    return 0
  }
  // 30 s with the default times; a witness that was restored must first lose its vote.
  const calmMs = 30_000 + timings.witnessShiftMs
  if (!hasMajority(world)) {
    // No epoch can be chosen. Every other property must hold while the cluster waits for an operator.
    await world.timeline.runUntil(world.timeline.nowMs + calmMs)
    allow(world, 'lostVotes')
    return 0
  }
  if (world.counts.has(LOST_AMID_CHOICE)) {
    await world.timeline.runUntil(world.timeline.nowMs + calmMs)
    if (unrest(world) !== undefined) {
      allow(world, 'lostChoice')
      return 0
    }
  }
  // They come back one by one, and each is in quarantine then.
  const fenced = fencedNodes(world.observer.latest ?? world.genesis).length
  if (
    (await until(world, calmMs + fenced * quarantineMs(timings), 'after the last fault', () =>
      isUndecidable(world) ? undefined : unrest(world),
    )) === undefined
  )
    return 0
  if (isUndecidable(world)) {
    // The cluster must stay safe while it waits for an operator.
    await world.timeline.runUntil(world.timeline.nowMs + calmMs)
    allow(world, 'lostChoice')
    return 0
  }
  const proofMs = watchdogMs === undefined ? 20_000 : provedAfterMs(world, watchdogMs)
  const isExecuted = await until(
    world,
    proofMs + 20_000,
    'every fence is executed',
    () => unexecuted(world),
    undefined,
    'P5 nothing forgotten',
  )
  if (isExecuted === undefined) return 0
  const unfence = (): void => applyUnfence(world)
  // Always run it once, to cancel recent requests such as a suspension.
  unfence()
  // Repeat until stable: with slow disks, an earlier fence may be chosen after the repair.
  do {
    if ((await until(world, 60_000 + 2 * timings.witnessShiftMs, 'every node is back', () => notBack(world), unfence)) === undefined)
      return 0
    // Restarted agents must hear each other's watchdog statements first.
    await world.timeline.runUntil(world.timeline.nowMs + 4 * timings.heartbeatMs)
  } while (notBack(world) !== undefined)
  world.observer.wronglyConfirmed.clear()
  world.observer.isMistakeInForce = false
  return world.schedule.finale === undefined ? 0 : loseRoom(world, world.schedule.finale, hasWitness)
}

/** Applies a fault after the repair, without counting it. */
function applyAfterRepair(world: World, fault: Fault): void {
  const counted = `fault ${fault.kind}`
  const before = world.counts.get(counted)
  world.isRepaired = false
  applyFault(world, fault, undefined)
  world.isRepaired = true
  if (before === undefined) world.counts.delete(counted)
  else world.counts.set(counted, before)
}

/** With the recommended settings, all nodes must return without force, unless a room was declared dead or state was lost (README.md). */
function mayNeedForce({ schedule, options, disksLost, observer, genesis, counts }: World): boolean {
  const isRecommended = schedule.isFullSite === true && hasRecommendedStorage(options) && options.hasWitness
  return !isRecommended || disksLost > 0 || (observer.latest ?? genesis).epoch >= FORCED_STEP || counts.has(LOST_AMID_CHOICE)
}

/** Repeated often, as by an impatient operator. */
function applyUnfence(world: World): void {
  applyAfterRepair(world, { kind: 'suspension', isSuspended: false })
  for (const target of new Set(world.nodes.map(({ room }) => room))) {
    applyAfterRepair(world, { kind: 'unfence', target, isChecked: !mayNeedForce(world) })
    applyAfterRepair(world, { kind: 'maintenance', target, isOn: false })
  }
}

/** A node in maintenance has killed, even if no node is left to fence it. */
const isOut = (member: Member | undefined): boolean => member?.standing === 'fenced' || member?.isInMaintenance === true

function unrest(world: World): string | undefined {
  const latest = world.observer.latest ?? world.genesis
  const { register } = world.witness
  // Nodes in maintenance do not finish accepted values.
  const isAnyoneIn = latest.members.some((member) => member.standing === 'voting' && !isOut(member))
  if (isAnyoneIn && world.options.hasWitness && register.accepted && register.accepted.membership.epoch > register.membership.epoch)
    return `the witness has an accepted value for epoch ${register.accepted.membership.epoch}`
  for (const node of world.nodes) {
    const { state } = node
    if (!state) return `${node.name} is not up`
    const { membership, accepted } = state.durable
    if (accepted) return `${node.name} has an accepted value for epoch ${accepted.membership.epoch} (${describeCause(accepted.membership)})`
    if (membership?.epoch !== latest.epoch) return `${node.name} knows epoch ${membership?.epoch} of ${latest.epoch}`
    if (state.epoch.hasConflict) return `${node.name} sees two memberships`
    const member = memberOf(latest, node.name)
    if (!isOut(member) && member?.incarnation === node.incarnation && node.guard !== 'none')
      return `${node.name} is contained (${node.guard})`
  }
  for (const copy of world.copies) {
    const node = world.nodes[copy.node]
    // Like a frozen VM, it may wait for a replica that only the operator can bring back. `notBack` requires that it writes after that.
    if (copy.isPausedForVolume === true) continue
    if (copy.state === 'paused' && node && !isOut(memberOf(latest, node.name))) return `vm${copy.vm} is paused on ${node.name}`
  }
  return undefined
}

function unexecuted(world: World): string | undefined {
  if (isDatastoreStuck(world)) {
    allow(world, 'stuckDatastore')
    return undefined
  }
  const latest = world.observer.latest ?? world.genesis
  // No node may execute the fence until a maintenance ends.
  if (latest.members.every(isOut)) return undefined
  for (const { node, standing } of latest.members) {
    if (standing !== 'fenced') continue
    const index = world.nodeByName.get(node)?.index ?? -1
    if (!world.api.taints.has(index)) return `${node} has no taint`
    if (world.array?.volumes.some((volume) => volume.node === index)) return `a pod on the array is still bound to ${node}`
    for (const { vm, disks } of world.vms) {
      if (world.api.placement[vm] !== index) continue
      if (disks.every((disk) => isFreeElsewhere(world, disk, index))) return `vm${vm} is still ordered to run on ${node}`
    }
  }
  return undefined
}

/** Whether some survivor can open it. Its agent may doubt the replica only if that was not confirmed. */
function isFreeElsewhere(world: World, volume: Mesh, index: number): boolean {
  const free = volume.sides.filter(
    ({ node, part }) => node !== index && part === 'replica' && mayOpenMesh(volume, node) && !world.api.taints.has(node),
  )
  if (free.some((side) => waitsForOperator(world.nodes[side.node]?.storage, volume) === undefined || isConfirmed(world, volume, side)))
    return true
  if (free.length > 0) allow(world, 'blockedVm')
  return false
}

function notBack(world: World): string | undefined {
  const latest = world.observer.latest ?? world.genesis
  // The loss of a node that has announced its exit is detected later.
  for (const { name, state } of world.nodes) if (state?.process.isLeaving === true) return `${name} is leaving`
  for (const { name, state } of world.nodes)
    if (state?.epoch.isInstalled !== true) return `${name} does not know epoch ${latest.epoch} to be installed`
  if (latest.fencingPausedBy !== null) return 'fencing is suspended'
  for (const { node, isInMaintenance } of latest.members) if (isInMaintenance) return `${node} is in maintenance`
  for (const { node, standing } of latest.members) {
    const refusal = world.api.annotations.get(world.nodeByName.get(node)?.index ?? -1)?.[UNFENCE_ANSWER_ANNOTATION]
    if (standing !== 'voting') return `${node} is ${standing} in epoch ${latest.epoch}${refusal === undefined ? '' : `: ${refusal}`}`
  }
  for (const node of world.nodes)
    if (memberOf(latest, node.name)?.incarnation !== node.incarnation) return `${node.name} is not a member in its incarnation`
  // A forced epoch may have forgotten the maintenance in which a node was moved, and `roomfence check` says so.
  const isForced = latest.epoch >= FORCED_STEP
  for (const { name, room } of world.nodes)
    if (!isForced && memberOf(latest, name)?.room !== room) return `${name} is not in room ${room}, as all see it`
  if (world.options.hasWitness && latest.witness?.isVoting !== true) return 'the witness has no vote'
  const { register } = world.witness
  const isRegisterCurrent =
    register.incarnation === latest.witness?.incarnation && register.membership.epoch === latest.epoch && isRegisterRemembered(world)
  if (world.options.hasWitness && !isRegisterCurrent) return 'the register is an old one'
  if (world.api.taints.size > 0) return 'a taint is left'
  for (const { vm } of world.vms) {
    const writing = world.copies.filter((copy) => copy.vm === vm && isWriting(copy, world.timeline.nowMs))
    if (writing.length !== 1) return `vm${vm} writes ${writing.length} times`
  }
  for (const volume of world.volumes) {
    const reason = outOfStep(volume, true)
    if (reason !== undefined) return `${volume.name} is not in sync: ${reason}`
    if (Number.isFinite(volume.unreportedSinceMs)) return `the replicas of ${volume.name} differ`
  }
  const degraded = world.volumes.filter(hasFailedDisk).map(({ name }) => name)
  for (const node of world.nodes) if (!areConfirmed(node, degraded)) return `a replica on ${node.name} is not confirmed by its peers`
  return idleOnArray(world) ?? datastoreUnrest(world) ?? unrest(world)
}

/** Cuts all of a room's links, and keeps its nodes running for as long as possible. */
function cutOff(world: World, room: string): void {
  applyAfterRepair(world, { kind: 'brink', target: room, times: 3 })
  for (const to of [...new Set(world.nodes.map((node) => node.room as string)), 'witness', 'api'])
    if (to !== room) applyAfterRepair(world, { kind: 'cut', from: room, to, isOneWay: false })
}

/** A healthy cluster must survive the loss of either room. Without a witness, the preferred room needs a confirmation. */
async function loseRoom(world: World, room: string, hasWitness: boolean): Promise<number> {
  const { timings, watchdogMs } = world.options
  const lost = world.nodes.filter((node) => node.room === room)
  const startMs = world.timeline.nowMs
  const needsOperator = !hasWitness && world.options.nodesOfRooms.length === 2 && room === world.genesis.preferredRoom
  // An operator confirms only a room that is off.
  if (world.schedule.finaleHow === 'cut' && !needsOperator) cutOff(world, room)
  else applyAfterRepair(world, { kind: 'power-off', target: room })
  const r = 1 + timings.clockRateError
  // Detection, then up to three attempts with their arbitration delay.
  const fenceMs =
    r * (timings.detectMs + 3 * (timings.attemptMs + timings.heartbeatMs * 6) + 3 * (hasWitness ? timings.arbitrationDelayMs : 0)) + 2_000
  const confirm = (): void => applyAfterRepair(world, { kind: 'confirm-dead', target: room })
  const isExcused = needsOperator ? watchEarlyResets(world, room) : (): boolean => false
  const isFenced = (): string | undefined => {
    if (isExcused()) return undefined
    const latest = world.observer.latest
    return lost.some(({ name }) => latest && memberOf(latest, name)?.standing !== 'fenced') ? `room ${room} is not fenced` : undefined
  }
  // A confirmation counts only once the permit has lapsed, and a rollout may have made that longer.
  const longerMs = needsOperator ? Math.max(0, ...world.nodes.map(({ state }) => (state?.timings.permitMs ?? 0) - timings.permitMs)) : 0
  const fenced = await until(world, fenceMs + r * longerMs, `room ${room} is lost`, isFenced, needsOperator ? confirm : undefined)
  if (fenced === undefined || watchdogMs === undefined) return 0
  const orderMs = provedAfterMs(world, watchdogMs) * r + 6_000 + wavesMs(world.options)
  const survives = (disk: Mesh): boolean => !hasFailedDisk(disk) && replicaNodesOf(disk).some((node) => world.nodes[node]?.room !== room)
  const moved = await until(world, orderMs, `room ${room} is fenced`, () => {
    if (isExcused()) return undefined
    for (const { vm } of world.vms.filter(({ disks }) => disks.every(survives)))
      if (!world.copies.some((copy) => copy.vm === vm && isWriting(copy, world.timeline.nowMs) && world.nodes[copy.node]?.room !== room))
        return `vm${vm} does not write outside of room ${room}`
    return idleOnArray(world, room)
  })
  return moved === undefined ? 0 : world.timeline.nowMs - startMs
}
