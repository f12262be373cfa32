/** A copy of the log on the host's disk, which outlives the pod. Writing is best effort and never delays the agent. Adapter. */
import { promises as disk } from 'node:fs'
import type { Cause, Membership } from '../../../consensus/protocol/membership.ts'

/** A power loss loses this much of the log. */
const WRITE_AFTER_MS = 1_000
/** Per file; two are kept. */
const MAX_BYTES = 512 * 1024
/** The Fence already records the result of each step. */
const LEFT_OUT = '"event":"step-done"'

export interface LogLine {
  readonly time: string
  readonly msg: string
  readonly [field: string]: unknown
}

export interface KeptLog {
  readonly add: (line: string) => void
  /** Oldest first. */
  readonly read: () => Promise<readonly LogLine[]>
  /** Flushes before the agent exits. Never rejects. */
  readonly writeNow: () => Promise<void>
}

export function createKeptLog(stateDirectory: string, writeAfterMs = WRITE_AFTER_MS): KeptLog {
  const file = `${stateDirectory}/events.log`
  const older = `${file}.1`
  let waiting = ''
  let isWriting = false

  const write = async (): Promise<void> => {
    const text = waiting
    waiting = ''
    try {
      const { size } = await disk.stat(file).catch(() => ({ size: 0 }))
      if (size > MAX_BYTES) await disk.rename(file, older)
      await disk.appendFile(file, text, { mode: 0o600 })
    } catch {
      // The log itself has these lines as well.
    }
    isWriting = false
    if (waiting !== '') later()
  }
  const later = (): void => {
    isWriting = true
    setTimeout(() => void write(), writeAfterMs).unref()
  }

  return {
    add: (line) => {
      if (line.includes(LEFT_OUT) || waiting.length > MAX_BYTES) return
      waiting += line
      if (!isWriting) later()
    },
    read: async () => {
      const unwritten = waiting
      const texts = await Promise.all([older, file].map(async (part) => disk.readFile(part, 'utf8').catch(() => '')))
      return linesOf(`${texts.join('')}${unwritten}`)
    },
    writeNow: write,
  }
}

/** Skips lines that a power loss truncated. */
const linesOf = (text: string): readonly LogLine[] =>
  text.split('\n').flatMap((line) => {
    try {
      const read = JSON.parse(line) as Partial<LogLine>
      return typeof read.time === 'string' && typeof read.msg === 'string' ? [{ ...read, time: read.time, msg: read.msg }] : []
    } catch {
      return []
    }
  })

// Records who suspended fencing or started maintenance, and when. The membership does not keep that. Pure.

interface Begun {
  readonly by: string
  /** RFC 3339. */
  readonly since: string
}

export interface WorkInForce extends Partial<Begun> {
  readonly what: string
}

export interface OperatorWork {
  readonly onLearned: (cause: Cause, at: string) => void
  readonly inForce: (membership: Membership | undefined) => readonly WorkInForce[]
}

/** @param before the log of this agent's earlier runs */
export function createOperatorWork(before: readonly LogLine[]): OperatorWork {
  let suspended: Begun | undefined
  const maintained = new Map<string, Begun>()
  const onLearned = (cause: Cause, since: string): void => {
    if (cause.kind === 'pause-fencing') suspended = { by: cause.by, since }
    if (cause.kind !== 'maintenance') return
    for (const node of cause.nodes)
      if (cause.isOn) maintained.set(node, { by: cause.by, since })
      else maintained.delete(node)
  }
  for (const { cause, epoch, time } of before)
    if (typeof epoch === 'number' && typeof cause === 'object' && cause !== null) onLearned(cause as Cause, time)
  return {
    onLearned,
    inForce: (membership) => {
      if (!membership) return []
      const by = membership.fencingPausedBy
      const nodes = membership.members.filter(({ isInMaintenance }) => isInMaintenance).map(({ node }) => node)
      const together = Map.groupBy(nodes, (node) => JSON.stringify(maintained.get(node) ?? {}))
      return [
        // Somebody else may have suspended it since.
        ...(by === null ? [] : [{ what: 'fencing is suspended', by, ...(suspended?.by === by && { since: suspended.since }) }]),
        ...[...together.values()].map((ones) => ({ what: `${ones.join(', ')} in maintenance`, ...maintained.get(ones[0] ?? '') })),
      ]
    },
  }
}
