/** What a node without a vote still has to catch up on (docs/protocol/freeze-mode.md, "Return of a vote"). Pure. */
import { formatOf } from '../../../consensus/protocol/formats.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import { entriesFor, isCurrentReplica, type StorageEntry } from '../../../consensus/wire/storage-report.ts'
import { hasDisk, isDetached, isDiskless, isResyncTarget, type Resource } from '../model.ts'

/** Older agents do not yield. */
const FORMAT_WITH_YIELDING = 6

export interface CatchUpFacts {
  readonly resources: readonly Resource[]
  readonly membership: Membership
  readonly self: NodeId
  /** A node's report in the present epoch, if any. */
  readonly reported: (node: NodeId) => readonly StorageEntry[] | undefined
  readonly isSuspect?: (resource: string) => boolean
  /** LINSTOR has had its time to bring up this node's volumes. */
  readonly isBootOver: boolean
}

export interface CatchUp {
  /** Voters that have not reported. */
  readonly silent: readonly NodeId[]
  /** Volumes that are not yet connected and in sync, and can be. */
  readonly volumes: readonly string[]
  /** The same for those that do not hold back the vote. */
  readonly unawaited: readonly string[]
}

/**
 * Uses the voters' reports, because after a boot this node may not list all of its resources yet. A volume that cannot catch up is left out,
 * so that it costs only its own VMs: its disk has failed, no other replica is current, or it alone never came up.
 *
 * A resync can take hours. With a voting witness the vote does not wait for it, because `isRoomBehind` then decides a link cut. The same
 * holds for the repair of a suspect replica, with or without a witness.
 */
export function catchUp({ resources, membership, self, reported, isSuspect, isBootOver }: CatchUpFacts): CatchUp {
  const others = membership.members.filter(({ node, standing }) => node !== self && standing !== 'fenced')
  const voters = others.filter(({ standing, isInMaintenance }) => standing === 'voting' && !isInMaintenance).map(({ node }) => node)
  const own = new Map(resources.map((resource) => [resource.name, resource]))
  const behind = new Set(
    resources
      .filter(({ volumes }) => volumes.some(({ diskState, isClient }) => diskState !== 'UpToDate' && !isClient))
      .map(({ name }) => name),
  )
  for (const voter of voters) {
    const ends = reported(voter)?.filter(({ peer }) => peer === self) ?? []
    const isReachable = ends.some(({ isConnected }) => isConnected)
    for (const { resource, isConnected, isPeerUpToDate } of ends) {
      const here = own.get(resource)
      const isInSync = isConnected && (isPeerUpToDate || (here !== undefined && isDiskless(here)))
      if (!isInSync && !(here === undefined && isBootOver && isReachable)) behind.add(resource)
    }
  }
  const hasSource = (resource: string): boolean => others.some(({ node }) => entriesFor(reported(node), resource).some(isCurrentReplica))
  const canCatchUp = (name: string): boolean => {
    const here = own.get(name)
    return (here === undefined || !isDetached(here)) && hasSource(name)
  }
  const ends = voters.flatMap((voter) => reported(voter)?.filter(({ peer }) => peer === self) ?? [])
  const mayVoteEarly = membership.witness?.isVoting === true && formatOf(membership) >= FORMAT_WITH_YIELDING
  const isUnawaited = (name: string): boolean => {
    const here = own.get(name)
    if (isSuspect?.(name) === true) return true
    const towardsHere = entriesFor(ends, name)
    if (!mayVoteEarly || here === undefined || !towardsHere.every((end) => end.isConnected)) return false
    // A target does not report its source as UpToDate.
    const isSource = hasDisk(here, 'UpToDate') && towardsHere.every((end) => end.isPeerUpToDate || end.repair?.isIncomplete === true)
    return isSource || isResyncTarget(here)
  }
  const pending = Map.groupBy([...behind].filter(canCatchUp), isUnawaited)
  return {
    silent: voters.filter((node) => reported(node) === undefined),
    volumes: pending.get(false) ?? [],
    unawaited: pending.get(true) ?? [],
  }
}

/**
 * Whether this node's room has a volume of which its replicas are all incomplete, suspect or failed. If that room won a link cut, it would stop
 * the volume's VM and could not restart it.
 */
export function isRoomBehind({ members }: Membership, self: NodeId, reported: CatchUpFacts['reported']): boolean {
  const room = members.find(({ node }) => node === self)?.room
  const reports = members.filter((member) => member.room === room && member.standing !== 'fenced').map(({ node }) => reported(node) ?? [])
  const isBehind = ({ repair, isDetached: hasFailed }: StorageEntry): boolean =>
    hasFailed === true || repair?.isIncomplete === true || repair?.suspicion !== undefined
  const hasComplete = (resource: string): boolean => reports.some((entries) => entriesFor(entries, resource)[0]?.isOwnUpToDate === true)
  return reports.some((entries) => entries.some((end) => isBehind(end) && !hasComplete(end.resource)))
}
