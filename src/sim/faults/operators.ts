/** What operators ask for, also at a bad moment: un-fences, pauses of all fencing, maintenance, and confirmations that nodes are dead. */
import { memberOf } from '../../protocol/membership.ts'
import { hasPermit } from '../../protocol/running.ts'
import { localMs } from '../node/process.ts'
import { durableOf } from '../observer/lost.ts'
import type { FaultOf } from '../schedule/schedule.ts'
import { isLive } from '../world/copies.ts'
import { isApiServing } from '../world/links.ts'
import type { SimNode, World } from '../world/world.ts'
import { targetNodes } from './targets.ts'
import { FORCED_STEP } from '../../protocol/forced.ts'

/** @param at where the moment was, when an adversary strikes. */
export function actAsOperator(
  world: World,
  fault: FaultOf<'unfence' | 'suspension' | 'raise-format' | 'maintenance' | 'confirm-dead' | 'type-confirm-dead'>,
  at: SimNode | undefined,
): void {
  switch (fault.kind) {
    case 'unfence':
      // It is written on the Node, and checked there.
      if (world.datastore && !isApiServing(world) && world.timeline.nowMs <= world.schedule.untilMs) return
      for (const node of world.nodes)
        world.feed(node, { kind: 'unfence', nodes: targetNodes(world, fault.target, at).map(({ name }) => name), by: 'operator' })
      return
    case 'suspension':
      for (const node of fault.at === undefined ? world.nodes : targetNodes(world, fault.at, at))
        world.feed(node, {
          kind: 'suspend-fencing',
          isSuspended: fault.isSuspended,
          by: fault.at === undefined ? 'operator' : `operator at ${node.name}`,
        })
      return
    case 'raise-format':
      for (const node of world.nodes) world.feed(node, { kind: 'raise-format', by: 'operator' })
      return
    case 'maintenance':
      for (const node of world.nodes)
        world.feed(node, {
          kind: 'maintenance',
          nodes: targetNodes(world, fault.target, at)
            .filter((target) => fault.isOn || isAtItsPlace(world, target))
            .map(({ name }) => name),
          isOn: fault.isOn,
          by: 'operator',
        })
      return
    case 'confirm-dead':
      return confirmDead(world, fault.target, at)
    case 'type-confirm-dead':
      return typeConfirmation(world, targetNodes(world, fault.target, at), targetNodes(world, fault.at, at))
  }
}

function typeConfirmation(world: World, named: readonly SimNode[], at: readonly SimNode[]): void {
  if (named.some(({ isPowered }) => isPowered)) world.observer.isOperatorMistaken = true
  for (const node of at) world.feed(node, { kind: 'confirm-dead', nodes: named.map(({ name }) => name), by: 'operator', isRecovery: true })
}

/** Who moved a node looks where all see it, before the maintenance ends (docs/operations.md). */
const isAtItsPlace = ({ observer, genesis }: World, { name, room }: SimNode): boolean =>
  memberOf(observer.latest ?? genesis, name)?.room === room

/** How many forced epochs are in what this node knows. */
const forcedTimes = (node: SimNode): number => Math.floor((durableOf(node)?.membership?.epoch ?? 0) / FORCED_STEP)

/**
 * An operator presses it at a bad moment, but is not wrong: nothing runs on those nodes, they have no power, and they had fenced nobody. They
 * get no power again before the rooms see each other (docs/protocol/operator.md).
 */
function confirmDead(world: World, target: string, at: SimNode | undefined): void {
  const dead = targetNodes(world, target, at).filter(
    (node) => !node.isPowered && !world.copies.some((copy) => copy.node === node.index && (isLive(copy) || copy.state === 'draining')),
  )
  if (dead.length === 0) return
  const names = new Set(dead.map(({ name }) => name))
  // Who went on by a forced epoch that nobody else knows has taken over.
  const others = world.nodes.filter((node) => !dead.includes(node))
  if (Math.max(...dead.map(forcedTimes)) > Math.max(0, ...others.map(forcedTimes))) return
  const { members } = world.observer.latest ?? world.genesis
  const permitted = others.filter((node) => node.state && hasPermit(node.state, localMs(world, node)))
  // Where votes are missing nobody else may be fenced: the dead may have un-fenced it.
  const isOthersFenced = members.some(({ node, standing }) => standing === 'fenced' && !names.has(node))
  if (members.some(({ node, standing }) => standing !== 'fenced' && names.has(node))) {
    if (isOthersFenced && permitted.length === 0) return
    for (const node of dead) node.isDeclaredDead = true
  }
  const isForcing = dead.some((node) => node.isDeclaredDead)
  world.count('operator confirmations')
  for (const node of !isForcing ? world.nodes : isOthersFenced ? permitted : sideOf(world, dead)) {
    const known = node.state?.durable.membership
    // The confirmation of a fence names it: who knows of no such fence ignores it.
    const nodes = dead.filter(({ name }) => isForcing || (known && memberOf(known, name)?.standing === 'fenced')).map(({ name }) => name)
    if (nodes.length === 0) continue
    if (isForcing) node.isInformed = true
    world.feed(node, { kind: 'confirm-dead', nodes, by: 'operator' })
  }
}

/**
 * Who is given a confirmation that stands in for votes: those who hear one another, and later the same ones. Given on two sides of a cut, both would go on; and who does not know of an epoch that was forced already has been overtaken by it.
 */
function sideOf(world: World, dead: readonly SimNode[]): readonly SimNode[] {
  const latest = world.observer.latest ?? world.genesis
  const most = Math.max(...world.nodes.map(forcedTimes))
  const able = world.nodes.filter(
    (node) => node.state && !dead.includes(node) && memberOf(latest, node.name)?.standing !== 'fenced' && forcedTimes(node) === most,
  )
  const first = able.find(({ isInformed }) => isInformed) ?? able[0]
  const paths = Array.from({ length: world.options.paths }, (_, path) => path)
  const hears = (node: SimNode): boolean => paths.some((path) => world.network.passes(first?.index ?? -1, node.index, path))
  return able.filter((node) => node === first || hears(node))
}
