/** Simulated kernels: DRBD's timers, and one write per running VM and turn. */
import { recordConfirmations } from '../observer/confirmed.ts'
import { allow } from '../observer/exceptions.ts'
import { recordHistory, TURN_MS } from '../observer/history.ts'
import { checkStalls } from '../observer/stalls.ts'
import { violateFor } from '../observer/violations.ts'
import { checkStaleRead, checkWriters, isFencedInTruth } from '../observer/writers.ts'
import { liveCopy, noteDoom } from '../world/copies.ts'
import { isAwake, storagePasses } from '../world/links.ts'
import { type Mesh, type MeshSide, writeToMesh } from '../world/mesh.ts'
import { disksOf } from '../world/volumes.ts'
import type { Copy, World } from '../world/world.ts'
import { turnMeshes } from './linstor.ts'

/** DRBD with ping-int 1: a lost peer is noticed well within the detection. */
const PING_TIMEOUT_SHARE = 0.57
/** The time in which a healthy agent sees a change of DRBD, and stops a pod. */
const REACTION_MS = 300

export function startKernels(world: World): void {
  const { timeline, options } = world
  const events = {
    nowMs: 0,
    pingTimeoutMs: options.pingMs ?? options.timings.detectMs * PING_TIMEOUT_SHARE,
    passes: (a: number, b: number) => storagePasses(world, a, b),
    resyncMs: () => world.random.between(...(options.resyncMs ?? [300, 4_000])),
    isAwake: (node: number) => isAwake(world, world.nodes[node]),
    lost: (volume: Mesh, side: { readonly node: number }) => {
      if (options.isFreezeMode)
        violateFor(
          world,
          volume.vm,
          'lost-write',
          `${volume.name}: a write that was acknowledged is on ${world.nodes[side.node]?.name} no more`,
        )
    },
    erased: (volume: Mesh, side: MeshSide) => {
      const copy = liveCopy(world, volume.vm, side.node)
      if (copy) noteDoom(world, copy)
      if (copy && side.part === 'replica' && isDoomedUnseen(world, copy)) allow(world, 'droppedWrite')
      // A paused guest never sees the acknowledgement unless it resumes.
      else if (copy?.state === 'paused') copy.hasErased = true
      else if (copy) events.lost(volume, side)
    },
    staleRead: (volume: Mesh, replica: MeshSide) => checkStaleRead(world, volume, replica),
    frozen: (volume: Mesh, side: { readonly node: number }) => {
      world.count('frozen primaries')
      if (world.log) world.note(`${volume.name} on ${world.nodes[side.node]?.name} is frozen by DRBD`)
    },
  }
  const wireOf = (node: number) => ({
    passes: events.passes,
    isLostFor: (peer: number) => isSurvivorOf(world, node, peer),
    nowMs: timeline.nowMs,
  })
  const turn = (): void => {
    events.nowMs = timeline.nowMs
    turnMeshes(world, events)
    for (const copy of world.copies) {
      noteDoom(world, copy)
      if (copy.state !== 'running' || !isAwake(world, world.nodes[copy.node])) continue
      // A VM stalls as long as one of its disks does, but the others still take writes.
      const acknowledged = disksOf(world, copy.vm).map((disk) => writeToMesh(disk, copy.node, wireOf(copy.node)))
      if (!acknowledged.includes(false)) copy.wroteAtMs = timeline.nowMs
    }
    if (options.isFreezeMode) for (const { vm } of world.vms) checkWriters(world, vm)
    recordHistory(world)
    recordConfirmations(world)
    checkStalls(world)
    timeline.in(TURN_MS, turn)
  }
  timeline.in(TURN_MS, turn)
}

/** A fenced node's writes are not binding, even if a later epoch fences its peer too. */
const isSurvivorOf = (world: World, node: number, peer: number): boolean => isFencedInTruth(world, peer) && !isFencedInTruth(world, node)

/** Its agent had no chance to kill it before DRBD reconnected. */
function isDoomedUnseen({ nodes, timeline }: World, { node, doomedAtMs }: Copy): boolean {
  const { wellSinceMs = Infinity, stuckReadsUntilMs = 0, stuckUntilMs = 0, state } = nodes[node] ?? {}
  const ableSinceMs = Math.max(doomedAtMs ?? -Infinity, wellSinceMs, stuckReadsUntilMs, stuckUntilMs)
  return doomedAtMs !== undefined && (timeline.nowMs - ableSinceMs < REACTION_MS || state?.brakes.isDryRun === true)
}
