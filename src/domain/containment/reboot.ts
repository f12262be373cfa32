/** The last resort of containment: this node is reset, without a sync and without a consent. Adapter. */
import { spawn } from 'node:child_process'
import { closeSync, constants, fstatSync, openSync, readSync, write, writeFileSync, writeSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

export interface RebootConfiguration {
  /** `sysrq`: the kernel resets at once, nothing is flushed. `none` leaves it to the watchdog, which must then not be petted. */
  readonly rebootMethod: 'sysrq' | 'command' | 'none'
  /** Program and its arguments, for `command`. */
  readonly rebootCommand: readonly string[]
  /** `/proc/sysrq-trigger`; written by root regardless of `kernel.sysrq`. */
  readonly sysrqFile: string
  /** `/dev/kmsg`, which reaches a serial console and netconsole. */
  readonly kernelLogFile: string
}

export interface ResetNotices {
  /** Saves the reason. The reset waits only briefly for it. */
  readonly remember: (reason: string) => Promise<void>
  /** Gets a line once the reset is triggered, and one after a failure. */
  readonly shout: (line: string) => void
}

/** A slow or dead disk must not delay the reset. */
const REMEMBER_TIMEOUT_MS = 100

/** Triggers the reset, or returns why that failed. Either way the caller must not pet the watchdog. */
export async function reboot(
  configuration: RebootConfiguration,
  reason: string,
  { remember, shout }: ResetNotices,
): Promise<string | undefined> {
  const { rebootMethod, kernelLogFile } = configuration
  // The kernel log comes first, because it never blocks.
  if (rebootMethod !== 'none') writeToKernelLog(kernelLogFile, `<0>roomfence: this node is reset now: ${reason}\n`)
  await Promise.race([remember(reason).catch(() => undefined), sleep(REMEMBER_TIMEOUT_MS)])
  const failure = await triggerReset(configuration)
  shout(`REBOOTING THIS NODE NOW (${rebootMethod}): ${reason}`)
  if (failure !== undefined) shout(`REBOOT FAILED, the watchdog has to do it: ${failure}`)
  return failure
}

function writeToKernelLog(file: string, line: string): void {
  try {
    const descriptor = openSync(file, constants.O_WRONLY | constants.O_NONBLOCK)
    try {
      writeSync(descriptor, line)
    } finally {
      closeSync(descriptor)
    }
  } catch {
    // The container may lack the device. The state directory also gets the reason.
  }
}

async function triggerReset({ rebootMethod, rebootCommand, sysrqFile }: RebootConfiguration): Promise<string | undefined> {
  if (rebootMethod === 'none') return 'containment.rebootMethod is none'
  if (rebootMethod === 'sysrq') {
    try {
      writeFileSync(sysrqFile, 'b', { flag: 'r+' })
      return undefined
    } catch (error) {
      return `cannot write b to ${sysrqFile} (${(error as NodeJS.ErrnoException).code}): the agent needs root and the host's /proc`
    }
  }
  const [program, ...parameters] = rebootCommand
  if (program === undefined) return 'containment.rebootCommand is empty'
  return new Promise((resolve) => {
    const child = spawn(program, parameters, { stdio: 'ignore', detached: true })
    child.once('error', (error) => resolve(`cannot run ${program}: ${error.message}`))
    child.once('exit', (code, signal) => resolve(code === 0 ? undefined : `${program} ended with ${code ?? signal ?? 'no exit code'}`))
  })
}

// Records the reason just before a self-reset, and reads it after the boot.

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
