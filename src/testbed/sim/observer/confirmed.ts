/** Whether the agents had every chance to confirm that a replica is the newest (docs/protocol/freeze-mode.md). */
import { formatOf } from '../../../consensus/protocol/formats.ts'
import { hasRecommendedStorage } from '../schedule/schedule.ts'
import { endTo, linkedPeer, type Mesh, type MeshEnd, type MeshSide } from '../world/mesh.ts'
import type { Confirmation } from '../world/observations.ts'
import { hasNewestOn } from '../world/volumes.ts'
import type { SimNode, World } from '../world/world.ts'
import { areTogether, historyOf } from './history.ts'
import { isFencedInTruth } from './writers.ts'

/** A report may rest on a reading of 5 s ago, and is repeated every 2 s. */
const CONFIRMED_AFTER_MS = 8_000
/** A run begins with confirmed replicas, but the first reports have yet to arrive. */
const FIRST_REPORT_MS = 1_500
/** Without freeze mode, the agents accept 10 s in which the peer may have written alone. Clocks and acks use up the difference. */
const ALONE_MS = 8_000

export function recordConfirmations(world: World): void {
  const { nowMs } = world.timeline
  if (hasRecommendedStorage(world.options) && !world.options.commandFailureRate)
    for (const volume of world.volumes) recordHealth(world, volume)
  for (const volume of world.volumes)
    for (const side of volume.sides) {
      const node = world.nodes[side.node]
      if (!node || side.part !== 'replica') continue
      const isIntact = side.isUp && side.disk === 'UpToDate' && side.head === side.claim && !side.isGapHidden
      const isTrusted = isIntact && node.guard !== 'kill' && !isFencedInTruth(world, side.node)
      for (const end of side.ends) {
        const known = confirmationOf(world, node, end)
        const isConnected = end.connection === 'Connected'
        if (isConnected) known.connectedAtMs = nowMs
        if (!isTrusted || known.life !== node.life || (isConnected && known.losses !== end.losses))
          Object.assign(known, { life: node.life, losses: end.losses, sinceMs: Infinity, confirmedAtMs: -Infinity })
        else known.sinceMs = isReported(world, volume, side, end) ? Math.min(known.sinceMs, nowMs) : Infinity
        if (nowMs - known.sinceMs >= CONFIRMED_AFTER_MS) known.confirmedAtMs = nowMs
      }
    }
}

function confirmationOf({ observer, timeline }: World, { life }: SimNode, end: MeshEnd): Confirmation {
  const known = observer.confirmations.get(end)
  if (known) return known
  const sinceMs = timeline.nowMs < FIRST_REPORT_MS ? FIRST_REPORT_MS - CONFIRMED_AFTER_MS : Infinity
  const fresh = { life, losses: end.losses, sinceMs, confirmedAtMs: -Infinity, connectedAtMs: -Infinity }
  observer.confirmations.set(end, fresh)
  return fresh
}

/** Both ends of the connection work, and so do their agents. */
function isReported(world: World, volume: Mesh, side: MeshSide, end: MeshEnd): boolean {
  const peer = linkedPeer(volume, side, end)
  const [node, other] = [world.nodes[side.node], world.nodes[end.peer]]
  if (!peer || !node || !other || endTo(peer, side.node)?.isSkipped === true) return false
  // An agent cannot match reports to a peer that DRBD knows by another name.
  if (world.options.storage?.peerNames?.[other.name] !== undefined) return false
  return Math.max(node.stuckReadsUntilMs, other.stuckReadsUntilMs) <= world.timeline.nowMs && areTogether(world, node, other, 0)
}

/** Whether this replica has the newest data, and each peer confirmed that until about the loss of their connection. */
export function isConfirmed(world: World, volume: Mesh, side: MeshSide): boolean {
  const isWhole = side.ends.length === volume.sides.length - 1 && volume.evictedHead === undefined
  if (side.part !== 'replica' || !isWhole || !hasNewestOn(volume, new Set([side.node]))) return false
  const isFrozen = volume.sides.every(({ ends }) => ends.every(({ isLocked }) => isLocked))
  // Deleting a connection does not confirm it.
  return [...side.ends, ...(side.lostEnds ?? [])].every((end) => {
    const known = world.observer.confirmations.get(end)
    const peer = world.nodes[end.peer]
    if (!known || !peer || !(known.connectedAtMs - known.confirmedAtMs <= world.options.timings.detectMs)) return false
    if (isFrozen || end.connection === 'Connected' || !side.ends.includes(end)) return true
    // A voter that has restarted no longer knows its last ack.
    const isRemembered = world.nodes.every((node) => node === peer || node.startedAtMs < known.confirmedAtMs)
    return isRemembered && historyOf(world, peer).unfencedAtMs - known.connectedAtMs <= ALONE_MS
  })
}

/** A VM counts as stalled half a second after its last write. */
const LAST_WRITE_MS = 1_000
/** How long a node's statement of freeze mode counts (docs/limits.md). */
const STATEMENT_MS = 60_000
/** Agents that are limited to an older format know less about their replicas. */
const FIRST_JUDGED_FORMAT = 4

const inService = (world: World, { sides }: Mesh): readonly MeshSide[] => sides.filter(({ node }) => !isFencedInTruth(world, node))

const areLinked = (world: World, volume: Mesh, side: MeshSide): boolean =>
  side.ends.every((end) => isFencedInTruth(world, end.peer) || (end.isLocked && !end.isSkipped && isReported(world, volume, side, end)))

/** A volume is healthy while its VM writes, and all its nodes in service are healthy, connected and in sync. Fenced nodes do not matter. */
function recordHealth(world: World, volume: Mesh): void {
  const { observer, timeline, genesis } = world
  const { epoch } = observer.latest ?? genesis
  const health = observer.health.get(volume.name) ?? { sinceMs: Infinity, knownAtMs: -Infinity, epoch }
  observer.health.set(volume.name, health)
  const sides = inService(world, volume)
  const isWell = (side: MeshSide): boolean =>
    (side.part === 'user' || (side.disk === 'UpToDate' && side.head === volume.acknowledged && side.head === side.claim)) &&
    world.nodes[side.node]?.guard === 'none' &&
    areLinked(world, volume, side)
  const isHealthy =
    !observer.stalls.has(volume.vm) && !volume.isMigrating && sides.some(({ isPrimary }) => isPrimary) && sides.every(isWell)
  health.sinceMs = isHealthy ? Math.min(health.sinceMs, timeline.nowMs) : Infinity
  if (timeline.nowMs - Math.max(health.sinceMs, observer.chosenAtMs.get(epoch) ?? 0) >= CONFIRMED_AFTER_MS)
    Object.assign(health, { knownAtMs: timeline.nowMs, epoch })
}

/**
 * The volume was healthy until its VM stalled, one fence at most has followed, and its other nodes are undisturbed. They then know that
 * they have the newest data and that the lost nodes cannot write, so the VM needs neither the timed proof nor an operator.
 */
export function isCleanLoss(world: World, volume: Mesh): boolean {
  const { observer, genesis, nodes } = world
  const latest = observer.latest ?? genesis
  const health = observer.health.get(volume.name)
  const stall = observer.stalls.get(volume.vm)
  if (!health || !stall || stall.sinceMs - health.knownAtMs > LAST_WRITE_MS || formatOf(latest) < FIRST_JUDGED_FORMAT) return false
  if (latest.epoch !== health.epoch + 1 || (observer.chosenAtMs.get(latest.epoch) ?? 0) - health.knownAtMs > STATEMENT_MS) return false
  return inService(world, volume).every((side) => {
    const { wellSinceMs = Infinity, stuckReadsUntilMs = Infinity } = nodes[side.node] ?? {}
    return Math.max(wellSinceMs, stuckReadsUntilMs) < health.knownAtMs && (side.part === 'user' || side.head === volume.acknowledged)
  })
}
