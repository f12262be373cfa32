/** What agents tell each other besides the protocol's messages and the storage report. */
import type { Epoch, Incarnation, NodeId } from '../protocol/ids.ts'
import type { ConfirmedDeath } from '../protocol/messages.ts'

// Operator confirmations that a node is dead. They are forwarded to all survivors, whose replicas wait for the same proof.

export interface Confirmations {
  readonly kind: 'confirmations'
  readonly deaths: readonly ConfirmedDeath[]
}

// An agent's report on its local datastore instance. The other room's instance is promoted only on this evidence.

export interface DatastoreStatement {
  readonly kind: 'datastore'
  /** Increases within a process, so that a withdrawn statement cannot return over a slower path. */
  readonly sequence: number
  /** The epoch that the sender had learned before it read its instance. */
  readonly epoch: Epoch
  /** `unknown`: the instance does not answer. */
  readonly role: 'primary' | 'standby' | 'unknown'
  /** For a primary: the node whose synchronous standby has every acknowledged write, or null. */
  readonly vouchesFor: string | null
  /** This instance's WAL position, in bytes. */
  readonly position: number
  /** The WAL position that the standby is known to have flushed. */
  readonly confirmed: number
  /** The receiver's last fence during which this instance may have continued alone. 0 for none, null if unknown. */
  readonly wentOnFor: number | null
  /** For a primary: it is closed because its node is fenced. `vouchesFor` then applies to that fence only. */
  readonly isLast: boolean
  /** For a primary: it accepts writes. */
  readonly isOpen: boolean
  /** The node resets itself if it cannot close its instance, and has neither a permit nor an answer from the receiver. */
  readonly isSecured: boolean
  /** The sequence number of the receiver's last statement that the sender has applied, or 0. */
  readonly answers: number
  /** Since format 3, for the readiness check of PostgreSQL: the values of `STANDBY_LIMITS`. */
  readonly limits?: readonly number[] | undefined
  /** The start of the oldest WAL segment, in bytes; 0 if unknown. */
  readonly oldestPosition?: number | undefined
  /** The ids of the unmet preconditions. */
  readonly unmet?: readonly string[] | undefined
}

// Explanations of what a node's volumes wait for. The coordinator copies them into the Fence.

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

export const MAX_NOTES = 100
export const MAX_NOTE_LENGTH = 400

/** Keeps only the notes that fit into one packet. Most volumes wait for the same reason. */
export const notesMessage = (epoch: Epoch, notes: readonly StorageNote[]): StorageNotes => ({
  kind: 'storage-notes',
  epoch,
  notes: notes.slice(0, MAX_NOTES).map(({ resource, text }) => ({ resource, text: text.slice(0, MAX_NOTE_LENGTH) })),
})

export interface NotesOfNode {
  readonly incarnation: Incarnation
  readonly epoch: Epoch
  readonly notes: readonly StorageNote[]
}

export type NotesByNode = ReadonlyMap<NodeId, NotesOfNode>
