/** Whether a survivor has the newest data of a Longhorn volume, by the replica modes that were seen while its engines were alive (docs/integrations/storage-hooks.md, "Longhorn"). Pure. */
import type { DataAnswer } from '../../plugin.ts'

export interface LonghornReplica {
  readonly name: string
  /** Its disk and directory. A live migration clones each replica under a new name, and the clone keeps these. */
  readonly dataId?: string | undefined
  readonly volume: string
  readonly node: string
  readonly isActive: boolean
  /** Both are times, or empty. */
  readonly failedAt: string
  readonly healthyAt: string
}

/** Exists while a volume is attached. */
export interface LonghornEngine {
  readonly volume: string
  readonly node: string
  readonly isRunning: boolean
  /** By replica: RW, WO while it is rebuilt, ERR. */
  readonly modes: Readonly<Record<string, string>>
}

/** By volume, and by each replica's `dataId` or else its name. */
export type SeenModes = Map<string, Readonly<Record<string, string>>>

/** A survivor's replica, as it was when the fence began. It is stored in the Fence for the next coordinator. */
export interface ReplicaAtFence {
  readonly volume: string
  readonly name: string
  readonly dataId?: string
  readonly node: string
  /** Why it may be stale. Empty if it was current. */
  readonly lack: string
}

/** A volume has two engines during a migration. A replica is current only if neither reports another mode than RW. */
export function noteModes(
  seen: SeenModes,
  engines: readonly LonghornEngine[],
  isAlive: (node: string) => boolean,
  replicas: readonly LonghornReplica[] = [],
): void {
  const byVolume = Map.groupBy(engines, ({ volume }) => volume)
  const dataIds = new Map(replicas.map(({ name, dataId }) => [name, dataId]))
  for (const volume of seen.keys()) if (!byVolume.has(volume)) seen.delete(volume)
  for (const [volume, all] of byVolume) {
    const running = all.filter(({ isRunning }) => isRunning)
    const modes = running.flatMap((engine) =>
      Object.entries(engine.modes).map(([name, mode]) => [dataIds.get(name) ?? name, mode] as const),
    )
    if (modes.length > 0 && running.every(({ node }) => isAlive(node)))
      seen.set(volume, Object.fromEntries([...modes, ...modes.filter(([, mode]) => mode !== 'RW')]))
  }
}

function lackOf({ name, dataId = name, failedAt, healthyAt }: LonghornReplica, modes: Readonly<Record<string, string>>): string {
  if (failedAt !== '') return `failed at ${failedAt}`
  if (healthyAt === '') return 'was never complete'
  const mode = modes[dataId] ?? modes[name]
  return mode === 'RW' ? '' : mode === undefined ? 'was not in use' : `was in mode ${mode}`
}

/** Leaves out volumes that were never seen in use. */
export const replicasAtFence = (
  replicas: readonly LonghornReplica[],
  seen: SeenModes,
  isLost: (node: string) => boolean,
): readonly ReplicaAtFence[] =>
  replicas.flatMap((replica) => {
    const { volume, name, dataId, node, isActive } = replica
    const modes = seen.get(volume)
    return modes && isActive && !isLost(node)
      ? [{ volume, name, ...(dataId !== undefined && { dataId }), node, lack: lackOf(replica, modes) }]
      : []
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
    return { data: 'unknown', reason: 'no agent saw it in use before the fence, so it is unknown which replica was current' }
  const lacks = left.map(({ name, dataId = name, node, failedAt }) => {
    const lack =
      failedAt === '' ? known.find((replica) => replica.name === name || replica.dataId === dataId)?.lack : `failed at ${failedAt}`
    return { node, lack: lack ?? 'was made since' }
  })
  const current = lacks.find(({ lack }) => lack === '')
  if (current) return { data: 'usable', reason: `the replica on ${current.node} was current` }
  return { data: 'stale', reason: lacks.map(({ node, lack }) => `the replica on ${node} ${lack}`).join('; ') }
}
