/**
 * Remembers each connection, because DRBD forgets its state when it drops. The verdict (verdict.ts) is built on this. Pure.
 *
 * Invariant: a confirmation dates from after this node's last fence. It is about the latest connection to that peer, or a writer has
 * confirmed this replica ever since.
 *
 *   event                                                              confirmation
 *   connected, and the local disk is not UpToDate                      none
 *   connected and UpToDate, no report on this connection says so       unconfirmed; none while the replica may not be trusted
 *   the peer's report on this connection calls the replica UpToDate    confirmed; followed while the replica may not be trusted
 *   a Secondary reconnects, and the writer has stayed and confirms     confirmed stays
 *   a new agent finds the connection up                                confirmed becomes restored
 *   the connection is lost                                             restored becomes unconfirmed; the others stay
 *   a later connection came and went unseen                            confirmed becomes unconfirmed, and followed becomes none
 *   this node kills its workloads for a fence, or gets no writes       none
 */
import { optionsOf } from './freeze-mode.ts'
import { isConnectedUpToDate, isDetachedPeer, isDiskless, isDisklessPeer, type Resource } from '../model.ts'
import type { ShownResource } from '../adapter/show.ts'
import { MAX_REPORTED_READING_AGE_MS } from '../times.ts'

/**
 * - `none`: nothing shows that the local disk had the peer's writes.
 * - `unconfirmed`: the local disk was UpToDate. After a handshake race (seen on DRBD 9.2.18), only the writer knows that it is skipped.
 * - `confirmed`: the peer's agent said so too.
 * - `restored`: it told an earlier agent, and DRBD may have reconnected unseen since.
 * - `followed`: it said so while this node was fenced or had just returned. That counts only in a recovery, and is not saved.
 */
export type Confirmation = 'none' | 'unconfirmed' | 'confirmed' | 'restored' | 'followed'

/** Tells whether a peer's report is about the latest connection. Only this process knows it. */
interface ConnectionIdentity {
  /** When the latest connection was first read. Undefined if this process has not seen it. */
  readonly connectedAtMs: number | undefined
  /** The peer has reported the loss too, so its later reports are about a new connection. */
  readonly hasPeerNoticed: boolean
  /** The connection's loss counter at the last reading. */
  readonly losses?: number | undefined
  /** The peer's loss counter for the latest connection, if it has reported on that. */
  readonly peerLosses?: number | undefined
  /** The same for the connection just before. A report with a higher counter is about a later one. */
  readonly formerPeerLosses?: number | undefined
}

export interface PeerMemory extends ConnectionIdentity {
  readonly confirmation: Confirmation
  /** When the loss was first read, in monotonic ms. -Infinity if that is unknown, and undefined while connected. */
  readonly lostAtMs: number | undefined
  /** The peer was diskless when it was last connected. */
  readonly isClient: boolean
  /** Set if it was Primary then: the epoch of that reading. */
  readonly primaryInEpoch?: number | undefined
  /** Instead of that, after a reboot of this node. */
  readonly wasPrimary?: true
  /** The peer last stated freeze mode towards this replica. Unlike its reports, this outlives a blackout. */
  readonly hasPeerFreezeMode?: boolean
  /** Diskless peers without freeze mode that were away at the same time as this peer. They may have written through it. */
  readonly absentClients?: readonly string[]
}

export const isConfirmed = (known: PeerMemory | undefined): boolean =>
  known?.confirmation === 'confirmed' || known?.confirmation === 'restored'

/** The local disk was UpToDate when the peer was last connected, and this node has not been fenced since. */
export const isTrusted = (known: PeerMemory | undefined): boolean => isConfirmed(known) || known?.confirmation === 'unconfirmed'

/** By peer name. Includes peers whose connection LINSTOR has deleted, because they may still have newer data. */
export type ReplicaMemory = ReadonlyMap<string, PeerMemory>

/** At the last reading that the memory has. */
export const wasConnected = (memory: ReplicaMemory | undefined, peer: string): boolean =>
  memory?.has(peer) === true && memory.get(peer)?.lostAtMs === undefined

/** For a peer that is away. The firewall and the plan can learn of a loss before the memory does. */
export function lostAtMsOf(memory: ReplicaMemory | undefined, peer: string, nowMs: number): number {
  const { lostAtMs = nowMs } = memory?.get(peer) ?? NOTHING_KNOWN
  return lostAtMs
}

/** A peer's report about its connection to this node. */
export interface PeerStatement {
  readonly isConnected: boolean
  /** `peer-disk UpToDate`, `Established`: our replica, as the peer's kernel knows it. */
  readonly isUpToDate: boolean
  readonly hasFreezeMode?: boolean
  readonly losses?: number | undefined
  readonly receivedAtMs: number
}

export interface Reading {
  readonly resource: Resource
  readonly shown?: ShownResource | undefined
  readonly readAtMs: number
  /** The present one, or the last one before this node's fence if the reading is from that fence: the writer may have continued alone. */
  readonly epoch?: number | undefined
  /** False on a node that is fenced or has just returned. It may still see a connection that the peer has already cut. */
  readonly mayTrust: boolean
  /** The replica's saved verdict is current, and this node has not been fenced since. */
  readonly isCurrent?: boolean | undefined
  /** This node has never been fenced, so no peer has continued without it. */
  readonly isNeverFenced?: boolean | undefined
  /** Peers that this agent unlocked. They still have freeze mode at their own end. */
  readonly unlocked?: ReadonlySet<string> | undefined
  readonly statementOf: (peer: string) => PeerStatement | undefined
  /** Fenced replicas that a peer lacks. A replica without a history of its own is only as new as its source, so it lacks them too. */
  readonly lostBy?: ((peer: string) => readonly string[]) | undefined
  /** Whether the peer reports that it no longer has the resource, which means that it was removed deliberately. */
  readonly hasGivenUp: (peer: string, isClient: boolean) => boolean
}

const NOTHING_KNOWN: PeerMemory = {
  confirmation: 'none',
  lostAtMs: -Infinity,
  connectedAtMs: undefined,
  hasPeerNoticed: false,
  isClient: false,
}

/** The memory after one more reading. A lost connection keeps its last known state. */
export function remember(memory: ReplicaMemory, reading: Reading): ReplicaMemory {
  const { resource, hasGivenUp } = reading
  const next = new Map<string, PeerMemory>()
  for (const { peer, connectionState } of resource.connections) {
    const known = memory.get(peer)
    if (connectionState === 'Connected') next.set(peer, whileConnected(known ?? NOTHING_KNOWN, peer, memory, reading))
    else if (known !== undefined) next.set(peer, whileAway(known, peer, reading))
  }
  // A diskless Secondary has no data of its own, and reads only from the replicas that it is connected to.
  const hasHistory = !isDiskless(resource) || resource.role === 'Primary'
  for (const [peer, known] of hasHistory ? memory : [])
    if (!next.has(peer) && !hasGivenUp(peer, known.isClient)) next.set(peer, whileAway(known, peer, reading))
  for (const connection of resource.connections)
    for (const lost of isConnectedUpToDate(connection) && reading.isCurrent !== true ? (reading.lostBy?.(connection.peer) ?? []) : [])
      if (!next.has(lost)) next.set(lost, NOTHING_KNOWN)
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

/** Whether another node, the only writer, has stayed connected since before that peer was lost, and confirms that it writes to this replica. */
function hasSteadyWriter(
  { lostAtMs = Infinity, primaryInEpoch }: PeerMemory,
  peer: string,
  memory: ReplicaMemory,
  resource: Resource,
): boolean {
  const [writer, second] = resource.connections.filter(({ peerRole }) => peerRole === 'Primary')
  if (writer === undefined || second !== undefined || writer.peer === peer || primaryInEpoch !== undefined) return false
  const known = memory.get(writer.peer)
  const isSteady = known?.lostAtMs === undefined && known?.losses === (writer.losses ?? 0) && (known.connectedAtMs ?? Infinity) < lostAtMs
  return isSteady && known.confirmation === 'confirmed'
}

function whileConnected(known: PeerMemory, peer: string, memory: ReplicaMemory, reading: Reading): PeerMemory {
  const { resource, readAtMs, statementOf } = reading
  const isUpToDate = resource.volumes.length > 0 && resource.volumes.every(({ diskState }) => diskState === 'UpToDate')
  const connection = resource.connections.find((one) => one.peer === peer)
  // A peer whose disk has failed calls any replica UpToDate, because it has nothing to compare.
  const isCompared = connection === undefined || !isDetachedPeer(connection) || reading.isCurrent === true || reading.isNeverFenced === true
  const mayTrust = reading.mayTrust && isCompared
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
    statement?.isConnected === true && (hasPeerNoticed || statement.receivedAtMs - connectedAtMs >= MAX_REPORTED_READING_AGE_MS)
  const hasPeerFreezeMode = isOfThisConnection ? statement.hasFreezeMode : !isNew && known.hasPeerFreezeMode
  // Without a report on this connection, the last one stands for as long as the connection does.
  const stands = isNew
    ? known.confirmation === 'confirmed' && hasSteadyWriter(known, peer, memory, resource)
    : isConfirmed(known) || (known.confirmation === 'followed' && statement === undefined)
  const report = isOfThisConnection ? (statement.isUpToDate ? 'fresh' : undefined) : stands ? 'earlier' : undefined
  return {
    confirmation: isUpToDate ? confirmationAfter(known, report, mayTrust) : 'none',
    lostAtMs: undefined,
    connectedAtMs,
    hasPeerNoticed,
    isClient: connection !== undefined && isDisklessPeer(connection),
    primaryInEpoch: connection?.peerRole === 'Primary' ? reading.epoch : undefined,
    losses,
    peerLosses: isOfThisConnection ? statement.losses : isNew ? undefined : known.peerLosses,
    formerPeerLosses,
    ...(mayTrust && hasPeerFreezeMode === true && { hasPeerFreezeMode }),
  }
}

/** For a connected peer, while the local disk is UpToDate. @param report the peer's confirmation of this connection, if any */
function confirmationAfter(known: PeerMemory, report: 'fresh' | 'earlier' | undefined, mayTrust: boolean): Confirmation {
  if (!mayTrust && !isTrusted(known)) return report === undefined ? 'none' : 'followed'
  if (report === 'fresh') return mayTrust || isConfirmed(known) ? 'confirmed' : 'unconfirmed'
  if (report === undefined || !isConfirmed(known)) return 'unconfirmed'
  return known.connectedAtMs === undefined ? 'restored' : known.confirmation
}

function whileAway(before: PeerMemory, peer: string, { resource, readAtMs, statementOf }: Reading): PeerMemory {
  // The peer's confirmation does not cover a later connection that no reading saw. A new process counts from zero.
  const { lossesAtConnect = 0 } = resource.connections.find((one) => one.peer === peer) ?? {}
  const isVoid = lossesAtConnect > (before.losses ?? 0) || before.confirmation === 'restored'
  const unconfirmed: PeerMemory = isVoid ? { ...before, confirmation: isTrusted(before) ? 'unconfirmed' : 'none' } : before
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

/** Compares the persisted fields. */
export const isSameMemory = (a: ReplicaMemory, b: ReplicaMemory): boolean =>
  a.size === b.size &&
  [...a].every(([peer, before]) => {
    const after = b.get(peer)
    return (
      after !== undefined &&
      isTrusted(after) === isTrusted(before) &&
      isConfirmed(after) === isConfirmed(before) &&
      after.hasPeerFreezeMode === before.hasPeerFreezeMode &&
      after.absentClients?.length === before.absentClients?.length &&
      after.isClient === before.isClient &&
      after.primaryInEpoch === before.primaryInEpoch &&
      after.lostAtMs === before.lostAtMs
    )
  })

/** For a node that learns of its own fence: others may have written since. */
export const distrust = (memory: ReplicaMemory): ReplicaMemory =>
  new Map([...memory].map(([peer, known]) => [peer, { ...known, confirmation: 'none' }]))

/**
 * Whether the peer was in sync and in freeze mode when it was last connected, before this agent started. It can have written nothing without this replica
 * since, unless this node was fenced. In that case `distrust` has erased this.
 */
export const wasFrozenBeforeBoot = (known: PeerMemory | undefined): boolean =>
  known?.lostAtMs === -Infinity && isConfirmed(known) && known.hasPeerFreezeMode === true
