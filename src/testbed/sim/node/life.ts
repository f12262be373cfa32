/** Starts and crashes of a simulated agent, resets of its node, and the loss of its disk. */
import { randomFrom } from '../schedule/random.ts'
import { bootId } from '../../../consensus/protocol/ids.ts'
import { memberOf } from '../../../consensus/protocol/membership.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import { start } from '../../../consensus/protocol/state.ts'
import { noteRemembered } from '../observer/epochs.ts'
import { checkReset } from '../observer/outage.ts'
import { addressesOf } from '../world/addresses.ts'
import { afterPowerLoss, afterProcessCrash, createDisk } from '../world/disk.ts'
import type { ResetCause, SimNode, World } from '../world/world.ts'
import { processOf } from './adapters.ts'
import { createAgent } from './agent.ts'
import { simulatedClient } from './kube-client.ts'
import { localMs, noteWell } from './process.ts'
import { startTicking } from './ticking.ts'
import { releaseWatchdog } from './watchdog.ts'
import { killCopiesAtReset } from './workloads.ts'

export function startAgent(world: World, node: SimNode): void {
  const { timeline, options } = world
  node.life += 1
  if (!node.hasBooted) node.bootedAtMs = localMs(world, node)
  node.hasBooted = true
  node.stoppedUntilMs = -Infinity
  node.backlog = []
  node.hasRest = false
  node.isStarving = false
  node.hasConsented = false
  node.heardOf.clear()
  node.introduced.clear()
  node.startedAtMs = timeline.nowMs
  const bootNow = bootId(`${node.name}-boot${node.boot}`)
  if (node.disk.synced?.membership) noteRemembered(world, node.disk.synced.membership)
  node.state = start({
    self: {
      node: node.name,
      room: (node.disk.synced?.membership && memberOf(node.disk.synced.membership, node.name)?.room) ?? node.room,
      incarnation: node.incarnation,
      bootId: bootNow,
      addresses: addressesOf(node),
    },
    formats: { least: 1, most: node.newestFormat },
    timings: node.timings,
    brakes: options.brakes,
    durable: node.disk.synced ?? undefined,
    nowMs: localMs(world, node),
    bootedAtMs: node.bootedAtMs,
    seed: world.random.integer(1, 1e9),
  })
  const client = simulatedClient(processOf(world, node))
  node.agent = createAgent(world, node, node.state, client)
  noteWell(world, node)
  if (timeline.nowMs > 0) world.note(`${node.name} agent starts (boot ${node.boot}, incarnation ${node.incarnation})`)
  // As `runAgent` does.
  const { target } = node.state.process.containment
  if (target !== 'none') node.agent.guard.contain(target)
  if (node.disk.synced === undefined && node.lives === 1 && world.isGenesisMade)
    world.feed(node, { kind: 'genesis', membership: world.genesis })
  startTicking(world, node, client)
}

export function crashAgent(world: World, node: SimNode, backMs: number): void {
  if (!node.state) return
  world.note(`${node.name} agent crashes`)
  releaseWatchdog(world, node)
  node.state = undefined
  node.agent = undefined
  node.backlog = []
  node.life += 1
  node.wellSinceMs = Infinity
  afterProcessCrash(node.disk, world.random)
  const { life, boot } = node
  // A suspended host starts no process.
  const asleepMs = world.array?.sleepingBoot.get(node.index) === boot ? node.deafUntilMs - world.timeline.nowMs : 0
  world.timeline.in(Math.max(backMs, asleepMs), () => {
    if (node.life === life && node.boot === boot && node.isPowered) startAgent(world, node)
  })
}

export function resetNode(world: World, node: SimNode, cause: ResetCause): void {
  checkReset(world, node, cause, node.state !== undefined && hasPermit(node.state, localMs(world, node)))
  killCopiesAtReset(world, node)
  node.state = undefined
  node.agent = undefined
  node.backlog = []
  node.life += 1
  node.boot += 1
  node.watchdogPlan += 1
  node.watchdogFiresAtMs = Infinity
  node.hasOpenWatchdog = false
  node.starveLeft = 0
  node.isStarving = false
  node.hasBooted = false
  node.isShuttingDown = false
  node.hasConsented = false
  node.guard = 'pause'
  node.isKillOrdered = false
  node.isHeld = true
  node.stuckUntilMs = -Infinity
  node.pausedUntilMs = -Infinity
  node.wellSinceMs = Infinity
  afterPowerLoss(node.disk)
  if (!node.isPowered) return
  const { boot } = node
  const [low, high] = world.options.rebootMs
  // A boot has a random sequence of its own. Otherwise any change of the agent would move it by seconds, past a scenario's expectations.
  const random = randomFrom(Math.imul(world.options.seed, 7_919) + 1_009 * node.index + boot)
  world.timeline.in(random.between(low, high), () => {
    if (node.isPowered && node.boot === boot && !node.state) startAgent(world, node)
  })
}

/** The node returns with an empty state directory, as a new incarnation. */
export function loseDisk(world: World, node: SimNode): void {
  world.note(`${node.name} loses its disk`)
  resetNode(world, node, 'disk lost')
  node.disk = createDisk()
  node.storage = undefined
  node.lives += 1
  node.incarnation = `${node.name}-${node.lives}` as SimNode['incarnation']
}
