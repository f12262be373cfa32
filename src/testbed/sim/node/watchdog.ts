/** A simulated watchdog. The first pet arms it. */
import type { SimNode, World } from '../world/world.ts'

export function petWatchdog(world: World, node: SimNode, watchdogMs: number): void {
  node.hasOpenWatchdog = true
  if (world.options.array?.watchdogs?.[node.name] === 'dead') return
  armWatchdog(world, node, world.timeline.nowMs + watchdogMs / node.watchdogRate)
}

export function armWatchdog(world: World, node: SimNode, firesAtMs: number): void {
  const plan = ++node.watchdogPlan
  node.watchdogFiresAtMs = firesAtMs
  world.timeline.at(firesAtMs, () => {
    if (node.watchdogPlan !== plan || !node.isPowered) return
    world.note(`${node.name} watchdog fires`)
    world.count('watchdog resets')
    world.reset(node, 'watchdog')
  })
}
