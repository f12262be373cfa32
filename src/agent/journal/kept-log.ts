/**
 * The log of this agent on its host's disk, for `roomfence events` and `explain`: a container's log goes with its pod. Nothing waits for it, and what a
 * disk does not take is lost. Adapter.
 */
import { promises as disk } from 'node:fs'

/** A failure of power costs what was logged in this time. */
const WRITE_AFTER_MS = 1_000
/** Of each of the two files: some thousand lines. */
const MOST_BYTES = 512 * 1024
/** Each step of a failover: the Fence has what came of it. */
const LEFT_OUT = '"event":"step-done"'

export interface LogLine {
  readonly time: string
  readonly msg: string
  readonly [field: string]: unknown
}

export interface KeptLog {
  readonly add: (line: string) => void
  /** From the oldest on. */
  readonly read: () => Promise<readonly LogLine[]>
  /** Before the agent ends: its last lines say why. Never rejects. */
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
      if (size > MOST_BYTES) await disk.rename(file, older)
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
      if (line.includes(LEFT_OUT) || waiting.length > MOST_BYTES) return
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

/** Lines that a failure of power cut off are left out. */
const linesOf = (text: string): readonly LogLine[] =>
  text.split('\n').flatMap((line) => {
    try {
      const read = JSON.parse(line) as Partial<LogLine>
      return typeof read.time === 'string' && typeof read.msg === 'string' ? [{ ...read, time: read.time, msg: read.msg }] : []
    } catch {
      return []
    }
  })
