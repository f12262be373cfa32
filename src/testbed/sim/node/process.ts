/** The simulated agent's process. While it is stalled, its inputs wait in a backlog. */
import { readClock } from '../world/clock.ts'
import type { SimNode, World } from '../world/world.ts'

const BACKLOG_LIMIT = 2_000

/** A starved process runs this long before its watchdog would fire. */
const BRINK_MS = 2

/** The share by which the delay of a timer varies. */
const JITTER = 0.03

export const jittered = ({ storageRandom }: World, ms: number): number => ms * (1 + storageRandom.between(-JITTER, JITTER))

export const localMs = (world: World, node: SimNode): number => readClock(node.clock, world.timeline.nowMs)

/** Runs `act` now, or in order once the process runs again. */
export function whenAwake(world: World, node: SimNode, act: () => void, isFirst = false): void {
  if (node.stoppedUntilMs <= world.timeline.nowMs && node.backlog.length === 0) return act()
  if (node.backlog.length >= BACKLOG_LIMIT) return
  // Due timers may overtake inputs, but not interrupted work.
  if (isFirst) node.backlog.splice(node.hasRest ? 1 : 0, 0, act)
  else node.backlog.push(act)
}

/** Stopped until its watchdog is about to fire; without one, for a second. */
export function stopToBrink(world: World, node: SimNode): void {
  const leftMs = node.watchdogFiresAtMs - world.timeline.nowMs - BRINK_MS
  stopAgent(world, node, leftMs === Infinity ? 1_000 : Math.max(leftMs, 2 * BRINK_MS))
}

/** Records since when the node's power, agent, disk and timers have been healthy. */
export function noteWell(world: World, node: SimNode): void {
  const { nowMs } = world.timeline
  const isWell =
    !world.twins.has(node.name) &&
    node.isPowered &&
    node.state !== undefined &&
    !node.state.process.isLeaving &&
    node.stoppedUntilMs <= nowMs &&
    node.disk.how === 'good'
  if (!isWell) node.wellSinceMs = Infinity
  // An agent may start on a host that still loses its packets.
  else if (node.wellSinceMs === Infinity) node.wellSinceMs = Math.max(nowMs, node.deafUntilMs)
}

export const isDeaf = (world: World, node: SimNode): boolean => node.deafUntilMs > world.timeline.nowMs

export function stopAgent(world: World, node: SimNode, forMs: number): void {
  if (!node.state) return
  const untilMs = world.timeline.nowMs + forMs
  if (untilMs <= node.stoppedUntilMs) return
  node.stoppedUntilMs = untilMs
  node.wellSinceMs = Infinity
  const { life } = node
  world.timeline.at(untilMs, () => {
    if (node.life !== life || node.stoppedUntilMs > world.timeline.nowMs) return
    noteWell(world, node)
    drain(world, node)
  })
}

function drain(world: World, node: SimNode): void {
  const { backlog, life } = node
  node.backlog = []
  for (let i = 0; i < backlog.length; i++) {
    if (node.life !== life) return
    if (node.stoppedUntilMs > world.timeline.nowMs) {
      node.backlog = [...node.backlog, ...backlog.slice(i)]
      return
    }
    backlog[i]?.()
    if (node.nextStallMs > 0) {
      const stallMs = node.nextStallMs
      node.nextStallMs = 0
      stopAgent(world, node, stallMs)
    } else if (node.isStarving) {
      node.starveLeft -= 1
      node.isStarving = node.starveLeft > 0
      stopToBrink(world, node)
    }
  }
}
