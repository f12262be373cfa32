/** Pets the watchdog by the shipped mayPetUntilMs(), while an adversary starves the process. */
import { mayPetUntilMs, mayRunUntilMs } from '../../../protocol/running.ts'
import type { SimNode, World } from '../world/world.ts'
import { instanceSecuredUntilMs } from './datastore.ts'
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
  const nowMs = localMs(world, node)
  node.isPetDue = mayPetUntilMs(node.state, nowMs, instanceSecuredUntilMs(world, node)) <= nowMs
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
    // Like the shipped agent, state the watchdog at its first pet, unless a stall has outlasted the right to pet.
    const atMs = localMs(world, node)
    node.isWatchdogUnstated =
      isNew && node.state !== undefined && mayPetUntilMs(node.state, atMs, instanceSecuredUntilMs(world, node)) <= atMs
    if (isNew && !node.isWatchdogUnstated) world.feed(node, { kind: 'watchdog', timeoutMs: watchdogMs })
  })
}
