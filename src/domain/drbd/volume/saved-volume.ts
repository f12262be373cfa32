/** What this node saves of one volume, and how commands and readings change it. Pure. */
import { isCurrentReplica, type StorageEntry } from '../../../consensus/wire/storage-report.ts'
import { isKilling } from '../../../consensus/protocol/running.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { DrbdCommand } from '../commands.ts'
import type { FrozenWriter } from './frozen-writers.ts'
import { distrust, isTrusted, type ReplicaMemory } from './memory.ts'
import { type Connection, hasDisk, isConnectedUpToDate, isConsistent, isDetached, isDisklessPeer, type Resource } from '../model.ts'
import { type Accusations, accusedInFull, lastingAccusations } from './accusations.ts'
import type { KeptMarks } from './kept-marks.ts'
import type { SavedMigration } from './migration-target.ts'
import type { Mirrors } from './old-generation.ts'
import type { StaleMarks } from './stale-marks.ts'
import type { Suspicion } from './suspicion.ts'
import type { UnsavedMarks } from './unsaved-marks.ts'
import { hasJustLostPeer } from './verdict.ts'

/** An operator's approval to use a replica as it is, valid for these fences. */
export interface Approval {
  readonly by: string
  readonly fences: ReadonlyMap<string, number>
}

/** See ../plan/admissions.ts. */
export interface Admission {
  readonly fence: number
  /** The loss counter of the connection, and when the reports last allowed it. Not saved, so a new agent counts from its first reading. */
  readonly seen?: { readonly losses: number | undefined; readonly atMs: number }
}

/** Why another replica has nothing newer: it was connected, it was connected without a working disk, or the number of its fence. */
export type Basis = 'connected' | 'detached' | number

/** See saved-verdicts.ts. `epoch` is the one in which the replica became current. */
export type SavedVerdict =
  | { readonly kind: 'current'; readonly epoch: number; readonly bases: ReadonlyMap<string, Basis> }
  | { readonly kind: 'unknown' | 'behind'; readonly bases: ReadonlyMap<string, Basis> }

export interface SavedVolume extends Accusations, KeptMarks, UnsavedMarks {
  /** Undefined if the volume has never been read, or was deleted. */
  readonly memory?: ReplicaMemory | undefined
  readonly verdict?: SavedVerdict | undefined
  readonly approval?: Approval | undefined
  /** Peers that this agent has disconnected or unlocked, or has admitted on a diskless node. */
  readonly touched: ReadonlySet<string>
  /** The peers among them whose freeze mode it turned off. */
  readonly unlocked: ReadonlySet<string>
  /** The epoch until which the freeze mode of a fenced peer is known. */
  readonly stated: ReadonlyMap<string, number>
  /** DRBD's quorum option, as it was before this agent set it off. */
  readonly formerQuorum?: string | undefined
  /** This agent promoted it for a leaving node, for a new generation, or to make a Consistent disk UpToDate. */
  readonly isTaken?: boolean
  /** Peers that this node disconnected for a shutdown in this boot. */
  readonly left?: ReadonlySet<string> | undefined
  /** The fenced peers whose present connection this node has allowed, in this boot. */
  readonly admissions?: ReadonlyMap<string, Admission> | undefined
  /** Set while it is a Primary that waits for a replica. */
  readonly frozen?: FrozenWriter | undefined
  /** Set while this node's replica is suspect. */
  readonly suspicion?: Suspicion | undefined
  /** With a suspicion: the node under whose name 0.3.0 finds it after a rollback (state-file.ts). */
  readonly rollbackSource?: string | undefined
  /** See `nextKeepers`. */
  readonly keepers?: ReadonlyMap<string, string> | undefined
  /** See `nextDiffering`. */
  readonly differing?: ReadonlySet<string> | undefined
  readonly staleMarks?: StaleMarks | undefined
  /** Set while it is a diskless Primary. */
  readonly mirrors?: Mirrors | undefined
  /** Set while it is the target of a live migration. */
  readonly migration?: SavedMigration | undefined
  /** Peers from which this agent has turned reads off. */
  readonly unread?: ReadonlySet<string> | undefined
  /** This agent has made the replica read from its peers. */
  readonly prefersRemote?: true | undefined
  /** This agent has turned `auto-promote` off. */
  readonly isPromoteOff?: true | undefined
  /** Peers with which this agent has paused resyncs. */
  readonly paused?: ReadonlySet<string> | undefined
  /** Set once DRBD no longer lists the volume: for how many days. */
  readonly goneDays?: number | undefined
}

export type Change = Partial<SavedVolume> | undefined

export const NEW_VOLUME: SavedVolume = { touched: new Set(), unlocked: new Set(), stated: new Map() }

/** For a node that kills its workloads for a fence. Its completed takeovers stay valid: see saved-verdicts.ts. */
export const distrusted = ({ memory }: SavedVolume): Change => ({ memory: memory && distrust(memory), approval: undefined })

/**
 * What outlives a volume that DRBD no longer lists, or undefined if nothing does. Its trust ends. But `drbdadm down` looks like a deletion,
 * so what is known against the replica stays, and so do the records of commands that must be undone.
 */
export function afterVanishing(saved: SavedVolume): SavedVolume | undefined {
  const { touched, unlocked, stated, formerQuorum, suspicion, rollbackSource, accused, awaitingResync, lostMarks, differing } = saved
  const kept = {
    formerQuorum,
    suspicion,
    accused: lastingAccusations(accused),
    awaitingResync,
    lostMarks,
    differing,
    hasVerifyMarks: saved.hasVerifyMarks,
  }
  const isEmpty = touched.size + stated.size === 0 && Object.values(kept).every((value) => value === undefined)
  return isEmpty ? undefined : { ...kept, keepers: suspicion && saved.keepers, rollbackSource, touched, unlocked, stated, goneDays: 0 }
}

/** Whether a reading may restore that trust. A node that consents to its fence still votes, but its peers are about to continue without it. */
export const mayTrustReplica = (state: State, hasCaughtUp: boolean): boolean =>
  (state.epoch.own?.standing === 'voting' || hasCaughtUp) && !isKilling(state)

/** Excludes a resource that is just coming up, which briefly has neither disk nor connection. */
const hasLostDisk = (resource: Resource): boolean =>
  isDetached(resource) && resource.connections.some(({ connectionState }) => connectionState !== 'StandAlone')

/** After a boot, a disk stays Consistent while another replica is away. A writer that reaches both sends its writes only to the other one. */
const isPassedOver = ({ memory = new Map() }: SavedVolume, resource: Resource, mayWrite: (peer: string) => boolean): boolean =>
  isConsistent(resource) &&
  resource.connections.some(({ peer, peerRole }) => peerRole === 'Primary' && mayWrite(peer)) &&
  !hasJustLostPeer(memory)

/**
 * Forgets a replica that gets no writes. If its disk has failed, its replacement may be synced from a stale peer.
 * @param mayWrite that peer is not fenced, and not known to be frozen without any replica
 */
export function afterLostWrites(saved: SavedVolume, resource: Resource, mayWrite: (peer: string) => boolean): Change {
  const isKnown = saved.verdict !== undefined || saved.approval !== undefined || hasTrustedPeer(saved)
  return isKnown && (hasLostDisk(resource) || isPassedOver(saved, resource, mayWrite))
    ? { ...distrusted(saved), verdict: undefined }
    : undefined
}

export const hasTrustedPeer = ({ memory }: SavedVolume): boolean => [...(memory?.values() ?? [])].some(isTrusted)

/** What must be on disk before a command runs, so that the next agent can undo it. */
export function beforeCommand(saved: SavedVolume, command: DrbdCommand): Change {
  const { touched, unlocked, left, unread, paused, mirrors, memory, accused } = saved
  if (command.kind === 'resume-io' && (mirrors?.hasLostAll === true || mirrors?.hadNoData === true)) {
    const absent = mirrors.peers.filter((peer) => memory?.get(peer)?.lostAtMs !== undefined && !accused?.has(peer))
    return absent.length > 0 ? { accused: accusedInFull(accused, absent, -Infinity) } : undefined
  }
  if (command.kind === 'reads-off') return unread?.has(command.peer) ? undefined : { unread: withPeer(unread, command.peer) }
  if (command.kind === 'pause-resync') return paused?.has(command.peer) ? undefined : { paused: withPeer(paused, command.peer) }
  if (command.kind === 'prefer-remote') return saved.prefersRemote ? undefined : { prefersRemote: true }
  if (command.kind === 'promote-off') return saved.isPromoteOff ? undefined : { isPromoteOff: true }
  if (command.kind === 'quorum-off') return { formerQuorum: command.former }
  if (command.kind === 'take' || command.kind === 'new-generation') return { isTaken: true }
  if (command.kind === 'disconnect') return { left: withPeer(left, command.peer) }
  if (command.kind !== 'disconnect-force' && command.kind !== 'unlock') return undefined
  const { peer } = command
  if (touched.has(peer) && (command.kind !== 'unlock' || unlocked.has(peer))) return undefined
  return { touched: withPeer(touched, peer), ...(command.kind === 'unlock' && { unlocked: withPeer(unlocked, peer) }) }
}

/** Without its record, the next process would never turn that protection back on. */
export function lacksRecord({ unlocked, unread, paused, formerQuorum, isPromoteOff }: SavedVolume, command: DrbdCommand): boolean {
  if (command.kind === 'promote-off') return !isPromoteOff
  if (command.kind === 'unlock') return !unlocked.has(command.peer)
  if (command.kind === 'pause-resync') return !paused?.has(command.peer)
  return command.kind === 'reads-off' ? !unread?.has(command.peer) : command.kind === 'quorum-off' && formerQuorum === undefined
}

export function afterCommand({ touched, unlocked, left, unread, paused, unsavedMarks }: SavedVolume, command: DrbdCommand): Change {
  if (command.kind === 'disconnect-force') return unsavedMarks && { unsavedMarks: undefined }
  if (command.kind === 'resume-resync') return paused && { paused: withoutPeers(paused, [command.peer]) }
  if (command.kind === 'reads-on') return unread && { unread: withoutPeers(unread, [command.peer]) }
  if (command.kind === 'prefer-local') return { prefersRemote: undefined }
  if (command.kind === 'promote-on') return { isPromoteOff: undefined }
  if (command.kind === 'quorum-back') return { formerQuorum: undefined }
  if (command.kind === 'release' || command.kind === 'new-generation') return { isTaken: false }
  if (command.kind === 'connect') return left && { left: withoutPeers(left, [command.peer]) }
  if (command.kind !== 'relock') return undefined
  return { touched: withoutPeers(touched, [command.peer]), unlocked: withoutPeers(unlocked, [command.peer]) }
}

/**
 * Drops the marks of peers that are back, and of diskless peers that were removed deliberately, because those may be added again with a
 * disk. @param next the memory after a reading
 */
export function afterReading(
  { memory, touched, unlocked }: SavedVolume,
  next: ReplicaMemory,
  isUnfenced: (peer: string) => boolean,
): Change {
  const ended = [...touched].filter((peer) => {
    const known = next.get(peer)
    if (unlocked.has(peer)) return memory?.get(peer)?.isClient === true && known === undefined
    return known !== undefined && known.lostAtMs === undefined && isUnfenced(peer)
  })
  return ended.length === 0 ? undefined : { touched: withoutPeers(touched, ended), unlocked: withoutPeers(unlocked, ended) }
}

/** Nothing shows which replica has every write. A difference may be known only to a peer that is in sync with this replica. */
export function isInDispute(
  { suspicion, differing }: SavedVolume,
  resource: Resource,
  reportOf: (peer: string) => readonly StorageEntry[],
): boolean {
  // A Primary also reports a write that hangs.
  const knowsDifference = ({ peer }: Connection): boolean =>
    reportOf(peer).some(({ isPrimary, repair }) => repair?.isDiffering === true || (!isPrimary && repair?.hasMarks === true))
  const isKnownToPeer = hasDisk(resource, 'UpToDate') && resource.connections.filter(isConnectedUpToDate).some(knowsDifference)
  // An old difference says nothing about what was written since.
  const isBehind = resource.connections.some((one) => !isConnectedUpToDate(one) && reportOf(one.peer).some(isCurrentReplica))
  return suspicion !== undefined || (!isBehind && (differing !== undefined || isKnownToPeer))
}

/** An operator accepts the replica as it is. After a dispute, the other replicas need a full copy. */
export function afterApproval(
  saved: SavedVolume,
  { connections }: Resource,
  approval: Approval,
  isDisputed: boolean,
  nowMs: number,
): Change {
  const replicas = connections.filter((one) => !isDisklessPeer(one)).map(({ peer }) => peer)
  return {
    // An approval ends with its fences, so one without any must not be stored.
    ...(approval.fences.size > 0 && { approval }),
    ...(isDisputed && { suspicion: undefined, differing: undefined, accused: accusedInFull(saved.accused, replicas, nowMs, true) }),
  }
}

const withPeer = (peers: ReadonlySet<string> | undefined, peer: string): ReadonlySet<string> => new Set(peers).add(peer)

const withoutPeers = (peers: ReadonlySet<string>, gone: readonly string[]): ReadonlySet<string> =>
  new Set([...peers].filter((one) => !gone.includes(one)))
