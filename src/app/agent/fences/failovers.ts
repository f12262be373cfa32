/** Starts and tracks the failovers of this agent. It is the only writer of the VMs' records. Adapter shell. */
import { forcedConfirmation } from '../../../consensus/protocol/forced.ts'
import { type Membership } from '../../../consensus/protocol/membership.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import { frozenVolumes, type StorageFacts } from '../../../domain/drbd/site/storage-proof.ts'
import type { Env } from '../../../domain/env.ts'
import { Failover } from '../../../domain/failover/executor/failover.ts'
import type { FailoverEvent } from '../../../domain/failover/executor/step-events.ts'
import { isChanged, type Observed, withObserved } from '../../../domain/failover/executor/stored-fence.ts'
import { readFence, writeFenceStatus } from '../../../domain/failover/fence/fence-object.ts'
import type { CommittedFence, FenceEvidence, FenceStatus, OperatorNeed } from '../../../domain/failover/fence/fence.ts'
import { fenceId } from '../../../domain/failover/fence/names.ts'
import type { Proofs } from '../../../domain/failover/fence/proofs.ts'
import type { Plugin, StorageAnswers, StorageSystem } from '../../../domain/plugin.ts'
import { createProofs, gateOf } from '../../../domain/proofs/proofs.ts'
import { PluginDataGate } from '../../../domain/storage/data-gate.ts'
import { type UnfenceBackoff, waitsForMs } from '../../../domain/unfence/flapping.ts'
import { guardedWrites } from '../../../lib/kubernetes/guarded-client.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import { fenceReason, fencingEpochs, committedFence } from './committed-fence.ts'

export interface FailoverPorts {
  readonly plugins: readonly Plugin[]
  readonly storageFacts: () => StorageFacts | undefined
  /** The simulator uses it for an agent of an older version, which knows fewer proofs. */
  readonly restrictProofs?: (proofs: Proofs) => Proofs
}

export class Failovers {
  readonly storages: readonly StorageSystem[]
  /** The latest status of each fence that this agent executes, by epoch. */
  readonly statuses = new Map<number, FenceStatus>()
  readonly #env: Env
  readonly #ports: FailoverPorts
  readonly #running = new Map<number, Failover>()
  /** The fences that need no further run, each with the last membership epoch for which that holds. */
  readonly #finished = new Map<number, number>()
  /** The finished fences that ran to completion. */
  readonly #completed = new Set<number>()
  /** The fences that were learned since this agent started. */
  readonly #learned = new Map<number, { readonly reason: string; readonly evidence: FenceEvidence | undefined; readonly atMs: number }>()
  #apiUnreachableAtMs = -Infinity

  constructor(env: Env, ports: FailoverPorts) {
    this.#env = env
    this.#ports = ports
    this.storages = ports.plugins.flatMap(({ storage }) => storage?.(env) ?? [])
    env.signal.addEventListener('abort', () => this.stopExcept(new Set()))
  }

  /** The epochs of the fences that roomfence executes. Nodes of other fences never get its taint. */
  epochs(): ReadonlySet<number> {
    const { membership } = this.#env.state().durable
    return membership ? fencingEpochs(membership, this.#env.configuration.failover.singleNodes) : new Set()
  }

  /** The names of the running fences. */
  underWay(): readonly string[] {
    return [...this.#running.keys()].map(fenceId)
  }

  isCompleted(epoch: number): boolean {
    return this.#completed.has(epoch)
  }

  operatorNeeds(): readonly OperatorNeed[] {
    return [...this.statuses.values()].flatMap(({ operator }) => (operator.next === '' ? [] : [operator]))
  }

  /** Why a network fence would fail. Undefined if no plug-in has read its storage yet. */
  storageProblems(): readonly string[] | undefined {
    const lists = this.storages.map((storage) => storage.problems?.()).filter((list) => list !== undefined)
    return lists.length === 0 ? undefined : lists.flat()
  }

  onLearned(membership: Membership, evidence: FenceEvidence | undefined): void {
    const reason = fenceReason(membership)
    if (reason !== undefined) this.#learned.set(membership.epoch, { reason, evidence, atMs: this.#env.nowMs() })
  }

  /** Call it at each review while no API server answers. */
  onApiUnreachable(): void {
    this.#apiUnreachableAtMs = this.#env.nowMs()
  }

  /** Proofs or replicas have changed. */
  poke(): void {
    for (const failover of this.#running.values()) failover.poke()
  }

  /** Stores the outcomes of a fence's VMs. A running failover adds them to its own writes. @returns whether they are stored already */
  async record(epoch: number, observed: Observed): Promise<boolean> {
    const { client, signal } = this.#env
    const running = this.#running.get(epoch)
    if (running) running.observed = observed
    const fence = running ? undefined : await readFence(client, fenceId(epoch), { signal })
    const status = fence && withObserved(fence.status, observed)
    if (status && isChanged(fence.status, status)) await writeFenceStatus(client, fence, status, { signal })
    return !running
  }

  /** Allows a finished fence to be executed again. */
  repeat(epoch: number): void {
    this.#completed.delete(epoch)
    this.#finished.delete(epoch)
  }

  /** The API server may have been rolled back, so completed fences run again. Running ones end their back-off. */
  onApiReturned(): void {
    for (const failover of this.#running.values()) failover.endBackoff()
    for (const epoch of this.#completed) this.#finished.delete(epoch)
  }

  /** Also forgets the status of the other fences. */
  stopExcept(epochs: ReadonlySet<number>): void {
    for (const [epoch, failover] of this.#running) if (!epochs.has(epoch)) failover.stop()
    for (const epoch of this.statuses.keys()) if (!epochs.has(epoch)) this.statuses.delete(epoch)
  }

  ensureStarted(membership: Membership, epoch: number): void {
    if (this.#running.has(epoch) || membership.epoch <= (this.#finished.get(epoch) ?? -1)) return
    const { state, configuration, log, metrics } = this.#env
    const about = { ...this.#learned.get(epoch), carriedOutBy: state().self.node, isDryRun: configuration.isDryRun }
    const committed = committedFence(membership, epoch, about)
    const { id: fence, nodes, rooms } = committed
    log.warn({ fence, nodes, rooms }, `executing the fence of ${nodes.join(', ')}: ${committed.reason}`)
    const failover = this.#start(committed)
    this.#running.set(epoch, failover)
    failover.done.then(
      (result) => {
        this.#running.delete(epoch)
        // A later fence may have taken only one of its nodes. The next membership shows which are left.
        if (result.outcome !== 'stopped') this.#finished.set(epoch, result.outcome === 'superseded' ? membership.epoch : Infinity)
        if (result.outcome === 'finished' && !committed.isDryRun) {
          this.#completed.add(epoch)
          this.#observeDuration(metrics.fenceSeconds, epoch)
        }
        log.info({ fence, result }, `fence ${fence}: ${result.outcome}${result.reason === '' ? '' : `: ${result.reason}`}`)
      },
      (error: unknown) => {
        this.#running.delete(epoch)
        log.error({ error, fence }, `fence ${fence} failed and is taken up again`)
      },
    )
  }

  #start(committed: CommittedFence): Failover {
    const { configuration, state, nowMs } = this.#env
    const { drbdDrivers } = configuration.failover
    const { storageFacts, restrictProofs = (proofs) => proofs } = this.#ports
    const poke = (): void => failover.poke()
    // A second coordinator does no harm, and a pending save must not delay a call. So neither is checked.
    const client = guardedWrites(this.#env.client, () => hasPermit(state(), nowMs()) && !this.#mayBeOverruled(committed))
    const answers = this.storages.map((storage) => ({ drivers: storage.drivers, ...storage.forFence(committed, client, poke) }))
    const ask = <Question extends keyof StorageAnswers>(question: Question, driver: string): StorageAnswers[Question] | undefined =>
      answers.find((one) => one.drivers.includes(driver) && one[question] !== undefined)?.[question]
    const before = this.statuses.get(committed.epoch)
    const dataGate = new PluginDataGate((volumes) => gateOf(storageFacts(), volumes, drbdDrivers), {
      drbdDrivers,
      judgeOf: (driver) => ask('isDataCurrent', driver),
      nowMs,
      onAnswer: poke,
    })
    const failover: Failover = new Failover({
      committed,
      finished: before?.phase === 'Finished' ? before : undefined,
      client,
      cluster: this.#env.cluster,
      isUnfenced: (node) => state().durable.membership?.members.some((one) => one.node === node && one.standing !== 'fenced') === true,
      proofs: restrictProofs(
        createProofs({ state, nowMs, storageFacts, isBlocked: (node, driver) => ask('isBlocked', driver)?.(node, driver) }),
      ),
      dataGate: (volumes) => dataGate.check(volumes),
      attachObstacle: ({ driver, handle }) => ask('attachObstacle', driver)?.(handle),
      frozenVolumes: (lost) => {
        const facts = storageFacts()
        return facts ? frozenVolumes(facts, lost) : []
      },
      config: {
        ...configuration.failover,
        apiCallMs: configuration.timings.apiCallMs,
        localDrivers: configuration.containment.localDrivers,
        closedDrivers: answers.flatMap((one) => (one.isBlocked ? one.drivers : [])),
      },
      clock: this.#env,
      onProgress: (event) => {
        if (event.kind === 'fence-recorded') for (const { onRecorded } of answers) onRecorded?.()
        this.#logProgress(committed.epoch, event)
      },
      onStatus: (status) => this.statuses.set(committed.epoch, status),
    })
    return failover
  }

  /** The network that brings the API server back may also bring back nodes that were wrongly confirmed dead. They get time to object. */
  #mayBeOverruled({ nodes }: CommittedFence): boolean {
    const { durable, process, timings } = this.#env.state()
    const { membership } = durable
    // An agent that has just started or stalled cannot know how long the API server has been back.
    const reachableSinceMs = Math.max(this.#apiUnreachableAtMs, process.awakeSinceMs)
    if (process.isApiReachable && this.#env.nowMs() - reachableSinceMs >= timings.detectMs) return false
    return membership !== undefined && nodes.some((node) => forcedConfirmation(membership, node) !== undefined)
  }

  /** Ignores fences that were learned before this agent started. */
  #observeDuration(histogram: Metrics['fenceSeconds'], epoch: number): void {
    const sinceMs = this.#learned.get(epoch)?.atMs
    if (sinceMs !== undefined) histogram.observe((this.#env.nowMs() - sinceMs) / 1000)
  }

  #logProgress(epoch: number, event: FailoverEvent): void {
    const { kind, ...rest } = event
    const { metrics, log } = this.#env
    metrics.failoverEvents.inc({ kind })
    if (kind === 'vm-running') this.#observeDuration(metrics.recoverySeconds, epoch)
    // A room has thousands of steps, and their results are logged separately.
    log[kind === 'step-done' ? 'debug' : 'info']({ fence: fenceId(epoch), event: kind, ...rest }, `fence ${epoch}: ${kind}`)
  }
}

/** Sets the gauges of what the active fences wait for. Only the coordinator has statuses, so all other agents report zero. */
export function showFences(metrics: Metrics, statuses: ReadonlyMap<number, FenceStatus>, backoff: UnfenceBackoff, isoTime: string): void {
  let blocked = 0
  let unplaced = 0
  const late = { true: 0, false: 0 }
  metrics.unfenceBackoff.reset()
  metrics.fencePhase.reset()
  for (const [epoch, { phase, counts, volumeAttachments, flapping, nodes, unfenced }] of statuses) {
    metrics.fencePhase.set({ fence: fenceId(epoch), phase }, 1)
    blocked += counts.held
    unplaced += counts.unplaced
    if (flapping !== undefined)
      for (const { name } of nodes)
        if (!unfenced.some(({ node }) => node === name))
          metrics.unfenceBackoff.set({ node: name }, waitsForMs(flapping, isoTime, backoff) / 1_000)
    for (const { isLate, blocks } of volumeAttachments) if (isLate) late[blocks ? 'true' : 'false'] += 1
  }
  metrics.blockedWorkloads.set(blocked)
  metrics.unplaced.set(unplaced)
  for (const blocks of ['true', 'false'] as const) metrics.attachmentsLate.set({ blocks }, late[blocks])
}
