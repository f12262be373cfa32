/**
 * What is saved of each replica's verdict (../verdict.ts), and how it changes. Pure.
 *
 *   event                                              saved verdict
 *   the replica is judged current                      `current`, with this epoch and a basis for each other replica
 *   a takeover is complete                             each fenced peer's basis becomes its fence
 *   a current source confirms it on their connection   the same, for the takeovers that are complete on that source
 *   this node is fenced                                unchanged, but its epoch is now too old: only fences and failed disks still count
 *   the judgement waits, as after a boot               unchanged
 *   the judgement needs an operator                    `unknown`, which keeps only the fences
 *   DRBD outdates the disk, or it is suspect           `behind`, which keeps only the fences
 *   the disk fails or is resynced                      none, because it may be filled from a stale peer
 *   it is Consistent after a boot, beside a writer     none, because it gets no writes
 *
 * Before format 5 nothing is inherited, so no verdict is saved as `current`, and a resync keeps the fences.
 */
import { formatOf } from '../../../consensus/protocol/formats.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { agentlessUntilMs, lastAck } from '../../../consensus/protocol/last-acked.ts'
import { fencedNodes, type Membership, memberOf } from '../../../consensus/protocol/membership.ts'
import type { YesOrNo } from '../../../consensus/protocol/reasons.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { ReplicaMemory } from './memory.ts'
import { isConnectedUpToDate, isConsistent, isDetachedPeer, isDisklessPeer, type Resource } from '../model.ts'
import type { Verdict, VerdictView } from './verdict.ts'
import type { Approval, Basis, SavedVerdict } from './saved-volume.ts'
import type { KeptReplicas } from './state-file.ts'

export const FORMAT_WITH_VERDICTS = 5

/** The epoch of a node's present fence, if any. */
export const presentFence = (membership: Membership, node: string): number | undefined => {
  const member = memberOf(membership, node as NodeId)
  return member?.standing === 'fenced' ? member.lastFence : undefined
}

/** The fence of each fenced peer, including peers whose connection was deleted. */
function lostPeers(resource: Resource, memory: ReplicaMemory | undefined, membership: Membership): ReadonlyMap<string, number> {
  const peers = new Set([...resource.connections.map(({ peer }) => peer), ...(memory?.keys() ?? [])])
  return new Map(
    [...peers].flatMap((peer): readonly (readonly [string, number])[] => {
      const fence = presentFence(membership, peer)
      return fence === undefined ? [] : [[peer, fence]]
    }),
  )
}

/** Whether the replica was current after this node's last fence, so that nobody has continued without it. */
export const isStillCurrent = (saved: SavedVerdict | undefined, membership: Membership, self: NodeId): boolean =>
  saved?.kind === 'current' &&
  presentFence(membership, self) === undefined &&
  saved.epoch >= (memberOf(membership, self)?.lastFence ?? Infinity)

/** Whether the takeover from a peer is complete for its present fence. */
export const isSettled = (saved: SavedVerdict | undefined, membership: Membership, peer: string): boolean =>
  saved?.bases.has(peer) === true && saved.bases.get(peer) === presentFence(membership, peer)

/** The parts of a saved verdict that hold under this membership. */
export function basesOf(
  saved: SavedVerdict | undefined,
  membership: Membership,
  self: NodeId,
): Pick<VerdictView, 'settled' | 'covered' | 'dependent'> {
  const bases = { settled: new Set<string>(), covered: new Set<string>(), dependent: new Set<string>() }
  for (const [peer, basis] of saved?.bases ?? []) {
    if (isSettled(saved, membership, peer)) bases.settled.add(peer)
    if (isStillCurrent(saved, membership, self)) bases.covered.add(peer)
    if (basis !== 'connected') bases.dependent.add(peer)
  }
  return bases
}

/** Whether that peer and this node were last fenced together, in the epoch after this replica was last current. */
export const isFencedAlike = (saved: SavedVerdict | undefined, membership: Membership, self: NodeId, peer: string): boolean =>
  saved?.kind === 'current' && [self, peer].every((node) => memberOf(membership, node as NodeId)?.lastFence === saved.epoch + 1)

export interface VerdictEvent {
  readonly resource: Resource
  readonly memory: ReplicaMemory | undefined
  readonly membership: Membership
  readonly self: NodeId
  readonly verdict: Verdict
  /** The plan of this resource is complete in the present epoch. */
  readonly isTakenOver: boolean
  /** A peer's report on this resource in the present epoch. */
  readonly reportOf: (peer: string) => readonly StorageEntry[] | undefined
}

/** Returns `saved` itself if nothing changes. saved-volume.ts removes the verdict of a failed disk. */
export function nextSavedVerdict(saved: SavedVerdict | undefined, event: VerdictEvent): SavedVerdict | undefined {
  const { resource, memory, membership, self, verdict } = event
  const isResyncing = resource.volumes.some(({ diskState }) => diskState === 'Inconsistent')
  if (isResyncing && formatOf(membership) >= FORMAT_WITH_VERDICTS)
    return saved === undefined || (saved.kind === 'behind' && saved.bases.size === 0) ? saved : { kind: 'behind', bases: new Map() }
  if (verdict.kind === 'no-disk' || presentFence(membership, self) !== undefined) return saved
  const isKept = verdict.kind === 'current' || (verdict.kind === 'unknown' && verdict.doubt.kind === 'wait')
  const isPeer = (peer: string): boolean => memory?.has(peer) === true || resource.connections.some((one) => one.peer === peer)
  const bases = new Map([...(saved?.bases ?? [])].filter(([peer, basis]) => isPeer(peer) && (isKept || typeof basis === 'number')))
  const isCurrent = verdict.kind === 'current' && (isStillCurrent(saved, membership, self) || hasHeardPeers(event))
  if (isCurrent) {
    // A basis from before this node's fence is not renewed for a peer that is away.
    if (!isStillCurrent(saved, membership, self))
      for (const [peer, basis] of bases) if (basis !== presentFence(membership, peer)) bases.delete(peer)
    const detached = detachedPeers(event)
    for (const connection of resource.connections) {
      const { peer, connectionState } = connection
      if (presentFence(membership, peer) !== undefined || (connectionState !== 'Connected' && !detached.has(peer))) continue
      if (isDisklessPeer(connection)) bases.delete(peer)
      else bases.set(peer, detached.has(peer) ? 'detached' : 'connected')
    }
  }
  for (const [peer, fence] of lostPeers(resource, memory, membership))
    if (event.isTakenOver || isTakenOverAtSource(event, peer)) bases.set(peer, fence)
  const next = isCurrent ? currentWith(saved, bases, event) : doubtedWith(saved, bases, verdict, isKept)
  return isSameVerdict(saved ?? { kind: 'unknown', bases: new Map() }, next) ? saved : next
}

/** A replica learns from the reports of its connected peers which other replicas it must account for (../memory.ts). */
const hasHeardPeers = ({ resource, membership, reportOf }: VerdictEvent): boolean =>
  formatOf(membership) >= FORMAT_WITH_VERDICTS &&
  resource.connections.every(
    (one) => !isConnectedUpToDate(one) || memberOf(membership, one.peer as NodeId) === undefined || reportOf(one.peer) !== undefined,
  )

/** Only `isFencedAlike` needs the latest epoch, and only beside a failed disk. Elsewhere it would cost a save in each epoch. */
const currentWith = (saved: SavedVerdict | undefined, bases: SavedVerdict['bases'], { membership, self }: VerdictEvent): SavedVerdict =>
  saved && isStillCurrent(saved, membership, self) && ![...bases.values()].includes('detached')
    ? { ...saved, bases }
    : { kind: 'current', epoch: membership.epoch, bases }

const doubtedWith = (saved: SavedVerdict | undefined, bases: SavedVerdict['bases'], verdict: Verdict, isKept: boolean): SavedVerdict =>
  saved && isKept ? { ...saved, bases } : { kind: verdict.kind === 'behind' ? 'behind' : 'unknown', bases }

const isSameVerdict = (a: SavedVerdict | undefined, b: SavedVerdict): boolean =>
  a?.kind === b.kind &&
  (a.kind !== 'current' || (b.kind === 'current' && a.epoch === b.epoch)) &&
  a.bases.size === b.bases.size &&
  [...b.bases].every(([peer, basis]) => a.bases.get(peer) === basis)

/**
 * A replica that mirrors a current one has the same writes, so it needs no evidence of its own about a fenced peer. The source's takeover
 * must be complete, because that also proves that the peer has stopped. A peer that neither has a connection to has left the volume.
 */
function isTakenOverAtSource(event: VerdictEvent, lost: string): boolean {
  const isListed = event.resource.connections.some(({ peer }) => peer === lost)
  return (
    event.verdict.kind !== 'behind' && currentSources(event).some((ends) => ends.find((end) => end.peer === lost)?.isUnlocked ?? !isListed)
  )
}

type Peers = Pick<VerdictEvent, 'resource' | 'membership' | 'reportOf'>

/** The reports of the current replicas that have confirmed this one on their present connection. */
export const currentSources = ({
  resource,
  memory,
  membership,
  reportOf,
}: Peers & Pick<VerdictEvent, 'memory'>): readonly (readonly StorageEntry[])[] =>
  resource.connections
    .filter((one) => isConnectedUpToDate(one) && memory?.get(one.peer)?.confirmation === 'confirmed' && !isConsistent(resource))
    .map(({ peer }) => (presentFence(membership, peer) === undefined ? (reportOf(peer) ?? []) : []))
    .filter(([end]) => end?.verdict?.isCurrent === true)

/** Such a peer keeps a replica disconnected until that is current, so its report counts too. */
export const detachedPeers = ({ resource, membership, reportOf }: Peers): ReadonlySet<string> =>
  new Set(
    resource.connections
      .filter((one) => (one.connectionState === 'Connected' ? isDetachedPeer(one) : reportOf(one.peer)?.[0]?.isDetached === true))
      .map(({ peer }) => peer)
      .filter((peer) => presentFence(membership, peer) === undefined),
  )

/** The verdict of a replica that an operator has accepted beside these failed disks. */
export const acceptedBeside = (saved: SavedVerdict | undefined, detached: ReadonlySet<string>, { epoch }: Membership): SavedVerdict => ({
  kind: 'current',
  epoch,
  bases: new Map<string, Basis>([
    ...[...(saved?.bases ?? [])].filter(([, basis]) => typeof basis === 'number'),
    ...[...detached].map((peer) => [peer, 'detached'] as const),
  ]),
})

/** Records when fenced nodes were last acked, once that is certain. Returns `acked` itself if nothing changes. */
export function afterAcks(acked: KeptReplicas['acked'], state: State): KeptReplicas['acked'] {
  const { membership } = state.durable
  if (!membership) return acked
  const next = new Map([...acked].filter(([node, { fence }]) => presentFence(membership, node) === fence))
  let isOther = next.size !== acked.size
  for (const node of fencedNodes(membership)) {
    const ack = next.has(node) ? undefined : lastAck(state, node)
    if (!ack?.isWhole) continue
    next.set(node, { fence: presentFence(membership, node) ?? -1, atMs: Math.max(ack.atMs, agentlessUntilMs(state, membership, node)) })
    isOther = true
  }
  return isOther ? next : acked
}

/** Prefers the recorded time, because a voter that restarts can give only a later bound. */
export function lastAcks(acked: KeptReplicas['acked'], state: State, membership: Membership): VerdictView['lastAcks'] {
  return {
    get: (peer) => {
      const node = fencedNodes(membership).find((one) => one === peer)
      if (node === undefined) return undefined
      const kept = acked.get(node)
      const isKept = kept !== undefined && kept.fence === presentFence(membership, node)
      const ack = isKept ? { atMs: kept.atMs, isWhole: true } : lastAck(state, node)
      return ack && { ...ack, atMs: Math.max(ack.atMs, agentlessUntilMs(state, membership, node)) }
    },
  }
}

/** Who approved the use of the replica. The approval ends with any of the fences for which it was given. */
export const approvedBy = (approval: Approval | undefined, membership: Membership): string | undefined =>
  approval !== undefined && [...approval.fences].every(([peer, fence]) => presentFence(membership, peer) === fence)
    ? approval.by
    : undefined

/** Whether an absent peer is not a member. An approval then depends on all present fences. */
const isOutsiderAway = (resource: Resource, memory: ReplicaMemory | undefined, membership: Membership): boolean =>
  [...(memory?.keys() ?? []), ...resource.connections.map(({ peer }) => peer)].some(
    (peer) =>
      memberOf(membership, peer as NodeId) === undefined &&
      !resource.connections.some((one) => one.peer === peer && one.connectionState === 'Connected'),
  )

/**
 * An approval needs an open decision, and a disk state that DRBD can promote.
 * @param isInDoubt the replica is suspect or differs from another, or a peer's disk has failed
 */
export function approve(
  resource: Resource,
  memory: ReplicaMemory | undefined,
  membership: Membership,
  by: string,
  isInDoubt = false,
): YesOrNo<'isApproved', { readonly approval: Approval }> {
  const refuse = (reason: string) => ({ isApproved: false, reason }) as const
  const lost = lostPeers(resource, memory, membership)
  const isOfOutsider = lost.size === 0 && isOutsiderAway(resource, memory, membership)
  const fences = isOfOutsider ? new Map(fencedNodes(membership).map((node) => [node, presentFence(membership, node) ?? -1])) : lost
  if (fences.size === 0 && !isInDoubt)
    return refuse('no fenced node has a replica of it, and nothing waits for a choice of this one: run roomfence volumes for the next step')
  const bad = resource.volumes.find(({ diskState }) => diskState !== 'UpToDate' && diskState !== 'Consistent')
  if (bad !== undefined)
    return refuse(
      `volume ${bad.volume} is ${bad.diskState} here, so DRBD cannot open it: bring the lost room back, or accept the loss of the missing data: docs/drbd-repairs.md, "No current replica is left"`,
    )
  return { isApproved: true, approval: { by, fences } }
}
