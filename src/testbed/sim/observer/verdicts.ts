/** What the agents say of their replicas, and what they do about their votes, against the truth. */
import { memberOf } from '../../../consensus/protocol/membership.ts'
import { isStillCurrent } from '../../../domain/drbd/volume/saved-verdicts.ts'
import { hasGap, linkedPeer, type Mesh, type MeshSide, meshSideOn } from '../world/mesh.ts'
import type { SimNode, World } from '../world/world.ts'
import { contains, lacksDataOf } from '../world/writes.ts'
import { allow } from './exceptions.ts'
import { areTogether } from './history.ts'
import { violate, violateFor } from './violations.ts'

/** A reading, a review and a save. */
const MAX_STALE_VERDICT_MS = 10_000
/** The slowest rule is the writer's accusation of a late replica, after 13 s. */
const MAX_UNREPORTED_GAP_MS = 20_000
/** Many times `rejoin.settleMs` and an epoch. */
const MAX_WITHHELD_VOTE_MS = 60_000

const isWorking = ({ timeline }: World, node: SimNode): boolean =>
  node.state !== undefined && Math.max(node.wellSinceMs, node.stuckUntilMs, node.stuckReadsUntilMs) <= timeline.nowMs

const isFrozenEverywhere = ({ isFreezeMode, sides, hasFencing }: Mesh): boolean =>
  isFreezeMode && sides.every(({ node, ends }) => ends.every(({ peer }) => hasFencing(node, peer)))

/** The invariant of verdict.ts, in freeze mode. A write that DRBD has left off a replica of its own generation is judged by `checkStaleRead`. */
export function checkVerdicts(world: World, mesh: Mesh): void {
  const { nowMs } = world.timeline
  const latest = world.observer.latest ?? world.genesis
  for (const side of mesh.sides) {
    const node = world.nodes[side.node]
    const isStale =
      isFrozenEverywhere(mesh) && !mesh.hasWrittenAlone && side.disk === 'UpToDate' && !contains(side.head, mesh.binding) && !hasGap(side)
    const saved = isStale && node?.state?.durable.membership?.epoch === latest.epoch ? node.storage?.runtime.saved(mesh.name) : undefined
    const isClaimed = node && saved && !saved.suspicion && isWorking(world, node) && isStillCurrent(saved.verdict, latest, node.name)
    side.staleVerdictSinceMs = isClaimed === true ? (side.staleVerdictSinceMs ?? nowMs) : undefined
    if (nowMs - (side.staleVerdictSinceMs ?? nowMs) <= MAX_STALE_VERDICT_MS) continue
    side.staleVerdictSinceMs = undefined
    violateFor(world, mesh.vm, 'P4 no stale start', `${node?.name} calls its replica of ${mesh.name} current, although it lacks a write`)
  }
}

/** Connected replicas of one generation that differ in an acknowledged write raise an alarm, while all agents of the volume work. */
export function checkGaps(world: World, mesh: Mesh): void {
  const { nodes, timeline } = world
  const isSilent = ({ node: index }: MeshSide): boolean => {
    const node = nodes[index]
    const { suspicion, accused, differing } = node?.storage?.runtime.saved(mesh.name) ?? {}
    return node !== undefined && isWorking(world, node) && (suspicion ?? accused ?? differing) === undefined
  }
  const isLacking = (side: MeshSide): boolean =>
    side.disk === 'UpToDate' &&
    mesh.sides.some((other) => other.part === 'replica' && other.head !== side.head) &&
    side.ends.every((end) => linkedPeer(mesh, side, end) !== undefined) &&
    mesh.sides.every(isSilent) &&
    mesh.sides.some(({ disk, claim, head }) => disk === 'UpToDate' && claim === side.claim && lacksDataOf(side.head, head))
  const lacking = mesh.sides.find(isLacking)
  if (lacking && mesh.hasWrittenAlone) allow(world, 'divergedReplicas')
  mesh.unreportedSinceMs = lacking && !mesh.hasWrittenAlone ? (mesh.unreportedSinceMs ?? timeline.nowMs) : undefined
  if (!lacking || timeline.nowMs - (mesh.unreportedSinceMs ?? timeline.nowMs) <= MAX_UNREPORTED_GAP_MS) return
  mesh.unreportedSinceMs = Infinity
  const text = `${mesh.name}: the replica on ${nodes[lacking.node]?.name} lacks a write, and no agent reports that`
  violateFor(world, mesh.vm, 'lost-write', text)
}

/** P7 counts only the votes that the agents have given out. So a vote that waits for nothing but a resync is a violation of its own. */
export function checkWithheldVotes(world: World): void {
  const { nodes, observer, timeline, volumes } = world
  const latest = observer.latest ?? world.genesis
  const isResyncing = ({ index }: SimNode): boolean => {
    const own = volumes.flatMap((mesh) => {
      const side = meshSideOn(mesh, index)
      return side ? [{ side, peers: side.ends.map((end) => linkedPeer(mesh, side, end)) }] : []
    })
    const hasSource = ({ side, peers }: (typeof own)[number]): boolean =>
      side.disk === 'Inconsistent' && peers.some((peer) => peer?.disk === 'UpToDate')
    return own.some(hasSource) && own.every(({ peers }) => !peers.includes(undefined))
  }
  for (const node of nodes) {
    const isWaiting =
      memberOf(latest, node.name)?.standing === 'observing' &&
      latest.witness?.isVoting === true &&
      world.datastore === undefined &&
      nodes.every((other) => isWorking(world, other) && (other === node || areTogether(world, node, other, 0))) &&
      isResyncing(node)
    node.withheldSinceMs = isWaiting ? (node.withheldSinceMs ?? timeline.nowMs) : undefined
    if (timeline.nowMs - (node.withheldSinceMs ?? timeline.nowMs) <= MAX_WITHHELD_VOTE_MS) continue
    node.withheldSinceMs = undefined
    violate(world, 'P7 no stall', `${node.name} has no vote, although it only resyncs and the witness votes`)
  }
}
