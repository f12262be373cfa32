/** Questions that VMs, the scheduler and the observer ask about a replicated volume (docs/develop/simulation.md). */
import { arePeers, endTo, feedOf, linkedPeer, linkedPeers, type Mesh, type MeshSide, mayOpenMesh, meshSideOn } from './mesh.ts'
import type { World } from './world.ts'
import { contains, type Write } from './writes.ts'

/** The DRBD resource of a VM's disk. The first one has the name of the VM. */
export const resourceName = (vm: number, disk = 0): string => (disk === 0 ? `vm${vm}` : `vm${vm}-${disk}`)
export const vmOfResource = (name: string): number => Number.parseInt(name.slice('vm'.length), 10)

export const disksOf = ({ vms }: World, vm: number): readonly Mesh[] => vms[vm]?.disks ?? []

export const volumeNamed = (world: World, name: string): Mesh | undefined =>
  disksOf(world, vmOfResource(name)).find((disk) => disk.name === name)

export const replicaNodesOf = (volume: Mesh): readonly number[] =>
  volume.sides.flatMap(({ node, part }) => (part === 'replica' ? [node] : []))

export const isOpenOn = (volume: Mesh, node: number): boolean => meshSideOn(volume, node)?.isPrimary === true

export const hasFreezeModeOn = (volume: Mesh, node: number): boolean =>
  meshSideOn(volume, node)?.ends.some(({ isLocked }) => isLocked) ?? false

/** For a pending pod: a node that is usable and that can open the volume, or one that can use it through such a node. */
export function findPlace(volume: Mesh, isUsable: (node: number) => boolean): number | undefined {
  const near = volume.sides.filter(({ node }) => mayOpenMesh(volume, node)).map(({ node }) => node)
  if (near.length === 0) return undefined
  const far = (): number | undefined => volume.nodes.find((node) => isUsable(node) && meshSideOn(volume, node) === undefined)
  // A VM that started diskless prefers diskless nodes.
  const isReplicaAtHome = meshSideOn(volume, volume.home)?.part === 'replica'
  return isReplicaAtHome ? (near.find(isUsable) ?? far()) : (far() ?? near.find(isUsable))
}

/** The usable node with the fewest pods. */
export function leastLoaded({ nodes, api }: World, isUsable: (node: number) => boolean): number | undefined {
  const podsOn = (node: number): number => api.placement.filter((index) => index === node).length
  return [...nodes.keys()].filter(isUsable).toSorted((a, b) => podsOn(a) - podsOn(b))[0]
}

interface Content {
  readonly head: Write | undefined
  readonly state: string
  /** The node whose replica it reads. */
  readonly from: number | undefined
  /** The DRBD limit that explains the missing writes (docs/limits.md). */
  readonly fault?: 'hiddenGap' | 'lateReplica' | 'cutOffStart' | 'evictedReplica' | undefined
}

/**
 * What a start on this node would read.
 *
 * @param isOrdered by a failover. Without freeze mode nothing holds back what Kubernetes itself starts: DRBD opens the replica that is there first.
 */
export function readOn(volume: Mesh, node: number, isOrdered: boolean, isFenced: (node: number) => boolean): Content {
  const side = meshSideOn(volume, node)
  // DRBD reads these in turn, so the worst one counts.
  const isReadable = ({ disk, node: peer }: MeshSide): boolean => disk === 'UpToDate' && endTo(side as MeshSide, peer)?.isUnread !== true
  const remotes = side?.prefersRemote === true ? linkedPeers(volume, side).filter(isReadable) : []
  const feed = remotes.find(({ head }) => !contains(head, volume.binding)) ?? remotes[0] ?? (side && feedOf(volume, side))
  // A diskless node reads from any connected replica. A failover has checked that against the fenced ones.
  const isAwaited = ({ head, node: other, isUp }: Mesh['sides'][number]): boolean =>
    !contains(feed?.head, head) &&
    (feed === side ? !isUp && !isFenced(other) && contains(head, feed?.head) : !isOrdered || !isFenced(other))
  const isFirst = !isOrdered && side !== undefined && !linkedPeers(volume, side).some(({ head }) => contains(head, volume.binding))
  const isEarly = !volume.isFreezeMode && (isFirst || volume.sides.some(isAwaited))
  // No node is lost, so no data gate applies.
  const isOpenWithGap = feed !== undefined && !contains(feed.head, feed.claim) && feed.ends.every((end) => linkedPeer(volume, feed, end))
  const hasGap = feed?.isGapHidden === true || isOpenWithGap
  // DRBD does not wait for an evicted peer.
  const isGivenUp = ({ node: other }: Mesh['sides'][number]): boolean => !volume.sides.some((one) => endTo(one, other))
  // Once the volume has been written without the evicted writes, a start must find those newer writes.
  const isEvictedNewest = volume.evictedHead !== undefined && contains(volume.evictedHead, volume.acknowledged)
  const isWithoutNewer =
    (isEvictedNewest && !contains(feed?.head, volume.evictedHead)) ||
    volume.sides.some((one) => isGivenUp(one) && !contains(feed?.head, one.head))
  // A failover does not choose the node. Only freeze mode or DRBD's quorum stops a start on one that is cut off from a good replica.
  const isUnguarded = ({ node: other, head }: Mesh['sides'][number]): boolean =>
    contains(head, volume.acknowledged) &&
    !isFenced(other) &&
    !volume.hasFencing(node, other) &&
    side !== undefined &&
    endTo(side, other)?.connection !== 'Connected'
  const isCutOff = (!isOrdered || (!volume.isFreezeMode && !volume.hasQuorum)) && volume.sides.some(isUnguarded)
  const excuses = [
    [hasGap, 'hiddenGap'],
    [isEarly, 'lateReplica'],
    [isCutOff, 'cutOffStart'],
    [isWithoutNewer, 'evictedReplica'],
  ] as const
  return { head: feed?.head, state: feed?.disk ?? 'none', from: feed?.node, fault: excuses.find(([isSo]) => isSo)?.[1] }
}

/**
 * An operator who forces an epoch vouches that the survivors have the newest data.
 * @returns whether that gives up writes which only the lost nodes have.
 */
export function giveUp(volume: Mesh, isLost: (node: number) => boolean): boolean {
  if (!volume.sides.some(({ node }) => isLost(node))) return false
  volume.aloneWrites = []
  if (volume.sides.some(({ node, head }) => !isLost(node) && contains(head, volume.binding))) return false
  volume.binding = volume.shared
  return true
}

export const hasFailedDisk = ({ sides }: Mesh): boolean => sides.some(({ part, disk }) => part === 'replica' && disk === 'Diskless')

/** Why its replicas are not in sync; undefined if they are. */
export function outOfStep(volume: Mesh, mayLackDisks = false): string | undefined {
  for (const side of volume.sides) {
    if (!side.isUp) return 'DRBD is not up everywhere'
    if (side.part === 'replica' && side.disk !== 'UpToDate' && !(mayLackDisks && side.disk === 'Diskless'))
      return `node ${side.node} is ${side.disk}`
    if (side.missedAtMs !== undefined && side.disk === 'UpToDate') return `node ${side.node} has missed writes`
    const end = side.ends.find((one) => one.isSkipped || linkedPeer(volume, side, one) === undefined)
    if (end) return `node ${side.node} is ${end.isSkipped ? 'skipping' : end.connection} to node ${end.peer}`
  }
  return undefined
}

/** To which node its VM can move. */
export function migrationTarget(volume: Mesh, from: number): number | undefined {
  return volume.sides.find(({ node, part }) => node !== from && part === 'replica')?.node
}

export const isReadyToMove = (volume: Mesh, from: number): boolean => outOfStep(volume) === undefined && isOpenOn(volume, from)

/** Some replica on one of these nodes has all that was acknowledged. */
export function hasNewestOn(mesh: Mesh, nodes: ReadonlySet<number>): boolean {
  const newest = mesh.isFreezeMode ? mesh.acknowledged : mesh.binding
  return mesh.sides.some(({ node, disk, head }) => nodes.has(node) && disk === 'UpToDate' && contains(head, newest))
}

/** The peers whose absence may stall a writer on this node. */
export function missedOn(volume: Mesh, node: number): readonly number[] {
  const side = meshSideOn(volume, node)
  const isMissed = (one: MeshSide): boolean => (side ? arePeers(side, one) && endTo(side, one.node)?.connection !== 'Connected' : true)
  return volume.sides.filter(isMissed).map((one) => one.node)
}
