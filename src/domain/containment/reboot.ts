/** The last resort of containment: this node is reset, without a sync and without a consent. Adapter. */
import { spawn } from 'node:child_process'
import { closeSync, constants, openSync, writeFileSync, writeSync } from 'node:fs'
import type { Clock } from '../../lib/time/clock.ts'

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

/** The simulator has its own. */
export interface Machine {
  readonly method: RebootConfiguration['rebootMethod']
  /** Never blocks. */
  readonly writeToKernelLog: (line: string) => void
  /** @returns the reason of a failure */
  readonly reset: () => Promise<string | undefined>
}

export const realMachine = (configuration: RebootConfiguration): Machine => ({
  method: configuration.rebootMethod,
  writeToKernelLog: (line) => writeToKernelLog(configuration.kernelLogFile, line),
  reset: async () => triggerReset(configuration),
})

export interface ResetNotices extends Pick<Clock, 'sleep'> {
  /** Saves the reason. The reset waits only briefly for it. */
  readonly remember: (reason: string) => Promise<void>
  /** Gets a line once the reset is triggered, and one after a failure. */
  readonly shout: (line: string) => void
}

/** A slow or dead disk must not delay the reset. */
const REMEMBER_TIMEOUT_MS = 100

/** Triggers the reset, or returns why that failed. Either way the caller must not pet the watchdog. */
export async function reboot(machine: Machine, reason: string, { remember, shout, sleep }: ResetNotices): Promise<string | undefined> {
  // The kernel log comes first, because it never blocks.
  if (machine.method !== 'none') machine.writeToKernelLog(`<0>roomfence: this node is reset now: ${reason}\n`)
  await Promise.race([remember(reason).catch(() => undefined), sleep(REMEMBER_TIMEOUT_MS)])
  const failure = await machine.reset()
  shout(`REBOOTING THIS NODE NOW (${machine.method}): ${reason}`)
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
