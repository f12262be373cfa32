/** Records the reason just before a self-reset, and reads it after the boot. Adapter. */
import { closeSync, constants, fstatSync, openSync, readSync, write } from 'node:fs'

export interface Reset {
  /** What could not be verified: `pause` or `kill`. */
  readonly cause: string
  readonly reason: string
  /** RFC 3339, by this node's clock. */
  readonly at: string
  /** The boot that it ended. */
  readonly bootId: string
}

/** A fixed size lets one write replace the whole file. */
const FILE_BYTES = 4096
const MAX_REASON_LENGTH = 2000

/** @throws the system's error where the file can be neither opened nor made. */
export class LastReset {
  readonly last: Reset | undefined
  /** The number of resets by cause. */
  readonly counts: Readonly<Record<string, number>>
  /** Opened in advance with O_DSYNC, so that a reset waits for one write only. */
  readonly #descriptor: number
  #isOpen = true

  constructor(file: string) {
    this.#descriptor = openSync(file, constants.O_RDWR | constants.O_CREAT | constants.O_DSYNC, 0o600)
    const found = readFrom(this.#descriptor)
    this.last = found.last
    this.counts = found.counts
  }

  /** Resolves when the record is durable. */
  async write(reset: Reset): Promise<void> {
    // The descriptor may have been reused.
    if (!this.#isOpen) return
    const content = {
      last: { ...reset, reason: reset.reason.slice(0, MAX_REASON_LENGTH) },
      counts: { ...this.counts, [reset.cause]: (this.counts[reset.cause] ?? 0) + 1 },
    }
    const text = Buffer.alloc(FILE_BYTES, ' ')
    text.write(JSON.stringify(content))
    await new Promise<void>((resolve, reject) => {
      write(this.#descriptor, text, 0, FILE_BYTES, 0, (error) => (error ? reject(error) : resolve()))
    })
  }

  close(): void {
    if (this.#isOpen) closeSync(this.#descriptor)
    this.#isOpen = false
  }
}

/** An empty or damaged file reads as no record. */
function readFrom(descriptor: number): Pick<LastReset, 'last' | 'counts'> {
  const text = Buffer.alloc(Math.min(FILE_BYTES, fstatSync(descriptor).size))
  readSync(descriptor, text, 0, text.length, 0)
  try {
    const { last, counts } = JSON.parse(text.toString('utf8')) as { readonly last: Reset; readonly counts: Record<string, number> }
    const isWhole = [last.cause, last.reason, last.at, last.bootId].every((field) => typeof field === 'string')
    const known = Object.entries(counts).filter(([, count]) => Number.isSafeInteger(count) && count > 0)
    return isWhole ? { last, counts: Object.fromEntries(known) } : { last: undefined, counts: {} }
  } catch {
    return { last: undefined, counts: {} }
  }
}
