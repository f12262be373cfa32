/** What must be remembered of a replica from before a cut: DRBD forgets its peer's state the moment the connection drops. Pure. */
import { isDisklessPeer, type Resource } from './model.ts'
import { type GapMemory, hasOwnGap, rememberGap } from './skipped.ts'
import { optionsOf } from './freeze-mode.ts'
import type { ShownResource } from './show.ts'

export interface PeerMemory extends GapMemory {
  /** At the last reading that saw the peer connected, every volume's own disk was UpToDate. */
  readonly wasUpToDate: boolean
  /**
   * Since the connection came up last, the peer's own end said the same of this replica. An end that calls itself UpToDate may have been skipped by
   * every write since a race in its handshake (seen on DRBD 9.2.18): the writer's end alone knows.
   */
  readonly isVouched: boolean
  /** When our end was first read without the peer; monotonic ms of this boot, and -Infinity in another boot. Undefined while it is connected. */
  readonly lostAtMs: number | undefined
  /** When our end was first read with it, since it was lost. Undefined: not by this process, so nobody knows when it may have been lost meanwhile. */
  readonly connectedAtMs: number | undefined
  /** Since our end lost the peer, the peer's end said that it lost us: what it says of a connection after that is of the next one. */
  readonly hasPeerNoticed: boolean
  /** It had no disk when it was last connected: what it wrote is on the replicas. */
  readonly isClient: boolean
  /** As of the connection, when it was last read; undefined: not by this process. */
  readonly losses?: number | undefined
  /** Diskless peers without freeze mode that were away at the same time as this peer. They may have written through it. */
  readonly absentClients?: readonly string[]
}

/**
 * Per peer's node name, also of peers whose connection was taken away (LINSTOR does so with a node that stays away): their writes are not here
 * because nobody lists them any more. To outlive a restart of the agent it belongs on disk before it is needed; `isSameMemory` says when.
 */
export type ReplicaMemory = ReadonlyMap<string, PeerMemory>

/** What a peer's own end says of its connection to this node. */
export interface PeerStatement {
  readonly isConnected: boolean
  /** `peer-disk UpToDate`, `Established`: our replica, as the peer's kernel knows it. */
  readonly isUpToDate: boolean
  /** The peer remembers that DRBD skipped our replica. */
  readonly isSkipped?: boolean | undefined
  readonly receivedAtMs: number
}

export interface Reading {
  readonly resource: Resource
  readonly shown?: ShownResource | undefined
  readonly readAtMs: number
  /**
   * This node votes. Who is fenced, or is back and has no vote yet, may read "connected" of a peer that has cut it off and written on, until its
   * kernel's ping timeout: what it distrusts stays distrusted until it votes.
   */
  readonly mayTrust: boolean
  readonly statementOf: (peer: string) => PeerStatement | undefined
  /**
   * An unfenced peer that says itself that it has nothing of the resource any more: its replica was taken away on purpose.
   *
   * @param isClient it had no disk when it was last connected.
   */
  readonly hasGivenUp: (peer: string, isClient: boolean) => boolean
}

/** A report rests on a reading that may be so old. */
const OLDEST_STATEMENT_MS = 5_000

const NOTHING_KNOWN: PeerMemory = {
  wasUpToDate: false,
  isVouched: false,
  lostAtMs: -Infinity,
  connectedAtMs: undefined,
  hasPeerNoticed: false,
  isClient: false,
}

/** The memory after one more reading. A connection that is away keeps what was last seen of it; one that came back worse (a resync's target) is worse. */
export function remember(memory: ReplicaMemory, reading: Reading): ReplicaMemory {
  const { resource, hasGivenUp } = reading
  const next = new Map<string, PeerMemory>()
  for (const connection of resource.connections) {
    const { peer, connectionState } = connection
    const known = memory.get(peer) ?? (connectionState === 'Connected' ? NOTHING_KNOWN : undefined)
    if (known === undefined) continue
    const end = connectionState === 'Connected' ? whileConnected(known, peer, reading) : whileAway(known, peer, reading)
    const gap = rememberGap(known, resource, connection, reading.statementOf(peer)?.isSkipped === true, reading.readAtMs)
    next.set(peer, Object.assign({}, end, gap))
  }
  for (const [peer, known] of memory)
    if (!next.has(peer) && (hasOwnGap(known) || !hasGivenUp(peer, known.isClient))) next.set(peer, whileAway(known, peer, reading))
  for (const [peer, known] of next) if (known.lostAtMs !== undefined) next.set(peer, withAbsentClients(known, next, reading))
  return next
}

function withAbsentClients(known: PeerMemory, memory: ReplicaMemory, { resource, shown }: Reading): PeerMemory {
  const { absentClients = [], lostAtMs = Infinity } = known
  const added = resource.connections.filter(
    (one) =>
      isDisklessPeer(one) &&
      !absentClients.includes(one.peer) &&
      optionsOf(shown, one)?.fencing === 'dont-care' &&
      (one.connectionState !== 'Connected' || (memory.get(one.peer)?.connectedAtMs ?? Infinity) >= lostAtMs),
  )
  return added.length === 0 ? known : { ...known, absentClients: [...absentClients, ...added.map(({ peer }) => peer)] }
}

function whileConnected(known: PeerMemory, peer: string, { resource, readAtMs, mayTrust, statementOf }: Reading): PeerMemory {
  const isUpToDate = resource.volumes.length > 0 && resource.volumes.every(({ diskState }) => diskState === 'UpToDate')
  const connection = resource.connections.find((one) => one.peer === peer)
  const losses = connection?.losses ?? 0
  // Down and up again between two readings.
  const hasFlapped = known.losses !== undefined && losses !== known.losses
  const isNew = known.lostAtMs !== undefined || hasFlapped
  // What was said of the connection before is not said of this one.
  const hasPeerNoticed = known.hasPeerNoticed && !(hasFlapped && known.lostAtMs === undefined)
  const connectedAtMs = isNew ? readAtMs : (known.connectedAtMs ?? -Infinity)
  // A Secondary that loses its Primary is Consistent until the other peers answer or time out. That says nothing new about this connection.
  const isUndecided =
    !isNew &&
    known.losses !== undefined &&
    !isUpToDate &&
    connection?.peerRole !== 'Primary' &&
    resource.volumes.every(({ diskState }) => diskState === 'Consistent' || diskState === 'UpToDate')
  if (isUndecided) return known
  const statement = statementOf(peer)
  const isOfThisConnection =
    statement?.isConnected === true && (hasPeerNoticed || statement.receivedAtMs - connectedAtMs >= OLDEST_STATEMENT_MS)
  const isVouched = isOfThisConnection ? statement.isUpToDate : !isNew && known.isVouched
  return {
    wasUpToDate: isUpToDate && (mayTrust || known.wasUpToDate),
    isVouched: isVouched && (mayTrust || known.isVouched),
    lostAtMs: undefined,
    connectedAtMs,
    hasPeerNoticed,
    isClient: connection !== undefined && isDisklessPeer(connection),
    losses,
  }
}

function whileAway(known: PeerMemory, peer: string, { readAtMs, statementOf }: Reading): PeerMemory {
  if (known.lostAtMs === undefined)
    return { ...known, lostAtMs: known.connectedAtMs === undefined ? -Infinity : readAtMs, hasPeerNoticed: false }
  const statement = statementOf(peer)
  const notices = statement?.isConnected === false && statement.receivedAtMs > known.lostAtMs
  return notices && !known.hasPeerNoticed ? { ...known, hasPeerNoticed: true } : known
}

/** Whether nothing changed that must be written. */
export const isSameMemory = (a: ReplicaMemory, b: ReplicaMemory): boolean =>
  a.size === b.size &&
  [...a].every(([peer, before]) => {
    const after = b.get(peer)
    return (
      after?.wasUpToDate === before.wasUpToDate &&
      after.isVouched === before.isVouched &&
      after.gap === before.gap &&
      after.hasDiverged === before.hasDiverged &&
      after.absentClients?.length === before.absentClients?.length &&
      after.isClient === before.isClient &&
      after.lostAtMs === before.lostAtMs
    )
  })

/** For a node that learns its own fence: others have written since, so nothing it remembers says that its replicas are the newest. */
export const distrust = (memory: ReplicaMemory): ReplicaMemory =>
  new Map([...memory].map(([peer, known]) => [peer, { ...known, wasUpToDate: false, isVouched: false }]))
