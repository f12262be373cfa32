/** Measures a real watchdog reset. The time since the last pet is saved every few milliseconds, and the next boot reads the last value. Adapter. */
import { closeSync, constants, openSync, readFileSync, write } from 'node:fs'

export interface MeasuredReset {
  /** The driver's timeout. */
  readonly timeoutMs: number
  /** From the last pet to the last sign of this node. */
  readonly afterMs: number
  /** RFC 3339, by this node's clock. */
  readonly at: string
  /** The node outlived the test: no reset came. */
  readonly isSurvived?: true
}

/** What `roomfence watchdog-test` shows before it asks for confirmation. */
export interface WatchdogTested {
  readonly node: string
  /** Absent if no watchdog is open. */
  readonly timeoutMs?: number
  /** Why it cannot be tested now. */
  readonly refusal?: string
  readonly isRunning: boolean
  /** The result of the last test. */
  readonly measured?: MeasuredReset
}

export interface WatchdogTrial {
  /** Nothing may be petted meanwhile. */
  readonly isRunning: () => boolean
  /** Call at the last pet. The test ends with the reset, or well after it was due. */
  readonly begin: (timeoutMs: number) => void
  /** The result of the last test. */
  readonly measured: MeasuredReset | undefined
}

export interface WatchdogTrialOptions {
  readonly file: string
  readonly bootId: string
  readonly nowMs: () => number
  readonly isoTime: () => string
  /** Called if no reset came. */
  readonly onSurvived: (afterMs: number) => void
}

/** A fixed size lets one write replace the whole file. */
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
          if (!isSurvived) {
            setTimeout(note, NOTE_EVERY_MS).unref()
            return
          }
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
    // In the same boot there has been no reset.
    return before === bootId || ![timeoutMs, afterMs].every(Number.isSafeInteger) ? undefined : { timeoutMs, afterMs, at }
  } catch {
    return undefined
  }
}
