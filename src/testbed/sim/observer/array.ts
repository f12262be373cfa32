/** P1 and P4 on the array, judged by what reaches it, and what must hold there after the repair. */
import { formatOf } from '../../../consensus/protocol/formats.ts'
import { memberOf } from '../../../consensus/protocol/membership.ts'
import { nodeProof } from '../../../consensus/protocol/proof.ts'
import { GRACE_FORMAT } from '../../../consensus/protocol/self-reset.ts'
import { type ArrayMount, dirtyMountsOn, type SimArray } from '../world/array.ts'
import { readClock } from '../world/clock.ts'
import type { SimNode, World } from '../world/world.ts'
import { allow, type Exception } from './exceptions.ts'
import { historyOf, TURN_MS } from './history.ts'
import { violate } from './violations.ts'
import { isFencedInTruth } from './writers.ts'

export const runsRelease = ({ state }: SimNode): boolean => state !== undefined && state.formats.most < GRACE_FORMAT

export function landWrite(world: World, mount: ArrayMount): void {
  const { volume, writer } = mount
  if (writer === 0 || writer <= volume.excusedWriter) return
  const name = world.nodes[mount.node]?.name
  if (writer < volume.lastWriter) violate(world, 'P1 single writer', `old writes of ${name} overwrite newer data on ${volume.name}`)
  else if (mount.hasLanded && writer > volume.lastWriter)
    violate(world, 'P4 no stale start', `${name} finds older data on ${volume.name} than it wrote`)
  volume.lastWriter = writer
  mount.hasLanded = true
}

/** A mount writes even if its pod is held. So a ReadWriteOnce volume may not move while a node has it mounted in a boot without a permit. */
export function checkHeldMounts(world: World, next: SimNode, earlier: readonly ArrayMount[]): void {
  for (const { volume, node, writer } of earlier) {
    const holder = world.nodes[node]
    if (!volume.isOfVm && writer === 0 && holder?.state && holder.state.durable.bootId !== holder.state.self.bootId)
      violate(world, 'P1 single writer', `${next.name} mounts ${volume.name}, which ${holder.name} has mounted since its reboot`)
  }
}

export function excuseWrites(world: World, holder: SimNode, limit: Exception): void {
  for (const { volume, writer } of dirtyMountsOn(world.array, holder))
    if (volume.excusedWriter < writer) {
      volume.excusedWriter = writer
      allow(world, limit)
    }
}

/** No agent may hold a proof for the kernel of a node that still has writes. */
export function checkKernelProofs(world: World, array: SimArray, holder: SimNode): void {
  const truth = memberOf(world.observer.latest ?? world.genesis, holder.name)
  if (truth?.standing !== 'fenced' || !dirtyMountsOn(array, holder).some(({ writer, volume }) => writer > volume.excusedWriter)) return
  for (const node of world.nodes) {
    const { state } = node
    const known = state?.durable.membership && memberOf(state.durable.membership, holder.name)
    if (!state || known?.lastFence !== truth.lastFence) continue
    const proof = nodeProof(state, holder.name, readClock(node.clock, world.timeline.nowMs), runsRelease(node) ? 'workloads' : 'kernel')
    if (!proof.isProved) continue
    if (proof.kind === 'timed' && array.sleepingBoot.get(holder.index) === holder.boot) return excuseWrites(world, holder, 'suspendedHost')
    if (runsRelease(node)) continue
    if (proof.kind === 'timed' && array.rolledBack.has(holder.index)) return excuseWrites(world, holder, 'rolledBack')
    violate(world, 'P1 single writer', `${node.name} has a proof for the kernel of ${holder.name} (${proof.kind}), which still has writes`)
  }
}

/**
 * A node that is contained with open volumes has to be reset, but not before the grace period that it was granted. Its watchdog may fire
 * just after the permit has returned.
 */
export function resetForVolumes(world: World, node: SimNode): Exception | undefined {
  const { array, timeline, options } = world
  const containedAtMs = array?.containedAtMs[node.index] ?? -Infinity
  if (timeline.nowMs - containedAtMs > (options.watchdogMs ?? options.timings.killMs) || isFencedInTruth(world, node.index))
    return undefined
  const { grace, lapse } = historyOf(world, node)
  if (grace.grantedMs === 0) return 'resetWithoutGrace'
  return lapse.untilMs - lapse.sinceMs + 2 * TURN_MS >= grace.grantedMs / (1 + options.timings.clockRateError)
    ? 'resetAfterGrace'
    : undefined
}

/**
 * Before format 3 there is no grace period, so survivors that wait for an operator reset themselves (docs/limits.md).
 * @returns whether one of them has done so since this call.
 */
export function watchEarlyResets(world: World, lostRoom: string): () => boolean {
  if (!world.array || formatOf(world.observer.latest ?? world.genesis) >= GRACE_FORMAT) return () => false
  const survivors = world.nodes.filter(({ room }) => room !== lostRoom).map((node) => ({ node, boot: node.boot }))
  return () => {
    const hasReset = survivors.some(({ node, boot }) => node.boot !== boot)
    if (hasReset) allow(world, 'earlyReset')
    return hasReset
  }
}

/** @param lostRoom where no pod may be left */
export function idleOnArray({ array, nodes }: World, lostRoom?: string): string | undefined {
  const isRunning = ({ node, pod, volume, isAlive, writer }: ArrayMount): boolean =>
    isAlive && writer > 0 && pod === volume.pod && nodes[node]?.room !== lostRoom
  const idle = array?.volumes.find((volume) => !array.mounts.some((mount) => mount.volume === volume && isRunning(mount)))
  return idle && `no pod writes ${idle.name}`
}
