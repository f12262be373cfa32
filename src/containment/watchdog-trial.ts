/**
 * One real reset by the watchdog, measured: nothing is petted any more, and a file says every few milliseconds how long ago the last pet was. What it said
 * last is what the next boot finds. Adapter.
 */
import { closeSync, constants, openSync, readFileSync, write } from 'node:fs'

export interface MeasuredReset {
  /** What the driver said. */
  readonly timeoutMs: number
  /** From the last pet to the last sign of this node. */
  readonly afterMs: number
  /** RFC 3339, by this node's clock. */
  readonly at: string
  /** The node outlived the test: no reset came. */
  readonly isSurvived?: true
}

/** What `roomfence watchdog-test` asks before it asks its operator. */
export interface WatchdogTested {
  readonly node: string
  /** Of the open one. */
  readonly timeoutMs?: number
  /** Why it cannot be tested now. */
  readonly refusal?: string
  readonly isRunning: boolean
  /** Of an earlier boot. */
  readonly measured?: MeasuredReset
}

export interface WatchdogTrial {
  /** Nothing may be petted meanwhile. */
  readonly isRunning: () => boolean
  /** Right after a pet. Ends by the reset, or when it is plain that none comes. */
  readonly begin: (timeoutMs: number) => void
  /** Of an earlier boot. */
  readonly measured: MeasuredReset | undefined
}

export interface WatchdogTrialOptions {
  readonly file: string
  readonly bootId: string
  readonly nowMs: () => number
  readonly isoTime: () => string
  /** The node is still there, and nobody should count on its watchdog. */
  readonly onSurvived: (afterMs: number) => void
}

/** Written as a whole and in one piece, so that one write is enough. */
const FILE_BYTES = 512
const NOTE_EVERY_MS = 5
const GIVEN_UP_AFTER_MS = 5_000

export function createWatchdogTrial({ file, bootId, nowMs, isoTime, onSurvived }: WatchdogTrialOptions): WatchdogTrial {
  let isRunning = false
  return {
    isRunning: () => isRunning,
    measured: readMeasured(file, bootId),
    begin: (timeoutMs) => {
      if (isRunning) return
      isRunning = true
      const sinceMs = nowMs()
      const at = isoTime()
      const descriptor = openSync(file, constants.O_WRONLY | constants.O_CREAT | constants.O_DSYNC, 0o600)
      const note = (): void => {
        const afterMs = Math.round(nowMs() - sinceMs)
        const isSurvived = afterMs > 2 * timeoutMs + GIVEN_UP_AFTER_MS
        const text = Buffer.alloc(FILE_BYTES, ' ')
        text.write(JSON.stringify({ timeoutMs, afterMs, at, bootId, ...(isSurvived && { isSurvived }) }))
        write(descriptor, text, 0, FILE_BYTES, 0, () => {
          if (!isSurvived) return void setTimeout(note, NOTE_EVERY_MS).unref()
          closeSync(descriptor)
          isRunning = false
          onSurvived(afterMs)
        })
      }
      note()
    },
  }
}

function readMeasured(file: string, bootId: string): MeasuredReset | undefined {
  try {
    const {
      bootId: before,
      timeoutMs,
      afterMs,
      at,
      isSurvived,
    } = JSON.parse(readFileSync(file, 'utf8')) as MeasuredReset & { readonly bootId: string }
    if (isSurvived) return { timeoutMs, afterMs, at, isSurvived }
    // The same boot: it was never reset.
    return before === bootId || ![timeoutMs, afterMs].every(Number.isSafeInteger) ? undefined : { timeoutMs, afterMs, at }
  } catch {
    return undefined
  }
}
