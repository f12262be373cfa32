/** What kernels, kubelets, the scheduler and leaders do in a world with an array. */
import { identityOf } from '../../../app/agent/genesis/introduce.ts'
import { checkHeldMounts, checkKernelProofs, landWrite } from '../observer/array.ts'
import { violate } from '../observer/violations.ts'
import { isFencedInTruth } from '../observer/writers.ts'
import { noteNodeWritten } from '../world/api.ts'
import type { ArrayMount, ArrayVolume, SimArray } from '../world/array.ts'
import { isAwake, reachesApi } from '../world/links.ts'
import type { SimNode, World } from '../world/world.ts'
import { recordVersionAndWrites } from './array-guard.ts'

const TURN_MS = 100
/** The kubelet and the writeback act about twice a second. */
const CHANCE_PER_TURN = 0.2

const hasKubelet = (world: World, node: SimNode): boolean => isAwake(world, node) && node.hasBooted && reachesApi(world, node)

/** The array stands beside the API server, and is lost with the same links. */
const reachesArray = (world: World, { pathLostUntilMs }: SimArray, { index }: SimNode): boolean =>
  world.network.passes(index, world.apiSite, 0) && (world.isRepaired || (pathLostUntilMs[index] ?? 0) <= world.timeline.nowMs)

export function startArrayHosts(world: World): void {
  const { array, nodes } = world
  if (!array) return
  const turn = (): void => {
    array.mounts = array.mounts.filter(({ node, boot }) => nodes[node]?.boot === boot)
    for (const node of nodes) {
      checkKernelProofs(world, array, node)
      if (!isAwake(world, node)) continue
      if (reachesApi(world, node)) reportBoot(world, array, node)
      for (const mount of array.mounts) if (mount.node === node.index) turnMount(world, array, node, mount)
      recordVersionAndWrites(world, array, node)
    }
    for (const volume of array.volumes) if (array.random.chance(CHANCE_PER_TURN)) turnPod(world, array, volume)
    elect(world, array)
    world.timeline.in(TURN_MS, turn)
  }
  world.timeline.in(TURN_MS, turn)
}

/** A kubelet reports its boot before it mounts anything. */
function reportBoot(world: World, { reportedBoots, permittedIn }: SimArray, { index, boot, state }: SimNode): void {
  const permitted = (state && identityOf(state, '').permittedIn) ?? permittedIn[index] ?? ''
  if (reportedBoots[index] === boot && permittedIn[index] === permitted) return
  reportedBoots[index] = boot
  permittedIn[index] = permitted
  noteNodeWritten(world, index)
}

function turnMount(world: World, array: SimArray, node: SimNode, mount: ArrayMount): void {
  const { volume } = mount
  const isStopped = node.guard === 'kill' || node.isShuttingDown
  if (isStopped) mount.isAlive = false
  const isRunning = mount.isAlive && node.guard === 'none'
  if (isRunning && mount.writer === 0) mount.writer = ++volume.writers
  const isDue = array.random.chance(CHANCE_PER_TURN)
  const hasPath = reachesArray(world, array, node)
  if (hasPath && (isRunning || isDue)) landWrite(world, mount)
  if (!isDue || !hasKubelet(world, node)) return
  const isCurrent = mount.pod === volume.pod
  if (isCurrent && !mount.isAlive && volume.isOfVm) volume.isTerminating = true
  const isWanted = isCurrent && !volume.isTerminating
  mount.isAlive = isWanted && !isStopped
  if (isWanted || !hasPath) return
  array.mounts = array.mounts.filter((other) => other !== mount)
  world.note(`${node.name} unmounts ${volume.name}`)
}

export function replacePod(volume: ArrayVolume): void {
  volume.pod += 1
  volume.node = undefined
  volume.isTerminating = false
  volume.graceSeconds = undefined
}

function turnPod(world: World, array: SimArray, volume: ArrayVolume): void {
  const { api, nodes } = world
  const node = nodes[volume.node ?? -1]
  if (!node) {
    const usable = nodes.filter((one) => hasKubelet(world, one) && one.guard !== 'kill' && !api.taints.has(one.index))
    if (usable.length > 0) volume.node = array.random.pick(usable).index
    return
  }
  const mounts = array.mounts.filter((mount) => mount.volume === volume)
  if (!hasKubelet(world, node) || mounts.some((mount) => mount.node === node.index)) return
  if (volume.isTerminating) return replacePod(volume)
  // Kubernetes waits for the unmount of a ReadWriteOnce volume, unless that node is out of service.
  if (!reachesArray(world, array, node) || (!volume.isOfVm && mounts.some((mount) => !api.outOfService.has(mount.node)))) return
  array.mounts = [
    ...array.mounts,
    {
      volume,
      node: node.index,
      boot: node.boot,
      pod: volume.pod,
      sinceMs: world.timeline.nowMs,
      isAlive: true,
      writer: 0,
      hasLanded: false,
    },
  ]
  world.count('array mounts')
  world.note(`${node.name} mounts ${volume.name}`)
  checkHeldMounts(world, node, mounts)
}

/** As in client-go: a leader acts for two thirds of its Lease after its last renewal. Containment does not stop it. */
function elect(world: World, array: SimArray): void {
  const { nowMs } = world.timeline
  const leaseMs = 3 * world.options.timings.permitMs
  const { leader } = array
  const host = world.nodes[leader?.node ?? -1]
  const isLeading = leader !== undefined && host?.boot === leader.boot && nowMs - leader.renewedAtMs < (2 / 3) * leaseMs
  if (isLeading && !leader.isReleased && hasKubelet(world, host)) leader.renewedAtMs = nowMs
  if (leader && !leader.isReleased && nowMs - leader.renewedAtMs < leaseMs) return
  const next = array.random.pick(world.nodes)
  if (!hasKubelet(world, next) || next.guard !== 'none' || isFencedInTruth(world, next.index)) return
  if (isLeading && next !== host) violate(world, 'P1 single writer', `leaders run on ${host.name} and on ${next.name}`)
  array.leader = { node: next.index, boot: next.boot, renewedAtMs: nowMs, isReleased: false }
}
