/** A copy of the log on the host's disk, which outlives the pod. Writing is best effort and never delays the agent. Adapter. */
import { promises as disk } from 'node:fs'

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
