/** A node's report on its replicas in one epoch. The `storage` proof is built on it (docs/protocol/proofs.md). */
import type { Epoch, Incarnation, NodeId } from '../protocol/ids.ts'
import type { StorageNotes } from './statements.ts'

/** What repairs a suspect replica: a copy of the blocks that DRBD has marked, or a full copy. */
export type Need = 'marks' | 'full'

/** One connection of one DRBD resource, as this node's end sees it. A resource without any connection has `peer` empty. */
export interface StorageEntry {
  readonly resource: string
  /** Kubernetes node name of the peer. */
  readonly peer: string
  readonly isOwnUpToDate: boolean
  /** Diskless on purpose: a tie-breaker, or a client of a volume elsewhere. */
  readonly isClient: boolean
  readonly isPrimary: boolean
  /** I/O is suspended because the peer is lost: a frozen Primary. */
  readonly isFrozen: boolean
  readonly isConnected: boolean
  readonly isPeerUpToDate: boolean
  /** `fencing resource-and-stonith` and all that goes with it is confirmed at this end. */
  readonly hasFreezeMode: boolean
  /** roomfence has withdrawn the freeze at this end. */
  readonly isUnlocked: boolean
  /** `disconnect --force` was done and verified. */
  readonly isCutByForce: boolean
  /** Format 3. DRBD skipped the peer's replica, and has not resynced it since. */
  readonly isPeerSkipped?: boolean
  /** Format 3. The local disk failed or did not attach. */
  readonly isDetached?: boolean
  /** Format 4. A counter that grows whenever this end loses the connection, so it tells one connection from the next. */
  readonly losses?: number
  /** Format 5. The verdict of this node's agent on its replica (src/domain/drbd/volume/verdict.ts). */
  readonly verdict?: {
    readonly isCurrent: boolean
    /** The loss of this peer would leave no doubt about its writes. */
    readonly survivesLoss: boolean
    readonly isPeerClient: boolean
    /** LINSTOR has deleted the connection to this fenced peer, so the volume no longer has a replica there. */
    readonly isPeerRemoved?: boolean
  }
  /**
   * Format 6. Present in every entry of an agent that knows suspect replicas (src/domain/drbd/volume/suspicion.ts). It is sent from format 3
   * on, because older agents ignore it, and a repair cannot wait for the new format.
   */
  readonly repair?: {
    /** The reporting node's own replica is suspect, and it has saved that. */
    readonly suspicion?: Need | 'copying'
    /** Its disk is Inconsistent. */
    readonly isIncomplete?: true
    /** Its disk is neither UpToDate nor Outdated, or the volume has not come up since a boot. */
    readonly isUnready?: true
    /** It suspects the peer's replica. */
    readonly accusation?: Need
    /** An operator has chosen this replica over the peer's, which voids the peer's accusation. */
    readonly isChosen?: true
    /** Both are UpToDate, but blocks are marked for the peer, or a write of this node hangs. */
    readonly hasMarks?: true
    /** The two replicas are known to differ, even if a reconnect has erased the marks. */
    readonly isDiffering?: true
    /** This writer lost the peer, has it again, and has acknowledged no write in between. */
    readonly hasMissedNothing?: true
    /** Resyncs with the peer are paused at this end. */
    readonly isPaused?: true
    /** This resync target has cut the fenced peer by force. Unlike `isCutByForce`, that says nothing about the peer's freeze mode. */
    readonly hasCut?: true
    /** The peer is connected and Primary. Only an UpToDate replica sends it, while it has a fenced peer and no marks for one. */
    readonly isPeerPrimary?: true
    /** This writer is frozen with requests in flight, so its workload has not moved away. */
    readonly hasFrozenRequests?: true
    /** The priority of this writer's pods, while some replica is suspect. The default is 0. */
    readonly priority?: number
  }
  /** Format 6. This replica is the target of a resync from the peer. Without a rate, that is paused or has just begun. */
  readonly resync?: { readonly leftKib: number; readonly kibPerSecond?: number }
}

/** Whether the reporting node's replica has every acknowledged write. Before format 5, only DRBD's own opinion is reported. */
export const isCurrentReplica = ({ verdict, isOwnUpToDate }: Pick<StorageEntry, 'verdict' | 'isOwnUpToDate'>): boolean =>
  verdict?.isCurrent ?? isOwnUpToDate

const indexes = new WeakMap<readonly StorageEntry[], ReadonlyMap<string, readonly StorageEntry[]>>()

/** The entries of one resource. Each report is indexed once, because it may have thousands. */
export function entriesFor(entries: readonly StorageEntry[] | undefined, resource: string): readonly StorageEntry[] {
  if (entries === undefined) return []
  const index = indexes.get(entries) ?? Map.groupBy(entries, (entry) => entry.resource)
  indexes.set(entries, index)
  return index.get(resource) ?? []
}

/** One page: a report of many volumes does not fit one packet. A report replaces the whole one before it. */
export interface StorageReport {
  readonly kind: 'storage-report'
  readonly epoch: Epoch
  /** Identifies the report that the page belongs to. It increases within a process. */
  readonly sequence: number
  /** 0-based. */
  readonly page: number
  /** At least 1: an empty report is one empty page. */
  readonly pages: number
  readonly entries: readonly StorageEntry[]
}

/**
 * Format 5. The whole report `base`, with these entries in place of those of the same resources. It names all changes since that report,
 * so a lost one is not missed. Without entries, it shows that the report still holds.
 */
export interface StorageChanges {
  readonly kind: 'storage-changes'
  readonly epoch: Epoch
  readonly sequence: number
  readonly base: number
  readonly entries: readonly StorageEntry[]
}

/** Format 5. The answer to changes whose base is unknown. It asks for a new whole report. */
export interface StorageRequest {
  readonly kind: 'storage-request'
}

export type StorageMessage = StorageReport | StorageChanges | StorageRequest | StorageNotes

export const isStorageMessage = (message: { readonly kind: string }): message is StorageMessage => message.kind.startsWith('storage-')

export const ENTRIES_PER_PAGE = 200
export const MAX_PAGES = 200

/** A report in pages that fit a packet. */
export function pagesOf(epoch: Epoch, sequence: number, entries: readonly StorageEntry[]): readonly StorageReport[] {
  const pages = Math.max(1, Math.ceil(entries.length / ENTRIES_PER_PAGE))
  return Array.from({ length: pages }, (_, page) => ({
    kind: 'storage-report',
    epoch,
    sequence,
    page,
    pages,
    entries: entries.slice(page * ENTRIES_PER_PAGE, (page + 1) * ENTRIES_PER_PAGE),
  }))
}

/** `life` identifies the sender's process. Sequence numbers are comparable only within one process. */
export interface ReportSender {
  readonly node: NodeId
  readonly incarnation: Incarnation
  readonly life: string
}

interface Collected {
  readonly sender: ReportSender
  readonly epoch: Epoch
  readonly sequence: number
  readonly pages: readonly (readonly StorageEntry[] | undefined)[]
  /** When its first page came: a report is as old as its oldest page. */
  readonly sinceMs: number
  /** The sequence number of the newest changes that were applied to it. */
  readonly changedAt?: number
}

export interface CompleteReport {
  readonly incarnation: Incarnation
  readonly epoch: Epoch
  readonly entries: readonly StorageEntry[]
  readonly receivedAtMs: number
}

/** Latest complete report of each node, and the one that is coming in. */
export interface StorageReports {
  readonly complete: ReadonlyMap<NodeId, CompleteReport>
  readonly partial: ReadonlyMap<NodeId, Collected>
}

export const NO_REPORTS: StorageReports = { complete: new Map(), partial: new Map() }

/**
 * Adds a page. Pages of an older report are dropped, so that a withdrawn statement cannot return. A new process, incarnation or epoch
 * invalidates the previous report at once.
 */
export function withPage(reports: StorageReports, sender: ReportSender, report: StorageReport, nowMs: number): StorageReports {
  const { epoch, sequence, page, pages } = report
  const before = reports.partial.get(sender.node)
  const isSameSender = isFrom(before, sender)
  if (before && isSameSender && (before.epoch > epoch || (before.changedAt ?? before.sequence) > sequence)) return reports
  const isSameReport = isSameSender && before?.epoch === epoch && before.sequence === sequence && before.pages.length === pages
  const known = isSameReport && before ? before.pages : Array.from({ length: pages }, () => undefined)
  const collected: Collected = {
    sender,
    epoch,
    sequence,
    sinceMs: isSameReport && before ? before.sinceMs : nowMs,
    pages: known.map((entries, index) => (index === page ? report.entries : entries)),
  }
  const complete = new Map(reports.complete)
  if (!isSameSender || before?.epoch !== epoch) complete.delete(sender.node)
  const present = collected.pages.filter((entries) => entries !== undefined)
  if (present.length === pages)
    complete.set(sender.node, { incarnation: sender.incarnation, epoch, entries: present.flat(), receivedAtMs: collected.sinceMs })
  return { complete, partial: new Map(reports.partial).set(sender.node, collected) }
}

const isFrom = (collected: Collected | undefined, { life, incarnation }: ReportSender): boolean =>
  collected?.sender.life === life && collected.sender.incarnation === incarnation

/** Applies changes to their base. Undefined if that is not known, so that the caller asks for a whole report. */
export function withChanges(
  reports: StorageReports,
  sender: ReportSender,
  { epoch, sequence, base, entries: changed }: StorageChanges,
  nowMs: number,
): StorageReports | undefined {
  const collected = reports.partial.get(sender.node)
  if (!collected || !isFrom(collected, sender)) return undefined
  if ((collected.changedAt ?? collected.sequence) >= sequence) return reports
  if (collected.sequence !== base || collected.epoch !== epoch || collected.pages.includes(undefined)) return undefined
  const unchanged = collected.pages.flatMap((page = []) => page.filter(({ resource }) => entriesFor(changed, resource).length === 0))
  const [before, merged] = [reports.complete.get(sender.node)?.entries, [...unchanged, ...changed]]
  // An unchanged report stays the same object, so what was derived from it stays valid.
  const entries = before?.length === merged.length && merged.every((entry, index) => entry === before[index]) ? before : merged
  return {
    complete: new Map(reports.complete).set(sender.node, { incarnation: sender.incarnation, epoch, entries, receivedAtMs: nowMs }),
    partial: new Map(reports.partial).set(sender.node, { ...collected, changedAt: sequence }),
  }
}

/** Drops a node's report, because changes have shown that it is out of date. */
export const withoutReport = ({ complete, partial }: StorageReports, node: NodeId): StorageReports => ({
  complete: new Map([...complete].filter(([sender]) => sender !== node)),
  partial,
})

/** The node's report for its present incarnation and `epoch`, if it is complete and no older than `maxAgeMs`. */
export function reportOf(
  reports: StorageReports,
  node: NodeId,
  incarnation: Incarnation,
  epoch: Epoch,
  nowMs: number,
  maxAgeMs: number,
): CompleteReport | undefined {
  const report = reports.complete.get(node)
  if (!report || report.incarnation !== incarnation || report.epoch !== epoch || nowMs - report.receivedAtMs > maxAgeMs) return undefined
  return report
}
