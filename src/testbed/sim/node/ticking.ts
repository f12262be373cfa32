/** The timers of a virtual agent: its ticks, and its pets of the watchdog. */
import { isMovable, memberOf } from '../../../consensus/protocol/membership.ts'
import { hasPermit, mayRunUntilMs } from '../../../consensus/protocol/running.ts'
import { stalledBy } from '../../../domain/drbd/replicas/brake.ts'
import { checkProofs } from '../observer/invariants.ts'
import { lookUpAddresses } from '../world/addresses.ts'
import { reachesApi } from '../world/links.ts'
import type { SimNode, World } from '../world/world.ts'
import { readAbsentPeers } from './absence.ts'
import { containNode } from './containment.ts'
import { datastoreOn, mayVoteOn } from './datastore.ts'
import { executeFences } from './failover.ts'
import { pet, petEveryMs } from './petting.ts'
import { localMs, whenAwake } from './process.ts'
import { storageFacts } from './replicas.ts'
import { letReturn } from './returning.ts'

const STORAGE_READ_MS = 500
/** The share by which the time between two firings of a timer varies. */
const JITTER = 0.03

export function startTimers(world: World, node: SimNode): void {
  const { tickMs, watchdogMs } = world.options
  const { life } = node
  const tickFirstInMs = world.random.between(0, tickMs)
  whenDue(
    world,
    node,
    tickFirstInMs,
    () => tickMs / node.clock.rate,
    tickOf(world, node),
    () => false,
  )
  const petFirstInMs = world.random.between(0, tickMs)
  if (watchdogMs === undefined) return
  const petNow = (): void => pet(world, node, life, watchdogMs)
  whenDue(
    world,
    node,
    petFirstInMs,
    () => petEveryMs(world, watchdogMs),
    petNow,
    () => node.isStarving,
  )
}

/** Repeats `act` while this process lives. After a stall, each timer fires once. */
function whenDue(world: World, node: SimNode, firstInMs: number, everyMs: () => number, act: () => void, isFirst: () => boolean): void {
  const { life } = node
  let isWaiting = false
  const actNow = (): void => {
    isWaiting = false
    act()
  }
  const next = (): void => {
    if (node.life !== life) return
    if (!isWaiting) {
      isWaiting = true
      whenAwake(world, node, actNow, isFirst())
    }
    world.timeline.in(everyMs() * (1 + world.storageRandom.between(-JITTER, JITTER)), next)
  }
  world.timeline.in(firstInMs, next)
}

/** What the agent does at each of its ticks. */
function tickOf(world: World, node: SimNode): () => void {
  const { timeline, options } = world
  const { life } = node
  let storageReadAtMs = -Infinity
  return () => {
    if (node.life !== life || !node.state || !node.storage) return
    const { storage } = node
    if (timeline.nowMs - storageReadAtMs >= STORAGE_READ_MS) {
      storageReadAtMs = timeline.nowMs
      const stalling = stalledBy(node.state, () => storageFacts(node), localMs(world, node))
      lookUpAddresses(world, node)
      followLabel(world, node)
      readAbsentPeers(world, node)
      world.feed(node, { kind: 'api', isReachable: reachesApi(world, node) })
      const { evidence } = storage
      world.feed(node, {
        kind: 'storage',
        ...evidence,
        stalledBy: stalling,
        isInSync: evidence.isInSync && mayVoteOn(world, node, node.state),
      })
    }
    if (node.hasDropped) {
      node.hasDropped = false
      world.feed(node, { kind: 'dropped' })
    }
    world.feed(node, { kind: 'tick' })
    if (node.life !== life) return
    checkProofs(world, node)
    warnOfPermit(world, node)
    storage.tend()
    datastoreOn(world, node)?.review()
    if (node.life === life) executeFences(world, node)
    if (node.life === life) letReturn(world, node)
    if (
      node.life === life &&
      node.isReleaseDue &&
      node.state.process.containment.target === 'none' &&
      hasPermit(node.state, localMs(world, node))
    )
      containNode(world, node, 'none')
    if (node.life === life && node.isPetDue) pet(world, node, life, options.watchdogMs ?? 0)
  }
}

/** As the shipped agent (src/app/agent/state/membership-source.ts). */
function followLabel(world: World, node: SimNode): void {
  const { self, durable } = node.state ?? {}
  if (self === undefined || self.room === node.room || !durable?.membership || !reachesApi(world, node)) return
  const member = memberOf(durable.membership, node.name)
  if (member && isMovable(member)) world.feed(node, { kind: 'room', room: node.room })
}

function warnOfPermit(world: World, node: SimNode): void {
  if (!world.moments.has('permit-ending') || !node.state || world.timeline.nowMs < node.permitWarnedMs) return
  const leftMs = mayRunUntilMs(node.state) - localMs(world, node)
  if (leftMs <= 0 || leftMs > 600) return
  node.permitWarnedMs = world.timeline.nowMs + 3_000
  world.strike('permit-ending', node)
}
