/** Keeps the protocol's last minute of input in memory, and saves it after a fence for `roomfence record`. It is best effort. Adapter. */
import { promises as disk } from 'node:fs'
import { type Membership, newlyFenced } from '../../../consensus/protocol/membership.ts'
import type { Input, State } from '../../../consensus/protocol/state.ts'
import { fenceId } from '../../../domain/failover/fence/names.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import { type RecordingTitle, recordedVerdictOf, written } from './recording.ts'

/** A new part starts at a time or size limit. Two parts are kept. */
const PART_MS = 30_000
const MAX_CHARACTERS = 4_000_000
const MAX_RECORDINGS = 5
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

interface RecorderOptions extends Pick<Clock, 'isoTime' | 'sleep'> {
  readonly stateDirectory: string
  readonly version: string
  readonly node: string
}

/** These inputs are small and very frequent, so they are serialized only after a fence. */
const isFrequent = (input: Input): boolean =>
  input.kind === 'tick' ||
  input.kind === 'storage' ||
  (input.kind === 'message' && (input.message.kind === 'heartbeat' || input.message.kind === 'ack'))

export class Recorder {
  readonly #options: RecorderOptions
  #parts: readonly Part[] = []

  constructor(options: RecorderOptions) {
    this.#options = options
  }

  onInput(state: State, input: Input, atMs: number): void {
    let part = this.#parts.at(-1)
    if (part === undefined || atMs - part.sinceMs > PART_MS || part.length > MAX_CHARACTERS) {
      part = { state: written(state), sinceMs: atMs, lines: [], length: 0 }
      this.#parts = [...this.#parts.slice(-1), part]
    }
    const line: Line = isFrequent(input) ? [atMs, input] : written([atMs, input])
    part.lines.push(line)
    part.length += typeof line === 'string' ? line.length : UNWRITTEN
  }

  onLearned(membership: Membership, before: Membership | undefined): void {
    const { version, node, isoTime } = this.#options
    const [first] = this.#parts
    if (!first || !before || newlyFenced(before, membership).length === 0) return
    const fence = fenceId(membership.epoch)
    const lines = this.#parts.flatMap((part) => part.lines)
    const verdict = recordedVerdictOf(membership)
    const title: RecordingTitle = { recording: 1, version, node, fence, at: isoTime(), inputs: lines.length, verdict }
    // If this fails, the Fence and the log still have the result.
    this.#save(fence, `${JSON.stringify(title)}\n${first.state}`, lines).catch(() => {})
  }

  /** An empty name means the newest. If there is none, the error lists the available recordings. */
  async read(fence: string): Promise<string> {
    const known = await this.#names()
    const found = fence === '' ? known.at(-1) : known.find((name) => name === fence)
    if (found !== undefined) return disk.readFile(this.#file(found), 'utf8')
    throw new Error(`no recording of ${fence || 'any fence'} on ${this.#options.node}; there are: ${known.join(', ') || 'none'}`)
  }

  #file(fence: string): string {
    return `${this.#options.stateDirectory}/${fence}${ENDING}`
  }

  /** Oldest first. */
  async #names(): Promise<readonly string[]> {
    return (await disk.readdir(this.#options.stateDirectory))
      .filter((name) => name.endsWith(ENDING))
      .map((name) => name.slice(0, -ENDING.length))
      .toSorted((a, b) => Number(a.replace(/\D/g, '')) - Number(b.replace(/\D/g, '')))
  }

  async #save(fence: string, head: string, lines: readonly Line[]): Promise<void> {
    const texts = [head]
    for (let from = 0; from < lines.length; from += AT_ONCE) {
      await this.#options.sleep(0)
      texts.push(...lines.slice(from, from + AT_ONCE).map((line) => (typeof line === 'string' ? line : written(line))))
    }
    await disk.writeFile(this.#file(fence), `${texts.join('\n')}\n`, { mode: 0o600 })
    for (const old of (await this.#names()).slice(0, -MAX_RECORDINGS)) await disk.rm(this.#file(old), { force: true })
  }
}
