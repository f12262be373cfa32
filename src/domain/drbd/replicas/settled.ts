/** Completed takeovers and operator approvals. They are persisted, and valid for as long as their fences. Pure. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { agentlessUntilMs, type LastAck, lastAck } from '../../../consensus/protocol/last-acked.ts'
import { fencedNodes, type Membership, memberOf } from '../../../consensus/protocol/membership.ts'
import type { YesOrNo } from '../../../consensus/protocol/reasons.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { ReplicaMemory } from '../memory.ts'
import type { Resource } from '../model.ts'
import { hasOwnGap } from '../skipped.ts'
import type { Approval, KeptReplicas } from './stored-replicas.ts'

/** The epoch of a node's present fence, if any. */
const presentFence = (membership: Membership, node: string): number | undefined => {
  const member = memberOf(membership, node as NodeId)
  return member?.standing === 'fenced' ? member.lastFence : undefined
}

/** Whether an absent peer is not a member. An approval then depends on all present fences. */
const isOutsiderAway = (resource: Resource, memory: ReplicaMemory | undefined, membership: Membership): boolean =>
  [...(memory?.keys() ?? []), ...resource.connections.map(({ peer }) => peer)].some(
    (peer) =>
      memberOf(membership, peer as NodeId) === undefined &&
      !resource.connections.some((one) => one.peer === peer && one.connectionState === 'Connected'),
  )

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

/** Peers for whose present fence the replica was found to be the newest. */
export const settledPeers = (settled: ReadonlyMap<string, number> | undefined, membership: Membership): ReadonlySet<string> =>
  new Set([...(settled ?? [])].filter(([peer, fence]) => presentFence(membership, peer) === fence).map(([peer]) => peer))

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
export function lastAcks(acked: KeptReplicas['acked'], state: State, membership: Membership): ReadonlyMap<string, LastAck> {
  return new Map(
    fencedNodes(membership).flatMap((node): readonly (readonly [string, LastAck])[] => {
      const kept = acked.get(node)
      const isKept = kept !== undefined && kept.fence === presentFence(membership, node)
      const ack = isKept ? { atMs: kept.atMs, isWhole: true } : lastAck(state, node)
      return ack === undefined ? [] : [[node, { ...ack, atMs: Math.max(ack.atMs, agentlessUntilMs(state, membership, node)) }]]
    }),
  )
}

/** Who approved the use of the replica. The approval ends with any of the fences for which it was given. */
export const approvedBy = (approval: Approval | undefined, membership: Membership): string | undefined =>
  approval !== undefined && [...approval.fences].every(([peer, fence]) => presentFence(membership, peer) === fence)
    ? approval.by
    : undefined

/** Records completed takeovers, unless this node is fenced. Returns the same object if nothing changes. */
export function afterTakeovers(
  { settled, memory }: Pick<KeptReplicas, 'settled' | 'memory'>,
  resources: readonly Resource[],
  membership: Membership,
  self: NodeId,
  isDone: (resource: string) => boolean,
): KeptReplicas['settled'] {
  if (presentFence(membership, self) !== undefined) return settled
  let next = settled
  for (const resource of resources) {
    const { name, volumes } = resource
    // A diskless node has no replica to record.
    if (!isDone(name) || volumes.every(({ isClient }) => isClient)) continue
    const lost = lostPeers(resource, memory.get(name), membership)
    const known = settled.get(name)
    if (lost.size === 0 ? known === undefined : isSame(known, lost)) continue
    const changed = new Map(next)
    if (lost.size === 0) changed.delete(name)
    else changed.set(name, lost)
    next = changed
  }
  return next
}

const isSame = (a: ReadonlyMap<string, number> | undefined, b: ReadonlyMap<string, number>): boolean =>
  a?.size === b.size && [...b].every(([peer, fence]) => a.get(peer) === fence)

/** An approval needs an open decision, and a disk state that DRBD can promote. */
export function approve(
  resource: Resource | undefined,
  memory: ReplicaMemory | undefined,
  membership: Membership,
  by: string,
): YesOrNo<'isApproved', { readonly approval: Approval }> {
  const refuse = (reason: string) => ({ isApproved: false, reason }) as const
  if (resource === undefined) return refuse('this node has no such DRBD resource: see storage.volumes in roomfence status')
  const lost = lostPeers(resource, memory, membership)
  const isOfOutsider = lost.size === 0 && isOutsiderAway(resource, memory, membership)
  const fences = isOfOutsider ? new Map(fencedNodes(membership).map((node) => [node, presentFence(membership, node) ?? -1])) : lost
  if (fences.size === 0 && ![...(memory?.values() ?? [])].some(hasOwnGap))
    return refuse('no fenced node has a replica of it: there is nothing to decide')
  const bad = resource.volumes.find(({ diskState }) => diskState !== 'UpToDate' && diskState !== 'Consistent')
  if (bad !== undefined)
    return refuse(
      `volume ${bad.volume} is ${bad.diskState} here, so DRBD cannot open it: bring the lost room back, or accept the loss of the missing data with drbdsetup primary --force ${resource.name}`,
    )
  return { isApproved: true, approval: { by, fences } }
}
