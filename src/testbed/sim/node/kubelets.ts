/** Kubernetes itself: the scheduler that binds pending pods, the attachment of disks, and the kubelets that start and end copies. */
import { checkNoWriterLeft, checkStart, checkWriters } from '../observer/writers.ts'
import { bindPod, isAttachable, isSingleNodeVm, setVolumesInUse } from '../world/api.ts'
import { liveCopy, newCopy } from '../world/copies.ts'
import { isApiServing, isAwake, placementSeenBy, reachesApi } from '../world/links.ts'
import { attachUser, detachUser } from '../world/mesh-changes.ts'
import { mayOpenMesh, openMesh } from '../world/mesh.ts'
import { findPlace, leastLoaded } from '../world/volumes.ts'
import type { SimNode, SimVm, World } from '../world/world.ts'
import { inUseNames, podUid } from './api-objects.ts'
import { kill } from './workloads.ts'

const KUBELET_TURN_MS = 500

export function startKubelets(world: World): void {
  attachDisks(world)
  for (const machine of world.vms) startCopy(world, machine, machine.home)
  const turn = (): void => {
    schedulePods(world)
    evictPods(world)
    attachDisks(world)
    for (const node of world.nodes)
      if (hasKubelet(world, node)) syncKubelet(world, node, world.api.placement)
      else if (world.datastore) syncByOldApi(world, node)
    world.timeline.in(KUBELET_TURN_MS, turn)
  }
  world.timeline.in(KUBELET_TURN_MS, turn)
}

const hasKubelet = (world: World, node: SimNode): boolean =>
  node.isPowered && node.hasBooted && !node.isShuttingDown && reachesApi(world, node)

/** Kubernetes' own scheduler: a pending pod goes to a node that has no taint. */
function schedulePods(world: World): void {
  if (!isApiServing(world)) return
  const isUsable = (index: number): boolean => {
    const node = world.nodes[index]
    return node !== undefined && hasKubelet(world, node) && !world.api.taints.has(index)
  }
  for (const { vm, disks } of world.vms) {
    if (world.api.placement[vm] !== undefined || world.api.failedOn.has(vm)) continue
    const place = world.options.storage?.isSpread === true ? leastLoaded(world, isUsable) : disks[0] && findPlace(disks[0], isUsable)
    if (place !== undefined) bindPod(world, vm, place)
  }
}

/** Kubernetes detaches a disk that no pod on its node names, once the Node no longer lists it as in use or is out of service. */
function attachDisks(world: World): void {
  const { api, nodes, vms, options } = world
  if (!options.singleNodeVms || !isApiServing(world)) return
  for (const node of nodes) {
    if (!hasKubelet(world, node)) continue
    const used = vms.filter(({ vm }) => api.placement[vm] === node.index || liveCopy(world, vm, node.index))
    setVolumesInUse(
      world,
      node.index,
      used.flatMap(({ vm }) => inUseNames(world, vm)),
    )
  }
  for (const { vm } of vms) {
    const place = api.placement[vm]
    const isInUse = (index: number): boolean => inUseNames(world, vm).some((name) => api.volumesInUse[index]?.includes(name))
    const left = (api.attachedTo[vm] ?? []).filter((index) => index === place || (isInUse(index) && !api.outOfService.has(index)))
    const mayAttach = place !== undefined && !left.includes(place) && (left.length === 0 || !isSingleNodeVm(world, vm))
    api.attachedTo[vm] = mayAttach ? [...left, place] : left
  }
}

/** Kubernetes' five-minute eviction, scaled like the detection time. */
const evictedAfterMs = ({ options }: World): number => 15 * options.timings.detectNodeMs

/** Kubernetes' own eviction. An evicted pod ends through its kubelet, or through podgc once its node is out of service. */
function evictPods(world: World): void {
  const { api, nodes, timeline } = world
  for (const node of nodes) {
    if (hasKubelet(world, node)) node.unreadySinceMs = Infinity
    else if (node.unreadySinceMs === Infinity) node.unreadySinceMs = timeline.nowMs
  }
  if (!isApiServing(world)) return
  for (const { vm } of world.vms) {
    const index = api.placement[vm]
    const node = nodes[index ?? -1]
    if (index === undefined || !node) continue
    const uid = podUid(world, vm)
    if (timeline.nowMs - node.unreadySinceMs > evictedAfterMs(world) && !api.tolerations.has(uid) && !api.terminating.has(uid)) {
      api.terminating.add(uid)
      world.count('pods evicted')
    }
    const isEnded = hasKubelet(world, node) || api.outOfService.has(index)
    if (!isEnded || !api.terminating.has(uid)) continue
    const copy = liveCopy(world, vm, index)
    if (hasKubelet(world, node) && copy) kill(world, copy, 'evicted')
    checkNoWriterLeft(world, vm)
    world.note(`Kubernetes ends the pod of vm${vm} on ${node.name}`)
    // After an eviction, the owner of a Manual VM starts it again.
    api.placement[vm] = undefined
  }
}

/** An API server on an outdated datastore instance still shows the old placement. */
function syncByOldApi(world: World, node: SimNode): void {
  const placement = isAwake(world, node) && !node.isShuttingDown ? placementSeenBy(world, node) : undefined
  if (placement) syncKubelet(world, node, placement)
}

function syncKubelet(world: World, node: SimNode, placement: readonly (number | undefined)[]): void {
  for (const machine of world.vms) {
    const { vm, disks } = machine
    const isMigrating = disks.some((disk) => disk.isMigrating)
    const copy = liveCopy(world, vm, node.index)
    if (placement[vm] === node.index) {
      if (copy && (copy.state !== 'incoming' || isMigrating)) continue
      if (copy) kill(world, copy, 'migration ended')
      startCopy(world, machine, node.index)
    } else if (!copy) for (const disk of disks) detachUser(disk, node.index)
    else if (!(copy.state === 'incoming' && isMigrating)) kill(world, copy, 'its pod is gone')
  }
}

/** Starts a pod if DRBD lets it open all its disks. It is contained like the rest of its node. */
function startCopy(world: World, { vm, disks }: SimVm, index: number): void {
  const node = world.nodes[index]
  if (!node || node.guard === 'kill' || world.array?.sleepingBoot.get(index) === node.boot) return
  if (!isAttachable(world, vm, index)) return
  for (const disk of disks) attachUser(disk, index)
  if (!disks.every((disk) => mayOpenMesh(disk, index))) return
  world.strike('starting', node)
  if (!node.isPowered || !node.hasBooted) return
  for (const disk of disks) openMesh(disk, index)
  const copy = newCopy(vm, index, node.guard === 'pause' ? 'paused' : 'running', world.timeline.nowMs)
  world.copies.push(copy)
  world.count('starts')
  if (world.log && world.timeline.nowMs > 0) world.note(`vm${copy.vm} starts on ${node.name}, ${copy.state}`)
  const isOrdered = world.ordered.delete(copy.vm)
  // On a contained node, the pod is frozen before it opens the volume.
  if (copy.state === 'running') checkStart(world, copy, isOrdered)
  else copy.opensAs = isOrdered ? 'ordered' : 'other'
  checkWriters(world, copy.vm)
}
