/** Pets the watchdog by the shipped rules, while an adversary starves the process. */
import { mayOpenWatchdog, mayPetNow, mayStateWatchdog, type WatchdogContext } from '../../../app/agent/lifecycle.ts'
import { mayRunUntilMs } from '../../../consensus/protocol/running.ts'
import type { SimNode, World } from '../world/world.ts'
import { datastoreOn } from './datastore.ts'
import { localMs, stopToBrink, whenAwake } from './process.ts'
import { petWatchdog } from './watchdog.ts'

const PETS_A_PERIOD = 5

export const petEveryMs = ({ options }: World, watchdogMs: number): number => watchdogMs / (options.petsAPeriod ?? PETS_A_PERIOD)

/** The agent may stall before it checks the permit, and between the check and the write. */
export function pet(world: World, node: SimNode, life: number, watchdogMs: number): void {
  if (node.life !== life || !node.state) return
  const { target, level } = node.state.process.containment
  if (node.starveLeft > 0 && !node.isStarving && target === 'pause' && level === 'none') {
    node.isStarving = true
    stopToBrink(world, node)
    return whenAwake(world, node, () => pet(world, node, life, watchdogMs))
  }
  const { state } = node
  const context: WatchdogContext = {
    state: () => state,
    nowMs: () => localMs(world, node),
    verifiedAtMs: () => datastoreOn(world, node)?.securedUntilMs() ?? Infinity,
  }
  node.isPetDue = !(node.hasOpenWatchdog ? mayPetNow(context) : mayOpenWatchdog(context))
  if (node.isPetDue) return
  // Compute the remaining permit only if a strike depends on it.
  const isWaitedFor = node.starveLeft > 0 || world.moments.has('petting') || world.moments.has('last-pet')
  const leftMs = isWaitedFor ? mayRunUntilMs(node.state) - localMs(world, node) : Infinity
  if (isWaitedFor) {
    world.strike('petting', node)
    if (leftMs > 0 && leftMs < petEveryMs(world, watchdogMs) + 100 && node.life === life) world.strike('last-pet', node)
  }
  if (node.starveLeft > 0 && !node.isStarving && leftMs > 0 && leftMs < petEveryMs(world, watchdogMs) * node.clock.rate) {
    world.note(`${node.name} is starved from its last pet on`)
    node.isStarving = true
    node.hasRest = true
    stopToBrink(world, node)
  }
  whenAwake(world, node, () => {
    node.hasRest = false
    if (node.life !== life) return
    const isNew = !node.hasOpenWatchdog || node.isWatchdogUnstated === true
    petWatchdog(world, node, watchdogMs)
    node.isWatchdogUnstated = isNew && !mayStateWatchdog(context)
    if (isNew && !node.isWatchdogUnstated) world.feed(node, { kind: 'watchdog', timeoutMs: watchdogMs })
  })
}
