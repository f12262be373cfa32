/** Runs the shipped exit of an agent, with or without its host. */
import { type ExitContext, exitInOrder, SHUTDOWN_TIMEOUTS } from '../../../app/agent/lifecycle.ts'
import { defaultTimings } from '../../../consensus/protocol/timings.ts'
import type { SimNode, World } from '../world/world.ts'
import { recordExit } from './absence.ts'
import { ignore, processOf, simulatedLog } from './adapters.ts'
import { datastoreOn } from './datastore.ts'
import { deliver } from './delivery.ts'
import { crashAgent } from './life.ts'
import { whenAwake } from './process.ts'
import { kill } from './workloads.ts'

/** After an orderly exit, the agent stays away this many times longer. */
export const AWAY_FACTOR = 8
const HOST_GRACE_MS = 30_000

/** The time that a shutdown may take shrinks with the timings. */
const scaleOf = ({ options }: World): number => options.timings.permitMs / defaultTimings.permitMs

/** The workloads keep running. An agent that has not exited within `backMs` is killed. */
export function leave(world: World, node: SimNode, backMs: number): void {
  terminate(world, node, { isWithHost: false, graceMs: backMs }, (isInOrder) => {
    // The repair restarts absent agents, but misses one that was still stalled in its exit.
    const awayMs = Math.min(backMs * AWAY_FACTOR, world.isRepaired ? world.options.timings.restartMs : Infinity)
    crashAgent(world, node, isInOrder ? awayMs : 100)
    if (isInOrder) node.hasConsented = true
    if (isInOrder) recordExit(world, node)
  })
}

/** The node kills and consents. It powers off when it is fenced or its time runs out. */
export function shutDown(world: World, node: SimNode, powerOff: () => void): void {
  terminate(world, node, { isWithHost: true, graceMs: scaleOf(world) * HOST_GRACE_MS }, powerOff)
}

/** A kubelet that shuts its node down gracefully, and starts nothing any more. The host goes off even if its agent has crashed. */
export function endPods(world: World, node: SimNode, powerOff: () => void): void {
  const { boot } = node
  node.isShuttingDown = true
  world.timeline.in(scaleOf(world) * HOST_GRACE_MS + 1, () => (node.boot === boot ? powerOff() : undefined))
  for (const copy of world.copies.slice()) if (copy.node === node.index) kill(world, copy, 'the host shuts down')
}

interface Termination {
  readonly isWithHost: boolean
  readonly graceMs: number
}

/** SIGTERM, and SIGKILL after the grace period. */
function terminate(world: World, node: SimNode, { isWithHost, graceMs }: Termination, end: (isInOrder: boolean) => void): void {
  const { state, storage, agent } = node
  if (!state || !storage || !agent) return
  const process = processOf(world, node)
  const { nowMs, sleep, isAlive } = process
  const wasRepaired = world.isRepaired
  const scale = scaleOf(world)
  const { totalMs, returnMs, fenceMs } = SHUTDOWN_TIMEOUTS
  const shutdown = { restartGuests: () => Promise.resolve(), untilVolumesReleased: () => Promise.resolve(true) }
  const context: ExitContext = {
    state: () => state,
    feed: (input) => {
      node.wellSinceMs = Infinity
      node.announcedExitAtMs = world.timeline.nowMs
      // The repair restarts the agents that are leaving, but misses one that still waited to begin.
      if (world.isRepaired && !wasRepaired) crashAgent(world, node, 100)
      else world.feed(node, input)
    },
    shutdownTimeouts: { totalMs: scale * totalMs, returnMs: scale * returnMs, fenceMs: scale * fenceMs },
    send: (to, message) => (isAlive() ? deliver(world, node, to, message) : undefined),
    nowMs,
    sleep,
    guard: agent.guard,
    storage: storage.runtime,
    datastore: datastoreOn(world, node),
    handOverKeys: ignore,
    log: simulatedLog(process),
  }
  whenAwake(world, node, () => {
    world.timeline.awaitPromises()
    void exitInOrder(context, isWithHost ? shutdown : undefined).then((isLeft) => (isAlive() ? end(isLeft) : undefined))
  })
  world.timeline.in(graceMs, () => (isAlive() ? end(false) : undefined))
}
