/** The agent's side of `roomfence watchdog-test`. Adapter shell. */
import { join } from 'node:path'
import type { Configuration } from '../../config/schema.ts'
import type { Watchdog } from '../../containment/watchdog.ts'
import { createWatchdogTrial, type WatchdogTested } from '../../containment/watchdog-trial.ts'
import type { Log } from '../../observe/log.ts'
import { memberOf } from '../../protocol/membership.ts'
import { isOut, type Input, type State } from '../../protocol/state.ts'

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

export function createTesting({ configuration, nowMs, state, feed, log, watchdog, onBegin }: TestingOptions): Testing {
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
