/** Explanations of what a node's volumes wait for. The coordinator copies them into the Fence. */
import type { Epoch, Incarnation, NodeId } from '../protocol/ids.ts'

/** `text` is a sentence for operators. Nothing is decided by it. */
export interface StorageNote {
  readonly resource: string
  readonly text: string
}

/** Replaces all earlier notes from its sender. */
export interface StorageNotes {
  readonly kind: 'storage-notes'
  readonly epoch: Epoch
  readonly notes: readonly StorageNote[]
}

export const MOST_NOTES = 100
export const LONGEST_NOTE = 400

/** Keeps only the notes that fit into one packet. Most volumes wait for the same reason. */
export const notesMessage = (epoch: Epoch, notes: readonly StorageNote[]): StorageNotes => ({
  kind: 'storage-notes',
  epoch,
  notes: notes.slice(0, MOST_NOTES).map(({ resource, text }) => ({ resource, text: text.slice(0, LONGEST_NOTE) })),
})

export interface NotesOfNode {
  readonly incarnation: Incarnation
  readonly epoch: Epoch
  readonly notes: readonly StorageNote[]
}

export type NotesByNode = ReadonlyMap<NodeId, NotesOfNode>
