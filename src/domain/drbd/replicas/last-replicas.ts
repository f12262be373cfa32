/** Finds the volumes that would lose their last good replica in a maintenance. Pure. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'

/** The relevant fields of a reported DRBD connection. */
export interface ReplicaReport {
  readonly resource: string
  readonly peer: string
  readonly isOwnUpToDate: boolean
  readonly isClient: boolean
  readonly isConnected: boolean
  readonly isPeerUpToDate: boolean
}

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
  const note = (node: string, resource: string): void => {
    if (staying.has(node)) kept.add(resource)
    else if (going.has(node)) lost.add(resource)
  }
  for (const { node } of members)
    for (const { resource, peer, isOwnUpToDate, isClient, isConnected, isPeerUpToDate } of reported(node) ?? []) {
      if (isOwnUpToDate && !isClient) note(node, resource)
      // Each end also reports the other one, whose own report may be missing.
      if (isConnected && isPeerUpToDate) note(peer, resource)
    }
  return [...lost].filter((resource) => !kept.has(resource)).toSorted()
}
