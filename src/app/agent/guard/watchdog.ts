/** The watchdog of this node: opened, petted and closed as the protocol allows. Adapter shell. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { memberOf } from '../../../consensus/protocol/membership.ts'
import { mayPetUntilMs } from '../../../consensus/protocol/running.ts'
import { resetsAfterMs } from '../../../consensus/protocol/self-reset.ts'
import { type Input, isOut, type State } from '../../../consensus/protocol/state.ts'
import { watchdogProblem } from '../../../domain/config/rules.ts'
import type { Configuration } from '../../../domain/config/schema.ts'
import { createPetter, type Petter } from '../../../domain/containment/petter.ts'
import { createWatchdogTrial, openWatchdog, type Watchdog, type WatchdogTested } from '../../../domain/containment/watchdog.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import { sleep } from '../../../lib/time/clock.ts'
import { awaitWithdrawal, mayOpenWatchdog, mayPetNow, mayStateWatchdog, type WatchdogContext } from '../lifecycle.ts'

export interface PettingOptions extends WatchdogContext {
  readonly configuration: Configuration
  readonly feed: (input: Input) => void
  readonly log: Log
  readonly metrics: Metrics
  readonly isBlind: () => boolean
  /** Whether this node is a virtual machine. */
  readonly isGuest: () => boolean
}

/** For `roomfence check`. */
interface WatchdogFacts {
  /** Why none is stated. */
  readonly problem: string | undefined
  readonly tooShort: string | undefined
  readonly mayDisarm: boolean
  readonly identity?: string | undefined
  readonly options?: string | undefined
}

export interface Petting {
  readonly testing: Testing
  /** Updates the petting thread's deadline. */
  readonly limit: () => void
  /** Call at every tick. Opens the watchdog as soon as it may be petted. */
  readonly review: () => void
  readonly isArmed: () => boolean
  readonly facts: () => WatchdogFacts
  /** Withdraws the watchdog, and calls `pauseAll` if no majority acks that. Returns true if none is left armed. */
  readonly leave: (withinMs: number, pauseAll: () => Promise<{ readonly isVerified: boolean }>) => Promise<boolean>
  readonly stop: () => void
}

const OPEN_RETRY_MS = 5_000
const PET_EVERY_MS = 500

export function createPetting(options: PettingOptions): Petting {
  const { configuration, nowMs, state, log, metrics, verifiedAtMs, isBlind } = options
  let problem = whyUnwanted(options)
  const isWanted = problem === undefined
  const { onFailure, onEnd } = reporterOf(log, metrics)
  const petter = isWanted ? createPetter({ nowMs, onFailure, onEnd }) : undefined
  let watchdog: Watchdog | undefined
  let isStarted = false
  let triedAtMs = -Infinity

  const testing = createTesting({ ...options, watchdog: () => watchdog, onBegin: () => limit() })
  const limit = (): void => petter?.allowUntil(testing.isRunning() ? -Infinity : mayPetUntilMs(state(), nowMs(), verifiedAtMs()))
  /** Pets from the main thread while the petting thread starts. */
  const petMeanwhile = (): void => {
    if (!watchdog || testing.isRunning() || petter?.isReady() !== false || !mayPetNow(options)) return
    const failure = watchdog.pet()
    if (failure !== undefined) onFailure(failure)
  }

  const open = (): void => {
    triedAtMs = nowMs()
    try {
      watchdog ??= openWatchdog(configuration.watchdog)
      if (!watchdog || !mayStateWatchdog(options)) return
      isStarted = true
      problem = undefined
      limit()
      if (petter) startAndState(watchdog, petter, testing, { ...options, onProblem: (found) => (problem = found) })
    } catch (error) {
      problem = error instanceof Error ? error.message : String(error)
      log.error({ error }, `no watchdog, so no timed proof for this node: ${problem}`)
    }
  }

  const isDue = (): boolean => watchdog !== undefined || nowMs() - triedAtMs >= OPEN_RETRY_MS
  const mayOpen = (): boolean => !isStarted && isWanted && isDue() && !isBlind() && mayOpenWatchdog(options)

  return {
    limit,
    review: () => {
      if (mayOpen()) open()
      limit()
      petMeanwhile()
      metrics.watchdogArmed.set(watchdog && state().process.watchdogMs !== undefined ? 1 : 0)
    },
    isArmed: () => watchdog !== undefined,
    facts: () => ({ problem, ...factsOf(watchdog, configuration) }),
    leave: async (withinMs, pauseAll) => {
      if (!watchdog) return true
      const mayClose = await awaitWithdrawal({ state, nowMs, sleep }, withinMs)
      if (!mayClose) await pauseForLeaving(pauseAll, log)
      // A pet after the magic character would cancel it.
      await petter?.stop()
      if (!mayClose) watchdog.abandon()
      if (!mayClose || !disarm(watchdog, log)) return false
      watchdog = undefined
      return true
    },
    testing,
    stop: () => void petter?.stop(),
  }
}

/** The time left has a resolution of one second, and half of the timeout must remain as a margin. */
const SHORTEST_COUNTDOWN_MS = 4_000

/** A watchdog that fails a check is petted but not stated: it might fire after all, and `watchdog-test` needs it open. */
function startAndState(
  watchdog: Watchdog,
  petter: Petter,
  testing: Testing,
  options: PettingOptions & { readonly onProblem: (problem: string) => void },
): void {
  const { configuration, feed, log, onProblem } = options
  const { descriptor, timeoutMs, timeLeftFile } = watchdog
  const { measured } = testing.tested()
  const stateIt = (isStuck: boolean): void => {
    if (!isStuck && !measured?.isSurvived) return feed({ kind: 'watchdog', timeoutMs: resetsAfterMs(watchdog, measured) })
    const problem = isStuck
      ? 'its time left does not fall: enable the watchdog in the firmware'
      : 'it did not reset this node in the last test: fix it, then repeat roomfence watchdog-test'
    log.error(`the watchdog gives no timed proof: ${problem}`)
    onProblem(problem)
  }
  const isChecked = timeoutMs >= SHORTEST_COUNTDOWN_MS && existsSync(timeLeftFile)
  const countdown = isChecked ? { file: timeLeftFile, withinMs: timeoutMs / 2 } : undefined
  petter.start({ descriptor, everyMs: Math.min(PET_EVERY_MS, timeoutMs / 5), countdown }, stateIt)
  logOpened(watchdog, configuration, log)
  if (!countdown) stateIt(false)
}

const factsOf = (watchdog: Watchdog | undefined, configuration: Configuration): Omit<WatchdogFacts, 'problem'> => ({
  tooShort: tooShort(watchdog, configuration),
  mayDisarm: watchdog?.mayDisarm !== false,
  identity: watchdog?.identity,
  options: watchdog?.options,
})

const tooShort = (watchdog: Watchdog | undefined, { timings }: Configuration): string | undefined =>
  watchdog && watchdogProblem(timings, watchdog.timeoutMs)

const reporterOf = (log: Log, metrics: Metrics) => ({
  onFailure: (reason: string): void => {
    metrics.watchdogFailures.inc()
    log.error(`cannot pet the watchdog: ${reason}`)
  },
  onEnd: (error: unknown): void => log.error({ error }, 'the watchdog thread crashed and is being restarted'),
})

/** Returns undefined if the watchdog should be opened. */
function whyUnwanted({ configuration: { isDryRun, watchdog }, isGuest, log }: PettingOptions): string | undefined {
  if (isDryRun) return 'in dry run it is left alone'
  if (watchdog.kind === 'none') return 'watchdog.kind is none'
  if (watchdog.inGuest === 'allow' || !isGuest()) return undefined
  const reason =
    'this node is a virtual machine: its watchdog stands still when its hypervisor pauses it, so it is left alone and proves nothing; where that never happens, set watchdog.inGuest: allow'
  log.warn(reason)
  return reason
}

function logOpened(watchdog: Watchdog, configuration: Configuration, log: Log): void {
  const { timeoutMs, identity } = watchdog
  const problem = tooShort(watchdog, configuration)
  if (problem !== undefined) log.warn(problem)
  log.info({ timeoutMs, identity }, 'watchdog armed')
}

function disarm(watchdog: Watchdog, log: Log): boolean {
  const failure = watchdog.disarm()
  if (failure === undefined) log.info('watchdog disarmed')
  else log.fatal(`${failure}; this agent ends now, and the node is reset unless the next one pets in time`)
  return failure === undefined
}

/** Without an acked withdrawal, a timed proof may still rely on the watchdog, so it stays armed. */
async function pauseForLeaving(pauseAll: () => Promise<{ readonly isVerified: boolean }>, log: Log): Promise<void> {
  const { isVerified } = await pauseAll()
  const paused = isVerified ? 'all is paused' : 'the pause is not verified'
  log.fatal(`leaving without a majority: ${paused}; the watchdog stays armed and resets this node unless the next agent pets it in time`)
}

// The agent's side of `roomfence watchdog-test`.

export interface Testing {
  /** The watchdog is not petted while this is true. */
  readonly isRunning: () => boolean
  /** What the command shows before it asks for confirmation. */
  readonly tested: () => WatchdogTested
  /** Lets the watchdog reset this node, or returns the reason for refusing. */
  readonly test: () => string | undefined
}

export interface TestingOptions {
  readonly configuration: Configuration
  readonly nowMs: () => number
  readonly state: () => State
  readonly feed: (input: Input) => void
  readonly log: Log
  readonly watchdog: () => Watchdog | undefined
  /** Must stop the petting thread. */
  readonly onBegin: () => void
}

function createTesting({ configuration, nowMs, state, feed, log, watchdog, onBegin }: TestingOptions): Testing {
  const trial = createWatchdogTrial({
    file: join(configuration.stateDirectory, 'watchdog-test.json'),
    bootId: state().self.bootId,
    nowMs,
    isoTime: () => new Date().toISOString(),
    onSurvived: (afterMs) => {
      log.error(`the watchdog did not reset this node within ${afterMs} ms: it protects nothing, and is not stated any more`)
      feed({ kind: 'watchdog', timeoutMs: undefined })
    },
  })
  if (trial.measured) log.info(trial.measured, 'the result of the last watchdog test')
  return {
    isRunning: trial.isRunning,
    tested: () => {
      const open = watchdog()
      const refusal = whyNot(state(), open)
      return {
        node: state().self.node,
        ...(open && { timeoutMs: open.timeoutMs }),
        ...(refusal !== undefined && { refusal }),
        isRunning: trial.isRunning(),
        ...(trial.measured && { measured: trial.measured }),
      }
    },
    test: () => {
      const open = watchdog()
      const refusal = whyNot(state(), open)
      if (refusal !== undefined || !open || trial.isRunning()) return refusal
      trial.begin(open.timeoutMs)
      onBegin()
      // The measurement starts at this last pet.
      open.pet()
      return undefined
    },
  }
}

/** A reset is harmless only in maintenance, after the kill. */
function whyNot(state: State, watchdog: Watchdog | undefined): string | undefined {
  const { self, durable } = state
  const member = durable.membership && memberOf(durable.membership, self.node)
  if (member?.isInMaintenance !== true)
    return `drain ${self.node} and put it in maintenance first: roomfence maintenance --node ${self.node}`
  if (!isOut(state)) return `what runs on ${self.node} is not killed yet: wait a moment`
  return watchdog ? undefined : 'no watchdog is open here: roomfence check and the log of this agent say why'
}
