/** What an agent says of the datastore's instance on its node: the other room's instance is promoted by nothing else. Types only. */
import type { Epoch } from '../protocol/ids.ts'
import type { OrNull } from '../protocol/json.ts'

export interface DatastoreStatement {
  readonly kind: 'datastore'
  /** Counts up in a process: what was withdrawn must not come back over a slower path. */
  readonly sequence: number
  /** What the sender had learned before it looked at its instance. */
  readonly epoch: Epoch
  /** `unknown`: the instance does not answer. */
  readonly role: 'primary' | 'standby' | 'unknown'
  /** Of a primary: the node whose standby has every write that was acknowledged, and without which none is; null: there is none. */
  readonly vouchesFor: OrNull<string>
  /** How much of the write-ahead log this instance has, bytes from its beginning. */
  readonly position: number
  /** How much of it the standby is known to have on its disk. */
  readonly confirmed: number
  /** The last fence of the receiver for which this instance went on, or may have; 0: none; null: nobody remembers, and the instance does not answer. */
  readonly wentOnFor: OrNull<number>
  /** Of a primary: it is closed because its node is fenced. What it vouches for then counts for that fence alone. */
  readonly isLast: boolean
  /** Of a primary: it takes writes. */
  readonly isOpen: boolean
  /** Its node is reset where it can neither close its instance nor has a permit, nor an answer of the receiver. */
  readonly isSecured: boolean
  /** The sequence of the last statement of the receiver that the sender goes by; 0: none. */
  readonly answers: number
  /** Since format 3, for the readiness check of PostgreSQL: the values of `STANDBY_LIMITS`. */
  readonly limits?: readonly number[] | undefined
  /** The start of the oldest WAL segment, in bytes; 0 if unknown. */
  readonly oldestPosition?: number | undefined
  /** The ids of the unmet preconditions. */
  readonly unmet?: readonly string[] | undefined
}
