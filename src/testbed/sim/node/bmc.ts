/** Simulated BMCs, which answer late and execute orders later still. */
import { memberOf } from '../../../consensus/protocol/membership.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import type { Effect } from '../../../consensus/protocol/state.ts'
import { checkSwitchedOff } from '../observer/kills.ts'
import type { SimNode, World } from '../world/world.ts'
import { localMs } from './process.ts'

type BmcWorld = NonNullable<World['options']['bmcs']>

const READ_EVERY_MS = 1_000

/** Unlike the shipped agent, every agent polls every BMC, so that more stale answers are in flight at a fence. */
export function startBmcs(world: World): void {
  const { bmcs } = world.options
  if (!bmcs) return
  const readAll = (): void => {
    for (const node of world.nodes) for (const other of world.nodes) if (other !== node && node.state) readPower(world, bmcs, node, other)
    world.timeline.in(READ_EVERY_MS, readAll)
  }
  readAll()
}

/** `read` looks at the BMC halfway between the question and its answer. */
function askBmc<Answer>(world: World, { answerMs }: BmcWorld, node: SimNode, read: () => Answer, take: (answer: Answer) => void): void {
  const { timeline, random } = world
  const { life } = node
  const halfMs = random.between(...answerMs) / 2
  timeline.in(halfMs, () => {
    const answer = read()
    timeline.in(halfMs, () => {
      if (node.life === life) take(answer)
    })
  })
}

function readPower(world: World, bmcs: BmcWorld, node: SimNode, other: SimNode): void {
  const sentAtMs = localMs(world, node)
  const read = (): boolean => !other.isPowered
  askBmc(world, bmcs, node, read, (isOff) => world.feed(node, { kind: 'power-seen', node: other.name, isOff, isOn: !isOff, sentAtMs }))
}

export function switchOff(world: World, node: SimNode, { node: name, number }: Extract<Effect, { kind: 'switch-off' }>): void {
  const { timeline, random, powerOrders, nodeByName, options } = world
  const target = nodeByName.get(name)
  if (!target || !options.bmcs || !node.state) return
  const end = (): void => world.feed(node, { kind: 'power-ordered', node: name, number })
  // Check again just before sending.
  const { membership } = node.state.durable
  if (!hasPermit(node.state, localMs(world, node)) || (membership && memberOf(membership, name)?.standing) !== 'fenced') return end()
  world.count('orders to switch off')
  const { life } = node
  const { executeMs, backMs } = options.bmcs
  powerOrders.set(target.index, (powerOrders.get(target.index) ?? 0) + 1)
  timeline.in(random.between(...executeMs), () => {
    powerOrders.set(target.index, (powerOrders.get(target.index) ?? 0) - 1)
    if (target.isPowered) powerCycle(world, target, random.between(...backMs))
    if (node.life === life) end()
  })
}

function powerCycle(world: World, node: SimNode, backMs: number): void {
  world.note(`the BMC of ${node.name} switches it off`)
  checkSwitchedOff(world, node)
  node.isPowered = false
  world.reset(node, 'power')
  const { boot } = node
  world.timeline.in(backMs, () => {
    if (node.boot !== boot || node.isPowered || node.isDeclaredDead) return
    node.isPowered = true
    world.reset(node, 'power')
  })
}

export function lookForOrders(world: World, node: SimNode, name: SimNode['name']): void {
  const target = world.nodeByName.get(name)
  const { bmcs } = world.options
  if (!target || !bmcs) return
  const sentAtMs = localMs(world, node)
  const read = (): boolean => (world.powerOrders.get(target.index) ?? 0) === 0
  askBmc(world, bmcs, node, read, (isClear) => {
    if (isClear) world.feed(node, { kind: 'power-clear', node: name, sentAtMs })
  })
}
