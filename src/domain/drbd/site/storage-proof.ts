/** The `storage` proof and the data gate, from what every survivor reports of its replicas (docs/protocol/proofs.md, docs/protocol/freeze-mode.md). Pure. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, type Membership, memberOf } from '../../../consensus/protocol/membership.ts'
import type { YesOrNo } from '../../../consensus/protocol/reasons.ts'
import type { NotesByNode } from '../../../consensus/wire/statements.ts'
import { entriesFor, reportOf, type StorageEntry, type StorageReports } from '../../../consensus/wire/storage-report.ts'

export interface StorageFacts {
  readonly membership: Membership
  readonly self: NodeId
  /** This node's own report. Undefined while its DRBD state is unknown. */
  readonly own: readonly StorageEntry[] | undefined
  readonly reports: StorageReports
  /** Every node's explanations for operators. */
  readonly notes: NotesByNode
  /** Whether another proof holds for a fenced node, so that it need not be disconnected. */
  readonly isStopped: (node: NodeId) => boolean
  readonly nowMs: number
  /** Older reports are ignored. */
  readonly maxAgeMs: number
}

export type StorageAnswer = YesOrNo<'isProved'>

interface Survey {
  readonly entriesOf: ReadonlyMap<NodeId, readonly StorageEntry[]>
  /** Unfenced nodes that did not report in the present epoch. */
  readonly silent: readonly NodeId[]
}

function survey({ membership, self, own, reports, nowMs, maxAgeMs }: StorageFacts): Survey {
  const entriesOf = new Map<NodeId, readonly StorageEntry[]>()
  const silent: NodeId[] = []
  for (const { node, incarnation, standing } of membership.members) {
    if (standing === 'fenced') continue
    const entries = node === self ? own : reportOf(reports, node, incarnation, membership.epoch, nowMs, maxAgeMs)?.entries
    if (entries) entriesOf.set(node, entries)
    else silent.push(node)
  }
  return { entriesOf, silent }
}

/**
 * Whether these resources need no other proof: every survivor that holds one of them has cut every fenced peer by force that may still run, and every such
 * peer had stated freeze mode in the epoch before its fence (the survivor reports a cut only then).
 */
export function storageProof(facts: StorageFacts, resources: readonly string[]): StorageAnswer {
  if (resources.length === 0) return { isProved: false, reason: 'it has no DRBD volume' }
  const { entriesOf, silent: all } = survey(facts)
  const silent = all.filter((node) => resources.some((resource) => mayHave(facts, node, resource)))
  if (silent.length > 0)
    return { isProved: false, reason: `${silent.join(', ')} has not yet reported its replicas in epoch ${facts.membership.epoch}` }
  const fenced = new Set<string>(fencedNodes(facts.membership))
  for (const resource of resources) {
    const lost = [...entriesOf].flatMap(([node, entries]) =>
      entriesFor(entries, resource).flatMap((entry) => (fenced.has(entry.peer) ? [{ node, entry }] : [])),
    )
    if (lost.every(({ entry }) => entry.isClient))
      return { isProved: false, reason: `no survivor has a replica of ${resource} that was connected to the lost side` }
    // A resync target counts no statement of freeze mode. The statement towards a complete replica is enough.
    const isCutByTarget = ({ peer, repair }: StorageEntry): boolean =>
      repair?.hasCut === true && lost.some(({ entry }) => entry.peer === peer && entry.isOwnUpToDate && entry.isCutByForce)
    const open = lost.find(({ entry }) => !entry.isCutByForce && !isCutByTarget(entry) && !facts.isStopped(entry.peer as NodeId))
    if (open)
      return {
        isProved: false,
        reason: `${open.node} has not confirmed that ${resource} is frozen on ${open.entry.peer}${notesOn(facts, resource)}`,
      }
  }
  return { isProved: true }
}

/** Whether any report, of any epoch, places the resource on this node. Every node that has it is a peer of each replica. */
const mayHave = ({ own, reports }: StorageFacts, node: NodeId, resource: string): boolean =>
  entriesFor(reports.complete.get(node)?.entries, resource).length > 0 ||
  [own, ...[...reports.complete.values()].map(({ entries }) => entries)].some((entries) =>
    entriesFor(entries, resource).some(({ peer }) => peer === node),
  )

/** Whether a survivor has the newest data of these resources and may write them (P4). */
export function dataGate(facts: StorageFacts, resources: readonly string[]): StorageAnswer {
  for (const resource of resources) {
    const missing = missingReplica(facts, [resource])
    if (missing !== undefined) return { isProved: false, reason: missing }
    if (goodReplicas(facts, resource).size === 0)
      return { isProved: false, reason: `${resource} is not yet writable on a survivor${notesOn(facts, resource)}` }
  }
  return { isProved: true }
}

/** A resource of which no survivor has an UpToDate replica, if any. */
export function missingReplica(facts: StorageFacts, resources: readonly string[]): string | undefined {
  for (const resource of resources) {
    const replicas = replicasOf(facts, resource)
    if (replicas.length === 0) return `no survivor reports a replica of ${resource}`
    if (!replicas.some(isUpToDate)) return `no survivor has an UpToDate replica of ${resource}`
  }
  return undefined
}

/**
 * Why the data gate would stay closed, if the nodes that `facts` shows as fenced were lost now. For a forecast: the reports are from before
 * that fence, so they show what each verdict would rest on.
 */
export function unprotectedReplica(facts: StorageFacts, resource: string): string | undefined {
  const missing = missingReplica(facts, [resource])
  if (missing !== undefined) return missing
  const doubts = replicasOf(facts, resource)
    .filter(isUpToDate)
    .map(({ node, ends }) => {
      if (ends.some(({ verdict }) => verdict?.isCurrent === false)) return `the replica of ${resource} on ${node} may be stale`
      const open = ends.filter(({ peer, isUnlocked }) => isLost(facts, peer) && !isUnlocked)
      const writers = open.every(({ verdict }) => verdict?.isPeerClient === true) ? [] : open
      const unconfirmed = writers.find(({ verdict }) => verdict?.survivesLoss === false)
      return unconfirmed && `${unconfirmed.peer} has not confirmed the replica of ${resource} on ${node}`
    })
  return doubts.includes(undefined) ? undefined : doubts[0]
}

interface Replica {
  readonly node: NodeId
  /** Never empty. */
  readonly ends: readonly StorageEntry[]
}

const isUpToDate = ({ ends }: Replica): boolean => ends.every(({ isOwnUpToDate }) => isOwnUpToDate)

/** Whether the survivors continue without this peer. */
const isLost = ({ membership }: StorageFacts, peer: string): boolean =>
  peer !== '' && (memberOf(membership, peer as NodeId)?.standing ?? 'fenced') === 'fenced'

const replicasOf = (facts: StorageFacts, resource: string): readonly Replica[] =>
  [...survey(facts).entriesOf]
    .map(([node, entries]) => ({ node, ends: entriesFor(entries, resource) }))
    .filter(({ ends }) => ends.length > 0)

/** The unfenced nodes whose replica is current. */
export const currentReplicas = (facts: StorageFacts, resource: string): ReadonlySet<string> => replicasWhere(facts, resource, () => true)

/** Those among them that have completed their takeover. They open the data gate. */
export const goodReplicas = (facts: StorageFacts, resource: string): ReadonlySet<string> =>
  replicasWhere(facts, resource, (end) => end.isOwnUpToDate && (end.isUnlocked || !isLost(facts, end.peer)))

function replicasWhere(facts: StorageFacts, resource: string, holds: (end: StorageEntry) => boolean): ReadonlySet<string> {
  const replicas = replicasOf(facts, resource)
  const found = replicas.some(({ ends }) => ends[0]?.verdict !== undefined)
    ? replicas.filter(({ ends }) => ends.every((end) => end.verdict?.isCurrent === true && holds(end)))
    : withoutVerdicts(facts, replicas)
  return new Set<string>(found.map(({ node }) => node))
}

/**
 * Reports before format 5 carry no verdict. A replica then counts if it has completed the takeover from every lost peer that any survivor
 * knows, and beside such a replica also one that never met those peers.
 */
function withoutVerdicts(facts: StorageFacts, replicas: readonly Replica[]): readonly Replica[] {
  const lost = new Set(replicas.flatMap(({ ends }) => ends.map(({ peer }) => peer)).filter((peer) => isLost(facts, peer)))
  const isTakenOver = ({ ends }: Replica): boolean => [...lost].every((peer) => ends.some((end) => end.peer === peer && end.isUnlocked))
  const isNew = ({ ends }: Replica): boolean => ends.every(({ peer }) => !lost.has(peer))
  const upToDate = replicas.filter(isUpToDate)
  return upToDate.some(isTakenOver) ? upToDate.filter((one) => isTakenOver(one) || isNew(one)) : []
}

/** What a resource waits for on the survivors, as a suffix for a message. */
function notesOn({ membership, notes }: StorageFacts, resource: string): string {
  const texts = membership.members.flatMap(({ node, incarnation, standing }) => {
    const report = notes.get(node)
    if (standing === 'fenced' || report?.incarnation !== incarnation || report.epoch !== membership.epoch) return []
    return report.notes.filter((note) => note.resource === resource).map(({ text }) => `${node}: ${text}`)
  })
  return texts.length === 0 ? '' : ` (${texts.join('; ')})`
}

/** Writers that are still frozen for these nodes, which keeps their fence open. A survivor without a report may have one. */
export function frozenVolumes(
  facts: StorageFacts,
  lost: readonly NodeId[],
): readonly { readonly reason: string; readonly resource?: string }[] {
  if (lost.length === 0) return []
  const { entriesOf, silent } = survey(facts)
  const { membership } = facts
  const unknown = silent
    .filter((node) => memberOf(membership, node)?.isInMaintenance !== true)
    .map((node) => ({ reason: `${node} has not yet reported whether its volumes are frozen` }))
  const isAway = ({ peer, isConnected }: StorageEntry): boolean => !isConnected && lost.some((node) => node === peer)
  const frozen = [...entriesOf].flatMap(([node, entries]) =>
    entries
      .filter((entry) => entry.isPrimary && entry.isFrozen && isAway(entry))
      .map(({ resource, peer }) => ({
        resource,
        reason: `volume ${resource} on ${node}: its writer has been frozen since ${peer} was lost${notesOn(facts, resource)}`,
      })),
  )
  return [...frozen, ...unknown]
}
