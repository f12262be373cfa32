/** What roomfence knows of DRBD: one small typed model for `status --json`, `events2` and `show --json` alike. Pure. */

export const connectionStates = [
  'StandAlone',
  'Disconnecting',
  'Unconnected',
  'Timeout',
  'BrokenPipe',
  'NetworkFailure',
  'ProtocolError',
  'TearDown',
  'Connecting',
  'Connected',
] as const
export type ConnectionState = (typeof connectionStates)[number]

export const replicationStates = [
  'Off',
  'Established',
  'StartingSyncS',
  'StartingSyncT',
  'WFBitMapS',
  'WFBitMapT',
  'WFSyncUUID',
  'SyncSource',
  'SyncTarget',
  'VerifyS',
  'VerifyT',
  'PausedSyncS',
  'PausedSyncT',
  'Ahead',
  'Behind',
] as const
export type ReplicationState = (typeof replicationStates)[number]

export const diskStates = [
  'Diskless',
  'Attaching',
  'Detaching',
  'Failed',
  'Negotiating',
  'Inconsistent',
  'Outdated',
  'DUnknown',
  'Consistent',
  'UpToDate',
] as const
export type DiskState = (typeof diskStates)[number]

export const roles = ['Unknown', 'Primary', 'Secondary'] as const
/** `Unknown` is only ever a peer's. DRBD forgets a peer's role the moment the connection drops. */
export type Role = (typeof roles)[number]

/** Why I/O is suspended. Several reasons may hold at once; `resume-io` lifts only `fencing` (and `user`). */
export interface Suspended {
  readonly user: boolean
  readonly noData: boolean
  readonly fencing: boolean
  readonly quorum: boolean
}

export interface Volume {
  readonly volume: number
  readonly minor: number
  readonly diskState: DiskState
  /** Diskless on purpose (`client:yes`), as a tie-breaker is; a replica that lost its disk is not. */
  readonly isClient: boolean
  /** Always true on a resource with `quorum off`: it then means nothing. */
  readonly hasQuorum: boolean
}

export interface PeerVolume {
  readonly volume: number
  readonly replicationState: ReplicationState
  readonly peerDiskState: DiskState
  readonly isPeerClient: boolean
  readonly resyncSuspended: string
  /** KiB; undefined without `--statistics`. */
  readonly outOfSyncKib: number | undefined
}

/**
 * When events2 last showed a sequence that no reading shows. Each value is a number that grows with every signal, so it tells whether a
 * signal is new, and which of two came first. The numbers start again with each process.
 */
export interface Signals {
  /** The highest number of the resource and its connections. */
  readonly last?: number
  /** A replica connected, was lost or lost its disk, or some replica lost the Primary. DRBD may clear its marks then. */
  readonly disturbed?: number
  /** This node or a connected peer gave up the Primary role. */
  readonly demoted?: number
  /** A resync of every block began, with this node as its target. */
  readonly fullCopyBegan?: number
  /** That resync fills a disk which was attached while a peer was Primary. */
  readonly diskReplaced?: number
  /** Instead of that, if no peer was UpToDate at the attach. */
  readonly diskReplacedAlone?: number
  /** DRBD has erased the marks of an unfinished resync to this node, and continues without them. */
  readonly resyncCutShort?: number
}

export interface PeerSignals {
  /** The local disk rose from Outdated or Inconsistent to UpToDate as this peer connected as Primary. */
  readonly raisedOwnDisk?: number
  /** The peer's disk rose in that way while it was connected, and not at the end of a resync. */
  readonly peerDiskRose?: number
  /** The handshake with this peer's complete or Outdated disk began no resync. */
  readonly metWithoutResync?: number
  /** A resync from this peer began. */
  readonly resyncedFrom?: number
  /** A resync to this peer began. */
  readonly resyncedTo?: number
  /** The peer is UpToDate again, and I/O has been suspended for as long as it was not. DRBD sends every write to an UpToDate peer. */
  readonly returnedInTime?: number | undefined
  /** This end closed the connection while it was up, usually for a command, and has not opened it since. */
  readonly closedWhileUp?: number | undefined
  /** An online verify began. */
  readonly verified?: number
}

/** The requests of one connection. They include the writes of a Primary at either end. */
export interface Transfer {
  /** Sent, and not answered yet. */
  readonly pending: number
  /** Received, and not written yet. */
  readonly unacked: number
  /** The rate at which the marks of a running resync were cleared lately. DRBD's throttle uses the same figure. */
  readonly kibPerSecond?: number | undefined
}

export interface Connection {
  /** The peer's node name. */
  readonly peer: string
  readonly peerNodeId: number
  readonly connectionState: ConnectionState
  readonly peerRole: Role
  readonly volumes: readonly PeerVolume[]
  /** How many disconnects events2 has shown to this process. Reveals a loss between two readings. */
  readonly losses?: number
  /** The value of `losses` when the connection last came up. Reveals a whole connection between two readings. */
  readonly lossesAtConnect?: number
  /** The same for the connection before that one. */
  readonly lossesAtFormerConnect?: number
  /** It was lost while it was read, which `losses` does not count yet. So this may be the next connection. */
  readonly mayHaveFlapped?: true
  /** Set while this node is a resync target of the peer. */
  readonly transfer?: Transfer
  /** See new-connections.ts. */
  readonly isBeingSetUp?: true
  /** When this connection to a diskless peer appeared. Absent once it has connected, or if it is older than the agent. */
  readonly createdAtMs?: number
  /** How often events2 reported the peer's disk as Inconsistent. A short resync fits between two readings. */
  readonly resyncs?: number
  readonly signals?: PeerSignals
}

/** One resource as its own node sees it. `volumes` and `connections` are ordered by number. */
export interface Resource {
  readonly name: string
  readonly role: Role
  readonly suspended: Suspended
  /** After `secondary --force` until the last opener has closed the device: somebody still holds it open. */
  readonly forceIoFailures: boolean
  /** It has no UpToDate data, and holds requests that it accepted before that. */
  readonly hasStrandedRequests?: true
  /** It is frozen, and holds requests that it accepted before that. */
  readonly hasFrozenRequests?: true
  /** Set while it has no disk, and holds a request that waits for no peer: how much it has sent. */
  readonly heldAtKib?: number
  /** It has no disk, and has sent a write over one of its present connections. */
  readonly hasWritten?: true
  /** Set while it has a disk, and is connected to a second Primary: how much both have written to that disk. */
  readonly writtenKib?: number
  /** Set while it is a resync target: a counter that grows with the resync, but not with a diskless peer's writes. */
  readonly copiedKib?: number | undefined
  /** Set while it is a resync target, and requests wait for its disk. Empty blocks that a resync has collected are not among them. */
  readonly diskQueue?: { readonly requests: number; readonly writtenKib: number }
  readonly volumes: readonly Volume[]
  readonly connections: readonly Connection[]
  /** How often events2 reported a local disk as Inconsistent. */
  readonly resyncs?: number
  /** It shows a connection that events2 has not announced yet, so its counters and signals are incomplete. Another reading follows. */
  readonly isAheadOfEvents?: true
  /** It lost a peer during the reading. `drbdsetup status` reads the suspensions first, so they may be from before that. */
  readonly mayBeFrozen?: true
  readonly signals?: Signals
}

export type DrbdInputSource = 'status' | 'events2' | 'show'

/**
 * Input that cannot be understood, or contradicts what came before it. The state of DRBD is then unknown:
 * read it again, and never act on what was parsed so far.
 */
export class DrbdInputError extends Error {
  readonly code = 'drbd-input'
  readonly source: DrbdInputSource
  /** Path of the field (`[0].connections[1].peer-role`) or the line that was refused. */
  readonly where: string
  readonly seen: string

  constructor(source: DrbdInputSource, where: string, seen: unknown, allowed: string, cause?: unknown) {
    const shown = (typeof seen === 'string' ? seen : (JSON.stringify(seen) ?? 'nothing')).slice(0, 200)
    super(`drbdsetup ${source}: ${where.slice(0, 300)} is ${shown}, but must be ${allowed}`, { cause })
    this.name = 'DrbdInputError'
    this.source = source
    this.where = where
    this.seen = shown
  }
}

export const byVolume = (a: { readonly volume: number }, b: { readonly volume: number }): number => a.volume - b.volume
export const byPeerNodeId = (a: Connection, b: Connection): number => a.peerNodeId - b.peerNodeId

/** Replication of this volume reaches the peer's disk now, and that disk is as good as ours. */
export const isConnectedUpToDate = ({ connectionState, volumes }: Connection): boolean =>
  connectionState === 'Connected' &&
  volumes.length > 0 &&
  volumes.every(({ peerDiskState, replicationState }) => peerDiskState === 'UpToDate' && mirrors.has(replicationState))

/** Each write reaches the peer. An online verify changes nothing about that. */
const mirrors: ReadonlySet<ReplicationState> = new Set(['Established', 'VerifyS', 'VerifyT'])

/** The peer has no disk for any volume, on purpose: a tie-breaker or a diskless user, never a replica. */
export const isDisklessPeer = ({ volumes }: Connection): boolean => volumes.length > 0 && volumes.every(({ isPeerClient }) => isPeerClient)

/** DRBD does not know whether the local disk is the newest. */
export const isConsistent = ({ volumes }: Resource): boolean => volumes.some(({ diskState }) => diskState === 'Consistent')

/** The peer is connected and should have a replica, but its disk failed or did not attach. */
export const isDetachedPeer = ({ connectionState, volumes }: Connection): boolean =>
  connectionState === 'Connected' &&
  volumes.some(({ peerDiskState, isPeerClient }) => !isPeerClient && (peerDiskState === 'Diskless' || peerDiskState === 'Failed'))

/** The peer gets every write, and DRBD does not read it before its resync has ended. */
export const isIncompletePeer = (connection: Connection): boolean =>
  connection.connectionState === 'Connected' && hasDisk(connection, 'Inconsistent')

/** For a node that has a replica itself. */
export const hasThirdReplica = ({ connections }: Resource): boolean => connections.filter((one) => !isDisklessPeer(one)).length > 1

export const resyncTargets = ({ connections }: Resource): readonly string[] => connections.filter(isIncompletePeer).map(({ peer }) => peer)

/** DRBD knows that the peer's replica is older, and resyncs it when it connects. */
export const isKnownBehind = ({ volumes }: Connection): boolean =>
  volumes.length > 0 && volumes.every(({ peerDiskState }) => peerDiskState === 'Outdated' || peerDiskState === 'Inconsistent')

/** Whether any volume has this disk state: on this node, or on a peer. */
export const hasDisk = ({ volumes }: Resource | Connection, state: DiskState): boolean =>
  volumes.some((volume) => ('diskState' in volume ? volume.diskState : volume.peerDiskState) === state)

/** DRBD knows of no write that the disk lacks. After a boot or the loss of a Primary, it is Consistent. */
export const isComplete = (end: Resource | Connection): boolean => hasDisk(end, 'UpToDate') || hasDisk(end, 'Consistent')

/** DRBD reads from this peer if its option allows that, or may do so as soon as it connects. */
export const mayServeReads = (connection: Connection): boolean =>
  isConnectedUpToDate(connection) || (connection.connectionState === 'Connecting' && !hasDisk(connection, 'Inconsistent'))

/** Whether any volume of the connection is in one of these replication states. */
export const isIn = ({ volumes }: Connection, ...states: readonly ReplicationState[]): boolean =>
  volumes.some(({ replicationState }) => states.includes(replicationState))

/** This node is the target of a resync from the peer, which may be paused. */
export const isResyncSource = (connection: Connection): boolean => isIn(connection, 'SyncTarget', 'PausedSyncT')

/** A resync in either direction is starting, running or paused. */
export const hasResync = ({ volumes }: Connection): boolean => volumes.some(({ replicationState }) => /Sync|BitMap/.test(replicationState))

export const isVerifying = (connection: Connection): boolean => isIn(connection, 'VerifyS', 'VerifyT')

/** Whether `pause-sync` is in effect at this end. */
export const isPausedHere = ({ volumes }: Connection): boolean =>
  volumes.length > 0 && volumes.every(({ resyncSuspended }) => resyncSuspended.includes('user'))

export const isResyncTarget = ({ connections }: Resource): boolean => connections.some(isResyncSource)

/** See volume/hanging-writes.ts. */
export const holdsRequest = ({ heldAtKib }: Resource): boolean => heldAtKib !== undefined

/** The peer is a Primary without a working disk, by design or not. */
export const isWriterWithoutDisk = (connection: Connection): boolean => connection.peerRole === 'Primary' && hasDisk(connection, 'Diskless')

/** The size of the blocks that DRBD has marked as different on the peer. */
export const markedKib = ({ volumes }: Connection): number => volumes.reduce((sum, { outOfSyncKib = 0 }) => sum + outOfSyncKib, 0)

export const connectionTo = ({ connections }: Resource, peer: string): Connection | undefined =>
  connections.find((one) => one.peer === peer)

export const isAllConnected = ({ connections }: Resource): boolean =>
  connections.every(({ connectionState }) => connectionState === 'Connected')

export const isConnectedTo = ({ connections }: Resource, peer: string): boolean =>
  connections.some((one) => one.peer === peer && one.connectionState === 'Connected')

/** This node has no disk by design: it is a tie-breaker or a diskless client. */
export const isDiskless = ({ volumes }: Resource): boolean => volumes.length > 0 && volumes.every(({ isClient }) => isClient)

/** This node should have a replica, but its disk failed or did not attach. */
export const isDetached = ({ volumes }: Resource): boolean =>
  volumes.some(({ diskState, isClient }) => !isClient && (diskState === 'Diskless' || diskState === 'Failed'))

/** The peer is connected and Outdated, and no resync runs: DRBD sends it no writes. */
export const isSkippedPeer = ({ connectionState, volumes }: Connection): boolean =>
  connectionState === 'Connected' &&
  volumes.some(({ peerDiskState, replicationState }) => peerDiskState === 'Outdated' && replicationState === 'Established')

/** The peer is connected and has stayed Consistent, as after a boot while a third replica is away. A Primary with a disk sends it no writes. */
export const isUndecidedPeer = ({ volumes }: Connection): boolean =>
  volumes.some(({ peerDiskState, replicationState }) => peerDiskState === 'Consistent' && replicationState === 'Established')

const indexes = new WeakMap<object, ReadonlyMap<string, unknown>>()

/** Finds a resource, or its options. Each list is indexed once, because it may have thousands. */
export function named<T extends { readonly name: string }>(list: readonly T[], name: string): T | undefined {
  if (list.length <= 8) return list.find((one) => one.name === name)
  let index = indexes.get(list)
  if (!index) indexes.set(list, (index = new Map(list.map((one) => [one.name, one]))))
  return index.get(name) as T | undefined
}

/** Compares plain data. A property that is undefined differs from a missing one. */
export function isSameData(a: unknown, b: unknown): boolean {
  if (a === b) return true
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false
  if (Array.isArray(a)) return Array.isArray(b) && a.length === b.length && a.every((one, index) => isSameData(one, b[index]))
  let keys = 0
  for (const key in a) {
    keys += 1
    if (!(key in b) || !isSameData(a[key as keyof object], b[key as keyof object])) return false
  }
  return keys === Object.keys(b).length
}

/** A new list with the former objects for all entries that have not changed, or the former list itself. Users then compare by identity. */
export function reusing<T extends { readonly name: string }>(before: readonly T[] | undefined, list: readonly T[]): readonly T[] {
  if (before === undefined) return list
  const merged = list.map((one, index) => {
    const known = before[index]?.name === one.name ? before[index] : named(before, one.name)
    return known !== undefined && isSameData(known, one) ? known : one
  })
  return merged.length === before.length && merged.every((one, index) => one === before[index]) ? before : merged
}
