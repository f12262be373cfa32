/** The agent that runs when the state or the configuration cannot be read. It does not vote, and keeps the workloads paused. */
import type { Configuration } from '../../../domain/config/schema.ts'
import { Containment } from '../../../domain/containment/containment.ts'
import { isUnmounting } from '../../../domain/containment/verification.ts'
import { readServing } from '../../../domain/containment/workloads.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import { ObserveServer } from '../../../lib/observe/server.ts'
import { nowMs } from '../../../lib/time/clock.ts'

export interface RunningAgent {
  readonly observePort: number
  /** Announces the exit to the peers. Workloads keep running. */
  stop(): Promise<void>
  /** Exits after an unexpected error. Workloads stay paused until the next agent resumes them. */
  abandon(error: unknown): Promise<void>
}

/** What is wrong, and what to do about it. */
export type InertReason = Error & { readonly code: string }

const LOG_EVERY_MS = 60_000
const LOOK_EVERY_MS = 500
export const UNEXPECTED = 'unexpected error: the workloads are paused, and this agent exits; please report this line'

/** Keeps running, because new pods would start without a permit if it exited. */
export async function runInert(configuration: Configuration, error: InertReason, log: Log, metrics: Metrics): Promise<RunningAgent> {
  let isVerified = false
  const logInert = (): void =>
    log.fatal({ code: error.code, isVerified }, `this node is inert and its workloads are paused: ${error.message}`)
  const serving = await readServing(configuration.stateDirectory)
  const containment = new Containment(configuration.containment, {
    isServing: (podUid) => serving.includes(podUid),
    killTimeoutMs: configuration.timings.killMs,
    lookEveryMs: LOOK_EVERY_MS,
    nowMs,
    onBreach: ({ unverified }) => {
      isVerified = false
      if (!isUnmounting(unverified)) log.fatal({ unverified }, 'a workload of this inert node is not paused')
    },
  })
  if (!configuration.isDryRun) {
    const result = await containment.pause()
    isVerified = result.isVerified
    metrics.containment.set({ level: 'pause' }, 1)
    metrics.containmentVerified.set(isVerified ? 1 : 0)
  }
  logInert()
  const timer = setInterval(logInert, LOG_EVERY_MS)
  const observe = await ObserveServer.start({
    host: configuration.observe.host,
    port: configuration.observe.port,
    metrics: () => metrics.registry.metrics(),
    // Liveness passes on purpose: a restart would change nothing.
    readiness: () => ({ isReady: false, text: error.message }),
    onEnd: (cause) => log.error({ error: cause }, 'the thread that answers on the port for metrics has ended: another one begins'),
  })
  const stop = async (): Promise<void> => {
    clearInterval(timer)
    // Workloads stay paused, because the node has no permit.
    containment.stop()
    await observe.stop()
  }
  return {
    observePort: observe.port,
    stop,
    abandon: async (unexpected) => {
      log.fatal({ error: unexpected }, UNEXPECTED)
      await stop()
    },
  }
}
