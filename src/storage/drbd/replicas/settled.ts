/** What was found out, or decided by an operator, about replicas under fences that still stand. It outlives a restart of the node. Pure. */
import type { Resource } from '../model.ts'
import type { ReplicaMemory } from '../memory.ts'
import type { NodeId } from '../../../protocol/ids.ts'
import { type LastAck, lastAck } from '../../../protocol/last-acked.ts'
import { fencedNodes, type Membership, memberOf } from '../../../protocol/membership.ts'
import type { State } from '../../../protocol/state.ts'
import type { YesOrNo } from '../../../protocol/yes-or-no.ts'
import type { Approval, KeptReplicas } from './kept-replicas.ts'
import { hasOwnGap } from '../skipped.ts'

/** Which fence a node is in now; undefined: none. */
const presentFence = (membership: Membership, node: string): number | undefined => {
  const member = memberOf(membership, node as NodeId)
  return member?.standing === 'fenced' ? member.lastFence : undefined
}

/** A peer that is away, and whose name no node bears: an operator's word about it holds for as long as all present fences. */
const isOutsiderAway = (resource: Resource, memory: ReplicaMemory | undefined, membership: Membership): boolean =>
  [...(memory?.keys() ?? []), ...resource.connections.map(({ peer }) => peer)].some(
    (peer) =>
      memberOf(membership, peer as NodeId) === undefined &&
      !resource.connections.some((one) => one.peer === peer && one.connectionState === 'Connected'),
  )

/** The fenced peers of a resource, those among them whose connection was taken away, each with its fence. */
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

/** When fenced nodes were acked last, as far as that is certain; the very same object where nothing new is known. */
export function afterAcks(acked: KeptReplicas['acked'], state: State): KeptReplicas['acked'] {
  const { membership } = state.durable
  if (!membership) return acked
  const next = new Map([...acked].filter(([node, { fence }]) => presentFence(membership, node) === fence))
  let isOther = next.size !== acked.size
  for (const node of fencedNodes(membership)) {
    const ack = next.has(node) ? undefined : lastAck(state, node)
    if (!ack?.isWhole) continue
    next.set(node, { fence: presentFence(membership, node) ?? -1, atMs: ack.atMs })
    isOther = true
  }
  return isOther ? next : acked
}

/** What was certain first stays so: the doors are closed. A voter that restarted since only knows that it was before its start. */
export function lastAcks(acked: KeptReplicas['acked'], state: State, membership: Membership): ReadonlyMap<string, LastAck> {
  return new Map(
    fencedNodes(membership).flatMap((node): readonly (readonly [string, LastAck])[] => {
      const kept = acked.get(node)
      const isKept = kept !== undefined && kept.fence === presentFence(membership, node)
      const ack = isKept ? { atMs: kept.atMs, isWhole: true } : lastAck(state, node)
      return ack === undefined ? [] : [[node, ack]]
    }),
  )
}

/** Who approved the use of the replica. The approval ends with any of the fences for which it was given. */
export const approvedBy = (approval: Approval | undefined, membership: Membership): string | undefined =>
  approval !== undefined && [...approval.fences].every(([peer, fence]) => presentFence(membership, peer) === fence)
    ? approval.by
    : undefined

/**
 * What is remembered of resources whose takeover has come to its end; the very same object where that says nothing new.
 *
 * @param self who is fenced itself has found out nothing: its plans end with another aim.
 * @param isDone whether the plan of a resource has nothing left to do under `membership`.
 */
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
    // Who has no disk here has found out nothing about one.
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

/** Whether an operator can choose this replica: there must be something that it decides, and a disk that DRBD lets anybody open. */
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
      `volume ${bad.volume} is ${bad.diskState} here, and DRBD opens none such: bring the lost room back, or lose what is missing by hand with drbdsetup primary --force ${resource.name}`,
    )
  return { isApproved: true, approval: { by, fences } }
}
