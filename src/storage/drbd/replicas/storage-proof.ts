/** The `storage` proof and the data gate, from what every survivor reports of its replicas (docs/protocol/proofs.md, docs/protocol/freeze-mode.md). Pure. */
import type { NotesByNode } from '../../../evidence/storage-notes.ts'
import { reportOf, type StorageEntry, type StorageReports } from '../../../evidence/storage-report.ts'
import type { NodeId } from '../../../protocol/ids.ts'
import { fencedNodes, type Membership, memberOf } from '../../../protocol/membership.ts'
import type { YesOrNo } from '../../../protocol/yes-or-no.ts'

export interface StorageFacts {
  readonly membership: Membership
  readonly self: NodeId
  /** This node's own report, made a moment ago; undefined while its DRBD is not known: then it is as silent as another that does not report. */
  readonly own: readonly StorageEntry[] | undefined
  readonly reports: StorageReports
  /** What each node says in words, this one included: for operators alone. */
  readonly notes: NotesByNode
  /** A fenced node of which another proof holds: nobody need be cut off from it. */
  readonly isStopped: (node: NodeId) => boolean
  readonly nowMs: number
  /** A report that is older says nothing. */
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
    return { isProved: false, reason: `${silent.join(', ')} did not yet report its replicas in epoch ${facts.membership.epoch}` }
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
        reason: `${open.node} has not cut ${resource} from ${open.entry.peer}, or freeze mode was not stated there`,
      }
  }
  return { isProved: true }
}

/**
 * Whether a survivor holds the newest data of these resources, free to be written (P4). Each node's statement is about its replica as a whole: one that is
 * connected to another survivor is no newer for that than the fenced peer that it still doubts.
 */
export function dataGate(facts: StorageFacts, resources: readonly string[]): StorageAnswer {
  for (const resource of resources) {
    const missing = missingReplica(facts, [resource])
    if (missing !== undefined) return { isProved: false, reason: missing }
    if (replicasOf(facts, resource).good.length === 0)
      return { isProved: false, reason: `${resource} is not yet free to be written on a survivor${notesOn(facts, resource)}` }
  }
  return { isProved: true }
}

/** Of which resource no survivor has an UpToDate replica; undefined: of none. */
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
  /** Its ends; of at least one. */
  readonly ends: readonly StorageEntry[]
}

interface Replicas {
  readonly replicas: readonly Replica[]
  readonly upToDate: readonly Replica[]
  readonly good: readonly Replica[]
  /** Peers without which the survivors go on. */
  readonly lost: ReadonlySet<string>
}

/**
 * The survivors' replicas of a resource. Good is one that is free of doubt towards every lost peer that any survivor knows of: a replica that LINSTOR made
 * since has never met those, and is as old as the one that it was made from.
 */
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

/** What the survivors say that a resource waits for, to be put behind a sentence. */
function notesOn({ membership, notes }: StorageFacts, resource: string): string {
  const texts = membership.members.flatMap(({ node, incarnation, standing }) => {
    const report = notes.get(node)
    if (standing === 'fenced' || report?.incarnation !== incarnation || report.epoch !== membership.epoch) return []
    return report.notes.filter((note) => note.resource === resource).map(({ text }) => `${node}: ${text}`)
  })
  return texts.length === 0 ? '' : ` (${texts.join('; ')})`
}

/**
 * What keeps survivors' writers still for the loss of these nodes: their fence is not over before. Who does not say how its volumes are may have one
 * that stands still.
 */
export function frozenVolumes(facts: StorageFacts, lost: readonly NodeId[]): readonly string[] {
  if (lost.length === 0) return []
  const { entriesOf, silent } = survey(facts)
  const { membership } = facts
  const unknown = silent
    .filter((node) => memberOf(membership, node)?.isInMaintenance !== true)
    .map((node) => `${node} does not say yet whether its volumes stand still`)
  const isLost = ({ peer, isConnected }: StorageEntry): boolean => !isConnected && lost.some((node) => node === peer)
  const frozen = [...entriesOf].flatMap(([node, entries]) =>
    entries
      .filter((entry) => entry.isPrimary && entry.isFrozen && isLost(entry))
      .map(
        ({ resource, peer }) => `volume ${resource} on ${node}: its writer stands still since ${peer} was lost${notesOn(facts, resource)}`,
      ),
  )
  return [...frozen, ...unknown]
}
