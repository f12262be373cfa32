/** Whether this node has caught up: a node that was cut off votes again only then (docs/protocol/freeze-mode.md). Pure. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { Member, Membership } from '../../../consensus/protocol/membership.ts'
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { DrbdSnapshot } from '../drbdsetup.ts'

export interface InSyncFacts {
  readonly snapshot: DrbdSnapshot
  readonly membership: Membership | undefined
  readonly self: NodeId
  /** A node's report in the present epoch, if any. */
  readonly reported: (node: NodeId) => readonly StorageEntry[] | undefined
}

/** Uses the voters' reports, because after a boot this node may not list all of its resources yet. */
export function isInSync({ snapshot, membership, self, reported }: InSyncFacts): boolean {
  if (snapshot.kind === 'unknown' || membership === undefined) return false
  const resources = snapshot.kind === 'known' ? snapshot.resources : []
  const isWell = resources.every(({ volumes }) => volumes.every(({ diskState, isClient }) => diskState === 'UpToDate' || isClient))
  const clients = new Set(resources.filter(({ volumes }) => isClientOfAll(volumes)).map(({ name }) => name))
  const isGood = (end: StorageEntry): boolean => end.isConnected && (end.isPeerUpToDate || clients.has(end.resource))
  const voters = membership.members.filter((member) => isAsked(member, self))
  return isWell && voters.every(({ node }) => reported(node)?.every((end) => end.peer !== self || isGood(end)) === true)
}

const isClientOfAll = (volumes: readonly { readonly isClient: boolean }[]): boolean =>
  volumes.length > 0 && volumes.every(({ isClient }) => isClient)

const isAsked = ({ node, standing, isInMaintenance }: Member, self: NodeId): boolean =>
  node !== self && standing === 'voting' && !isInMaintenance
