/** Remembers the state of each connection, because DRBD forgets it when the connection drops. Pure. */
import { optionsOf } from './freeze-mode.ts'
import { isDisklessPeer, type Resource } from './model.ts'
import type { ShownResource } from './show.ts'
import { type GapMemory, hasOwnGap, rememberGap } from './skipped.ts'

export interface PeerMemory extends GapMemory {
  /** At the last reading that saw the peer connected, every volume's own disk was UpToDate. */
  readonly wasUpToDate: boolean
  /**
   * The peer confirmed that on the latest connection. After a handshake race (seen on DRBD 9.2.18), only the writer knows that a replica is
   * skipped.
   */
  readonly isVouched: boolean
  /** An earlier process got that confirmation, and DRBD may have reconnected unseen before this one started. It is not saved. */
  readonly isInherited?: true
  /** When the loss was first read, in monotonic ms. -Infinity if that is unknown, and undefined while connected. */
  readonly lostAtMs: number | undefined
  /** When the latest connection was first read. Undefined if this process has not seen it. */
  readonly connectedAtMs: number | undefined
  /** The peer has reported the loss too, so its later reports are about a new connection. */
  readonly hasPeerNoticed: boolean
  /** The peer was diskless when it was last connected. */
  readonly isClient: boolean
  /** The peer last stated freeze mode towards this replica. Unlike its reports, this outlives a blackout. */
  readonly hasPeerFreezeMode?: boolean
  /** This node had no vote, but both ends found the replica UpToDate until the connection was lost. It counts only in a recovery, and is not saved. */
  readonly hasFollowed?: boolean
  /** The connection's loss counter at this process's last reading. */
  readonly losses?: number | undefined
  /** The peer's loss counter for the latest connection, if it has reported on that. */
  readonly peerLosses?: number | undefined
  /** The same for the connection just before. A report with a higher counter is about a later one. */
  readonly formerPeerLosses?: number | undefined
  /** Diskless peers without freeze mode that were away at the same time as this peer. They may have written through it. */
  readonly absentClients?: readonly string[]
}

/** By peer name. Includes peers whose connection LINSTOR has deleted, because they may still have newer data. */
export type ReplicaMemory = ReadonlyMap<string, PeerMemory>

/** A peer's report about its connection to this node. */
export interface PeerStatement {
  readonly isConnected: boolean
  /** `peer-disk UpToDate`, `Established`: our replica, as the peer's kernel knows it. */
  readonly isUpToDate: boolean
  /** The peer remembers that DRBD skipped our replica. */
  readonly isSkipped?: boolean | undefined
  readonly hasFreezeMode?: boolean
  readonly losses?: number | undefined
  readonly receivedAtMs: number
}

export interface Reading {
  readonly resource: Resource
  readonly shown?: ShownResource | undefined
  readonly readAtMs: number
  /** See `mayTrustReplicas`. A node without a vote may still see a connection that the peer has already cut. */
  readonly mayTrust: boolean
  /** Peers that this agent unlocked. They still have freeze mode at their own end. */
  readonly unlocked?: ReadonlySet<string> | undefined
  readonly statementOf: (peer: string) => PeerStatement | undefined
  /** Whether the peer reports that it no longer has the resource, which means that it was removed deliberately. */
  readonly hasGivenUp: (peer: string, isClient: boolean) => boolean
}

/** The maximum age of the reading behind a report. */
const OLDEST_STATEMENT_MS = 5_000

const NOTHING_KNOWN: PeerMemory = {
  wasUpToDate: false,
  isVouched: false,
  lostAtMs: -Infinity,
  connectedAtMs: undefined,
  hasPeerNoticed: false,
  isClient: false,
}

/** The memory after one more reading. A lost connection keeps its last known state. */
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

function withAbsentClients(known: PeerMemory, memory: ReplicaMemory, { resource, shown, unlocked }: Reading): PeerMemory {
  const { absentClients = [], lostAtMs = Infinity } = known
  const added = resource.connections.filter(
    (one) =>
      isDisklessPeer(one) &&
      !absentClients.includes(one.peer) &&
      unlocked?.has(one.peer) !== true &&
      optionsOf(shown, one)?.fencing === 'dont-care' &&
      (one.connectionState !== 'Connected' || (memory.get(one.peer)?.connectedAtMs ?? Infinity) >= lostAtMs),
  )
  return added.length === 0 ? known : { ...known, absentClients: [...absentClients, ...added.map(({ peer }) => peer)] }
}

/**
 * Reports about the previous connection do not apply to this one. The peer has left it behind if it reported the loss. That report rarely
 * arrives over a link that is down, so a higher loss counter shows the same. Neither helps if no reading here saw the loss,
 * or if a whole connection came and went unseen, because the report may be about that one.
 */
function noticedByPeer(
  known: PeerMemory,
  hasFlapped: boolean,
  hasMissedOne: boolean,
  statement: PeerStatement | undefined,
): Pick<PeerMemory, 'hasPeerNoticed' | 'formerPeerLosses'> {
  if (hasMissedOne || (hasFlapped && known.lostAtMs === undefined)) return { hasPeerNoticed: false, formerPeerLosses: undefined }
  const formerPeerLosses = known.lostAtMs === undefined ? known.formerPeerLosses : known.peerLosses
  return { hasPeerNoticed: known.hasPeerNoticed || (statement?.losses ?? -1) > (formerPeerLosses ?? Infinity), formerPeerLosses }
}

function whileConnected(known: PeerMemory, peer: string, { resource, readAtMs, mayTrust, statementOf }: Reading): PeerMemory {
  const isUpToDate = resource.volumes.length > 0 && resource.volumes.every(({ diskState }) => diskState === 'UpToDate')
  const connection = resource.connections.find((one) => one.peer === peer)
  const losses = connection?.losses ?? 0
  // Down and up again between two readings.
  const hasFlapped = known.losses !== undefined && losses !== known.losses
  const isNew = known.lostAtMs !== undefined || hasFlapped
  const statement = statementOf(peer)
  const hasMissedOne = (connection?.lossesAtFormerConnect ?? -1) > (known.losses ?? -1)
  const { hasPeerNoticed, formerPeerLosses } = noticedByPeer(known, hasFlapped, hasMissedOne, statement)
  const connectedAtMs = isNew ? readAtMs : (known.connectedAtMs ?? -Infinity)
  // A Secondary that loses its Primary is Consistent until the other peers answer or time out. That says nothing new about this connection.
  const isUndecided =
    !isNew &&
    known.losses !== undefined &&
    !isUpToDate &&
    connection?.peerRole !== 'Primary' &&
    resource.volumes.every(({ diskState }) => diskState === 'Consistent' || diskState === 'UpToDate')
  if (isUndecided) return known
  const isOfThisConnection =
    statement?.isConnected === true && (hasPeerNoticed || statement.receivedAtMs - connectedAtMs >= OLDEST_STATEMENT_MS)
  const isVouched = isOfThisConnection ? statement.isUpToDate : !isNew && known.isVouched
  const hasPeerFreezeMode = isOfThisConnection ? statement.hasFreezeMode : !isNew && known.hasPeerFreezeMode
  const hasFollowed = isOfThisConnection ? statement.isUpToDate : !isNew && statement === undefined && known.hasFollowed
  const isInherited = isVouched && !isOfThisConnection && (known.connectedAtMs === undefined || known.isInherited === true)
  return {
    wasUpToDate: isUpToDate && (mayTrust || known.wasUpToDate),
    isVouched: isVouched && (mayTrust || known.isVouched),
    lostAtMs: undefined,
    connectedAtMs,
    hasPeerNoticed,
    isClient: connection !== undefined && isDisklessPeer(connection),
    losses,
    peerLosses: isOfThisConnection ? statement.losses : isNew ? undefined : known.peerLosses,
    formerPeerLosses,
    ...(isInherited && { isInherited }),
    ...(mayTrust && hasPeerFreezeMode === true && { hasPeerFreezeMode }),
    ...(isUpToDate && hasFollowed === true && (!mayTrust || known.hasFollowed === true) && { hasFollowed }),
  }
}

function whileAway(before: PeerMemory, peer: string, { resource, readAtMs, statementOf }: Reading): PeerMemory {
  // The peer's confirmation does not cover a later connection that no reading saw. A new process counts from zero.
  const { lossesAtConnect = 0 } = resource.connections.find((one) => one.peer === peer) ?? {}
  const isUnseen = (before.isVouched || before.hasFollowed === true) && lossesAtConnect > (before.losses ?? 0)
  const unconfirmed = isUnseen || before.isInherited ? { ...before, isVouched: false, hasFollowed: false } : before
  const known =
    before.peerLosses !== undefined && lossesAtConnect > (before.losses ?? Infinity)
      ? { ...unconfirmed, peerLosses: undefined }
      : unconfirmed
  if (known.lostAtMs === undefined)
    return { ...known, lostAtMs: known.connectedAtMs === undefined ? -Infinity : readAtMs, hasPeerNoticed: false }
  const statement = statementOf(peer)
  if (known.hasPeerFreezeMode === true && statement?.hasFreezeMode === false) return { ...known, hasPeerFreezeMode: false }
  const notices = statement?.isConnected === false && statement.receivedAtMs > known.lostAtMs
  return notices && !known.hasPeerNoticed ? { ...known, hasPeerNoticed: true } : known
}

/** Whether this replica would count as UpToDate if the connection were lost now. */
export const isConfirmedBy = (known: PeerMemory): boolean => known.wasUpToDate && known.isVouched && !known.isInherited

/** Compares the persisted fields. */
export const isSameMemory = (a: ReplicaMemory, b: ReplicaMemory): boolean =>
  a.size === b.size &&
  [...a].every(([peer, before]) => {
    const after = b.get(peer)
    return (
      after?.wasUpToDate === before.wasUpToDate &&
      after.isVouched === before.isVouched &&
      after.gap === before.gap &&
      after.hasPeerFreezeMode === before.hasPeerFreezeMode &&
      after.hasDiverged === before.hasDiverged &&
      after.absentClients?.length === before.absentClients?.length &&
      after.isClient === before.isClient &&
      after.lostAtMs === before.lostAtMs
    )
  })

/** For a node that learns of its own fence: others may have written since. */
export const distrust = (memory: ReplicaMemory): ReplicaMemory =>
  new Map([...memory].map(([peer, known]) => [peer, { ...known, wasUpToDate: false, isVouched: false, hasFollowed: false }]))

/**
 * Whether the peer was in sync and in freeze mode when it was last connected, before this agent started. It can have written nothing without this replica
 * since, unless this node was fenced. In that case `distrust` has erased this.
 */
export const wasFrozenBeforeBoot = (known: PeerMemory | undefined): boolean =>
  known?.lostAtMs === -Infinity && known.wasUpToDate && known.isVouched && known.hasPeerFreezeMode === true
