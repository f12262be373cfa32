/** Simulated datastore instances: clients write, the standby follows, and operators follow the agents' advice. */
import { memberOf } from '../../../consensus/protocol/membership.ts'
import { giveUpWrites, noteAcknowledged } from '../observer/datastore.ts'
import { append, isWaiting, makeAnew, otherInstance, type SimDatastore, type SimInstance } from '../world/datastore.ts'
import { isFollowed, isInstanceUp } from '../world/links.ts'
import type { World } from '../world/world.ts'
import { datastoreOn } from './datastore.ts'

const TURN_MS = 250
/** The share of clients that time out. Their write stays in the log, unacknowledged. */
const CANCELLED = 0.1
/** The chance per turn that an operator acts. */
const SEEN_TO = { duringFaults: 0.02, afterwards: 0.5 } as const

export function startDatastore(world: World): void {
  const { datastore, timeline } = world
  if (!datastore) return
  const turn = (): void => {
    for (const instance of datastore.instances) {
      const isUp = isInstanceUp(world, instance)
      if (isUp && !instance.isStarted) start(world, datastore, instance)
      instance.isStarted = isUp
      if (!isUp) end(datastore, instance)
      else if (instance.role === 'primary' && !instance.isClosed) writeOnce(world, datastore, instance)
    }
    for (const instance of datastore.instances) replicate(world, datastore, instance)
    for (const instance of datastore.instances)
      if (world.random.chance(world.isRepaired ? SEEN_TO.afterwards : SEEN_TO.duringFaults)) seeTo(world, datastore, instance)
    timeline.in(TURN_MS, turn)
  }
  timeline.in(TURN_MS, turn)
}

/** As deploy/datastore/hold-datastore.sh: a primary that finds another one starts closed. */
function start(world: World, datastore: SimDatastore, instance: SimInstance): void {
  const other = otherInstance(datastore, instance)
  const isFound = other.role === 'primary' && isInstanceUp(world, other) && world.network.passes(instance.node, other.node, 0)
  if (instance.role === 'primary' && isFound) Object.assign(instance, { isClosed: true, isPaused: false })
}

/** A secured instance starts paused. */
function end({ mayGiveUpMs }: SimDatastore, instance: SimInstance): void {
  instance.waiting.clear()
  if (mayGiveUpMs > 0) {
    if (instance.role === 'primary' && !instance.isClosed) Object.assign(instance, { isClosed: true, isPaused: true })
  } else if (instance.isPaused) Object.assign(instance, { isClosed: false, isPaused: false })
}

function writeOnce(world: World, datastore: SimDatastore, instance: SimInstance): void {
  datastore.writes += 1
  datastore.writtenAtMs[datastore.writes] = world.timeline.nowMs
  append(instance, datastore.writes)
  if (!isWaiting(datastore, instance, world.timeline.nowMs)) noteAcknowledged(world, datastore, instance, datastore.writes)
  else if (!world.random.chance(CANCELLED)) instance.waiting.add(datastore.writes)
}

function replicate(world: World, datastore: SimDatastore, primary: SimInstance): void {
  const standby = otherInstance(datastore, primary)
  if (!isFollowed(world, primary, standby)) return
  const { log } = standby
  // A standby that is far behind catches up faster.
  const most = 7 + (primary.log.length - log.length) / 8
  for (const write of primary.log.slice(log.length, log.length + world.random.integer(0, Math.floor(most)))) append(standby, write)
  if (primary === datastore.current && log.length === primary.log.length)
    standby.api = { placement: [...world.api.placement], taints: [...world.api.taints], fences: new Map(world.api.fences) }
  for (const write of primary.waiting) {
    if (!standby.has.has(write)) continue
    primary.waiting.delete(write)
    noteAcknowledged(world, datastore, primary, write)
  }
}

/** Follows `roomfence status`: rebuilds an old instance, and approves a waiting one if the other node is off. */
function seeTo(world: World, datastore: SimDatastore, instance: SimInstance): void {
  const node = world.nodes[instance.node]
  const other = otherInstance(datastore, instance)
  const isOld = instance.isHeld || (instance.role === 'primary' && instance.isClosed && datastore.current !== instance)
  // Where both are closed, the one that took writes last is kept.
  const isSourceThere = isInstanceUp(world, other) && other.role === 'primary' && (!other.isClosed || datastore.current === other)
  if (isOld && isSourceThere && node?.isPowered && node.hasBooted && world.network.passes(instance.node, other.node, 0)) {
    makeAnew(instance, other)
    world.count('datastore made anew')
    world.note(`the datastore on ${node.name} is made anew`)
    return
  }
  const { step, facts } = instance.agent?.runtime.decision() ?? {}
  // Both were closed as old, and this one is kept: it is opened by hand (docs/protocol/datastore.md).
  const isCalledOld = instance.isClosed && step?.kind === 'wait'
  if (world.isRepaired && datastore.current === instance && isCalledOld && other.role === 'standby') instance.isClosed = false
  const lost = facts && memberOf(facts.membership, facts.other)
  if (!node || step?.kind !== 'wait' || world.nodes[other.node]?.isPowered === true || facts?.stored.approvedFence === lost?.lastFence)
    return
  if (datastoreOn(world, node)?.useDatastore('operator').isAccepted !== true) return
  other.isHeld = true
  giveUpWrites(datastore, instance)
  world.count('datastore approved')
  world.note(`an operator goes on with the datastore on ${node.name}`)
}
