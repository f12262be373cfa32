/** Sends this node's storage report on each change, and periodically. Adapter shell. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import { notesMessage, type StorageNote, type StorageNotes } from '../../../consensus/wire/statements.ts'
import { pagesOf, type StorageEntry, type StorageReport } from '../../../consensus/wire/storage-report.ts'
import { isSameData } from '../model.ts'

export interface ReporterOptions {
  readonly self: NodeId
  readonly nowMs: () => number
  readonly send: (to: NodeId, message: StorageReport | StorageNotes) => void
  readonly onChange: () => void
}

/** Datagrams can be lost. */
const REPORT_EVERY_MS = 2_000

export class Reporter {
  readonly #options: ReporterOptions
  #sequence = 0
  #reported: readonly unknown[] = []
  #reportedAtMs = -Infinity
  /** After the first note, an empty list is sent too. */
  #hasNoted = false

  constructor(options: ReporterOptions) {
    this.#options = options
  }

  report({ epoch, members }: Membership, entries: readonly StorageEntry[], notes: readonly StorageNote[]): void {
    const { self, nowMs, send, onChange } = this.#options
    const isNew = !isSameData(this.#reported, [epoch, entries, notes])
    this.#reported = [epoch, entries, notes]
    if (!isNew && nowMs() - this.#reportedAtMs < REPORT_EVERY_MS) return
    if (isNew) onChange()
    this.#reportedAtMs = nowMs()
    const pages = pagesOf(epoch, ++this.#sequence, entries)
    this.#hasNoted ||= notes.length > 0
    const messages = this.#hasNoted ? [...pages, notesMessage(epoch, notes)] : pages
    // In this order the transport encodes each message only once.
    for (const message of messages) for (const { node } of members) if (node !== self) send(node, message)
  }
}
