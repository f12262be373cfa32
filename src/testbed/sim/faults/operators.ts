/** Operator requests: un-fence, suspension, maintenance and confirm-dead. */
import { FORCED_STEP } from '../../../consensus/protocol/forced.ts'
import { memberOf } from '../../../consensus/protocol/membership.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import { fenceId, UNFENCE_ANNOTATION } from '../../../domain/failover/fence/names.ts'
import { localMs } from '../node/process.ts'
import { durableOf } from '../observer/lost.ts'
import type { FaultOf } from '../schedule/schedule.ts'
import { noteNodeWritten } from '../world/api.ts'
import { isLive } from '../world/copies.ts'
import { isApiServing } from '../world/links.ts'
import type { SimNode, World } from '../world/world.ts'
import { targetNodes } from './targets.ts'

const UNFENCE_RETRY_MS = 2_000

/** @param at the node on which a strike was triggered */
export function actAsOperator(
  world: World,
  fault: FaultOf<'unfence' | 'suspension' | 'raise-format' | 'maintenance' | 'confirm-dead' | 'type-confirm-dead'>,
  at: SimNode | undefined,
): void {
  switch (fault.kind) {
    case 'unfence':
      if (fault.isChecked === true) return requestUnfence(world, targetNodes(world, fault.target, at))
      // The request is an annotation, so it needs the API server.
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

/** Annotates the Nodes, as `roomfence unfence` does. It retries until the API server answers. */
function requestUnfence(world: World, nodes: readonly SimNode[]): void {
  const { api, observer, genesis, timeline } = world
  if (!isApiServing(world)) return timeline.in(UNFENCE_RETRY_MS, () => requestUnfence(world, nodes))
  for (const { name, index } of nodes) {
    const member = memberOf(observer.latest ?? genesis, name)
    if (member?.standing !== 'fenced' || member.isInMaintenance) continue
    const request = `${fenceId(member.lastFence)},operator`
    if (api.annotations.get(index)?.[UNFENCE_ANNOTATION] === request) continue
    api.annotations.set(index, { ...api.annotations.get(index), [UNFENCE_ANNOTATION]: request })
    noteNodeWritten(world, index)
  }
}

function typeConfirmation(world: World, named: readonly SimNode[], at: readonly SimNode[]): void {
  for (const { name, isPowered } of named) if (isPowered) world.observer.wronglyConfirmed.add(name)
  for (const node of at) world.feed(node, { kind: 'confirm-dead', nodes: named.map(({ name }) => name), by: 'operator', isRecovery: true })
}

/** The operator ends a moved node's maintenance only when the membership shows its new room. */
const isAtItsPlace = ({ observer, genesis }: World, { name, room }: SimNode): boolean =>
  memberOf(observer.latest ?? genesis, name)?.room === room

/** The number of forced epochs that this node knows. */
const forcedTimes = (node: SimNode): number => Math.floor((durableOf(node)?.membership?.epoch ?? 0) / FORCED_STEP)

/**
 * The operator's timing may be bad, but the confirmation is true: the nodes are off and have fenced nobody. They stay off until the rooms
 * are connected.
 */
function confirmDead(world: World, target: string, at: SimNode | undefined): void {
  const dead = targetNodes(world, target, at).filter(
    (node) => !node.isPowered && !world.copies.some((copy) => copy.node === node.index && (isLive(copy) || copy.state === 'draining')),
  )
  if (dead.length === 0) return
  const names = new Set(dead.map(({ name }) => name))
  // A node that alone knows a forced epoch has taken over.
  const others = world.nodes.filter((node) => !dead.includes(node))
  if (Math.max(...dead.map(forcedTimes)) > Math.max(0, ...others.map(forcedTimes))) return
  const { members } = world.observer.latest ?? world.genesis
  const permitted = others.filter((node) => node.state && hasPermit(node.state, localMs(world, node)))
  // If votes are missing, no other node may be fenced, because the dead nodes may have un-fenced it.
  const isOthersFenced = members.some(({ node, standing }) => standing === 'fenced' && !names.has(node))
  if (members.some(({ node, standing }) => standing !== 'fenced' && names.has(node))) {
    if (isOthersFenced && permitted.length === 0) return
    for (const node of dead) node.isDeclaredDead = true
  }
  const isForcing = dead.some((node) => node.isDeclaredDead)
  world.count('operator confirmations')
  for (const node of !isForcing ? world.nodes : isOthersFenced ? permitted : sideOf(world, dead)) {
    const known = node.state?.durable.membership
    // A confirmation names its fence. An agent that does not know the fence ignores it.
    const nodes = dead.filter(({ name }) => isForcing || (known && memberOf(known, name)?.standing === 'fenced')).map(({ name }) => name)
    if (nodes.length === 0) continue
    if (isForcing) node.isInformed = true
    world.feed(node, { kind: 'confirm-dead', nodes, by: 'operator' })
  }
}

/** A forcing confirmation goes to one connected, up-to-date group, and always the same one. Otherwise both sides of a cut would continue. */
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
