/** The last statement of the other node about its instance of the datastore. Pure. */
import type { DatastoreStatement } from '../evidence/datastore-statement.ts'
import { JSON_NULL } from '../protocol/json.ts'
import type { HeardStatement } from './takeover.ts'

export interface OtherStatement extends HeardStatement {
  /** Identifies the sender's process. Sequences are comparable only within one. */
  readonly life: string
}

/** In a power loss the instance may stop just before its agent. That agent's last report must not erase the statement before it. */
const KEPT_MS = 10_000

/** The last statements of this node, by sequence. */
export type Sent = Map<number, { readonly atMs: number; readonly isVouching: boolean }>

const MOST_SENT = 32

export function noteSent(sent: Sent, { sequence, vouchesFor }: Pick<DatastoreStatement, 'sequence' | 'vouchesFor'>, atMs: number): void {
  sent.set(sequence, { atMs, isVouching: vouchesFor !== JSON_NULL })
  const [oldest] = sent.keys()
  if (sent.size > MOST_SENT && oldest !== undefined) sent.delete(oldest)
}

/** When this process sent the statement that the other node has acknowledged. */
export const answeredAtMs = (sent: Sent, heard: HeardStatement | undefined): number =>
  sent.get(heard?.statement.answers ?? 0)?.atMs ?? -Infinity

/** Whether the other node has acknowledged a statement that vouches for nobody, and no vouching one is in flight. */
export function isWithdrawn(sent: Sent, heard: HeardStatement | undefined): boolean {
  const answered = heard?.statement.answers ?? 0
  return sent.has(answered) && [...sent].every(([sequence, { isVouching }]) => sequence < answered || !isVouching)
}

/** Ignores a statement that arrives out of order, so that a withdrawn one cannot return. */
export function afterStatement(
  before: OtherStatement | undefined,
  statement: DatastoreStatement,
  life: string,
  atMs: number,
): OtherStatement | undefined {
  if (before?.life === life && before.statement.sequence >= statement.sequence) return before
  const isKept = statement.role === 'unknown' && before?.life === life && atMs - before.atMs < KEPT_MS
  return isKept ? before : { statement, life, atMs }
}
