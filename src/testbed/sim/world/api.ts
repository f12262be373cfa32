/** Changes to the state of the simulated API server. */
import type { ApiState } from './datastore.ts'
import type { SimNode, World } from './world.ts'

/** The node's call timeout. */
export const callTimeoutMs = ({ options }: World, { state }: SimNode): number => (state ?? options).timings.apiCallMs

/** Restores taints and Fences from a backup or an outdated instance. Placements stay (docs/develop/simulation.md). */
export function rollBack(world: World, { taints, fences }: Pick<ApiState, 'taints' | 'fences'>): void {
  const { api } = world
  api.rollbacks += 1
  api.taints.clear()
  for (const [index, epoch] of taints) api.taints.set(index, epoch)
  for (const { index } of world.nodes) noteNodeWritten(world, index)
  api.outOfService.clear()
  api.fences.clear()
  for (const [name, fence] of fences) api.fences.set(name, fence)
}

export function bindPod(world: World, vm: number, index: number): void {
  world.api.placement[vm] = index
  world.api.pods[vm] = (world.api.pods[vm] ?? 0) + 1
}

export const isManual = ({ options }: World, vm: number): boolean => options.manualVms?.includes(vm) === true
export const isSingleNodeVm = ({ options }: World, vm: number): boolean => options.singleNodeVms?.includes(vm) === true

export const isAttachable = (world: World, vm: number, index: number | undefined): boolean =>
  !isSingleNodeVm(world, vm) || world.api.attachedTo[vm]?.includes(index ?? -1) === true

/** KubeVirt replaces the pod at once, unless the VM is Manual. */
export function removePod(world: World, vm: number): void {
  const { placement, failedOn } = world.api
  const index = placement[vm]
  placement[vm] = undefined
  if (index !== undefined && isManual(world, vm)) failedOn.set(vm, index)
}

export function setVolumesInUse(world: World, index: number, names: readonly string[]): void {
  if (names.join() === (world.api.volumesInUse[index] ?? []).join()) return
  world.api.volumesInUse[index] = names
  noteNodeWritten(world, index)
}

export function noteNodeWritten(world: World, index: number): void {
  world.api.nodeVersions[index] = (world.api.nodeVersions[index] ?? 0) + 1
}
