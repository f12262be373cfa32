/** Sends this node's storage report on each change, and periodically. Adapter shell. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import { notesMessage, type StorageNote, type StorageNotes } from '../../../consensus/wire/statements.ts'
import { pagesOf, type StorageEntry, type StorageReport } from '../../../consensus/wire/storage-report.ts'

export interface ReporterOptions {
  readonly self: NodeId
  readonly nowMs: () => number
  readonly send: (to: NodeId, message: StorageReport | StorageNotes) => void
  readonly onChange: () => void
}

export interface Reporter {
  readonly report: (membership: Membership, entries: readonly StorageEntry[], notes: readonly StorageNote[]) => void
}

/** Datagrams can be lost. */
const REPORT_EVERY_MS = 2_000

export function createReporter({ self, nowMs, send, onChange }: ReporterOptions): Reporter {
  let sequence = 0
  let reported = ''
  let reportedAtMs = -Infinity
  /** After the first note, an empty list is sent too. */
  let hasNoted = false
  return {
    report: ({ epoch, members }, entries, notes) => {
      const text = `${epoch} ${JSON.stringify([entries, notes])}`
      if (text === reported && nowMs() - reportedAtMs < REPORT_EVERY_MS) return
      if (text !== reported) onChange()
      reported = text
      reportedAtMs = nowMs()
      sequence += 1
      const pages: readonly (StorageReport | StorageNotes)[] = pagesOf(epoch, sequence, entries)
      hasNoted ||= notes.length > 0
      const messages = hasNoted ? [...pages, notesMessage(epoch, notes)] : pages
      for (const { node } of members) if (node !== self) for (const message of messages) send(node, message)
    },
  }
}
