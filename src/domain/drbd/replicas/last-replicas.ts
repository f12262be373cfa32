/** Finds the volumes that would lose their last good replica in a maintenance. Pure. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import { isCurrentReplica, type StorageEntry } from '../../../consensus/wire/storage-report.ts'

/** The relevant fields of a reported DRBD connection. */
export type ReplicaReport = Pick<
  StorageEntry,
  'resource' | 'peer' | 'isOwnUpToDate' | 'isConnected' | 'isPeerUpToDate' | 'isPrimary' | 'isFrozen' | 'verdict'
>

/** @returns the names of the resources, sorted. */
export function lastReplicas(
  { members }: Membership,
  leaving: readonly NodeId[],
  reported: (node: NodeId) => readonly ReplicaReport[] | undefined,
): readonly string[] {
  const staying = new Set<string>(
    members
      .filter(({ node, standing, isInMaintenance }) => standing !== 'fenced' && !isInMaintenance && !leaving.includes(node))
      .map(({ node }) => node),
  )
  const going = new Set<string>(leaving)
  const [kept, lost] = [new Set<string>(), new Set<string>()]
  for (const { node } of members)
    for (const end of reported(node) ?? []) {
      const { resource, peer } = end
      const isMirrored = end.isConnected && end.isPeerUpToDate
      // A replica that may be the newest must not go, and only one that is known to be may replace it.
      if ((going.has(node) && end.isOwnUpToDate) || (going.has(peer) && isMirrored)) lost.add(resource)
      if (staying.has(node) && isCurrentReplica(end)) kept.add(resource)
      // Each end also reports the other one, whose own report may be missing.
      if (staying.has(peer) && isMirrored && reported(peer as NodeId) === undefined) kept.add(resource)
    }
  // A writer that is not frozen continues without the replicas that it has lost, and they cannot know that yet.
  const writing = leaving.flatMap((node) => reported(node) ?? []).filter(({ isPrimary, isFrozen }) => isPrimary && !isFrozen)
  for (const [resource, ends] of Map.groupBy(writing, (end) => end.resource))
    if (!ends.some(({ peer, isConnected, isPeerUpToDate }) => staying.has(peer) && isConnected && isPeerUpToDate)) kept.delete(resource)
  return [...lost].filter((resource) => !kept.has(resource)).toSorted()
}
