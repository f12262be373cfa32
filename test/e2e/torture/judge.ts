/** Judges one volume by its writers' history and by its backing disks. It knows nothing of the agents, and excuses nothing. Pure. */
import type { HistoryEvent } from './history.ts'
import { BLOCK_BYTES } from './layout.ts'

export interface Violation {
  readonly kind:
    | 'two writers'
    | 'stale read'
    | 'I/O error'
    | 'lost write'
    | 'missing write'
    | 'replicas differ'
    | 'no recovery'
    | 'lasting alarm'
  /** When it happened. For a lost or missing write, that is its acknowledgement. */
  readonly atMs: number
  readonly text: string
}

/** The stamp of a block with mixed content. */
const MIXED = -1

export function stampsOf(disk: Buffer): readonly number[] {
  return Array.from({ length: disk.length / BLOCK_BYTES }, (_, index) => {
    const block = disk.subarray(index * BLOCK_BYTES, (index + 1) * BLOCK_BYTES)
    return block.subarray(8).equals(block.subarray(0, -8)) ? Number(block.readBigInt64LE()) : MIXED
  })
}

type Write = Extract<HistoryEvent, { readonly stamp: number }>

const writesOf = (events: readonly HistoryEvent[], type: Write['type']): readonly Write[] =>
  events.filter((event): event is Write => event.type === type)

/** The newest write to each block that was acknowledged before a time. */
function acknowledgedBefore(events: readonly HistoryEvent[]): (block: number, atMs: number) => Write | undefined {
  const byBlock = Map.groupBy(
    writesOf(events, 'acknowledged').toSorted((a, b) => a.stamp - b.stamp),
    ({ block }) => block,
  )
  return (block, atMs) => byBlock.get(block)?.findLast((write) => write.atMs < atMs)
}

/** Whether a block can have this stamp: it was written there, or the block is still empty. */
function isKnownIn(events: readonly HistoryEvent[]): (block: number, stamp: number) => boolean {
  const begun = new Set(writesOf(events, 'began').map(({ block, stamp }) => `${block} ${stamp}`))
  return (block, stamp) => stamp === 0 || begun.has(`${block} ${stamp}`)
}

/** One violation stands for all of its kind. */
const summarized = (all: readonly Violation[]): readonly Violation[] =>
  all
    .toSorted((a, b) => a.atMs - b.atMs)
    .slice(0, 1)
    .map((first) => (all.length === 1 ? first : { ...first, text: `${first.text}, and ${all.length - 1} more` }))

/** A migration needs no exception: its target writes only after its source has stopped. */
function secondWriters(events: readonly HistoryEvent[]): readonly Violation[] {
  const writes = writesOf(events, 'acknowledged').toSorted((a, b) => a.atMs - b.atMs)
  const seen = new Set<string>()
  let newest: Write | undefined
  return writes.flatMap((write): readonly Violation[] => {
    if (!seen.has(write.instance)) newest = write
    seen.add(write.instance)
    if (write.instance === newest?.instance) return []
    return [{ kind: 'two writers', atMs: write.atMs, text: `the VM on ${write.node} wrote after its successor on ${newest?.node}` }]
  })
}

const described = (stamp: number, isKnown: boolean): string => (isKnown ? `stamp ${stamp}` : 'data that nobody wrote')

function staleReads(events: readonly HistoryEvent[]): readonly Violation[] {
  const [expected, isKnown] = [acknowledgedBefore(events), isKnownIn(events)]
  return events.flatMap((event) => {
    if (event.type !== 'read') return []
    return event.stamps.flatMap((stamp, offset): readonly Violation[] => {
      const block = event.block + offset
      const least = expected(block, event.beganAtMs)?.stamp ?? 0
      if (stamp >= least && isKnown(block, stamp)) return []
      const text = `${event.node} read ${described(stamp, isKnown(block, stamp))} in block ${block}, after stamp ${least} was acknowledged`
      return [{ kind: 'stale read', atMs: event.atMs, text }]
    })
  })
}

/** A guest's file system would go read-only. An open that is refused, and the loss of the node's power, are other errors. */
const ioErrors = (events: readonly HistoryEvent[]): readonly Violation[] =>
  events.flatMap((event) =>
    event.type === 'failed' && event.error.endsWith('Input/output error')
      ? [{ kind: 'I/O error', atMs: event.atMs, text: `${event.node}: ${event.error}` }]
      : [],
  )

export const judgeHistory = (events: readonly HistoryEvent[]): readonly Violation[] => [
  ...summarized(secondWriters(events)),
  ...summarized(staleReads(events)),
  ...summarized(ioErrors(events)),
]

/** The backing disks of a volume, read while its writer runs. */
export interface Disks {
  readonly beganAtMs: number
  readonly stamps: ReadonlyMap<string, readonly number[]>
}

/** @param events must be read after the disks */
export function missingWrites(events: readonly HistoryEvent[], { beganAtMs, stamps }: Disks): readonly Violation[] {
  const [expected, isKnown] = [acknowledgedBefore(events), isKnownIn(events)]
  const inFlight = blocksInFlight(events, beganAtMs)
  return [...stamps].flatMap(([node, disk]) =>
    summarized(
      disk.flatMap((stamp, block): readonly Violation[] => {
        const write = expected(block, beganAtMs)
        const isWhole = isKnown(block, stamp)
        if (isWhole ? stamp >= (write?.stamp ?? 0) : inFlight.has(block)) return []
        const text = `${node} has ${described(stamp, isWhole)} in block ${block}, after stamp ${write?.stamp ?? 0} was acknowledged`
        return [{ kind: 'missing write', atMs: write?.atMs ?? beganAtMs, text }]
      }),
    ),
  )
}

/** Writes that no replica has. Unlike the other checks of the disks, this one holds in any state of DRBD. */
export function lostWrites(events: readonly HistoryEvent[], { beganAtMs, stamps }: Disks): readonly Violation[] {
  const expected = acknowledgedBefore(events)
  const all = [...stamps.values()]
  return summarized(
    (all[0] ?? []).flatMap((_, block): readonly Violation[] => {
      const write = expected(block, beganAtMs)
      if (write === undefined || all.some((disk) => disk[block] === MIXED || (disk[block] ?? 0) >= write.stamp)) return []
      return [{ kind: 'lost write', atMs: write.atMs, text: `no replica has stamp ${write.stamp} of ${write.node} in block ${block}` }]
    }),
  )
}

/** What the present writer may have been writing while the disks were read. A dead writer's last write must be on all replicas or on none. */
function blocksInFlight(events: readonly HistoryEvent[], atMs: number): ReadonlySet<number> {
  const begun = writesOf(events, 'began')
  const done = new Set(writesOf(events, 'acknowledged').flatMap((write) => (write.atMs < atMs ? [write.stamp] : [])))
  return new Set(begun.filter(({ instance, stamp }) => instance === begun.at(-1)?.instance && !done.has(stamp)).map(({ block }) => block))
}

/** @param events must be read after the disks */
export function judgeDisks(events: readonly HistoryEvent[], disks: Disks): readonly Violation[] {
  const missing = missingWrites(events, disks)
  if (missing.length > 0) return missing
  const inFlight = blocksInFlight(events, disks.beganAtMs)
  const all = [...disks.stamps]
  return summarized(
    (all[0]?.[1] ?? []).flatMap((first, block): readonly Violation[] => {
      if (inFlight.has(block) || all.every(([, disk]) => disk[block] === first)) return []
      const text = `block ${block} has ${all.map(([node, disk]) => `stamp ${disk[block]} on ${node}`).join(' and ')}`
      return [{ kind: 'replicas differ', atMs: Math.max(...all.map(([, disk]) => disk[block] ?? 0)) / 1000, text }]
    }),
  )
}

export interface Stall {
  readonly atMs: number
  readonly lengthMs: number
}

/** The times in which the VM wanted to write and could not: from a write that was slow, or the VM's last one, to the next acknowledgement. */
export function stallsOf(events: readonly HistoryEvent[], isSteady: boolean, leastMs: number): readonly Stall[] {
  const writes = writesOf(events, 'acknowledged')
  return writes.flatMap((write, index) => {
    const before = writes[index - 1]
    if (before === undefined) return []
    const atMs = isSteady ? before.atMs : Math.max(before.atMs, write.stamp / 1000)
    return write.atMs - atMs >= leastMs ? [{ atMs, lengthMs: write.atMs - atMs }] : []
  })
}
