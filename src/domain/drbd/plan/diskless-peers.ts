/**
 * In freeze mode DRBD also waits for diskless peers. These rules continue without a tie-breaker, and let LINSTOR remove a diskless peer, as it
 * does after every detach. They need no fence (docs/protocol/freeze-mode.md). Pure.
 */
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { ShownConnection, ShownResource } from '../adapter/show.ts'
import { type DrbdCommand, type NextStep, setFencing } from '../commands.ts'
import { type Connection, type DiskState, isDisklessPeer, isKnownBehind, type Resource } from '../model.ts'
import { optionsOf } from '../volume/freeze-mode.ts'
import type { ReplicaMemory } from '../volume/memory.ts'
import type { SurvivorView } from './survivor-view.ts'
import { DEFAULT_PING, DETACH_MS, NEXT_DETACH_STEP_MS, PING_MARGIN_MS } from '../times.ts'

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
    const { pingIntMs = DEFAULT_PING.pingIntMs, pingTimeoutMs = DEFAULT_PING.pingTimeoutMs } = optionsOf(shown, one) ?? {}
    return one.connectionState === 'Connected' && readAtMs - lostAtMs < pingIntMs + pingTimeoutMs + PING_MARGIN_MS
  })
}

type RemovalView = Pick<SurvivorView, 'resource' | 'shown' | 'formerQuorum'>

/**
 * In a detach, LINSTOR deletes the connection, creates it again, and deletes it once more. If `net-options` meets a `del-peer`, DRBD 9.3.3
 * blocks all commands for the resource until the node reboots. So the unlock of an absent peer must not follow these steps at once.
 * @param lostAtMs counts only where that loss may be the start of a detach.
 */
export function awaitRemoval(
  { peer, createdAtMs = -Infinity }: Connection,
  nowMs: number,
  { lostAtMs = -Infinity, hasRemoved = false }: { readonly lostAtMs?: number | undefined; readonly hasRemoved?: boolean } = {},
): NextStep | undefined {
  const untilMs = Math.max(createdAtMs, lostAtMs) + (hasRemoved ? DETACH_MS : NEXT_DETACH_STEP_MS)
  return nowMs < untilMs ? { kind: 'wait', reason: `LINSTOR may be removing the diskless peer ${peer}`, untilMs } : undefined
}

/**
 * A Primary in freeze mode refuses the removal, because DRBD cannot mark a peer without a disk as Outdated. DRBD does not show that refusal.
 * But without quorum a diskless Secondary is no tie-breaker, so it may be removed at any time.
 */
export const mayBeRemoved = ({ resource, shown, formerQuorum }: RemovalView, connection: Connection): boolean =>
  resource.role === 'Primary' &&
  (formerQuorum ?? shown?.quorum) === 'off' &&
  isDisklessPeer(connection) &&
  connection.peerRole === 'Secondary'

/** This needs no fence: the Primary still freezes if it loses a replica, and a diskless peer cannot write without one. */
export function planRemoval(view: RemovalView): NextStep | undefined {
  const { resource, shown } = view
  if (resource.suspended.fencing) return undefined
  const idle = resource.connections.find((one) => mayBeRemoved(view, one) && optionsOf(shown, one)?.fencing === 'resource-and-stonith')
  return (
    idle && {
      ...setFencing('unlock', resource.name, idle, `${idle.peer} has no disk and is Secondary, so LINSTOR may remove it`),
      isFree: true,
    }
  )
}
