/** The agent that runs when the state or the configuration cannot be read. It does not vote, and keeps the workloads paused. */
import pRetry from 'p-retry'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { UNKNOWN_NODE } from '../../../domain/config/usable-parts.ts'
import { Containment } from '../../../domain/containment/containment.ts'
import { realPodHost } from '../../../domain/containment/pod-host.ts'
import { isUnmounting } from '../../../domain/containment/verification.ts'
import { readServing } from '../../../domain/containment/serving-file.ts'
import type { Env } from '../../../domain/env.ts'
import { ObserveServer } from '../../../lib/observe/server.ts'
import { nowMs, sleep } from '../../../lib/time/clock.ts'
import { createClient } from '../context.ts'
import { withdrawExit } from '../state/membership-source.ts'

export interface RunningAgent {
  readonly observePort: number
  /** Announces the exit to the peers. Workloads keep running. */
  stop(): Promise<void>
  /** Exits after an unexpected error. Workloads stay paused until the next agent resumes them. */
  abandon(error: unknown): Promise<void>
}

/** What is wrong, and what to do about it. */
type InertReason = Error & { readonly code: string }

type InertEnv = Pick<Env, 'configuration' | 'log' | 'metrics'>

const LOG_EVERY_MS = 60_000
const LOOK_EVERY_MS = 500
export const UNEXPECTED = 'unexpected error: the workloads are paused, except in dry run, and this agent exits; please report this line'

/** Keeps running, because new pods would start without a permit if it exited. */
export class InertAgent implements RunningAgent {
  observePort = 0
  readonly #env: InertEnv
  readonly #reason: InertReason
  readonly #stopping = new AbortController()
  #observe: ObserveServer | undefined
  #isVerified = false

  private constructor(env: InertEnv, reason: InertReason) {
    this.#env = env
    this.#reason = reason
  }

  static async start(env: InertEnv, reason: InertReason): Promise<InertAgent> {
    const agent = new InertAgent(env, reason)
    await agent.#pause()
    await agent.#report()
    agent.#withdrawExit()
    return agent
  }

  /** Workloads stay paused, because the node has no permit. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#observe?.stop()
  }

  async abandon(error: unknown): Promise<void> {
    this.#env.log.fatal({ error }, UNEXPECTED)
    await this.stop()
  }

  async #pause(): Promise<void> {
    const { configuration, log, metrics } = this.#env
    const serving = await readServing(configuration.stateDirectory)
    const containment = new Containment(realPodHost(configuration.containment, { isServing: (podUid) => serving.includes(podUid) }), {
      killTimeoutMs: configuration.timings.killMs,
      lookEveryMs: LOOK_EVERY_MS,
      nowMs,
      sleep,
      onBreach: ({ unverified }) => {
        this.#isVerified = false
        if (!isUnmounting(unverified)) log.fatal({ unverified }, 'a workload of this inert node is not paused')
      },
    })
    this.#stopping.signal.addEventListener('abort', () => containment.stop())
    if (configuration.isDryRun) return
    this.#isVerified = (await containment.pause()).isVerified
    metrics.containment.set({ level: 'pause' }, 1)
    metrics.containmentVerified.set(this.#isVerified ? 1 : 0)
  }

  async #report(): Promise<void> {
    const { configuration, log, metrics } = this.#env
    const { code, message } = this.#reason
    const effect = configuration.isDryRun ? 'would be paused if it were armed' : 'are paused'
    const logInert = (): void =>
      log.fatal({ code, isVerified: this.#isVerified }, `this node is inert and its workloads ${effect}: ${message}`)
    logInert()
    const timer = setInterval(logInert, LOG_EVERY_MS)
    this.#stopping.signal.addEventListener('abort', () => clearInterval(timer))
    this.#observe = await ObserveServer.start({
      host: configuration.observe.host,
      port: configuration.observe.port,
      metrics: () => metrics.registry.metrics(),
      // Liveness passes on purpose: a restart would change nothing.
      readiness: () => ({ isReady: false, text: message }),
      onEnd: (cause) => log.error({ error: cause }, 'the thread that answers on the port for metrics has ended: another one begins'),
    })
    this.observePort = this.#observe.port
  }

  /** The workloads are paused, so the Lease must stop protecting the node: only a fence lets them run elsewhere. */
  #withdrawExit(): void {
    const { configuration, metrics } = this.#env
    if (configuration.isDryRun || configuration.node === UNKNOWN_NODE) return
    const withdraw = async (): Promise<void> => {
      const client = createClient(configuration, { metrics, isOnHost: false, servers: () => [] })
      await withdrawExit(client, nodeId(configuration.node)).finally(() => client.close())
    }
    pRetry(withdraw, { retries: Infinity, maxTimeout: 10_000, unref: true, signal: this.#stopping.signal }).catch(() => {})
  }
}
