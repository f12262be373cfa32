/** `roomfence agent`: creates the adapters, connects them to the protocol, and shuts down in order. */
import type { BootId } from '../../consensus/protocol/ids.ts'
import { type ApiProbe, startApiProbe } from '../../consensus/wire/api-probe.ts'
import { KeyError } from '../../consensus/wire/keys.ts'
import type { Environment } from '../../domain/config/environment.ts'
import { ConfigurationError } from '../../domain/config/errors.ts'
import { remainsOf } from '../../domain/config/last-valid.ts'
import { readConfigurationText } from '../../domain/config/load.ts'
import type { Configuration } from '../../domain/config/schema.ts'
import { commit, fullVersion, version } from '../../domain/config/version.ts'
import { withOwnFences } from '../../domain/failover/fence/fence-object.ts'
import { DurableError } from '../../lib/disk/state-file.ts'
import { CredentialsError } from '../../lib/kubernetes/credentials.ts'
import { createLog } from '../../lib/observe/log.ts'
import { createMetrics, describeAgent } from '../../lib/observe/metrics.ts'
import { startObserveServer } from '../../lib/observe/server.ts'
import { isoTime, nowMs, sleep } from '../../lib/time/clock.ts'
import { REVIEW_MS } from './agent.ts'
import { type AgentContext, apiServersFor, createAgentContext, createClient, readBootId } from './context.ts'
import { type RunningAgent, UNEXPECTED } from './guard/inert.ts'
import { reportReset } from './guard/reset.ts'
import { explain, supportReport } from './journal/explain.ts'
import { createKeptLog } from './journal/log-file.ts'
import { createRecorder } from './journal/recorder.ts'
import { exitInOrder } from './lifecycle.ts'
import { TICK_MS } from './loop.ts'
import { createDeafness } from './peers/network.ts'
import { createFindMoved, watchAbsentAgents } from './peers/silent-peers.ts'
import { announceExit, announceStart, runInertAgent } from './presence.ts'
import { createFencesRead, placedVms, planReturn } from './queries/cluster-reads.ts'
import { httpStatus, readinessOf } from './queries/status.ts'
import { Reporter } from './reporter.ts'
import { controlSocket, handleRequest, startControl } from './requests/control.ts'
import { type ConfigurationSource, rejectionText, trackConfiguration } from './state/configuration-source.ts'
import { createFollowLabel } from './state/membership-source.ts'
import { lifeOnHost, type OpenState, takeState, takeStateOnHost } from './state/store.ts'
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
  const keptLog = createKeptLog(stateDirectory)
  const recorder = createRecorder({ stateDirectory, version: fullVersion(), node, isoTime, sleep })
  const log = createLog(configuration.log.level, configuration.node, keptLog.add)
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
  if (opened instanceof DurableError) return runInertAgent(configuration, opened, log, metrics)
  log.info({ incarnation: opened.own, boot, epoch: opened.durable?.membership?.epoch }, 'agent starts')
  if (opened.forgotten)
    log.error(
      { error: opened.forgotten },
      'what was remembered of DRBD replicas cannot be read: each is in doubt until its peer was connected again',
    )
  const context = await createAgentContext({
    configuration,
    source,
    isOnHost,
    opened,
    client,
    plainClient,
    boot,
    log,
    keptLog,
    recorder,
    metrics,
  })
  describeAgent(metrics, { ...description, room: context.self.room })
  const subsystems = createSubsystems(context)
  const { env, guard } = subsystems
  place = {
    room: context.self.room,
    get membership() {
      return env.state().durable.membership
    },
  }
  const probe = startProbe(context, subsystems)
  if (env.state().process.containment.target !== 'none') guard.contain(env.state().process.containment.target)
  const reporter = new Reporter(context, subsystems, probe)
  const pulse = startPulse(context, subsystems, reporter)
  void announceStart(context, env, () => reporter.facts())
  if (guard.lastReset !== undefined)
    void reportReset(guard.lastReset, { ...context, node: configuration.node, isoTime, sleep, signal: context.stopping.signal })
  const servers = await startServers(context, subsystems, reporter)
  log.info({ port: servers.observePort, addresses: context.self.addresses }, 'agent runs')
  const stop = async (isPaused = false): Promise<void> => stopInOrder(context, subsystems, { probe, pulse, servers, isPaused })
  return {
    observePort: servers.observePort,
    stop,
    abandon: async (error) => {
      log.fatal({ error }, UNEXPECTED)
      if (!configuration.isDryRun) await guard.pauseAll()
      await stop(true)
    },
  }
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

function startProbe({ client, log }: AgentContext, { env }: Subsystems): ApiProbe {
  return startApiProbe({
    probe: (signal) => client.probe({ signal, timeoutMs: API_PROBE_TIMEOUT_MS }),
    everyMs: API_PROBE_EVERY_MS,
    timeoutMs: API_PROBE_TIMEOUT_MS,
    onChange: ({ isReachable, failure }) => {
      env.feed({ kind: 'api', isReachable: isReachable === true })
      log.info(isReachable === true ? 'the API server answers' : `the API server does not answer: ${failure}`)
    },
  })
}

interface Pulse {
  readonly stop: () => void
}

/** Starts the periodic work. */
function startPulse(
  { configuration, source, self, client, network, log }: AgentContext,
  { agent, env, coordinator, bmcs }: Subsystems,
  reporter: Reporter,
): Pulse {
  const findMoved = createFindMoved({ ...env, isCoordinator: coordinator.isActive, introduce: network.introduce })
  const followLabel = createFollowLabel({ client, node: self.node, roomLabel: configuration.cluster.roomLabel, log }, env)
  const readAbsent = watchAbsentAgents(env)
  const deafness = createDeafness(() => network.transport.dropped(), env.feed)
  const saveConfiguration = trackConfiguration(source, env.state, log)
  const tick = setInterval(() => agent.tick(), TICK_MS)
  const slow = setInterval(() => {
    agent.review()
    bmcs.review()
    findMoved()
    readAbsent()
    followLabel()
    saveConfiguration()
    network.probe()
    reporter.review()
    deafness.review()
  }, REVIEW_MS)
  const conditions = setInterval(() => reporter.reviewConditions(), CONDITIONS_EVERY_MS)
  return {
    stop: () => {
      clearInterval(tick)
      clearInterval(slow)
      clearInterval(conditions)
    },
  }
}

interface Servers {
  readonly observePort: number
  readonly stop: () => Promise<unknown>
}

/** Starts the metrics port and the control socket. */
async function startServers(context: AgentContext, subsystems: Subsystems, reporter: Reporter): Promise<Servers> {
  const { configuration, client, stopping, log, keptLog, recorder } = context
  const { env, coordinator, storage, datastore, guard } = subsystems
  const { state } = env
  const { rejection } = context.source
  const { report } = reporter
  const status = () => reporter.status()
  const check = async () => reporter.check()
  const observe = await startObserveServer({
    host: configuration.observe.host,
    port: configuration.observe.port,
    metrics: () => reporter.metrics(),
    status: () => httpStatus(status(), configuration.observe.isStatusDetailed),
    readiness: () => (rejection ? { isReady: false, text: rejectionText(rejection) } : readinessOf(state(), nowMs())),
    onEnd: (error) => log.error({ error }, 'the thread that answers on the port for metrics has ended: another one begins'),
  })
  const handling = {
    open: coordinator.requests.open,
    nowMs,
    state,
    useReplica: storage.useReplica,
    doubtedReplicas: storage.awaitingApproval,
    datastore,
    testWatchdog: guard.watchdog.test,
    reported: storage.reported,
    log,
  }
  const control = await startControl({
    path: controlSocket(configuration.stateDirectory),
    reads: {
      '/status': async () => Promise.all([coordinator.rejoining.readReplies(), report.refresh()]).then(status),
      '/check': async () => report.refresh().then(check),
      '/watchdog-test': guard.watchdog.tested,
      '/events': keptLog.read,
      '/fences': createFencesRead({ client, nowMs, signal: stopping.signal }),
      '/drill': async (room) => reporter.drill(room),
      '/report': async () => supportReport({ client, keptLog, signal: stopping.signal, status, check }),
      '/rebalance': async () => planReturn(client, state(), configuration.cluster.roomLabel, stopping.signal),
      '/vms': async () => placedVms(client, state(), stopping.signal),
      '/check-reboot': (node) => reporter.mayReboot(node),
      '/record': async (fence) => ({ text: await recorder.read(fence) }),
      '/explain': async (name) => explain(name, { client, keptLog, report, signal: stopping.signal }),
    },
    reply: (request) => handleRequest(request, handling),
    log,
  })
  return { observePort: observe.port, stop: async () => Promise.all([observe.stop(), control.stop()]) }
}

async function stopInOrder(
  context: AgentContext,
  subsystems: Subsystems,
  {
    probe,
    pulse,
    servers,
    isPaused,
  }: { readonly probe: ApiProbe; readonly pulse: Pulse; readonly isPaused: boolean; readonly servers: Servers },
): Promise<void> {
  const {
    configuration,
    network: { transport },
    opened,
    keyRing,
    witness,
    client,
    stopping,
    log,
    keptLog,
  } = context
  const { env, storage, guard, datastore, bmcs } = subsystems
  const isWithHost = !configuration.isDryRun && (await guard.isHostStopping())
  const send = transport.send.bind(transport)
  const isLeft = await exitInOrder({ ...subsystems, ...env, send, handOverKeys: () => keyRing.handOver() }, isWithHost)
  stopping.abort()
  for (const part of [pulse, probe, guard]) part.stop()
  if (isLeft && !isPaused && !isWithHost && !context.isOnHost && env.state().process.containment.target === 'none')
    await announceExit(context, env.state())
  await sleep(LAST_PACKETS_MS)
  await Promise.all([transport.stop(), servers.stop(), storage.stop(), datastore?.stop(), bmcs.stop()])
  // Release the lock last: a waiting agent will bind the same ports.
  await opened.store.close()
  keyRing.stop()
  witness?.close()
  client.close()
  log.info(isLeft ? 'stopped' : 'stopped, and the watchdog resets this node')
  await keptLog.writeNow()
}

// Starts an inert agent if the real one cannot start. Exiting would leave the node's workloads unguarded.

/** Rethrows `error` unless a configuration exists and is invalid. */
export async function startInert(file: string, environment: Environment, error: unknown): Promise<RunningAgent> {
  if (!(error instanceof ConfigurationError || error instanceof KeyError || error instanceof CredentialsError) || error.code === 'file')
    throw error
  const remains = remainsOf(error.code === 'size' ? '' : readConfigurationText(file), environment)
  return runInertAgent(remains, error, createLog(remains.log.level, remains.node), createMetrics())
}
