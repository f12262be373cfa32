/** Simulated containment. */
import type { ContainmentLevel } from '../../../consensus/protocol/process.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import { noteKillDone } from '../observer/kills.ts'
import { isLive } from '../world/copies.ts'
import { closeMesh } from '../world/mesh.ts'
import { isOpenOn, vmOfResource } from '../world/volumes.ts'
import type { Copy, SimNode, World } from '../world/world.ts'
import { localMs, whenAwake } from './process.ts'
import { kill, setCopy } from './workloads.ts'

/** Handles one workload at a time and verifies at the end. The agent may stall or crash between any two. */
export function containNode(world: World, node: SimNode, level: ContainmentLevel): void {
  const { life, boot, timings } = { ...node, timings: world.options.timings }
  const plan = ++node.containment
  node.isReleaseDue = false
  if (level === 'pause') finishKill(world, node)
  const isStale = (): boolean => node.boot !== boot || node.life !== life || node.containment !== plan || !node.state
  const later = (lowMs: number, highMs: number, act: () => void): void =>
    world.timeline.in(world.random.between(lowMs, highMs), () => {
      if (!isStale())
        whenAwake(world, node, () => {
          if (!isStale()) act()
        })
    })
  // The permit may lapse between two ticks, unseen by the protocol, so a refused resume must be retried.
  const isRefused = (): boolean => {
    node.isReleaseDue = level === 'none' && (!node.state || !hasPermit(node.state, localMs(world, node)))
    return node.isReleaseDue
  }
  // A kill is reported only after the distrust of the replicas is saved.
  const reportKill = (): void =>
    void node.storage?.runtime.distrustReplicas().then(
      () => (isStale() ? undefined : world.feed(node, { kind: 'contained', level, isVerified: true })),
      () => later(150, 250, reportKill),
    )
  const next = (done: number): void => {
    if (level !== 'none' && node.stuckUntilMs > world.timeline.nowMs) return later(150, 250, () => next(done))
    if (isRefused()) return
    const copy = world.copies.find(
      (one) => one.node === node.index && needs(one, level) && (level !== 'none' || !hasPausedVolume(node, one)),
    )
    if (!copy || done > world.options.vms) {
      if (level !== 'kill') return world.feed(node, { kind: 'contained', level, isVerified: true })
      demoteAll(world, node)
      noteKillDone(world, node)
      return reportKill()
    }
    if (level === 'kill') kill(world, copy, 'contained')
    else if (level === 'pause') pauseOne(world, node, copy)
    // The agent may stall between checking the permit and resuming.
    else
      return later(0, 5, () => {
        setCopy(world, copy, 'running', 'permit')
        later(0, 10, () => next(done + 1))
      })
    later(1, 15, () => next(done + 1))
  }
  later(1, Math.min(20, timings.killMs / 50), () => {
    if (isRefused()) return
    node.guard = level
    next(0)
  })
}

const hasPausedVolume = ({ storage }: SimNode, { vm }: Copy): boolean =>
  storage?.runtime.pausedVolumes().some(({ resource }) => vmOfResource(resource) === vm) === true

/** Pauses the copies whose volume another program thaws. The next release resumes them once that is over. */
export function pauseVolumeUsers(world: World, node: SimNode): void {
  const { life } = node
  if (world.options.brakes.isDryRun) return
  world.timeline.in(world.storageRandom.between(5, 30), () =>
    whenAwake(world, node, () => {
      if (node.life !== life) return
      for (const copy of world.copies.slice())
        if (copy.node === node.index && copy.state === 'running' && hasPausedVolume(node, copy))
          setCopy(world, copy, 'paused', 'thawed volume')
      node.isReleaseDue = true
    }),
  )
}

/** A pause never weakens a kill. If an un-fence interrupts one, the workloads whose devices it has demoted still die. */
function finishKill(world: World, node: SimNode): void {
  for (const copy of world.copies.slice()) {
    const volume = world.volumes[copy.vm]
    if (copy.node === node.index && copy.state === 'paused' && volume && !isOpenOn(volume, node.index)) kill(world, copy, 'demoted')
  }
}

function pauseOne(world: World, node: SimNode, copy: Copy): void {
  setCopy(world, copy, 'paused', 'no permit')
  if (world.copies.some((one) => one.node === node.index && needs(one, 'pause'))) world.strike('half-paused', node)
}

function needs(copy: Copy, level: ContainmentLevel): boolean {
  if (level === 'kill') return isLive(copy)
  return copy.state === (level === 'pause' ? 'running' : 'paused')
}

function demoteAll(world: World, node: SimNode): void {
  for (const volume of world.volumes)
    if (isOpenOn(volume, node.index) && !world.copies.some((copy) => copy.vm === volume.vm && copy.node === node.index && isLive(copy)))
      closeMesh(volume, node.index)
}
