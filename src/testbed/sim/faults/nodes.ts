/** Faults of one node: its power, its agent, its clock, its disk, its tasks. */
import { room } from '../../../consensus/protocol/ids.ts'
import { isMovable, memberOf } from '../../../consensus/protocol/membership.ts'
import type { Durable } from '../../../consensus/protocol/state.ts'
import { startInertAgent } from '../node/absence.ts'
import { endPods, leave, shutDown } from '../node/leaving.ts'
import { crashAgent, loseDisk, resetNode } from '../node/life.ts'
import { noteWell, stopAgent } from '../node/process.ts'
import { armWatchdog } from '../node/watchdog.ts'
import type { FaultOf } from '../schedule/schedule.ts'
import { changeRate } from '../world/clock.ts'
import { repairDisk } from '../world/disk.ts'
import type { SimNode, World } from '../world/world.ts'
import { targetNodes } from './targets.ts'

type NodeFault = FaultOf<
  | 'power-off'
  | 'power-on'
  | 'crash'
  | 'stop'
  | 'stall'
  | 'brink'
  | 'clock'
  | 'disk'
  | 'stuck'
  | 'leave'
  | 'install'
  | 'renumber'
  | 'move'
  | 'shutdown'
  | 'overrun'
  | 'inert'
>

export function changeNode(world: World, node: SimNode, fault: NodeFault): void {
  const { nowMs } = world.timeline
  switch (fault.kind) {
    case 'power-off':
      return powerOff(world, node)
    case 'power-on':
      if (fault.isOverruled === true) node.isDeclaredDead = false
      return powerOn(world, node)
    case 'crash':
      return crashAgent(world, node, fault.backMs)
    case 'leave':
      return leave(world, node, fault.backMs)
    case 'inert':
      return startInertAgent(world, node)
    case 'install':
      node.newestFormat = fault.newestFormat ?? node.newestFormat
      if (fault.timings) node.timings = { ...world.options.timings, ...fault.timings }
      return leave(world, node, fault.backMs)
    case 'renumber':
      // Datastore nodes have fixed addresses, because replication and API clients depend on them.
      if (world.datastore?.instances.some((instance) => instance.node === node.index)) return
      node.address += 1
      return leave(world, node, fault.backMs)
    case 'move':
      return carry(world, node, fault)
    case 'shutdown':
      return reboot(world, node, fault)
    case 'stop':
      if (fault.isDeaf === true || fault.isGuest === true) node.deafUntilMs = nowMs + fault.forMs
      if (fault.isGuest === true) pauseGuest(world, node, fault.forMs)
      return stopAgent(world, node, fault.forMs)
    case 'stall':
      stopAgent(world, node, fault.forMs)
      node.nextStallMs = fault.thenMs
      return
    case 'brink':
      node.starveLeft = fault.times
      node.isStarving = false
      return
    case 'clock':
      return changeRate(node.clock, fault.rate, nowMs)
    case 'disk':
      return changeDisk(world, node, fault.how)
    case 'stuck':
      node.stuckUntilMs = nowMs + fault.forMs
      return
    case 'overrun':
      node.overrunUntilMs = nowMs + fault.forMs
  }
}

function reboot(world: World, node: SimNode, { isGraceful, backMs }: FaultOf<'shutdown'>): void {
  const switchOff = (): void => {
    powerOff(world, node)
    const { boot } = node
    world.timeline.in(backMs, () => {
      if (node.boot === boot) powerOn(world, node)
    })
  }
  if (isGraceful === true && node.hasBooted) endPods(world, node, switchOff)
  shutDown(world, node, switchOff)
}

/** A hypervisor pause, as for a snapshot: no time passes in the guest. */
function pauseGuest(world: World, node: SimNode, forMs: number): void {
  node.pausedUntilMs = world.timeline.nowMs + forMs
  node.clock.sinceMs += forMs
  if (node.watchdogFiresAtMs !== Infinity) armWatchdog(world, node, node.watchdogFiresAtMs + forMs)
}

function powerOff(world: World, node: SimNode): void {
  if (!node.isPowered) return
  node.isPowered = false
  resetNode(world, node, 'power')
}

function carry(world: World, node: SimNode, fault: FaultOf<'move'>): void {
  const member = memberOf(world.observer.latest ?? world.genesis, node.name)
  if (!member || !isMovable(member)) return
  powerOff(world, node)
  node.room = room(fault.room)
  const { boot } = node
  world.timeline.in(fault.backMs, () => {
    if (node.boot === boot) powerOn(world, node)
  })
}

export function slowSaves(world: World, { target, saveMs }: FaultOf<'slow-saves'>, at: SimNode | undefined): void {
  if (target === 'witness') world.witness.saveMs = saveMs
  for (const node of targetNodes(world, target, at)) {
    node.disk.saveMs = saveMs
    changeDisk(world, node, 'slow')
  }
}

function changeDisk(world: World, node: SimNode, how: FaultOf<'disk'>['how']): void {
  if (how === 'dead') {
    if (node.disk.synced?.membership) world.disksLost += 1
    return loseDisk(world, node)
  }
  if (how === 'good') repairDisk(node.disk, world.timeline)
  else node.disk.how = how
  noteWell(world, node)
}

/** A node that was declared dead is switched on only when a running node knows the latest epoch. */
export function powerOnLast(world: World, node: SimNode): void {
  const epoch = (world.observer.latest ?? world.genesis).epoch
  const others = world.nodes.filter((other) => !other.isDeclaredDead)
  const holds = (durable: Durable | undefined): boolean =>
    durable?.membership?.epoch === epoch || durable?.accepted?.membership.epoch === epoch
  const isKnown = others.some(({ disk }) => holds(disk.synced))
  const isUp = others.some(({ state }) => holds(state?.durable))
  if (isKnown && !isUp) return world.timeline.in(500, () => powerOnLast(world, node))
  node.isDeclaredDead = false
  powerOn(world, node)
}

export function powerOn(world: World, node: SimNode): void {
  if (node.isPowered || node.isDeclaredDead) return
  node.isPowered = true
  resetNode(world, node, 'power')
}
