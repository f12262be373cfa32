/** The `storage` proof and the data gate, from what every survivor reports of its replicas (docs/protocol/proofs.md, docs/protocol/freeze-mode.md). Pure. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, type Membership, memberOf } from '../../../consensus/protocol/membership.ts'
import type { YesOrNo } from '../../../consensus/protocol/reasons.ts'
import type { NotesByNode } from '../../../consensus/wire/statements.ts'
import { reportOf, type StorageEntry, type StorageReports } from '../../../consensus/wire/storage-report.ts'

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
  const { entriesOf, silent } = survey(facts)
  if (silent.length > 0)
    return { isProved: false, reason: `${silent.join(', ')} has not yet reported its replicas in epoch ${facts.membership.epoch}` }
  const fenced = new Set<string>(fencedNodes(facts.membership))
  for (const resource of resources) {
    const lost = [...entriesOf].flatMap(([node, entries]) =>
      entries.filter((entry) => entry.resource === resource && fenced.has(entry.peer)).map((entry) => ({ node, entry })),
    )
    if (lost.every(({ entry }) => entry.isClient))
      return { isProved: false, reason: `no survivor has a replica of ${resource} that was connected to the lost side` }
    const open = lost.find(({ entry }) => !entry.isCutByForce && !facts.isStopped(entry.peer as NodeId))
    if (open)
      return {
        isProved: false,
        reason: `${open.node} has not confirmed that ${resource} is frozen on ${open.entry.peer}${notesOn(facts, resource)}`,
      }
  }
  return { isProved: true }
}

/**
 * Whether a survivor has the newest data of these resources and may write them (P4). A connection to another survivor removes no doubt
 * about a fenced peer.
 */
export function dataGate(facts: StorageFacts, resources: readonly string[]): StorageAnswer {
  for (const resource of resources) {
    const missing = missingReplica(facts, [resource])
    if (missing !== undefined) return { isProved: false, reason: missing }
    if (replicasOf(facts, resource).good.length === 0)
      return { isProved: false, reason: `${resource} is not yet writable on a survivor${notesOn(facts, resource)}` }
  }
  return { isProved: true }
}

/** A resource of which no survivor has an UpToDate replica, if any. */
export function missingReplica(facts: StorageFacts, resources: readonly string[]): string | undefined {
  for (const resource of resources) {
    const { replicas, upToDate } = replicasOf(facts, resource)
    if (replicas.length === 0) return `no survivor reports a replica of ${resource}`
    if (upToDate.length === 0) return `no survivor has an UpToDate replica of ${resource}`
  }
  return undefined
}

interface Replica {
  readonly node: NodeId
  /** Never empty. */
  readonly ends: readonly StorageEntry[]
}

interface Replicas {
  readonly replicas: readonly Replica[]
  readonly upToDate: readonly Replica[]
  readonly good: readonly Replica[]
  /** Peers that the survivors continue without. */
  readonly lost: ReadonlySet<string>
}

/** A replica is good if it has no doubt about any lost peer that any survivor knows. One that LINSTOR created later is only as new as its source. */
function replicasOf(facts: StorageFacts, resource: string): Replicas {
  const { membership } = facts
  const isLost = (peer: string): boolean => peer !== '' && (memberOf(membership, peer as NodeId)?.standing ?? 'fenced') === 'fenced'
  const replicas = [...survey(facts).entriesOf]
    .map(([node, entries]) => ({ node, ends: entries.filter((entry) => entry.resource === resource) }))
    .filter(({ ends }) => ends.length > 0)
  const lost = new Set(replicas.flatMap(({ ends }) => ends.map(({ peer }) => peer)).filter(isLost))
  const upToDate = replicas.filter(({ ends }) => ends.every(({ isOwnUpToDate }) => isOwnUpToDate))
  const good = upToDate.filter(({ ends }) => [...lost].every((peer) => ends.some((end) => end.peer === peer && end.isUnlocked)))
  return { replicas, upToDate, good, lost }
}

/** The nodes whose replica may be read: those that open the data gate, and then also those that never met a lost peer, and were made from one of these. */
export function goodReplicas(facts: StorageFacts, resource: string): ReadonlySet<string> {
  const { upToDate, good, lost } = replicasOf(facts, resource)
  const isNew = ({ ends }: Replica): boolean => ends.every(({ peer }) => !lost.has(peer))
  return new Set<string>(good.length === 0 ? [] : upToDate.filter((one) => good.includes(one) || isNew(one)).map(({ node }) => node))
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
export function frozenVolumes(facts: StorageFacts, lost: readonly NodeId[]): readonly string[] {
  if (lost.length === 0) return []
  const { entriesOf, silent } = survey(facts)
  const { membership } = facts
  const unknown = silent
    .filter((node) => memberOf(membership, node)?.isInMaintenance !== true)
    .map((node) => `${node} has not yet reported whether its volumes are frozen`)
  const isLost = ({ peer, isConnected }: StorageEntry): boolean => !isConnected && lost.some((node) => node === peer)
  const frozen = [...entriesOf].flatMap(([node, entries]) =>
    entries
      .filter((entry) => entry.isPrimary && entry.isFrozen && isLost(entry))
      .map(
        ({ resource, peer }) =>
          `volume ${resource} on ${node}: its writer has been frozen since ${peer} was lost${notesOn(facts, resource)}`,
      ),
  )
  return [...frozen, ...unknown]
}
