/** An orderly exit of the agent, with or without its host. It follows src/agent/agent.ts and leave-with-host.ts. */
import { hasConsented } from '../../../protocol/consent.ts'
import { isOut, mayCloseWatchdog } from '../../../protocol/running.ts'
import { awaitedReturns, isFenceExpected, RETURN_WITHIN_MS, SHUTDOWN_WITHIN_MS } from '../../../protocol/shutdown.ts'
import { statementOf } from '../../../protocol/step.ts'
import { defaultTimings } from '../../../protocol/timings.ts'
import { isLive } from '../world/copies.ts'
import type { SimNode, World } from '../world/world.ts'
import { deliver } from './delivery.ts'
import { crashAgent } from './life.ts'
import { localMs } from './process.ts'
import { kill } from './workloads.ts'
import { recordExit } from './absence.ts'

const ASK_EVERY_MS = 50

/** After an orderly exit, the agent stays away this many times longer. */
export const AWAY_FACTOR = 8

/** The workloads keep running. The watchdog stays armed unless its withdrawal is acked within `backMs`. */
export function leave(world: World, node: SimNode, backMs: number): void {
  reportEmptiness(world, node)
  whenAllowed(world, node, { isHostStopping: false, withinMs: backMs, lastMs: -Infinity }, (isInOrder) => {
    // The repair restarts absent agents, but misses one that was still stalled in its exit.
    const awayMs = Math.min(backMs * AWAY_FACTOR, world.isRepaired ? world.options.timings.restartMs : Infinity)
    crashAgent(world, node, isInOrder ? awayMs : 100)
    if (isInOrder) node.hasConsented = true
    if (isInOrder) recordExit(world, node)
  })
}

/** The node kills and consents. It powers off when it is fenced or its time runs out. */
export function shutDown(world: World, node: SimNode, powerOff: () => void): void {
  const { timeline, options } = world
  const { life } = node
  const startMs = timeline.nowMs
  // The host's patience shrinks with the timings.
  const scale = options.timings.permitMs / defaultTimings.permitMs
  const lastMs = startMs + scale * SHUTDOWN_WITHIN_MS
  const begin = (): void => {
    if (node.life !== life) return
    const isWaiting = node.state !== undefined && awaitedReturns(node.state, localMs(world, node)).length > 0
    if (isWaiting && timeline.nowMs < startMs + scale * RETURN_WITHIN_MS && !world.isRepaired) timeline.in(ASK_EVERY_MS, begin)
    else whenAllowed(world, node, { isHostStopping: true, withinMs: options.timings.permitMs * 2, lastMs }, powerOff)
  }
  begin()
}

/** What the guard finds in the kubelet's directory. It matters only when the agent exits. */
function reportEmptiness(world: World, node: SimNode): void {
  const { state, index } = node
  if (state?.epoch.own?.standing !== 'fenced') return
  const hasVm = world.api.placement.includes(index) || world.copies.some((copy) => copy.node === index && isLive(copy))
  const hasPod = [...(world.array?.volumes ?? []), ...(world.array?.mounts ?? [])].some((one) => one.node === index)
  world.feed(node, { kind: 'workloads', facts: { ...state.process.workloads, isEmpty: !hasVm && !hasPod } })
}

/** A kubelet that shuts its node down gracefully, and starts nothing any more. */
export function endPods(world: World, node: SimNode): void {
  node.isShuttingDown = true
  for (const copy of world.copies.slice()) if (copy.node === node.index) kill(world, copy, 'the host shuts down')
}

interface Ending {
  readonly isHostStopping: boolean
  readonly withinMs: number
  /** Until when it waits beyond that for a fence that it still expects. */
  readonly lastMs: number
}

function whenAllowed(world: World, node: SimNode, { isHostStopping, withinMs, lastMs }: Ending, end: (isInOrder: boolean) => void): void {
  world.feed(node, { kind: 'leaving', isHostStopping })
  const { life } = node
  const untilMs = world.timeline.nowMs + withinMs
  node.wellSinceMs = Infinity
  let volumes: 'held' | 'leaving' | 'left' = 'held'
  const ask = (): void => {
    const { state } = node
    if (node.life !== life || !state) return
    const isExpecting = world.timeline.nowMs < lastMs && !isOut(state) && isFenceExpected(state, localMs(world, node))
    const isLate = world.timeline.nowMs >= untilMs && !isExpecting
    const isAwake = node.stoppedUntilMs <= world.timeline.nowMs && !node.hasRest
    if (isHostStopping && isAwake && volumes === 'held' && (isOut(state) || hasConsented(state))) {
      volumes = 'leaving'
      world.timeline.awaitPromises()
      void node.storage?.runtime.leave(untilMs - world.timeline.nowMs).then(() => (volumes = 'left'))
    }
    // Wait for the fence, which may need this node's vote.
    const isDone = !isHostStopping || (isOut(state) && volumes === 'left') || isLate
    if (isAwake && mayCloseWatchdog(state) && isDone) {
      world.note(`${node.name} closes its watchdog and leaves`)
      world.count('watchdogs closed')
      node.watchdogPlan += 1
      node.watchdogFiresAtMs = Infinity
      node.hasOpenWatchdog = false
      const statement = statementOf(state, localMs(world, node))
      for (const { name } of world.nodes) if (name !== node.name) deliver(world, node, name, { kind: 'consent', statement })
      end(true)
    } else if (isLate) end(false)
    else world.timeline.in(isExpecting ? ASK_EVERY_MS : Math.min(ASK_EVERY_MS, untilMs - world.timeline.nowMs), ask)
  }
  world.timeline.in(Math.min(ASK_EVERY_MS, withinMs), ask)
}
