/** The end of all faults: everything works again. */
import { isCopied } from '../../../consensus/protocol/contact.ts'
import { formatOf } from '../../../consensus/protocol/formats.ts'
import { crashAgent, loseDisk, startAgent } from '../node/life.ts'
import { noteWell, stopAgent } from '../node/process.ts'
import { endTwin } from '../node/twin.ts'
import { repairDisk } from '../world/disk.ts'
import type { SimNode, Twin, World } from '../world/world.ts'
import { powerOn, powerOnLast } from './nodes.ts'
import { repairStorage } from './storage.ts'

/** The copied incarnation is distrusted for good, so the node gets an empty state directory. */
function endCopied(world: World, { node, incarnation }: Pick<Twin, 'node' | 'incarnation'>): void {
  if (node.incarnation !== incarnation) return
  world.disksLost += 1
  loseDisk(world, node)
}

/** True even after the copy has ended: peers that detected it wait for a new incarnation. */
const isFoundOut = ({ nodes }: World, { name, incarnation }: SimNode): boolean =>
  nodes.some(({ state }) => state !== undefined && isCopied(state, name, incarnation))

export function repair(world: World): void {
  world.isRepaired = true
  world.network.heal()
  const { witness, api, timeline } = world
  witness.isUp = world.options.hasWitness
  witness.isSlow = false
  witness.saveMs = 0
  witness.goodSinceMs = timeline.nowMs
  api.isUp = true
  api.isSlow = false
  api.refusesDeletesUntilMs = -Infinity
  api.watchesHangUntilMs = -Infinity
  for (const twin of world.twins.values()) {
    endTwin(world, twin)
    endCopied(world, twin)
  }
  for (const node of world.nodes) if (isFoundOut(world, node)) endCopied(world, { node, incarnation: node.incarnation })
  // Include accepted values: an older version can neither finish them nor rule them out.
  const begun = [witness.register.accepted, ...world.nodes.map(({ disk }) => disk.synced?.accepted)]
  const newestFormat = Math.max(
    formatOf(world.observer.latest ?? world.genesis),
    ...begun.map((one) => (one ? formatOf(one.membership) : 1)),
    ...world.nodes.map((node) => node.newestFormat),
  )
  repairStorage(world)
  for (const node of world.nodes) {
    node.stuckUntilMs = Math.min(node.stuckUntilMs, timeline.nowMs)
    node.nextStallMs = 0
    node.starveLeft = 0
    node.isStarving = false
    node.deafUntilMs = -Infinity
    node.overrunUntilMs = -Infinity
    repairDisk(node.disk, timeline)
    noteWell(world, node)
    // Upgrade the nodes that are behind.
    const isEarlier = node.newestFormat < newestFormat
    node.newestFormat = newestFormat
    if (isEarlier) crashAgent(world, node, 100)
    // It ends its shutdown, and is switched on again.
    if (node.isShuttingDown) node.isPowered = false
    if (node.isDeclaredDead) powerOnLast(world, node)
    else powerOn(world, node)
    if (node.hasConsented) startAgent(world, node)
    if (node.state?.process.isLeaving === true) crashAgent(world, node, 100)
    if (node.stoppedUntilMs > timeline.nowMs) {
      node.stoppedUntilMs = timeline.nowMs
      stopAgent(world, node, 0.001)
    }
  }
}
