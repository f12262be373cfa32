/** Faults of DRBD volumes other than lost links and nodes. */
import { useReplicas } from '../node/replicas.ts'
import { checkWriters, isFencedInTruth } from '../observer/writers.ts'
import { type FaultOf, hasRecommendedStorage } from '../schedule/schedule.ts'
import { isWriting, liveCopy } from '../world/copies.ts'
import { isAwake, reachesApi } from '../world/links.ts'
import {
  addReplica,
  adjustMesh,
  copyAnew,
  deleteReplica,
  evict,
  failDisk,
  loseNetwork,
  loseRace,
  removeSide,
  replaceDisk,
  runMeshCommand,
} from '../world/mesh-changes.ts'
import { absentReplicas, feedOf, linkedPeers, type Mesh, type MeshSide, meshSideOn } from '../world/mesh.ts'
import { disksOf, outOfStep, replicaNodesOf } from '../world/volumes.ts'
import type { SimNode, World } from '../world/world.ts'
import { contains } from '../world/writes.ts'

const FIRST_RESYNC_MS = 5_000
/** The time in which a healthy agent sees a frozen volume that a snapshot has suspended, and pauses its pod. */
const SNAPSHOT_PAUSE_MS = 300

export function changeStorage(world: World, node: SimNode, { how, vm, forMs = 0 }: FaultOf<'storage'>): void {
  const { index } = node
  if (how === 'hang') node.stuckReadsUntilMs = Math.max(node.stuckReadsUntilMs, world.timeline.nowMs + forMs)
  else if (how === 'use') useReplicas(world, node, 'operator')
  else for (const mesh of vm === undefined ? world.volumes : disksOf(world, vm)) changeMesh(world, mesh, index, how, forMs)
}

function changeMesh(world: World, mesh: Mesh, index: number, how: Exclude<FaultOf<'storage'>['how'], 'hang' | 'use'>, forMs: number): void {
  const side = meshSideOn(mesh, index)
  const node = world.nodes[index]
  if (!side || !node) return
  mesh.changes += 1
  switch (how) {
    case 'disk-fails':
      // Never destroy the only copy of some data.
      if (linkedPeers(mesh, side).some(({ disk, head }) => disk === 'UpToDate' && head === side.head)) failDisk(mesh, index)
      return
    case 'last-disk-fails':
      return failDisk(mesh, index)
    case 'disk-replaced':
      if (side.disk === 'Diskless') replaceDisk(mesh, side, world.timeline.nowMs + FIRST_RESYNC_MS)
      return
    case 'delete': {
      const isSpare = (peer: MeshSide): boolean => world.nodes[peer.node]?.room === node.room && hasAllWrites(mesh, peer)
      if (side.part === 'replica' && outOfStep(mesh) === undefined && linkedPeers(mesh, side).some(isSpare)) deleteReplica(mesh, side)
      return
    }
    case 'adjust':
      // With a duration it is a restart of the satellite.
      if (forMs > 0 && world.options.storage?.hasPodNetwork === true) return loseNetwork(mesh, side, world.timeline.nowMs + forMs)
      return adjustMesh(mesh, index)
    case 'dont-care':
      for (const end of side.ends) end.isLocked = false
      return
    case 'evict':
      // LINSTOR evicts after an hour, by which time the node is fenced or off.
      if ((!node.isPowered || (!reachesApi(world, node) && isFencedInTruth(world, index))) && hasOtherReplica(mesh, index))
        evict(mesh, index)
      return
    case 'skip':
      return loseRace(mesh, index)
    case 'snapshot':
      return snapshot(world, mesh, node, forMs)
  }
}

/** LINSTOR runs `suspend-io`, and later `resume-io`, whatever has happened meanwhile. */
function snapshot(world: World, mesh: Mesh, node: SimNode, forMs: number): void {
  const { boot } = node
  const side = meshSideOn(mesh, node.index)
  if (!side?.isUp) return
  side.isSuspended = true
  const endMs = world.timeline.nowMs + forMs
  let wasFrozen = false
  world.timeline.at(endMs - SNAPSHOT_PAUSE_MS, () => (wasFrozen = side.isFrozen && forMs >= SNAPSHOT_PAUSE_MS))
  world.timeline.at(endMs, () => {
    if (node.boot !== boot) return
    const couldPause = wasFrozen && Math.max(node.wellSinceMs, node.stuckReadsUntilMs, node.stuckUntilMs) <= endMs - SNAPSHOT_PAUSE_MS
    if (side.isFrozen && !couldPause && liveCopy(world, mesh.vm, node.index)?.state === 'running') world.observer.thawedUnseen.add(mesh.vm)
    if (side.newGeneration === 'due' && feedOf(mesh, side)) for (const end of absentReplicas(mesh, side)) end.hasMissedGeneration = true
    runMeshCommand(mesh, side, { kind: 'resume-io', resource: mesh.name, minor: mesh.minor }, endMs)
    checkWriters(world, mesh.vm)
  })
}

const hasAllWrites = (mesh: Mesh, { disk, head }: MeshSide): boolean => disk === 'UpToDate' && contains(head, mesh.acknowledged)

/** Does nothing unless the node is off and fenced, and each of its volumes has a current replica in service to copy from. */
export function rebuildReplicas(world: World, dead: SimNode, { isNodeLost }: FaultOf<'rebuild'>): void {
  const isInService = (index: number): boolean => isAwake(world, world.nodes[index]) && !isFencedInTruth(world, index)
  const degraded = world.volumes.filter((mesh) => replicaNodesOf(mesh).includes(dead.index))
  const hasSource = (mesh: Mesh): boolean => mesh.sides.some((side) => isInService(side.node) && hasAllWrites(mesh, side))
  if (dead.isPowered || !isFencedInTruth(world, dead.index) || !degraded.every(hasSource)) return
  if (isNodeLost === true) for (const mesh of world.volumes.filter((one) => meshSideOn(one, dead.index))) loseSide(mesh, dead.index)
  const mates = world.nodes.filter(({ room, index }) => room === dead.room && isInService(index))
  for (const mesh of degraded) {
    const free = mates.filter(({ index }) => !replicaNodesOf(mesh).includes(index))
    const target = free[mesh.vm % free.length]
    if (!target) continue
    addReplica(mesh, target.index, world.timeline.nowMs + FIRST_RESYNC_MS)
    world.count('replicas rebuilt')
  }
}

function loseSide(mesh: Mesh, index: number): void {
  for (const side of mesh.sides) side.lostEnds = [...(side.lostEnds ?? []), ...side.ends.filter(({ peer }) => peer === index)]
  removeSide(mesh, index)
  mesh.lostNodes = [...(mesh.lostNodes ?? []), index]
  mesh.changes += 1
}

/** LINSTOR does not evict the last UpToDate replica. */
const hasOtherReplica = ({ sides }: Mesh, index: number): boolean => sides.some(({ node, disk }) => node !== index && disk === 'UpToDate')

/** DRBD skipped this replica: a connected peer has more data, and neither reports it. */
const isBehindUnseen = (mesh: Mesh, side: MeshSide): boolean =>
  side.disk === 'UpToDate' &&
  !side.isPrimary &&
  linkedPeers(mesh, side).some(({ disk, claim }) => disk === 'UpToDate' && claim !== side.claim && contains(claim, side.claim))

const isLeftFailed = ({ schedule, options, copies, timeline }: World, { vm }: Mesh): boolean =>
  schedule.isFullSite === true && hasRecommendedStorage(options) && copies.some((copy) => copy.vm === vm && isWriting(copy, timeline.nowMs))

/** Dead disks are replaced, and an operator invalidates what DRBD has skipped, as the runbook says. */
export function repairStorage(world: World): void {
  for (const node of world.nodes) node.stuckReadsUntilMs = -Infinity
  for (const mesh of world.volumes)
    for (const side of mesh.sides.filter(({ part }) => part === 'replica')) {
      const isBehind = isBehindUnseen(mesh, side)
      if (isBehind) world.count('operator: copied a replica that was behind')
      if (isBehind) copyAnew(mesh, side.node, world.timeline.nowMs)
      else if (side.disk === 'Diskless' && !isLeftFailed(world, mesh)) replaceDisk(mesh, side, world.timeline.nowMs)
    }
}
