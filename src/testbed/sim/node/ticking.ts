/** The timers of a virtual agent: its ticks, and its pets of the watchdog. */
import { REVIEW_MS } from '../../../app/agent/agent.ts'
import { isMovable, memberOf } from '../../../consensus/protocol/membership.ts'
import { mayRunUntilMs } from '../../../consensus/protocol/running.ts'
import { checkProofs } from '../observer/invariants.ts'
import { lookUpAddresses } from '../world/addresses.ts'
import { reachesApi } from '../world/links.ts'
import type { SimNode, World } from '../world/world.ts'
import { readAbsentPeers } from './absence.ts'
import { datastoreOn } from './datastore.ts'
import type { SimulatedClient } from './kube-client.ts'
import { pet, petEveryMs } from './petting.ts'
import { localMs, whenAwake } from './process.ts'

const PROBE_MS = 500
/** The share by which the time between two firings of a timer varies. */
const JITTER = 0.03

export function startTimers(world: World, node: SimNode, client: SimulatedClient): void {
  const { tickMs, watchdogMs } = world.options
  const { life } = node
  const tickFirstInMs = world.random.between(0, tickMs)
  whenDue(
    world,
    node,
    tickFirstInMs,
    () => tickMs / node.clock.rate,
    tickOf(world, node, client),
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

/** What happens at each tick of the agent. */
function tickOf(world: World, node: SimNode, client: SimulatedClient): () => void {
  const { timeline, options } = world
  const { life } = node
  let probedAtMs = -Infinity
  let reviewedAtMs = -Infinity
  let rollbacks = world.api.rollbacks
  return () => {
    const { agent, storage } = node
    if (node.life !== life || !agent || !storage) return
    if (timeline.nowMs - probedAtMs >= PROBE_MS) {
      probedAtMs = timeline.nowMs
      lookUpAddresses(world, node)
      followLabel(world, node)
      readAbsentPeers(world, node)
      // An API server restarts when its datastore is restored, so one probe fails.
      world.feed(node, { kind: 'api', isReachable: reachesApi(world, node) && rollbacks === world.api.rollbacks })
      rollbacks = world.api.rollbacks
      storage.repeatEvidence()
    }
    if (node.hasDropped) {
      node.hasDropped = false
      world.feed(node, { kind: 'dropped' })
    }
    agent.tick()
    if (node.life !== life) return
    checkProofs(world, node)
    warnOfPermit(world, node)
    storage.tend()
    datastoreOn(world, node)?.review()
    const isRunning = (): boolean => node.life === life && node.stoppedUntilMs <= timeline.nowMs
    if (isRunning()) client.updateWatches()
    if (isRunning() && timeline.nowMs - reviewedAtMs >= REVIEW_MS - options.tickMs / 2) {
      reviewedAtMs = timeline.nowMs
      timeline.awaitPromises()
      agent.review()
    }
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
