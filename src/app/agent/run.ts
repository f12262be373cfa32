/** `roomfence agent`: creates the adapters, connects them to the protocol, and shuts down in order. */
import { type BootId, lifeOnHost } from '../../consensus/protocol/ids.ts'
import { ApiProbe } from '../../consensus/wire/api-probe.ts'
import { KeyError } from '../../consensus/wire/keys.ts'
import type { Environment } from '../../domain/config/environment.ts'
import { ConfigurationError } from '../../domain/config/errors.ts'
import { remainsOf } from '../../domain/config/usable-parts.ts'
import { readConfigurationText } from '../../domain/config/load.ts'
import type { Configuration } from '../../domain/config/schema.ts'
import { commit, fullVersion, version } from '../../domain/config/version.ts'
import { withOwnFences } from '../../domain/failover/fence/fence-object.ts'
import { DurableError } from '../../lib/disk/state-file.ts'
import { CredentialsError } from '../../lib/kubernetes/credentials.ts'
import { createLog } from '../../lib/observe/log.ts'
import { createMetrics, describeAgent } from '../../lib/observe/metrics.ts'
import { ObserveServer } from '../../lib/observe/server.ts'
import { isoTime, nowMs, sleep, wallMs } from '../../lib/time/clock.ts'
import { failingHere } from '../../report/conditions/catalogue.ts'
import { volumesOf } from '../../report/volumes.ts'
import { bootGuardMismatch } from '../boot-guard/host-files.ts'
import { REVIEW_MS } from './agent.ts'
import { type AgentContext, apiServersFor, createAgentContext, createClient, readBootId } from './context.ts'
import { Introduction } from './genesis/introduce.ts'
import { RollCallAnswers } from './genesis/roll-call.ts'
import { HostShutdown } from './guard/host-shutdown.ts'
import { InertAgent, type RunningAgent, UNEXPECTED } from './guard/inert.ts'
import { explain, supportReport } from './journal/explain.ts'
import { LogFile } from './journal/log-file.ts'
import { Recorder } from './journal/recorder.ts'
import { exitInOrder } from './lifecycle.ts'
import { TICK_MS } from './loop.ts'
import { NodeLookups } from './peers/node-lookups.ts'
import { announceExit } from './presence.ts'
import { FenceReader, placedVms, planReturn, readDefinitions } from './queries/cluster-reads.ts'
import { readinessOf } from './queries/status.ts'
import { httpStatus } from './queries/public-status.ts'
import { Reporter } from './reporter.ts'
import { type ControlOptions, controlSocket, handleRequest, startControl } from './requests/control.ts'
import { type ConfigurationSource, ConfigurationTracker, rejectionText } from './state/configuration-source.ts'
import type { OpenState } from './state/store.ts'
import { takeState, takeStateOnHost } from './state/hand-over.ts'
import { createSubsystems, type Subsystems } from './subsystems.ts'

const API_PROBE_EVERY_MS = 2_000
/** A slow API server is not down. Handing the failover to another agent would only add load. */
const API_PROBE_TIMEOUT_MS = 5_000
const CONDITIONS_EVERY_MS = 3_000
/** Time for the last packets to leave before the sockets close. */
const LAST_PACKETS_MS = 20

/** Only the host agent gets `giveWay`, which ends it when the pod's agent starts. Each thrown error names its cause and a next step. */
export async function runAgent(
  configuration: Configuration,
  giveWay?: () => void,
  source: ConfigurationSource = { warnings: [] },
): Promise<RunningAgent> {
  const { stateDirectory, node } = configuration
  const logFile = new LogFile(stateDirectory)
  const recorder = new Recorder({ stateDirectory, version: fullVersion(), node, isoTime, sleep })
  const log = createLog(configuration.log.level, configuration.node, logFile.add)
  const metrics = createMetrics()
  const description = { node: configuration.node, room: undefined, version: version(), commit: commit(), isDryRun: configuration.isDryRun }
  describeAgent(metrics, description)
  const thisBoot = readBootId(configuration)
  const isOnHost = giveWay !== undefined
  const boot = isOnHost ? lifeOnHost(thisBoot) : thisBoot
  let place: Parameters<typeof apiServersFor>[1] = { room: undefined, membership: undefined }
  const plainClient = createClient(configuration, { metrics, isOnHost, servers: () => apiServersFor(configuration, place) })
  const client = withOwnFences(plainClient, () => place.membership?.clusterId)
  const opened = giveWay ? await takeStateOnHost(configuration, thisBoot, giveWay) : await openOrDamaged(configuration, boot)
  if (opened instanceof DurableError) return InertAgent.start({ configuration, log, metrics }, opened)
  log.info({ incarnation: opened.own, boot, epoch: opened.durable?.membership?.epoch }, 'agent starts')
  if (opened.forgotten)
    log.error(
      { error: opened.forgotten },
      'what was remembered of DRBD replicas cannot be read: each is in doubt until its peer was connected again',
    )
  const given = { configuration, source, isOnHost, opened, client, plainClient, log, logFile, recorder, metrics }
  const context = await createAgentContext(given, boot)
  describeAgent(metrics, { ...description, room: context.self.room })
  const subsystems = createSubsystems(context)
  place = {
    room: context.self.room,
    get membership() {
      return subsystems.env.state().durable.membership
    },
  }
  return new AgentProcess(context, subsystems).serve()
}

/** @returns the error if this node's promises cannot be read. */
async function openOrDamaged(configuration: Configuration, boot: BootId): Promise<OpenState | DurableError> {
  try {
    return await takeState(configuration, boot)
  } catch (error) {
    // `locked` means that another agent guards this node. After any other error, this agent must stay and guard it.
    if (error instanceof DurableError && error.code !== 'locked') return error
    throw error
  }
}

/** The timers, the servers and the exit of a real agent. */
class AgentProcess {
  readonly #context: AgentContext
  readonly #parts: Subsystems
  readonly #reporter: Reporter
  /** Undefined for the host agent, which cannot consent to its fence because it cannot verify a kill. */
  readonly #shutdown: HostShutdown | undefined

  constructor(context: AgentContext, parts: Subsystems) {
    const { env, guard } = parts
    this.#context = context
    this.#parts = parts
    this.#shutdown = context.isOnHost ? undefined : new HostShutdown(env)
    const probe = new ApiProbe({
      probe: (signal) => env.client.probe({ signal, timeoutMs: API_PROBE_TIMEOUT_MS }),
      everyMs: API_PROBE_EVERY_MS,
      timeoutMs: API_PROBE_TIMEOUT_MS,
      onChange: ({ isReachable, failure }) => {
        env.feed({ kind: 'api', isReachable: isReachable === true })
        env.log.info(isReachable === true ? 'the API server answers' : `the API server does not answer: ${failure}`)
      },
    })
    env.signal.addEventListener('abort', () => probe.stop())
    if (env.state().process.containment.target !== 'none') guard.contain(env.state().process.containment.target)
    this.#reporter = new Reporter(context, parts, probe)
    this.#startTimers()
    const leftoverBootGuard = bootGuardMismatch(env.configuration, process.argv[1] ?? '')
    const rollCall = new RollCallAnswers(env, context.network, () => failingHere(this.#reporter.facts()))
    void new Introduction(env, context.network, rollCall, { version: fullVersion(), leftoverBootGuard, wallMs }).run()
  }

  /** Starts the metrics port and the control socket. */
  async serve(): Promise<RunningAgent> {
    const { configuration, source, self, log } = this.#context
    const { env, coordinator, storage, datastore, guard } = this.#parts
    const { rejection } = source
    const observe = await ObserveServer.start({
      host: configuration.observe.host,
      port: configuration.observe.port,
      metrics: () => this.#reporter.metrics(),
      status: () => httpStatus(this.#reporter.status(), configuration.observe.isStatusDetailed),
      readiness: () => (rejection ? { isReady: false, text: rejectionText(rejection) } : readinessOf(env.state(), nowMs())),
      onEnd: (error) => log.error({ error }, 'the thread that answers on the port for metrics has ended: another one begins'),
    })
    const parts = { ...env, open: coordinator.requests.open, storage, datastore, watchdog: guard.watchdog }
    const path = controlSocket(configuration.stateDirectory)
    const control = await startControl({ path, reads: this.#reads(), reply: (request) => handleRequest(request, parts), log })
    log.info({ port: observe.port, addresses: self.addresses }, 'agent runs')
    const stopServers = async (): Promise<unknown> => Promise.all([observe.stop(), control.stop()])
    return {
      observePort: observe.port,
      stop: async () => this.#stop(stopServers, false),
      abandon: async (error) => {
        log.fatal({ error }, UNEXPECTED)
        if (!configuration.isDryRun) await guard.pauseAll()
        await this.#stop(stopServers, true)
      },
    }
  }

  #startTimers(): void {
    const { source, network } = this.#context
    const { agent, env, coordinator } = this.#parts
    const lookups = new NodeLookups(env, network, coordinator.isActive)
    const tracker = new ConfigurationTracker(source, env.state, env.log)
    const every = (intervalMs: number, task: () => void): void => {
      const timer = setInterval(task, intervalMs)
      env.signal.addEventListener('abort', () => clearInterval(timer))
    }
    every(TICK_MS, () => {
      agent.tick()
      this.#shutdown?.review()
    })
    every(REVIEW_MS, () => {
      for (const part of [agent, lookups, this.#reporter, tracker]) part.review()
      network.review(env.feed)
    })
    every(CONDITIONS_EVERY_MS, () => this.#reporter.reviewConditions())
  }

  #reads(): ControlOptions['reads'] {
    const { configuration, client, logFile, recorder } = this.#context
    const { env, coordinator, guard } = this.#parts
    const { state, signal } = env
    const reporter = this.#reporter
    const { report } = reporter
    return {
      '/status': async () => Promise.all([coordinator.rejoining.readReplies(), report.refresh()]).then(() => reporter.status()),
      '/check': async () => report.refresh().then(() => reporter.check()),
      '/volumes': async () =>
        Promise.all([readDefinitions(env), report.refresh()]).then(([defined]) => volumesOf(reporter.facts(), defined)),
      '/watchdog-test': () => guard.watchdog.tested(),
      '/events': async () => logFile.read(),
      '/fences': new FenceReader({ client, nowMs, signal }).read,
      '/drill': async (room) => reporter.drill(room),
      '/report': async () => supportReport(env, logFile, reporter),
      '/rebalance': async () => planReturn(client, reporter.facts(), configuration.cluster.roomLabel, signal),
      '/vms': async () => placedVms(client, state(), signal),
      '/check-reboot': (node) => reporter.mayReboot(node),
      '/record': async (fence) => ({ text: await recorder.read(fence) }),
      '/explain': async (name) => explain(name, env, logFile, report),
    }
  }

  async #stop(stopServers: () => Promise<unknown>, isPaused: boolean): Promise<void> {
    const { configuration, isOnHost, network, opened, keyRing, witness, client, stopping, log, logFile } = this.#context
    const { env, storage, datastore, bmcs } = this.#parts
    const shutdown = !configuration.isDryRun && (await this.#shutdown?.isUnderWay()) ? this.#shutdown : undefined
    const isLeft = await exitInOrder({ ...this.#parts, ...env, send: network.send, handOverKeys: () => keyRing.handOver() }, shutdown)
    stopping.abort()
    if (isLeft && !isPaused && !shutdown && !isOnHost && env.state().process.containment.target === 'none') await announceExit(env)
    await sleep(LAST_PACKETS_MS)
    await Promise.all([network.transport.stop(), stopServers(), storage.stop(), datastore?.stop(), bmcs.stop()])
    // Release the lock last: a waiting agent will bind the same ports.
    await opened.store.close()
    keyRing.stop()
    witness?.close()
    client.close()
    log.info(isLeft ? 'stopped' : 'stopped, and the watchdog resets this node')
    await logFile.flush()
  }
}

/** Exiting would leave the node's workloads unguarded. Rethrows `error` unless a configuration exists and is invalid. */
export async function startInert(file: string, environment: Environment, error: unknown): Promise<RunningAgent> {
  if (!(error instanceof ConfigurationError || error instanceof KeyError || error instanceof CredentialsError) || error.code === 'file')
    throw error
  const remains = remainsOf(error.code === 'size' ? '' : readConfigurationText(file), environment)
  return InertAgent.start({ configuration: remains, log: createLog(remains.log.level, remains.node), metrics: createMetrics() }, error)
}
