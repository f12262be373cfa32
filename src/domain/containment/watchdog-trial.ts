/** Measures how long the watchdog really takes to reset this node, for `roomfence watchdog-test`. Adapter. */
import { closeSync, constants, openSync, write } from 'node:fs'
import { readOptional } from '../../lib/disk/files.ts'
import { parseJson } from '../../lib/kubernetes/reading.ts'
import type { Clock } from '../../lib/time/clock.ts'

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
  readonly timeoutMs?: number | undefined
  /** Why it cannot be tested now. */
  readonly refusal?: string | undefined
  readonly isRunning: boolean
  /** The result of the last test. */
  readonly measured?: MeasuredReset | undefined
}

/** A fixed size lets one write replace the whole file. */
const FILE_BYTES = 512
const SAVE_INTERVAL_MS = 5
const GIVE_UP_AFTER_MS = 5_000

/** Measures a real reset. The time since the last pet is saved every few milliseconds, and the next boot reads the last value. */
export class WatchdogTrial {
  /** The result of the last test. */
  readonly measured: MeasuredReset | undefined
  /** Nothing may be petted meanwhile. */
  isRunning = false
  readonly #file: string
  readonly #bootId: string

  constructor(file: string, bootId: string) {
    this.#file = file
    this.#bootId = bootId
    this.measured = readMeasured(file, bootId)
  }

  /** Call it at the last pet. The test ends with the reset, or with `onSurvived` well after that was due. */
  begin(timeoutMs: number, { nowMs, isoTime }: Clock, onSurvived: (afterMs: number) => void): void {
    if (this.isRunning) return
    this.isRunning = true
    const sinceMs = nowMs()
    const at = isoTime()
    const descriptor = openSync(this.#file, constants.O_WRONLY | constants.O_CREAT | constants.O_DSYNC, 0o600)
    const save = (): void => {
      const afterMs = Math.round(nowMs() - sinceMs)
      const isSurvived = afterMs > 2 * timeoutMs + GIVE_UP_AFTER_MS
      const text = Buffer.alloc(FILE_BYTES, ' ')
      text.write(JSON.stringify({ timeoutMs, afterMs, at, bootId: this.#bootId, ...(isSurvived && { isSurvived }) }))
      write(descriptor, text, 0, FILE_BYTES, 0, () => {
        if (!isSurvived) {
          setTimeout(save, SAVE_INTERVAL_MS).unref()
          return
        }
        closeSync(descriptor)
        this.isRunning = false
        onSurvived(afterMs)
      })
    }
    save()
  }
}

function readMeasured(file: string, bootId: string): MeasuredReset | undefined {
  const saved = parseJson(readOptional(file)) as (MeasuredReset & { readonly bootId: string }) | undefined
  if (!saved) return undefined
  const { timeoutMs, afterMs, at, isSurvived } = saved
  if (isSurvived) return { timeoutMs, afterMs, at, isSurvived }
  // In the same boot there has been no reset.
  return saved.bootId === bootId || ![timeoutMs, afterMs].every(Number.isSafeInteger) ? undefined : { timeoutMs, afterMs, at }
}
