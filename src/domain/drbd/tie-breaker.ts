/** In freeze mode DRBD also waits for diskless peers. These rules continue without one, and need no fence (docs/protocol/freeze-mode.md). Pure. */
import type { StorageEntry } from '../../consensus/wire/storage-report.ts'
import { type DrbdCommand, type NextStep, setFencing } from './commands.ts'
import { optionsOf } from './freeze-mode.ts'
import type { ReplicaMemory } from './memory.ts'
import { type Connection, type DiskState, isDisklessPeer, isKnownBehind, type Resource } from './model.ts'
import { awaitRemoval } from './removal.ts'
import type { ShownConnection, ShownResource } from './show.ts'
import type { SurvivorView } from './survivor-view.ts'

/** A diskless peer cannot be outdated, so its shutdown would freeze the writer. Freeze mode is turned off towards it while it is still connected. */
export function planTieBreakerLeaving(
  resource: Resource,
  shown: ShownResource | undefined,
  leaving: ReadonlySet<string>,
): NextStep | undefined {
  const leaver = resource.connections.find(
    (one) =>
      leaving.has(one.peer) &&
      isDisklessPeer(one) &&
      one.peerRole === 'Secondary' &&
      optionsOf(shown, one)?.fencing === 'resource-and-stonith',
  )
  return leaver && setFencing('unlock', resource.name, leaver, `${leaver.peer} has no disk and is shutting down`)
}

/**
 * Thaws a Primary that lost only diskless peers. This needs no proof, because every replica is connected. @param memory reveals deleted
 * connections, which may have been replicas.
 */
export function planThawWithoutTieBreaker(
  resource: Resource,
  shown: ShownResource | undefined,
  memory: ReplicaMemory | undefined,
): NextStep | undefined {
  const [volume] = resource.volumes
  if (resource.role !== 'Primary' || !resource.suspended.fencing || volume === undefined) return undefined
  const gone = resource.connections.filter(({ connectionState }) => connectionState !== 'Connected')
  const replicas = resource.connections.filter((connection) => !isDisklessPeer(connection))
  const optionsAreKnown = (options: ShownConnection | undefined) => options?.allowTwoPrimaries === false
  const isOnlyReplica = replicas.length === 0 && resource.volumes.every(({ diskState }) => diskState === 'UpToDate')
  const isSafe =
    gone.length > 0 &&
    gone.every((connection) => isDisklessPeer(connection) && optionsAreKnown(optionsOf(shown, connection))) &&
    [...(memory?.keys() ?? [])].every((peer) => resource.connections.some((one) => one.peer === peer)) &&
    (replicas.length > 0 || isOnlyReplica) &&
    replicas.every(isAwareOfWrites) &&
    resource.volumes.every(({ hasQuorum }) => hasQuorum)
  if (!isSafe) return undefined
  const command: DrbdCommand = { kind: 'resume-io', resource: resource.name, minor: volume.minor }
  return {
    kind: 'run',
    command,
    why: `only diskless ${gone.map(({ peer }) => peer).join(', ')} is gone, and every replica is connected`,
  }
}

/**
 * DRBD refuses a promotion while a diskless peer is away. Such a peer cannot write without a replica, so freeze mode is turned off towards
 * it until it returns, if it reports that it is not Primary.
 */
export function planUnlockWithoutTieBreaker(
  { resource, shown, memory, nowMs }: Pick<SurvivorView, 'resource' | 'shown' | 'memory' | 'nowMs'>,
  reportOf: (peer: string) => readonly StorageEntry[] | undefined,
): NextStep | undefined {
  const isIdle = (peer: string): boolean => reportOf(peer)?.every(({ isPrimary }) => !isPrimary) === true
  const { role, volumes, connections } = resource
  const away = connections.filter(({ connectionState }) => connectionState !== 'Connected')
  if (role !== 'Secondary' || connections.some(({ peerRole }) => peerRole === 'Primary')) return undefined
  const closed = away.filter((connection) => !isKnownBehind(connection) && optionsOf(shown, connection)?.fencing !== 'dont-care')
  const [first] = closed
  const isSafe =
    volumes.every(({ diskState, isClient }) => isClient || diskState === 'UpToDate') &&
    closed.every((connection) => isDisklessPeer(connection) && optionsOf(shown, connection) !== undefined && isIdle(connection.peer))
  if (first === undefined || !isSafe) return undefined
  const { peer } = first
  return (
    awaitRemoval(first, nowMs, { lostAtMs: memory.get(peer)?.lostAtMs, hasRemoved: reportOf(peer)?.length === 0 }) ??
    setFencing('unlock', resource.name, first, `${peer} is away, and has no disk: the volume may be opened here`)
  )
}

/** Excludes Outdated: a skipped replica calls itself UpToDate after the next connect. */
const isAwareOfWrites = ({ volumes }: Connection): boolean =>
  volumes.length > 0 && volumes.every(({ peerDiskState }) => awareOfWrites.has(peerDiskState))

const awareOfWrites: ReadonlySet<DiskState> = new Set(['UpToDate', 'Inconsistent', 'Diskless', 'Failed'])

const PING_MARGIN_MS = 500

/**
 * One cut can end several connections, and DRBD notices each on its own timer. A `resume-io` between two of them would let the Primary write alone. So the
 * remaining connections must have outlasted the latest loss by their ping timeout.
 */
export function mayLoseMore(
  { connections }: Resource,
  shown: ShownResource | undefined,
  memory: ReplicaMemory,
  { firstReadAtMs, readAtMs }: { readonly firstReadAtMs: number; readonly readAtMs: number },
): boolean {
  // A loss that this process did not see may have happened just before its first reading.
  const lossOf = ({ peer }: Connection): number =>
    Math.max(firstReadAtMs, memory.has(peer) ? (memory.get(peer)?.lostAtMs ?? readAtMs) : -Infinity)
  const lostAtMs = Math.max(...connections.filter(({ connectionState }) => connectionState !== 'Connected').map(lossOf))
  return connections.some((one) => {
    const { pingIntMs = 10_000, pingTimeoutMs = 500 } = optionsOf(shown, one) ?? {}
    return one.connectionState === 'Connected' && readAtMs - lostAtMs < pingIntMs + pingTimeoutMs + PING_MARGIN_MS
  })
}
