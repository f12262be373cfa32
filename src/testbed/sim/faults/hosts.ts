/** Faults of a host that keep its kernel: a lost path to the array, a suspend, a soft reboot. */
import { shutDown } from '../node/leaving.ts'
import { crashAgent } from '../node/life.ts'
import { kill, setCopy } from '../node/workloads.ts'
import { runsRelease } from '../observer/array.ts'
import type { FaultOf } from '../schedule/schedule.ts'
import type { SimArray } from '../world/array.ts'
import type { SimNode, World } from '../world/world.ts'
import { changeNode } from './nodes.ts'

export function changeHost(world: World, node: SimNode, { how, forMs }: FaultOf<'host'>): void {
  const { array } = world
  if (!array) return
  if (how === 'lose-array') array.pathLostUntilMs[node.index] = world.timeline.nowMs + forMs
  else if (how === 'suspend') suspend(world, array, node, forMs)
  else
    shutDown(world, node, () => {
      for (const copy of world.copies.filter((one) => one.node === node.index)) kill(world, copy, 'soft reboot')
      for (const mount of array.mounts) if (mount.node === node.index) mount.isAlive = false
      // The boot guard runs again. The boot id, the page cache and an armed watchdog stay.
      node.guard = 'pause'
      crashAgent(world, node, forMs)
    })
}

/**
 * Clock and watchdog stand still. No agent can prevent the writes between the wake-up and its pause (docs/limits.md), so the VMs resume only
 * after the agent has had time to act.
 */
function suspend(world: World, array: SimArray, node: SimNode, forMs: number): void {
  const { timeline, options, schedule } = world
  const { boot, index } = node
  if (
    node.wellSinceMs === Infinity ||
    runsRelease(node) ||
    array.sleepingBoot.get(index) === boot ||
    timeline.nowMs + forMs >= schedule.untilMs
  )
    return
  const running = world.copies.filter((copy) => copy.node === index && copy.state === 'running')
  for (const copy of running) setCopy(world, copy, 'paused', 'suspend')
  array.sleepingBoot.set(index, boot)
  changeNode(world, node, { kind: 'stop', target: node.name, forMs, isGuest: true })
  world.feed(node, { kind: 'woke' })
  const resume = (): void => {
    if (node.boot !== boot) return
    if (timeline.nowMs - node.wellSinceMs < 2 * options.timings.killMs) return timeline.in(options.tickMs, resume)
    array.sleepingBoot.delete(index)
    if (node.guard === 'none') for (const copy of running) setCopy(world, copy, 'running', 'wake-up')
  }
  timeline.in(forMs, resume)
}
