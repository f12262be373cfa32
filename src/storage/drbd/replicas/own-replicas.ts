/** What this node says of its own replicas: to the others, and to its protocol as evidence. Pure. */
import type { DrbdSnapshot, KnownDrbd } from '../drbdsetup.ts'
import { type Connection, isConnectedUpToDate, type Resource } from '../model.ts'
import type { StorageEntry } from '../../../evidence/storage-report.ts'
import type { NodeId, Room } from '../../../protocol/ids.ts'
import { fencedNodes, type Membership, memberOf } from '../../../protocol/membership.ts'
import type { State } from '../../../protocol/state.ts'
import type { KeptReplicas } from './kept-replicas.ts'
import { statedPeers } from './freeze-statements.ts'
import { judgementOf } from './judgement.ts'

/** What was read too long ago is as unknown as what was never read. */
export function freshSnapshot(snapshot: DrbdSnapshot, readEveryMs: number, nowMs: number): DrbdSnapshot {
  if (snapshot.kind !== 'known' || nowMs - snapshot.readAtMs < 3 * readEveryMs + 1_000) return snapshot
  return { kind: 'unknown', reason: `read ${nowMs - snapshot.readAtMs} ms ago` }
}

export interface OwnReplicas {
  /** Read a moment ago. */
  readonly snapshot: DrbdSnapshot
  readonly membership: Membership | undefined
  readonly ownRoom: Room
  readonly kept: KeptReplicas
  /** Of `awaitedResources`. */
  readonly awaited: readonly string[]
  /** Whether the plan of a resource has come to its end: then it is free to be written. */
  readonly isDone: (resource: string) => boolean
}

/** Resources of which this node had a good replica: who has no disk is never UpToDate, and LINSTOR may have taken such a user away while the node was off. */
export const replicasIn = (memory: KeptReplicas['memory']): readonly string[] =>
  [...memory].flatMap(([name, peers]) => ([...peers.values()].some(({ wasUpToDate }) => wasUpToDate) ? [name] : []))

/**
 * Resources of before this boot that DRBD does not show yet: LINSTOR may bring them up minutes after the agent. What has not come in `bootGraceMs` is gone.
 *
 * @param remembered `replicasIn` what was kept when this process began.
 * @param seen what it has read since.
 */
export const awaitedResources = (
  remembered: readonly string[],
  seen: ReadonlySet<string>,
  { process, timings }: State,
  nowMs: number,
): readonly string[] => (nowMs - process.bootedAtMs < timings.bootGraceMs ? remembered.filter((name) => !seen.has(name)) : [])

/** Undefined while nobody knows: an empty report would say that there is no replica here. */
export function ownEntries(own: OwnReplicas): readonly StorageEntry[] | undefined {
  const { snapshot, membership, awaited, kept } = own
  const notUp = awaited.flatMap((resource) => [...(kept.memory.get(resource)?.keys() ?? [])].map((peer) => ({ ...NOT_UP, resource, peer })))
  if (snapshot.kind === 'absent') return notUp
  return snapshot.kind === 'unknown' || !membership ? undefined : [...shownEntries(own, snapshot, membership), ...notUp]
}

const NOT_UP = {
  isOwnUpToDate: false,
  isClient: false,
  isPrimary: false,
  isFrozen: false,
  isConnected: false,
  isPeerUpToDate: false,
  hasFreezeMode: false,
  isUnlocked: false,
  isCutByForce: false,
} satisfies Partial<StorageEntry>

function shownEntries({ ownRoom, kept, isDone }: OwnReplicas, snapshot: KnownDrbd, membership: Membership): readonly StorageEntry[] {
  const fenced = new Set<string>(fencedNodes(membership))
  return snapshot.resources.flatMap((resource): StorageEntry[] => {
    const { name, connections } = resource
    const isFree = isDone(name)
    const common = replicaOf(resource, judgementOf(snapshot, resource, ownRoom, membership).isOn, isFree)
    const touched = kept.touched.get(name)
    const stated = statedPeers(kept.stated, membership, name)
    const isNoMember = (peer: string): boolean => memberOf(membership, peer as NodeId) === undefined
    // A peer whose connection was taken away while it is fenced is lost as before: what it has written is not here for that.
    const removed = [...(kept.memory.get(name)?.keys() ?? [])].filter(
      (peer) => (fenced.has(peer) || isNoMember(peer)) && !connections.some((one) => one.peer === peer),
    )
    const ends = [...connections.map(endOf), ...removed.map((peer) => ({ peer, isConnected: false, isPeerUpToDate: false }))]
    if (ends.length === 0)
      return [{ ...common, peer: '', isConnected: false, isPeerUpToDate: false, isUnlocked: false, isCutByForce: false }]
    // Who has no disk may use the volume only since the fence. Then the lost peer has never stated anything to it, and need not: a frozen writer waits for
    // every replica.
    const isKnownFrozen = (peer: string): boolean => common.isClient || stated.has(peer)
    const isOpen = (peer: string): boolean => connections.some((one) => one.peer === peer && one.connectionState !== 'StandAlone')
    // It was thawed without that peer, and goes on so: whoever is fenced now and comes back may not take that for a freeze.
    const isWritingAlone = common.isPrimary && !common.isFrozen
    return ends.map((end) => ({
      ...common,
      ...end,
      hasFreezeMode: common.hasFreezeMode && (end.isConnected || !isWritingAlone),
      isUnlocked: (fenced.has(end.peer) || isNoMember(end.peer)) && isFree,
      isCutByForce: fenced.has(end.peer) && touched?.has(end.peer) === true && isKnownFrozen(end.peer) && !isOpen(end.peer),
    }))
  })
}

type ReplicaPart = Pick<StorageEntry, 'resource' | 'isOwnUpToDate' | 'isPrimary' | 'isFrozen' | 'hasFreezeMode' | 'isClient'>

/** @param isFree a takeover came to its end here: a disk that is Consistent since a restart is then known to be the newest, and opens as UpToDate. */
const replicaOf = ({ name, volumes, role, suspended }: Resource, isFreezeModeOn: boolean, isFree: boolean): ReplicaPart => ({
  resource: name,
  isOwnUpToDate: volumes.length > 0 && volumes.every(({ diskState }) => diskState === 'UpToDate' || (isFree && diskState === 'Consistent')),
  isPrimary: role === 'Primary',
  isFrozen: suspended.fencing,
  hasFreezeMode: isFreezeModeOn,
  isClient: volumes.length > 0 && volumes.every(({ isClient }) => isClient),
})

const endOf = (connection: Connection): Pick<StorageEntry, 'peer' | 'isConnected' | 'isPeerUpToDate'> => ({
  peer: connection.peer,
  isConnected: connection.connectionState === 'Connected',
  isPeerUpToDate: isConnectedUpToDate(connection),
})

/** To whom some DRBD connection is up: evidence that they live. */
export function connectedNodes(snapshot: DrbdSnapshot): readonly NodeId[] {
  if (snapshot.kind !== 'known') return []
  const connections = snapshot.resources.flatMap((resource) => resource.connections)
  const peers = connections.filter(({ connectionState }) => connectionState === 'Connected').map(({ peer }) => peer)
  return [...new Set(peers)] as NodeId[]
}
