/** The watchdog device: a timer in the kernel or the board that resets this node when it is no longer petted. Adapter. */
import { spawnSync } from 'node:child_process'
import { closeSync, constants, existsSync, openSync, readFileSync, statSync, writeSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { readOptional } from '../../lib/disk/files.ts'
import { deviceNumber } from './open-volumes.ts'

export type WatchdogConfiguration =
  | { readonly kind: 'none' }
  | {
      readonly kind: 'device'
      /** `/dev/watchdog0`. Opening it starts the timer. */
      readonly device: string
      /** Such as `/sys/class/watchdog/watchdog0/timeout`. The other attributes are read from the same directory. */
      readonly timeoutFile: string
      /** `1`: once opened, nothing but petting keeps the node up. Undefined reads as 0. */
      readonly nowayoutFile?: string | undefined
      /** Set before the device is opened. By default the driver's timeout stays. */
      readonly timeoutSeconds?: number | undefined
    }

export type WatchdogErrorCode =
  | 'missing'
  | 'busy'
  | 'forbidden'
  | 'timeout-unknown'
  | 'another'
  | 'not-openable'
  | 'timeout-refused'
  | 'no-reset'

class WatchdogError extends Error {
  readonly code: WatchdogErrorCode

  constructor(code: WatchdogErrorCode, message: string, cause?: unknown) {
    super(message, { cause })
    this.name = 'WatchdogError'
    this.code = code
  }
}

/**
 * Arms the watchdog; undefined for `none`.
 *
 * @throws WatchdogError with what to do. The timeout is read first: a timer of unknown length is never started. It is read again when the timer runs, as
 * drivers may change it then.
 */
export function openWatchdog(configuration: WatchdogConfiguration, setTimeoutOf: SetTimeoutOf = byWdctl): Watchdog | undefined {
  return configuration.kind === 'none' ? undefined : new Watchdog(configuration, setTimeoutOf)
}

export class Watchdog {
  readonly timeoutMs: number
  /** The driver's name for it, if the kernel shows one. */
  readonly identity: string | undefined
  /** The driver's `WDIOF_*` flags, in hexadecimal; undefined where the kernel does not show them. */
  readonly options: string | undefined
  /** Where the kernel shows the seconds left; not every driver has it. */
  readonly timeLeftFile: string | undefined
  /** The open device's file descriptor, for the petting thread. */
  readonly descriptor: number
  /** False with `nowayout`: then only a reboot ends it. */
  readonly mayDisarm: boolean
  readonly #device: string
  #isOpen = true

  constructor(configuration: Device, setTimeoutOf: SetTimeoutOf) {
    const { timeoutFile, nowayoutFile, timeoutSeconds } = configuration
    const device = (this.#device = numberedDevice(configuration))
    const givenMs = readTimeoutMs(timeoutFile)
    this.mayDisarm = !isNowayout(nowayoutFile)
    const folder = dirname(timeoutFile)
    this.identity = readOptional(join(folder, 'identity'))
    refuseAnother(device, folder, this.identity)
    this.options = readOptional(join(folder, 'options'))
    refuseUnreliable(device, folder, this.identity, this.options)
    if (timeoutSeconds !== undefined && givenMs !== timeoutSeconds * 1000) setTimeoutOf(device, timeoutSeconds)
    this.descriptor = open(device)
    this.timeoutMs = timeoutOfOpened(this.descriptor, configuration, this.identity)
    this.timeLeftFile = existsSync(join(folder, 'timeleft')) ? join(folder, 'timeleft') : undefined
  }

  /** Restarts the timer without blocking, or returns why that failed. Check the permit immediately before. */
  pet(): string | undefined {
    return this.#send('\0')
  }

  /** Stops the timer by a magic close, or returns why it is still armed. Call it only after a majority has acked the withdrawal. */
  disarm(): string | undefined {
    if (!this.mayDisarm) return `${this.#device} cannot be disarmed (nowayout): pet it until the node is shut down`
    const failure = this.#send('V')
    if (failure === undefined) this.abandon()
    return failure
  }

  /** Closes without disarming: the node is reset after `timeoutMs`. */
  abandon(): void {
    if (this.#isOpen) closeSync(this.descriptor)
    this.#isOpen = false
  }

  #send(text: string): string | undefined {
    if (!this.#isOpen) return `${this.#device} is closed`
    try {
      writeSync(this.descriptor, text)
      return undefined
    } catch (error) {
      // EAGAIN and EPIPE occur when a FIFO stands in for the device.
      return `cannot write to ${this.#device} (${(error as NodeJS.ErrnoException).code}): the node is reset in ${this.timeoutMs} ms`
    }
  }
}

/** The first release shipped `/dev/watchdog`, which sysfs does not describe. Use the numbered device that the timeout belongs to. */
function numberedDevice({ device, timeoutFile }: Device): string {
  const name = basename(dirname(timeoutFile))
  const numbered = join(dirname(device), name)
  const isAlias = basename(device) === 'watchdog' && /^watchdog\d+$/.test(name)
  return isAlias && statSync(numbered, { throwIfNoEntry: false })?.isDirectory() === false ? numbered : device
}

/** The timeout that the watchdog would have, without starting it. Undefined if there is no such device. */
export function expectedTimeoutMs({ timeoutFile, timeoutSeconds }: Device): number | undefined {
  const current = Number(readOptional(timeoutFile))
  return current > 0 ? (timeoutSeconds ?? current) * 1000 : undefined
}

function open(device: string): number {
  try {
    // O_NONBLOCK for a FIFO: without a reader it fails at once (ENXIO), and a full one never blocks the event loop.
    return openSync(device, constants.O_WRONLY | constants.O_NONBLOCK)
  } catch (cause) {
    const code = (cause as NodeJS.ErrnoException).code ?? 'unknown'
    const errorOf = (kind: WatchdogErrorCode, next: string) =>
      new WatchdogError(kind, `cannot open watchdog ${device} (${code}): ${next}`, cause)
    if (code === 'ENOENT' || code === 'ENXIO' || code === 'ENODEV') {
      throw errorOf(
        'missing',
        'load its driver (softdog where there is no hardware), or set watchdog.kind to none and live without its reset',
      )
    }
    if (code === 'EBUSY')
      throw errorOf(
        'busy',
        'another program has it open, and only one can: systemd (RuntimeWatchdogSec), watchdogd, sbd, or SelfNodeRemediation of Medik8s, which takes another device by watchdogFilePath in its SelfNodeRemediationConfig',
      )
    if (code === 'EACCES' || code === 'EPERM') throw errorOf('forbidden', 'the agent must run as root with the device of the host')
    throw errorOf('not-openable', 'see the kernel log')
  }
}

/**
 * The stated timeout must belong to this very device. A host may have several, and a legacy driver takes `/dev/watchdog` without appearing
 * in sysfs.
 */
function refuseAnother(device: string, folder: string, identity: string | undefined): void {
  const stat = statSync(device, { bigint: true, throwIfNoEntry: false })
  if (!stat?.isCharacterDevice()) return
  const seen = deviceNumber(stat.rdev)
  const known = readOptional(join(folder, 'dev'))
  if (known === seen) return
  throw new WatchdogError(
    'another',
    `${device} is device ${seen}, but ${folder} is of ${known ?? 'no device'} (${identity ?? 'no identity'}), so its timeout is unknown: ` +
      `set watchdog.device to the host's /dev/${basename(folder)}. A driver without a folder there (ipmi_watchdog) cannot be used`,
  )
}

const WDIOF_MAGICCLOSE = 0x100
const WDIOF_ALARMONLY = 0x400

function refuseUnreliable(device: string, folder: string, identity: string | undefined, options: string | undefined): void {
  const refuse = (why: string): never => {
    throw new WatchdogError(
      'no-reset',
      `${device} (${identity ?? 'no identity'}, options ${options ?? 'unknown'}) ${why}: choose another one from /sys/class/watchdog, or load softdog`,
    )
  }
  // Older kernels do not show the options. Intel AMT's is the alarm-only device that is known to come first on a host.
  if (identity === 'iamt_wdt' || (Number(options) & WDIOF_ALARMONLY) !== 0) refuse('only raises an alarm, and does not reset the node')
  if (options !== undefined && (Number(options) & WDIOF_MAGICCLOSE) === 0 && readOptional(join(folder, 'nowayout')) !== '1')
    refuse('has no magic close, so it stops when the agent dies')
}

type SetTimeoutOf = (device: string, seconds: number) => void

/** Setting a timeout needs an ioctl, which Node lacks. wdctl disarms the device when it is done. */
const byWdctl: SetTimeoutOf = (device, seconds) => {
  const { status, stderr, error } = spawnSync('wdctl', ['--settimeout', String(seconds), device], { encoding: 'utf8', timeout: 5_000 })
  if (status !== 0)
    throw new WatchdogError('timeout-refused', `${device} does not take a timeout of ${seconds} s: ${error?.message ?? stderr.trim()}`)
}

type Device = Extract<WatchdogConfiguration, { kind: 'device' }>

function timeoutOfOpened(descriptor: number, { timeoutFile, timeoutSeconds }: Device, identity: string | undefined): number {
  try {
    const state = readOptional(join(dirname(timeoutFile), 'state'))
    if (state !== undefined && state !== 'active')
      throw new WatchdogError('another', `watchdog ${identity ?? timeoutFile} is ${state} after it was opened: its timer does not run`)
    const timeoutMs = readTimeoutMs(timeoutFile)
    if (timeoutSeconds !== undefined && timeoutMs !== timeoutSeconds * 1000)
      throw new WatchdogError(
        'timeout-refused',
        `watchdog.timeoutSeconds is ${timeoutSeconds}, and the watchdog has taken ${timeoutMs / 1000}: set that value, or another that it supports`,
      )
    return timeoutMs
  } catch (error) {
    writeSync(descriptor, 'V')
    closeSync(descriptor)
    throw error
  }
}

function readTimeoutMs(file: string): number {
  const text = readText(file)
  if (!/^\d{1,5}$/.test(text) || Number(text) < 1) {
    throw new WatchdogError('timeout-unknown', `${file} is "${text.slice(0, 40)}", but must be whole seconds from 1 to 99999`)
  }
  return Number(text) * 1000
}

function isNowayout(file: string | undefined): boolean {
  if (file === undefined) return false
  const text = readText(file)
  if (text === '0' || text === '1') return text === '1'
  throw new WatchdogError('timeout-unknown', `${file} is "${text.slice(0, 40)}", but must be 0 or 1`)
}

function readText(file: string): string {
  try {
    return readFileSync(file, 'utf8').trim()
  } catch (cause) {
    const code = (cause as NodeJS.ErrnoException).code ?? 'unknown'
    throw new WatchdogError(
      'timeout-unknown',
      `cannot read ${file} (${code}): is the watchdog's driver loaded, and /sys the host's?`,
      cause,
    )
  }
}
