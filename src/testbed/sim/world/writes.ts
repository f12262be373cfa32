/** The history of writes to a simulated volume. */

/** One write, linked to the previous write of the same history. */
export interface Write {
  readonly depth: number
  readonly before: Write | undefined
  /** The original write, if this replica's earlier history differs from the writer's. */
  readonly of?: Write
  /** It only begins a data generation. */
  readonly isEmpty?: true
}

export interface WriteHistory {
  /** The newest write that was acknowledged to any writer. */
  acknowledged: Write | undefined
  /**
   * The newest write that no start may miss in any mode: it was acknowledged while every replica was connected or fenced. Without freeze mode, the last
   * seconds that a room acknowledged alone are lost with it by design.
   */
  binding: Write | undefined
  /** The newest write that was acknowledged while every replica was connected. */
  shared: Write | undefined
  /** About one write per second that was acknowledged without some replica and is too recent to be binding. */
  aloneWrites: readonly { readonly write: Write; readonly atMs: number }[]
}

/** Whether everything in `older` is in `newer`. */
export function contains(newer: Write | undefined, older: Write | undefined): boolean {
  if (older === undefined) return true
  let at = newer
  while (at !== undefined && at.depth > older.depth) at = at.before
  return at === older || (at !== undefined && (at.of ?? older.of) !== undefined && hasEach(at, older))
}

export function writesIn(history: Write | undefined): ReadonlySet<Write> {
  const writes = new Set<Write>()
  for (let at = history; at !== undefined; at = at.before) writes.add(at.of ?? at)
  return writes
}

export function lacksDataOf(history: Write | undefined, other: Write | undefined): boolean {
  if (history === other) return false
  const own = writesIn(history)
  return [...writesIn(other)].some((write) => write.isEmpty !== true && !own.has(write))
}

/** Compares two histories that diverged at a gap. */
function hasEach(newer: Write, older: Write): boolean {
  const own = writesIn(newer)
  for (let at: Write | undefined = older; at !== undefined; at = at.before) if (!own.has(at.of ?? at)) return false
  return true
}

/** Ten seconds may be lost (docs/limits.md), plus the time that kernels and voters need to notice a lost peer. */
const MAX_LOST_ALONE_MS = 20_000
const ALONE_EVERY_MS = 1_000

/** Records a write that some replica lacks. It becomes binding once it is old enough. */
export function keepAloneWrite(history: WriteHistory, write: Write, nowMs: number): void {
  if (nowMs - (history.aloneWrites.at(-1)?.atMs ?? -Infinity) < ALONE_EVERY_MS) return
  const old = history.aloneWrites.findLast(({ atMs }) => nowMs - atMs >= MAX_LOST_ALONE_MS)
  // Writes of an abandoned history never become binding.
  if (old && contains(old.write, history.binding) && contains(write, old.write)) history.binding = old.write
  history.aloneWrites = [...history.aloneWrites.filter(({ atMs }) => nowMs - atMs < MAX_LOST_ALONE_MS), { write, atMs: nowMs }]
}

interface Replica {
  head: Write | undefined
  claim: Write | undefined
}

/** The model has no generation without a write, so this one is a write that nobody has acknowledged. */
export function startGeneration(mirrors: readonly Replica[], { claim, head }: Replica): void {
  const written: Write = { depth: 1 + Math.max(head?.depth ?? 0, claim?.depth ?? 0), before: head, isEmpty: true }
  const next = head === claim ? written : { ...written, before: claim, of: written }
  for (const one of mirrors.filter((mirror) => mirror.claim === claim)) {
    one.head = one.head === head ? written : { ...written, before: one.head, of: written }
    one.claim = next
  }
}
