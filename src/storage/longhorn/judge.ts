/**
 * Whether survivors have the newest data of a Longhorn volume. Most of what its objects say of a dead node is old: modes of replicas count as they were when
 * the engine's node lived, and all of it as it was before anything of a fence was done (docs/longhorn.md). Pure.
 */
import type { DataAnswer } from '../../plugins/plugin.ts'

export interface LonghornReplica {
  readonly name: string
  readonly volume: string
  readonly node: string
  readonly isActive: boolean
  /** Both are times, or empty. */
  readonly failedAt: string
  readonly healthyAt: string
}

/** Of a volume that is attached. */
export interface LonghornEngine {
  readonly volume: string
  readonly node: string
  readonly isRunning: boolean
  /** By replica: RW, WO while it is rebuilt, ERR. */
  readonly modes: Readonly<Record<string, string>>
}

/** By volume, as seen last while the node of its engine lived. */
export type SeenModes = Map<string, Readonly<Record<string, string>>>

/** A survivor's replica, as it was when the fence began: it is written into the Fence, for whoever goes on with it. */
export interface ReplicaAtFence {
  readonly volume: string
  readonly name: string
  readonly node: string
  /** Why it is no place to start from; empty: it was current. */
  readonly lack: string
}

export function noteModes(seen: SeenModes, engines: readonly LonghornEngine[], isAlive: (node: string) => boolean): void {
  const volumes = new Set(engines.map(({ volume }) => volume))
  for (const volume of seen.keys()) if (!volumes.has(volume)) seen.delete(volume)
  for (const { volume, node, isRunning, modes } of engines)
    if (isRunning && isAlive(node) && Object.keys(modes).length > 0) seen.set(volume, modes)
}

function lackOf({ name, failedAt, healthyAt }: LonghornReplica, modes: Readonly<Record<string, string>>): string {
  if (failedAt !== '') return `failed at ${failedAt}`
  if (healthyAt === '') return 'was never complete'
  const mode = modes[name]
  return mode === 'RW' ? '' : mode === undefined ? 'was not in use' : `was in mode ${mode}`
}

/** Of volumes that nobody saw in use nothing is known. */
export const replicasAtFence = (
  replicas: readonly LonghornReplica[],
  seen: SeenModes,
  isLost: (node: string) => boolean,
): readonly ReplicaAtFence[] =>
  replicas.flatMap((replica) => {
    const { volume, name, node, isActive } = replica
    const modes = seen.get(volume)
    return modes && isActive && !isLost(node) ? [{ volume, name, node, lack: lackOf(replica, modes) }] : []
  })

/** @param replicas as they are now: one that was current may have failed or gone since */
export function judgeVolume(
  volume: string,
  replicas: readonly LonghornReplica[],
  atFence: readonly ReplicaAtFence[],
  isLost: (node: string) => boolean,
): DataAnswer {
  const own = replicas.filter((replica) => replica.volume === volume && replica.isActive)
  const left = own.filter(({ node }) => !isLost(node))
  if (left.length === 0)
    return {
      data: 'stale',
      reason: `no survivor has a replica${own.length === 0 ? '' : `: they are on ${own.map(({ node }) => node).join(', ')}`}`,
    }
  const known = atFence.filter((replica) => replica.volume === volume)
  if (known.length === 0)
    return { data: 'unknown', reason: 'no agent saw it in use before the fence, so nobody knows which replica was current' }
  const lacks = left.map(({ name, node, failedAt }) => {
    const lack = failedAt === '' ? known.find((replica) => replica.name === name)?.lack : `failed at ${failedAt}`
    return { node, lack: lack ?? 'was made since' }
  })
  const current = lacks.find(({ lack }) => lack === '')
  if (current) return { data: 'usable', reason: `the replica on ${current.node} was current` }
  return { data: 'stale', reason: lacks.map(({ node, lack }) => `the replica on ${node} ${lack}`).join('; ') }
}
