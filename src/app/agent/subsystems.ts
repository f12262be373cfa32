/** Builds an `Agent` on the real disk, network and host, and the parts that only observe it. Adapter shell. */
import { randomInt } from 'node:crypto'
import pRetry from 'p-retry'
import { isCopied } from '../../consensus/protocol/contact.ts'
import type { Epoch, NodeId } from '../../consensus/protocol/ids.ts'
import { fencedNodes } from '../../consensus/protocol/membership.ts'
import type { Message } from '../../consensus/protocol/messages.ts'
import { returnPolicy } from '../../consensus/protocol/rejoin.ts'
import { type NoteCode, start, type State } from '../../consensus/protocol/state.ts'
import { step } from '../../consensus/protocol/step.ts'
import { createDatastore } from '../../domain/datastore/runtime/datastore.ts'
import { instanceNodesOf } from '../../domain/datastore/runtime/voting.ts'
import { LocalDrbd } from '../../domain/drbd/adapter/drbdsetup.ts'
import type { DrbdCommand } from '../../domain/drbd/commands.ts'
import type { Alarm } from '../../domain/drbd/volume/alarms.ts'
import { DrbdHost } from '../../domain/drbd/runtime/host.ts'
import { PodVolumes } from '../../domain/drbd/runtime/pod-volumes.ts'
import { StorageRuntime } from '../../domain/drbd/runtime/storage.ts'
import type { Env } from '../../domain/env.ts'
import { fenceId } from '../../domain/failover/fence/names.ts'
import { isKubeError, isTransient } from '../../lib/kubernetes/errors.ts'
import { nodeSubject } from '../../lib/kubernetes/events.ts'
import { paths } from '../../lib/kubernetes/resources.ts'
import { resourceOfHandle } from '../../lib/kubernetes/volumes.ts'
import { messageOf } from '../../lib/problem.ts'
import { PROCESS_ZERO_MS, realClock } from '../../lib/time/clock.ts'
import { Agent, type Journal } from './agent.ts'
import type { AgentContext } from './context.ts'
import { clearGhostRecords } from './guard/ghost-records.ts'
import { guardOnHost, PodGuard } from './guard/guard.ts'
import { realGuardHost } from './guard/guard-host.ts'
import { podPriorities, podsNotBound } from './guard/own-pods.ts'
import { Verdicts } from './journal/explain.ts'
import { plugins } from './plugins.ts'

export interface Subsystems extends Pick<Agent, 'env' | 'storage' | 'guard' | 'coordinator' | 'datastore' | 'bmcs'> {
  readonly agent: Agent
  readonly verdicts: Verdicts
}

const PERSIST_RETRY_MS = 1_000

export function createSubsystems(context: AgentContext): Subsystems {
  const { configuration, client, network, opened, self, saves, witness, recorder, log, metrics } = context
  const { signal } = context.stopping
  const { nowMs, sleep } = realClock
  const first = firstState(context)
  const verdicts = new Verdicts({ ...realClock, configuration, log, state: () => agent.env.state() }, network.heardOnMs)
  const { send } = network
  const listPriorities = () => podPriorities(client, self.node, signal)
  const pods = new PodVolumes({ kubeletDirectory: configuration.containment.kubeletDirectory, resourceOfHandle, listPriorities, nowMs })
  const agent: Agent = new Agent({
    env: { ...realClock, configuration, client, signal, log, metrics },
    first,
    step: (state, input) => {
      const atMs = nowMs()
      recorder.onInput(state, input, atMs)
      return step(state, input, atMs)
    },
    send: (to, message) => {
      if (to !== self.node) return send(to, message)
      queueMicrotask(() => feed({ kind: 'message', from: to, incarnation: self.incarnation, message: message as Message }))
    },
    persist: (durable, onDone) =>
      void saves.save(durable).then(
        () => onDone(),
        (error: unknown) => sleep(PERSIST_RETRY_MS).then(() => onDone(messageOf(error))),
      ),
    askWitness: (request, onAnswer) =>
      void (witness?.request(request, signal) ?? Promise.reject(new Error('no witness is configured here'))).then(
        onAnswer,
        (error: unknown) => onAnswer({ kind: 'failed', id: request.id, reason: messageOf(error) }),
      ),
    checkBound: (onBound) =>
      void isAllBound(agent).then(
        (isBound) => isBound && onBound(),
        () => {},
      ),
    plugins,
    returnPolicy: returnPolicy(configuration.failover.rejoin, configuration.failover.rejoinAfterMs),
    journal: journalOf(context, verdicts, () => agent.env),
    instanceNodes: instanceNodesOf(configuration),
    openDatastore: (env) => createDatastore({ ...env, send, firstSequence: randomInt(2 ** 40) }),
    openStorage: (env, events) => {
      const alarms = new AlarmEvents(env)
      return new StorageRuntime({
        ...env,
        ...events,
        configuration: configuration.drbd,
        drbd: new LocalDrbd(configuration.drbd, { nowMs }),
        host: new DrbdHost(configuration),
        hasPod: (resource) => pods.has(resource),
        priorities: pods,
        store: opened.replicaStore,
        kept: opened.kept,
        send,
        onSuccess: (command, why) => recordRepair(env, command, why),
        onAlarm: (alarm) => alarms.write(alarm),
        onFailure: (command) => metrics.drbdFailures.inc({ command }),
        isDryRun: configuration.isDryRun,
      })
    },
    openGuard: (env, peers) => (context.isOnHost ? guardOnHost(env) : new PodGuard(env, peers, realGuardHost(env))),
  })
  const { env, storage, guard, coordinator, datastore, bmcs } = agent
  const { state, feed } = env
  network.transport.onMessage((received) => {
    const { from, incarnation, path, atMs } = received
    if (!isCopied(state(), from, incarnation)) network.heardOnMs.set(`${from} ${path}`, atMs)
    agent.receive(received)
  })
  network.onCopied = (node, incarnation) => feed({ kind: 'copied', node, incarnation })
  network.setMembers(state().durable.membership)
  return { agent, env, storage, guard, coordinator, datastore, verdicts, bmcs }
}

function firstState({ configuration, self, opened }: AgentContext): State {
  const { isDryRun, failover, timings } = configuration
  const { maxFencedShareOfRoom } = failover
  return start({
    self,
    timings,
    brakes: { isDryRun, maxFencedShareOfRoom },
    durable: opened.durable,
    nowMs: realClock.nowMs(),
    bootedAtMs: -PROCESS_ZERO_MS,
    hasWitness: configuration.witness.kind === 'http',
    seed: randomInt(1, 2 ** 31),
  })
}

async function isAllBound({ env, guard }: Agent): Promise<boolean> {
  const { client, state, signal, log } = env
  const pods = await podsNotBound(client, state().self.node, await guard.pods.alive(), signal)
  if (pods.length > 0) log.warn({ pods }, 'pods that were deleted meanwhile are still here: all stays paused until their end')
  else await clearGhostRecords(env, async () => guard.pods.alive())
  return pods.length === 0
}

const WARNINGS: ReadonlySet<NoteCode> = new Set<NoteCode>([
  'conflict',
  'forced-rejected',
  'own-fence',
  'permit-lost',
  'fence-chosen',
  'not-understood',
  'copied',
])

const levelOf = (code: NoteCode) =>
  code === 'invariant-broken' ? 'fatal' : WARNINGS.has(code) ? 'warn' : code === 'learned' ? 'debug' : 'info'

const journalOf = ({ network, recorder, operatorWork, log, metrics }: AgentContext, verdicts: Verdicts, env: () => Env): Journal => ({
  onMessage: (from, message) => verdicts.onMessage(from, message),
  onNote: (code, text, nodes) => {
    verdicts.onNote(code, text)
    if (code === 'veto') metrics.vetoes.inc()
    if (code === 'permit-lost') metrics.permitLosses.inc()
    if (code === 'late') metrics.late.inc()
    log[levelOf(code)]({ note: code, ...(nodes.length > 0 && { nodes }) }, text)
  },
  onLearned: (membership, before) => {
    const { epoch, cause } = membership
    const evidence = verdicts.about(membership, before)
    network.setMembers(env().state().durable.membership)
    recorder.onLearned(membership, before)
    operatorWork.onLearned(epoch, cause, realClock.isoTime())
    log.warn({ epoch, cause, fenced: fencedNodes(membership), ...evidence }, `epoch ${epoch}: ${cause.kind}`)
    if (cause.kind === 'fence' || cause.kind === 'forced') metrics.fences.inc()
    return evidence
  },
  onPowerOrder: async (...order) => createPowerEvents(env())(...order),
})

const RETRY_AFTER_MS = 10 * 60_000

function recordRepair({ metrics, events, state }: Env, { kind, resource }: DrbdCommand, why: string): void {
  if (kind !== 'copy-marked' && kind !== 'copy-all') return
  metrics.replicaRepairs.inc({ copy: kind === 'copy-all' ? 'full' : 'marked' })
  const note = `${resource}: copying ${kind === 'copy-all' ? 'every block' : 'the marked blocks'}, because ${why}`
  events.write({ subject: nodeSubject(state().self.node), type: 'Normal', reason: 'ReplicaRepair', action: 'Repair', note })
}

const reasons: Readonly<Record<Alarm['kind'], string>> = {
  'path-cut': 'StoragePathCut',
  'replica-skipped': 'ReplicaSkipped',
  'replicas-differ': 'ReplicasDiffer',
  'resync-stuck': 'ResyncStuck',
  'connection-refused': 'ConnectionRefused',
}

/** Writes one Event per kind and peer, because hundreds of alarms may occur at once. */
class AlarmEvents {
  readonly #env: Env
  readonly #writtenAtMs = new Map<string, number>()

  constructor(env: Env) {
    this.#env = env
  }

  write({ kind, peer, text }: Alarm): void {
    const { nowMs, events, state } = this.#env
    const key = `${kind} ${peer}`
    if (nowMs() - (this.#writtenAtMs.get(key) ?? -Infinity) < RETRY_AFTER_MS) return
    this.#writtenAtMs.set(key, nowMs())
    events.write({ subject: nodeSubject(state().self.node), type: 'Warning', reason: reasons[kind], action: 'Alarm', note: text })
  }
}

/** A majority has already saved the order, so an unavailable API server must not delay it. */
const WAIT_MS = 1_000
const FIRST_RETRY_MS = 200
const MAX_RETRY_MS = 5_000
/** A fence that Medik8s handles never gets an object. */
const GIVE_UP_AFTER_MS = 60_000

/** @returns a function that records a power-off order in the Fence and as an Event. It resolves after `WAIT_MS` at the latest. */
export function createPowerEvents({ client, configuration, events, isoTime, sleep, signal }: Env) {
  const record = async (node: NodeId, fence: Epoch): Promise<void> => {
    const body = { status: { powerOrders: { [node]: { [configuration.node]: isoTime() } } } }
    await pRetry(async () => client.patchMerge(`${paths.fence(fenceId(fence))}/status`, body, { signal, timeoutMs: WAIT_MS }), {
      retries: Infinity,
      minTimeout: FIRST_RETRY_MS,
      maxTimeout: MAX_RETRY_MS,
      maxRetryTime: GIVE_UP_AFTER_MS,
      shouldRetry: ({ error }) => isTransient(error) || isKubeError(error, 'not-found'),
      signal,
    }).catch(() => undefined)
  }
  return async (node: NodeId, fence: Epoch, text: string): Promise<void> => {
    events.write({ subject: nodeSubject(node), type: 'Warning', reason: 'SwitchedOff', action: 'SwitchOff', note: text })
    await Promise.race([record(node, fence), sleep(WAIT_MS)])
  }
}
