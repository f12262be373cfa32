/** Executes the effects of a step. */
import type { Effect } from '../../../consensus/protocol/state.ts'
import { noteRemembered } from '../observer/epochs.ts'
import { checkPause } from '../observer/outage.ts'
import { isAllBound } from '../world/copies.ts'
import { writeDisk } from '../world/disk.ts'
import { placementSeenBy } from '../world/links.ts'
import type { SimNode, World } from '../world/world.ts'
import { lookForOrders, switchOff } from './bmc.ts'
import { containNode } from './containment.ts'
import { datastoreOn } from './datastore.ts'
import { askWitness, deliver } from './delivery.ts'
import { announce } from './moments.ts'

/** One effect after the other; the agent may die or be stopped between any two. */
export function execute(world: World, node: SimNode, effects: readonly Effect[], from: number): void {
  const { life } = node
  for (let i = from; i < effects.length; i++) {
    const effect = effects[i]
    if (!effect) continue
    if (world.moments.size > 0) announce(world, node, effect)
    if (node.life !== life) return
    if (node.stoppedUntilMs > world.timeline.nowMs) {
      const rest = i
      // The remaining effects precede any input that arrived meanwhile, because the agent is single-threaded.
      node.hasRest = true
      node.backlog.unshift(() => {
        node.hasRest = false
        if (node.life === life) execute(world, node, effects, rest)
      })
      return
    }
    executeOne(world, node, effect)
    if (node.life !== life) return
  }
}

function persist(world: World, node: SimNode, { durable, version }: Extract<Effect, { kind: 'persist' }>): void {
  const { life } = node
  const done = (isWritten: boolean): void => {
    if (node.life !== life || !node.isPowered) return
    if (!isWritten) return world.feed(node, { kind: 'persist-failed', reason: 'no space left on device' })
    node.disk.synced = durable
    if (durable.membership) noteRemembered(world, durable.membership)
    world.strike('persisted', node)
    if (node.life === life) world.feed(node, { kind: 'persisted', version })
  }
  writeDisk(node.disk, { durable, done }, world.timeline, world.random)
}

function executeOne(world: World, node: SimNode, effect: Effect): void {
  const { life } = node
  switch (effect.kind) {
    case 'persist':
      return persist(world, node, effect)
    case 'send':
      return deliver(world, node, effect.to, effect.message)
    case 'witness':
      return askWitness(world, node, effect.request)
    case 'contain':
      if (effect.level === 'pause' && node.guard === 'none') checkPause(world, node)
      return containNode(world, node, effect.level)
    case 'check-bound': {
      const { lastFence } = effect
      world.timeline.in(world.random.between(1, 30), () => {
        const placement = placementSeenBy(world, node)
        if (node.life === life && placement && isAllBound(world, node, placement)) world.feed(node, { kind: 'bound', lastFence })
      })
      return
    }
    case 'reboot':
      world.note(`${node.name} reboots: ${effect.reason}`)
      world.count('reboots')
      return world.reset(node, 'agent')
    case 'switch-off':
      return switchOff(world, node, effect)
    case 'look-power':
      return lookForOrders(world, node, effect.node)
    case 'learned':
      datastoreOn(world, node)?.onLearned(effect.membership)
      return node.storage?.runtime.onLearned(effect.membership, effect.before)
    case 'note':
      world.count(`note ${effect.code}`)
      if (world.log) world.note(`${node.name} ${effect.code}: ${effect.text}`)
  }
}
