/** The watchdog of this node: opened, petted, tested and closed as the protocol allows. Adapter shell. */
import { join } from 'node:path'
import { memberOf } from '../../../consensus/protocol/membership.ts'
import { mayPetUntilMs } from '../../../consensus/protocol/running.ts'
import { resetsAfterMs } from '../../../consensus/protocol/self-reset.ts'
import { isOut } from '../../../consensus/protocol/state.ts'
import { watchdogProblem } from '../../../domain/config/rules.ts'
import type { Containment } from '../../../domain/containment/containment.ts'
import { Petter, type PetterOptions } from '../../../domain/containment/petter.ts'
import { openWatchdog, type Watchdog } from '../../../domain/containment/watchdog.ts'
import { type WatchdogTested, WatchdogTrial } from '../../../domain/containment/watchdog-trial.ts'
import type { Env } from '../../../domain/env.ts'
import { messageOf } from '../../../lib/problem.ts'
import { awaitWithdrawal, mayOpenWatchdog, mayPetNow, mayStateWatchdog, type WatchdogContext } from '../watchdog-rules.ts'

interface WatchdogPorts extends Pick<WatchdogContext, 'verifiedAtMs'> {
  readonly isBlind: () => boolean
  /** Whether this node is a virtual machine. */
  readonly isGuest: () => boolean
}

/** The members of a class, without its private fields. */
type Members<Class> = Pick<Class, keyof Class>

/** The device, the petting thread, and the file with the last test. The simulator has its own. */
export interface WatchdogHost {
  readonly open: () => Members<Watchdog> | undefined
  readonly startPetter: (options: PetterOptions) => Members<Petter>
  readonly trial: Members<WatchdogTrial>
}

export const realWatchdogHost = ({ configuration, state }: Env): WatchdogHost => ({
  open: () => openWatchdog(configuration.watchdog),
  startPetter: (options) => new Petter(options),
  trial: new WatchdogTrial(join(configuration.stateDirectory, 'watchdog-test.json'), state().self.bootId),
})

const OPEN_RETRY_MS = 5_000
const PET_EVERY_MS = 500
/** The time left has a resolution of one second, and half of the timeout must remain as a margin. */
const MIN_COUNTDOWN_MS = 4_000

export class NodeWatchdog {
  readonly #env: Env & WatchdogPorts & WatchdogHost
  /** Undefined if no watchdog is wanted. */
  readonly #petter: Members<Petter> | undefined
  readonly #trial: WatchdogHost['trial']
  #device: Members<Watchdog> | undefined
  /** Why none is stated. */
  #problem: string | undefined
  #isStarted = false
  #triedAtMs = -Infinity

  constructor(env: Env, ports: WatchdogPorts, host = realWatchdogHost(env)) {
    const { nowMs, signal, log } = env
    this.#env = { ...env, ...ports, ...host }
    this.#problem = whyUnwanted(this.#env)
    const onEnd = (error: unknown): void => log.error({ error }, 'the watchdog thread crashed and is being restarted')
    if (this.#problem === undefined) this.#petter = host.startPetter({ nowMs, onEnd, onFailure: (reason) => this.#onPetFailure(reason) })
    this.#trial = host.trial
    if (this.#trial.measured) log.info(this.#trial.measured, 'the result of the last watchdog test')
    signal.addEventListener('abort', () => void this.#petter?.stop())
  }

  isArmed(): boolean {
    return this.#device !== undefined
  }

  /** For `roomfence check`. */
  facts() {
    const { identity, options, mayDisarm = true } = this.#device ?? {}
    const tooShort = this.#device && watchdogProblem(this.#env.configuration.timings, this.#device.timeoutMs)
    return { problem: this.#problem, tooShort, mayDisarm, identity, options }
  }

  /** Updates the petting thread's deadline. */
  limit(): void {
    const { state, nowMs, verifiedAtMs } = this.#env
    this.#petter?.allowUntil(this.#trial.isRunning ? -Infinity : mayPetUntilMs(state(), nowMs(), verifiedAtMs()))
  }

  /** Call it at every tick. It opens the watchdog as soon as that may be petted. */
  review(): void {
    const { state, nowMs, isBlind, metrics } = this.#env
    const isDue = this.isArmed() || nowMs() - this.#triedAtMs >= OPEN_RETRY_MS
    if (!this.#isStarted && this.#petter && isDue && !isBlind() && mayOpenWatchdog(this.#env)) this.#open(this.#petter)
    this.limit()
    // The main thread pets while the petting thread starts.
    const mustPet = !this.#trial.isRunning && this.#petter?.isReady() === false && mayPetNow(this.#env)
    const failure = mustPet ? this.#device?.pet() : undefined
    if (failure !== undefined) this.#onPetFailure(failure)
    metrics.watchdogArmed.set(this.isArmed() && state().process.watchdogMs !== undefined ? 1 : 0)
  }

  /** Withdraws the watchdog. @returns true if none is left armed */
  async leave(timeoutMs: number, containment: Pick<Containment, 'pause'>): Promise<boolean> {
    const { log } = this.#env
    if (!this.#device) return true
    // Without an acked withdrawal, a timed proof may still rely on the watchdog, so it stays armed.
    if (!(await awaitWithdrawal(this.#env, timeoutMs))) {
      const paused = (await containment.pause()).isVerified ? 'all is paused' : 'the pause is not verified'
      log.fatal(
        `leaving without a majority: ${paused}; the watchdog stays armed and resets this node unless the next agent pets it in time`,
      )
      await this.#petter?.stop()
      this.#device.abandon()
      return false
    }
    // A pet after the magic character would cancel it.
    await this.#petter?.stop()
    const failure = this.#device.disarm()
    if (failure !== undefined) {
      log.fatal(`${failure}; this agent ends now, and the node is reset unless the next one pets in time`)
      return false
    }
    log.info('watchdog disarmed')
    this.#device = undefined
    return true
  }

  /** What `roomfence watchdog-test` shows before it asks for confirmation. */
  tested(): WatchdogTested {
    const { isRunning, measured } = this.#trial
    return { node: this.#env.state().self.node, timeoutMs: this.#device?.timeoutMs, refusal: this.#whyNoTest(), isRunning, measured }
  }

  /** Lets the watchdog reset this node, or returns the reason for refusing. */
  test(): string | undefined {
    const refusal = this.#whyNoTest()
    if (refusal !== undefined || !this.#device || this.#trial.isRunning) return refusal
    this.#trial.begin(this.#device.timeoutMs, this.#env, (afterMs) => {
      this.#env.log.error(`the watchdog did not reset this node within ${afterMs} ms: it protects nothing, and is not stated any more`)
      this.#env.feed({ kind: 'watchdog', timeoutMs: undefined })
    })
    this.limit()
    // The measurement starts at this last pet.
    this.#device.pet()
    return undefined
  }

  /** A reset is harmless only in maintenance, after the kill. */
  #whyNoTest(): string | undefined {
    const state = this.#env.state()
    const { self, durable } = state
    const member = durable.membership && memberOf(durable.membership, self.node)
    if (member?.isInMaintenance !== true)
      return `drain ${self.node} and put it in maintenance first: roomfence maintenance --node ${self.node}`
    if (!isOut(state)) return `what runs on ${self.node} is not killed yet: wait a moment`
    return this.#device ? undefined : 'no watchdog is open here: roomfence check and the log of this agent say why'
  }

  #open(petter: Members<Petter>): void {
    const { open, nowMs, log } = this.#env
    this.#triedAtMs = nowMs()
    try {
      const device = (this.#device ??= open())
      if (!device || !mayStateWatchdog(this.#env)) return
      this.#isStarted = true
      this.#problem = undefined
      this.limit()
      const { descriptor, timeoutMs, timeLeftFile, identity } = device
      const isChecked = timeoutMs >= MIN_COUNTDOWN_MS && timeLeftFile !== undefined
      const countdown = isChecked ? { file: timeLeftFile, maxWaitMs: timeoutMs / 2 } : undefined
      petter.start({ descriptor, everyMs: Math.min(PET_EVERY_MS, timeoutMs / 5), countdown }, (isStuck) => this.#state(device, isStuck))
      const { tooShort } = this.facts()
      if (tooShort !== undefined) log.warn(tooShort)
      log.info({ timeoutMs, identity }, 'watchdog armed')
      if (!countdown) this.#state(device, false)
    } catch (error) {
      this.#problem = messageOf(error)
      log.error({ error }, `no watchdog, so no timed proof for this node: ${this.#problem}`)
    }
  }

  /** A watchdog that fails a check is petted but not stated: it might fire after all, and `watchdog-test` needs it open. */
  #state(device: Members<Watchdog>, isStuck: boolean): void {
    const { measured } = this.#trial
    if (!isStuck && !measured?.isSurvived) return this.#env.feed({ kind: 'watchdog', timeoutMs: resetsAfterMs(device, measured) })
    this.#problem = isStuck
      ? 'its time left does not fall: enable the watchdog in the firmware'
      : 'it did not reset this node in the last test: fix it, then repeat roomfence watchdog-test'
    this.#env.log.error(`the watchdog gives no timed proof: ${this.#problem}`)
  }

  #onPetFailure(reason: string): void {
    this.#env.metrics.watchdogFailures.inc()
    this.#env.log.error(`cannot pet the watchdog: ${reason}`)
  }
}

/** Returns undefined if the watchdog should be opened. */
function whyUnwanted({ configuration: { isDryRun, watchdog }, isGuest, log }: Env & WatchdogPorts): string | undefined {
  if (isDryRun) return 'in dry run it is left alone'
  if (watchdog.kind === 'none') return 'watchdog.kind is none'
  if (watchdog.inGuest === 'allow' || !isGuest()) return undefined
  const reason =
    'this node is a virtual machine: its watchdog stands still when its hypervisor pauses it, so it is not used; where that never happens, set watchdog.inGuest: allow'
  log.warn(reason)
  return reason
}
