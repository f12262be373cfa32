/** The maintenance that ends a cut of the storage network (docs/runbook.md, "RoomfenceStoragePathCut"). Pure. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import { lastReplicas } from './last-replicas.ts'
import { reportedBy } from './reports.ts'
import type { StorageFacts } from './storage-proof.ts'

export interface StorageCut {
  /** The volumes whose writers wait for a live node. */
  readonly frozen: readonly string[]
  /** The options of `roomfence maintenance` that let all VMs run again, such as `--room b`. Undefined if no node or room suffices. */
  readonly maintenance: string | undefined
}

interface End extends StorageEntry {
  readonly node: string
}

/**
 * Every agent derives the same answer from the same reports. It names one node if that suffices, and otherwise one room.
 *
 * @param reported the recent report of any node, this one included
 * @returns undefined unless a writer waits for a live node to which it has no connection at all
 */
export function storageCut(
  membership: Membership,
  reported: (node: NodeId) => readonly StorageEntry[] | undefined,
): StorageCut | undefined {
  const live = membership.members.filter(({ node, standing }) => standing !== 'fenced' && reported(node) !== undefined)
  if (!live.some(({ node }) => reported(node)?.some(({ isFrozen }) => isFrozen))) return undefined
  const isLive = (name: string): boolean => live.some(({ node }) => node === name)
  const ends = live.flatMap(({ node }) =>
    (reported(node) ?? []).filter(({ peer }) => isLive(peer)).map((entry): End => ({ ...entry, node })),
  )
  const pairOf = ({ node, peer }: End): string => [node, peer].toSorted().join(' ')
  const working = new Set(ends.filter(({ isConnected }) => isConnected).map(pairOf))
  const cut = ends.filter((end) => !working.has(pairOf(end)))
  const frozen = [...new Set(cut.filter(({ isFrozen }) => isFrozen).map(({ resource }) => resource))].toSorted()
  if (frozen.length === 0) return undefined
  const candidates = [
    ...live.map(({ node, room }) => ({ options: `--node ${node}`, room, nodes: [node] })),
    ...[...Map.groupBy(live, ({ room }) => room)].map(([room, members]) => ({
      options: `--room ${room}`,
      room,
      nodes: members.map(({ node }) => node),
    })),
  ]
  const ranked = candidates.flatMap(({ options, room, nodes }) => {
    const has = (name: string): boolean => nodes.some((node) => node === name)
    if (!cut.every(({ node, peer }) => has(node) || has(peer)) || lastReplicas(membership, nodes, reported).length > 0) return []
    const own = ends.filter(({ node }) => has(node))
    const restarts = new Set(own.filter(({ isPrimary }) => isPrimary).map(({ resource }) => resource)).size
    // If only one pair is cut, the fault is probably at the node that has no other connection either.
    const isReachable = nodes.length === 1 && own.some(({ isConnected }) => isConnected)
    return [{ options, costs: [nodes.length > 1, isReachable, restarts, room === membership.preferredRoom].map(Number) }]
  })
  const [best] = ranked.toSorted((a, b) => a.costs.map((cost, index) => cost - (b.costs[index] ?? 0)).find((gap) => gap !== 0) ?? 0)
  return { frozen, maintenance: best?.options }
}

export const cutOf = (facts: StorageFacts | undefined): StorageCut | undefined =>
  facts &&
  storageCut(facts.membership, (node) => (node === facts.self ? facts.own : reportedBy(facts.reports, facts.membership, node, facts.nowMs)))
