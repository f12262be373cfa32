/** This node's report about its replicas, and the evidence that they give to the protocol. Pure. */
import { isBooting } from '../../../consensus/protocol/contact.ts'
import { formatOf } from '../../../consensus/protocol/formats.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, type Membership, memberOf } from '../../../consensus/protocol/membership.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { DrbdSnapshot, KnownDrbd } from '../drbdsetup.ts'
import { isFreezing, staysFrozen } from '../freeze-mode.ts'
import { isTrusted } from '../memory.ts'
import { isConnectedUpToDate, isDetached, isDiskless, isDisklessPeer, named, type Resource } from '../model.ts'
import { survivesLossOf } from '../verdict.ts'
import { hasSkipped, skippedBy } from '../skipped.ts'
import { statedPeers } from './freeze-statements.ts'
import { FORMAT_WITH_VERDICTS, isSettled } from './saved-verdicts.ts'
import type { KeptReplicas } from './stored-replicas.ts'

/** An old reading counts as unknown. */
export function freshSnapshot(snapshot: DrbdSnapshot, readEveryMs: number, nowMs: number): DrbdSnapshot {
  if (snapshot.kind !== 'known' || nowMs - snapshot.readAtMs < 3 * readEveryMs + 1_000) return snapshot
  return { kind: 'unknown', reason: `read ${nowMs - snapshot.readAtMs} ms ago` }
}

export interface OwnReplicas {
  readonly snapshot: DrbdSnapshot
  readonly membership: Membership | undefined
  readonly kept: KeptReplicas
  /** See `awaitedResources`. */
  readonly awaited: readonly string[]
  /** Whether the resource's plan is complete, so that it may be written. */
  readonly isDone: (resource: string) => boolean
  readonly isCurrent: (resource: Resource) => boolean
}

/** Resources with a good local replica. Diskless ones are left out, because LINSTOR may have removed them while the node was off. */
export const replicasIn = (memory: KeptReplicas['memory']): readonly string[] =>
  [...memory].flatMap(([name, peers]) => ([...peers.values()].some(isTrusted) ? [name] : []))

/** Whether a peer's report on one resource shows that LINSTOR has taken the replica from this node, so that it will not come up. */
export const isRemovedFrom = (self: NodeId, ends: readonly StorageEntry[]): boolean =>
  ends.some(({ peer, verdict }) => peer === self && verdict?.isPeerRemoved === true) ||
  (ends[0]?.verdict?.isCurrent === true && ends.every(({ peer }) => peer !== self))

/** Remembered resources that DRBD has not shown yet. LINSTOR may bring them up minutes after the agent, so they get `bootGraceMs`. */
export const awaitedResources = (
  remembered: readonly string[],
  seen: ReadonlySet<string>,
  state: State,
  nowMs: number,
): readonly string[] => (isBooting(state, nowMs) ? remembered.filter((name) => !seen.has(name)) : [])

/** Undefined while the state is unknown, because an empty report means that there are no replicas. */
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

/** Older agents may reject a report with flags that they do not know. */
export const FORMAT_WITH_DISK_FLAGS = 3
const FORMAT_WITH_LOSSES = 4

function shownEntries({ kept, isDone, isCurrent }: OwnReplicas, snapshot: KnownDrbd, membership: Membership): readonly StorageEntry[] {
  const fenced = new Set<string>(fencedNodes(membership))
  const isLost = (peer: string): boolean => peer !== '' && (fenced.has(peer) || memberOf(membership, peer as NodeId) === undefined)
  const hasDiskFlags = formatOf(membership) >= FORMAT_WITH_DISK_FLAGS
  const hasLosses = formatOf(membership) >= FORMAT_WITH_LOSSES
  const hasVerdicts = formatOf(membership) >= FORMAT_WITH_VERDICTS
  return snapshot.resources.flatMap((resource): StorageEntry[] => {
    const { name, connections, role, suspended } = resource
    const isFree = isDone(name)
    const memory = kept.memory.get(name)
    const shown = named(snapshot.shown, name)
    const mayFreeze = staysFrozen(resource, snapshot.usermodeHelper)
    const isClient = isDiskless(resource)
    const isNewest = hasVerdicts && isCurrent(resource)
    const isOwnUpToDate = isUpToDate(resource, isFree) && skippedBy(memory).length === 0
    // A diskless node may have attached after the fence. It needs no statement, because a frozen writer waits for every replica.
    const isKnownFrozen = (peer: string): boolean => isClient || statedPeers(kept.stated, membership, name).has(peer)
    // A complete takeover, here or on the source of this replica, has shown that the peer is frozen or has stopped.
    const isTakenOver = (peer: string): boolean => isSettled(kept.verdicts.get(name), membership, peer)
    // A Primary that was thawed keeps writing without the peers that it had lost.
    const isWriting = role === 'Primary' && !suspended.fencing
    // A peer stays lost when LINSTOR deletes its connection.
    const removed = [...(kept.memory.get(name)?.keys() ?? [])].filter(
      (peer) => isLost(peer) && !connections.some((one) => one.peer === peer),
    )
    const peers = [...connections.map(({ peer }) => peer), ...removed]
    return (peers.length === 0 ? [''] : peers).map((peer, index) => {
      const connection = connections[index]
      const isConnected = connection?.connectionState === 'Connected'
      const isClosed = connection === undefined || connection.connectionState === 'StandAlone'
      const isPeerSkipped = hasSkipped(resource, memory?.get(peer))
      return {
        resource: name,
        peer,
        isOwnUpToDate,
        isClient,
        isPrimary: role === 'Primary',
        isFrozen: suspended.fencing || kept.frozen.has(name),
        isConnected,
        isPeerUpToDate: isConnected && isConnectedUpToDate(connection) && !isPeerSkipped,
        hasFreezeMode: mayFreeze && connection !== undefined && isFreezing(shown, connection) && (isConnected || !isWriting),
        isUnlocked: isFree && isLost(peer),
        isCutByForce:
          isClosed && fenced.has(peer) && ((kept.touched.get(name)?.has(peer) === true && isKnownFrozen(peer)) || isTakenOver(peer)),
        ...(hasDiskFlags && isPeerSkipped && { isPeerSkipped }),
        ...(hasDiskFlags && isDetached(resource) && { isDetached: true }),
        ...(hasLosses && isConnected && { losses: connection.losses ?? 0 }),
        ...(hasVerdicts && {
          verdict: {
            isCurrent: isNewest,
            survivesLoss: survivesLossOf(resource, memory, peer),
            isPeerClient: memory?.get(peer)?.isClient !== false && (connection === undefined || isDisklessPeer(connection)),
            ...(connection === undefined && peer !== '' && { isPeerRemoved: true }),
          },
        }),
      }
    })
  })
}

/** @param isFree the takeover is complete, so a disk that is Consistent after a restart is known to be the newest. */
const isUpToDate = ({ volumes }: Resource, isFree: boolean): boolean =>
  volumes.length > 0 && volumes.every(({ diskState }) => diskState === 'UpToDate' || (isFree && diskState === 'Consistent'))

/** A DRBD connection is evidence that its peer is alive. */
export function connectedNodes(snapshot: DrbdSnapshot): readonly NodeId[] {
  if (snapshot.kind !== 'known') return []
  const connections = snapshot.resources.flatMap((resource) => resource.connections)
  const peers = connections.filter(({ connectionState }) => connectionState === 'Connected').map(({ peer }) => peer)
  return [...new Set(peers)] as NodeId[]
}
