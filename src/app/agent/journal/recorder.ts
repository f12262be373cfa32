/** Keeps the protocol's last minute of input in memory, and saves it after a fence for `roomfence record`. It is best effort. Adapter. */
import { promises as disk } from 'node:fs'
import { type Membership, newlyFenced } from '../../../consensus/protocol/membership.ts'
import type { Input, State } from '../../../consensus/protocol/state.ts'
import { fenceId } from '../../../domain/failover/fence/names.ts'
import { type RecordingTitle, recordedVerdictOf, written } from './recording.ts'

/** A new part starts at a time or size limit. Two parts are kept. */
const PART_MS = 30_000
const MAX_CHARACTERS = 4_000_000
/** The number of recordings that are kept. */
const KEPT = 5
const ENDING = '.recording'
/** The estimated size of an input that is not serialized yet. */
const UNWRITTEN = 500
/** Lines per write, which takes about a millisecond. */
const AT_ONCE = 200

/** An input, serialized or not. */
type Line = string | readonly [atMs: number, input: Input]

interface Part {
  /** The state before the first input. */
  readonly state: string
  readonly sinceMs: number
  readonly lines: Line[]
  length: number
}

export interface Recorder {
  readonly onInput: (state: State, input: Input, atMs: number) => void
  readonly onLearned: (membership: Membership, before: Membership | undefined) => void
  /** An empty name means the newest. If there is none, the error lists the available recordings. */
  readonly read: (fence: string) => Promise<string>
}

export interface RecorderOptions {
  readonly stateDirectory: string
  readonly version: string
  readonly node: string
  readonly isoTime: () => string
  readonly sleep: (ms: number) => Promise<void>
}

/** These inputs are small and very frequent, so they are serialized only after a fence. */
const isFrequent = (input: Input): boolean =>
  input.kind === 'tick' ||
  input.kind === 'storage' ||
  (input.kind === 'message' && (input.message.kind === 'heartbeat' || input.message.kind === 'ack'))

export function createRecorder({ stateDirectory, version, node, isoTime, sleep }: RecorderOptions): Recorder {
  let parts: readonly Part[] = []
  const fileOf = (fence: string): string => `${stateDirectory}/${fence}${ENDING}`

  /** Oldest first. */
  const names = async (): Promise<readonly string[]> =>
    (await disk.readdir(stateDirectory))
      .filter((name) => name.endsWith(ENDING))
      .map((name) => name.slice(0, -ENDING.length))
      .toSorted((a, b) => Number(a.replace(/\D/g, '')) - Number(b.replace(/\D/g, '')))

  const keep = async (fence: string, head: string, lines: readonly Line[]): Promise<void> => {
    try {
      const texts = [head]
      for (let from = 0; from < lines.length; from += AT_ONCE) {
        await sleep(0)
        texts.push(...lines.slice(from, from + AT_ONCE).map((line) => (typeof line === 'string' ? line : written(line))))
      }
      await disk.writeFile(fileOf(fence), `${texts.join('\n')}\n`, { mode: 0o600 })
      for (const old of (await names()).slice(0, -KEPT)) await disk.rm(fileOf(old), { force: true })
    } catch {
      // The Fence and the log still have the result.
    }
  }

  return {
    onInput: (state, input, atMs) => {
      let part = parts.at(-1)
      if (part === undefined || atMs - part.sinceMs > PART_MS || part.length > MAX_CHARACTERS) {
        part = { state: written(state), sinceMs: atMs, lines: [], length: 0 }
        parts = [...parts.slice(-1), part]
      }
      const line: Line = isFrequent(input) ? [atMs, input] : written([atMs, input])
      part.lines.push(line)
      part.length += typeof line === 'string' ? line.length : UNWRITTEN
    },
    onLearned: (membership, before) => {
      const [first] = parts
      if (!first || !before || newlyFenced(before, membership).length === 0) return
      const fence = fenceId(membership.epoch)
      const lines = parts.flatMap((part) => part.lines)
      const title: RecordingTitle = {
        recording: 1,
        version,
        node,
        fence,
        at: isoTime(),
        inputs: lines.length,
        verdict: recordedVerdictOf(membership),
      }
      void keep(fence, `${JSON.stringify(title)}\n${first.state}`, lines)
    },
    read: async (fence) => {
      const known = await names()
      const found = fence === '' ? known.at(-1) : known.find((name) => name === fence)
      if (found !== undefined) return disk.readFile(fileOf(found), 'utf8')
      throw new Error(`no recording of ${fence === '' ? 'any fence' : fence} on ${node}; there are: ${known.join(', ') || 'none'}`)
    },
  }
}
