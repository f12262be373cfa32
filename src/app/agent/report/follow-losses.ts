/**
 * Follows the VMs of each fence until they run or are switched off, also after the un-fence. Every agent does this, so that all give the
 * same answer. Only the coordinator writes, and the others read the Fences less often unless an operator asks them. Adapter shell.
 */
import { proofTimesOf } from '../../../consensus/protocol/state.ts'
import { silentAfterMs } from '../../../consensus/protocol/timings.ts'
import type { Env } from '../../../domain/env.ts'
import { readFence, readFences, writeFenceReport, writeFenceStatus } from '../../../domain/failover/fence/fence-object.ts'
import type { Fence, FenceReport, Stall } from '../../../domain/failover/fence/fence.ts'
import { fenceId, fullName } from '../../../domain/failover/fence/names.ts'
import { earlyVms, MAX_REPORTED, stallsDuring } from '../../../domain/failover/outcome/fence-report.ts'
import {
  type FenceOutcomes,
  fenceSummary,
  type FenceSummary,
  type Incident,
  incidentsOf,
  isMissing,
  type Losses,
  lossesOf,
  MAX_FENCES,
  noLosses,
} from '../../../domain/failover/outcome/losses.ts'
import { followSurvivors, recordedOutcome, vmOutcomes } from '../../../domain/failover/outcome/vm-outcome.ts'
import type { Subscription } from '../../../lib/kubernetes/cache.ts'
import type { VirtualMachineView } from '../../../lib/kubernetes/resources.ts'
import { createPoll } from '../../../lib/time/poll.ts'
import type { VmWatch } from './vm-watch.ts'

export interface IncidentSources {
  readonly isCoordinator: () => boolean
  /** Whether this agent executes a failover, whose writes to the Fence must not be disturbed. */
  readonly isExecuting: () => boolean
  readonly instances: Pick<VmWatch, 'inventory' | 'stopped' | 'version'>
  readonly stalls: () => readonly Stall[]
}

const BUSY_EVERY_MS = 1_000
/** Each read of a Fence with 5,000 VMs takes a megabyte, so large ones are read less often. */
const EXTRA_MS_PER_WORKLOAD = 2
const CALM_EVERY_MS = 30_000
/** An agent that nobody asks leaves the API server to the failover. */
const PASSIVE_EVERY_MS = 10_000
const JUDGE_EVERY_MS = 250
const IDLE_JUDGE_EVERY_MS = 3_000
const ASKED_FOR_MS = 60_000
const FIRST_RESULT_TIMEOUT_MS = 1_500
const READ_TIMEOUT_MS = 10_000
const NOT_READ = 'the VMs have not been read yet'

export class IncidentFollower {
  readonly #env: Env
  readonly #sources: IncidentSources
  readonly #poll
  /** By epoch. */
  #followed = new Map<number, FenceOutcomes>()
  #older: readonly FenceSummary[] = []
  #losses = noLosses
  #vms: Subscription<VirtualMachineView> | undefined
  #seenVersion = 0
  /** The reports last written, by epoch. */
  readonly #reported = new Map<number, string>()
  #epoch: { readonly number: number; readonly sinceMs: number } | undefined
  /** The outcomes last written, by epoch. A released CRD drops them, so the stored Fence cannot tell. */
  readonly #written = new Map<number, string>()
  #listedInEpoch: number | undefined
  #readAtMs = -Infinity
  #judgedAtMs = -Infinity
  #askedAtMs = -Infinity
  #isChanged = false
  /** Stays set until a read after the failover, which may begin and end between two reads. */
  #hasExecuted = false
  #failure: string | undefined
  #compared: { readonly atMs: number; readonly unwritten: readonly FenceOutcomes[] } = { atMs: Number.NaN, unwritten: [] }
  readonly #observed = new WeakSet<FenceOutcomes>()

  constructor(env: Env, sources: IncidentSources) {
    this.#env = env
    this.#sources = sources
    const onError = (error: unknown): void => {
      this.#failure = `the Fences cannot be read: ${error instanceof Error ? error.message : String(error)}`
    }
    this.#poll = createPoll(async (epoch: number) => this.#read(epoch), { nowMs: env.nowMs, everyMs: BUSY_EVERY_MS, onError })
    env.signal.addEventListener('abort', () => this.#watch(false))
  }

  readonly losses = (): Losses => this.#losses

  /** Why the losses may be outdated, or undefined. */
  readonly problem = (): string | undefined =>
    this.#failure ?? (this.#isActive() && (this.#listedInEpoch === undefined || (this.#vms && !this.#live())) ? NOT_READ : undefined)

  /** The incidents of these Fences, with all their VMs. */
  readonly incidentsOf = (fences: readonly Fence[]): readonly Incident[] => {
    const judged = fences.map((fence) => this.#judged(fence))
    return incidentsOf(judged.map(fenceSummary), judged)
  }

  /** Reads more often on an agent that does not coordinate, and waits briefly for a current result. */
  readonly refresh = async (): Promise<void> => {
    const { nowMs, signal, sleep } = this.#env
    const wasPassive = this.#isPassive()
    this.#askedAtMs = nowMs()
    const untilMs = nowMs() + (wasPassive && this.#isActive() ? FIRST_RESULT_TIMEOUT_MS : 0)
    if (wasPassive) this.#readAtMs = -Infinity
    const isOutdated = (): boolean => this.problem() === NOT_READ || (this.#readAtMs === -Infinity && this.#failure === undefined)
    for (this.review(); isOutdated() && nowMs() < untilMs && !signal.aborted; this.review()) await sleep(20, signal)
    if (this.#isActive()) this.#judge()
  }

  /** Called several times a second. */
  readonly review = (): void => {
    const { nowMs, state } = this.#env
    const epoch = state().durable.membership?.epoch
    if (epoch === undefined || !this.#isActive()) return this.#forget()
    this.#hasExecuted ||= this.#sources.isExecuting()
    if (this.#epoch?.number !== epoch) this.#epoch = { number: epoch, sinceMs: nowMs() }
    const pauseMs = this.#isPassive() ? PASSIVE_EVERY_MS : 0
    const isDue =
      epoch === this.#listedInEpoch
        ? nowMs() - this.#readAtMs >= Math.max(pauseMs, this.#readEveryMs())
        : nowMs() - this.#epoch.sinceMs >= pauseMs
    if (isDue) this.#poll.runIfDue(epoch)
    this.#isChanged ||= this.#seenVersion !== this.#sources.instances.version()
    const everyMs = this.#isChanged ? JUDGE_EVERY_MS + this.#workloads() / 10 : IDLE_JUDGE_EVERY_MS
    if (nowMs() - this.#judgedAtMs >= everyMs) this.#judge()
  }

  #isActive(): boolean {
    const { state, signal } = this.#env
    return state().durable.membership?.members.some(({ lastFence }) => lastFence > 0) === true && !signal.aborted
  }

  #isPassive(): boolean {
    return !this.#sources.isCoordinator() && this.#env.nowMs() - this.#askedAtMs >= ASKED_FOR_MS
  }

  #forget(): void {
    this.#watch(false)
    this.#followed.clear()
    this.#losses = noLosses
    this.#listedInEpoch = undefined
    this.#failure = undefined
  }

  #workloads(): number {
    return [...this.#followed.values()].reduce((sum, { fence }) => sum + fence.status.workloads.length, 0)
  }

  #standingEpochs(): ReadonlySet<number> {
    const members = this.#env.state().durable.membership?.members ?? []
    return new Set(members.flatMap(({ standing, lastFence }) => (standing === 'fenced' ? [lastFence] : [])))
  }

  #readEveryMs(): number {
    const standing = this.#standingEpochs()
    const isChanging = ({ fence: { spec, status } }: FenceOutcomes): boolean =>
      !spec.dryRun && status.phase !== (standing.has(spec.epoch) ? 'Finished' : 'Unfenced')
    const isAwaited = (this.#hasExecuted || !this.#sources.isCoordinator()) && [...standing].some((epoch) => !this.#followed.has(epoch))
    const isBusy =
      isAwaited || this.#unwritten().length > 0 || this.#unreported().length > 0 || [...this.#followed.values()].some(isChanging)
    return isBusy ? this.#workloads() * EXTRA_MS_PER_WORKLOAD : CALM_EVERY_MS
  }

  /** Lists all Fences once in each epoch. Otherwise it reads only those that can still change. */
  async #read(epoch: number): Promise<void> {
    const { client, signal, nowMs } = this.#env
    const call = { signal, timeoutMs: READ_TIMEOUT_MS }
    const wasExecuting = this.#sources.isExecuting()
    if (epoch === this.#listedInEpoch) {
      const open = [...this.#followed].flatMap(([one, { fence }]) => (fence.status.phase === 'Unfenced' ? [] : [one]))
      for (const one of new Set([...this.#standingEpochs(), ...open])) {
        const fence = await readFence(client, fenceId(one), call)
        if (fence) this.#followed.set(one, this.#judged(fence))
        else this.#followed.delete(one)
      }
    } else this.#keep(await readFences(client, call))
    this.#listedInEpoch = epoch
    this.#hasExecuted = wasExecuting || this.#sources.isExecuting()
    this.#readAtMs = nowMs()
    this.#failure = undefined
    this.#judge()
    for (const outcomes of this.#unwritten()) await this.#write(outcomes)
    for (const outcomes of this.#unreported()) await this.#report(outcomes)
  }

  #keep(fences: readonly Fence[]): void {
    const all = fences.toSorted((a, b) => b.spec.epoch - a.spec.epoch).map((fence) => this.#judged(fence))
    const [newest] = incidentsOf(all.map(fenceSummary), [])
    const isKept = (one: FenceOutcomes, index: number): boolean =>
      index === 0 ||
      newest?.fences.some(({ epoch }) => epoch === one.fence.spec.epoch) === true ||
      isOpen(one) ||
      (this.#followed.has(one.fence.spec.epoch) && this.#isUnwritten(one))
    const older = all.filter((one, index) => !isKept(one, index) && !one.fence.spec.dryRun)
    this.#followed = new Map(all.filter(isKept).map((one) => [one.fence.spec.epoch, one]))
    this.#older = older.slice(0, MAX_FENCES).map(fenceSummary)
  }

  #live() {
    const instances = this.#sources.instances.inventory()?.instances
    return this.#vms?.isFresh() === true && instances ? { vms: this.#vms.items(), instances } : undefined
  }

  #judged(fence: Fence): FenceOutcomes {
    const { instances, stalls } = this.#sources
    const state = this.#env.state()
    const watchdogs = [...state.process.contacts.values()].map(({ statement }) => statement?.watchdogMs ?? 0)
    const maxProofMs = silentAfterMs(proofTimesOf(state), Math.max(0, ...watchdogs))
    const known = this.#followed.get(fence.spec.epoch)
    const live = this.#live()
    // A judgement of the Fence alone is no observation, so it must not time a VM's return.
    const before = known && this.#observed.has(known) ? new Map(known.outcomes.map((one) => [fullName(one), one])) : undefined
    const nowMs = Date.parse(this.#env.isoTime())
    const survivors = live ? followSurvivors(known?.survivors, fence, live, nowMs) : known?.survivors
    const early = earlyVms(fence, [...(known?.early ?? []), ...instances.stopped()])
    const outcomes = vmOutcomes({ fence, live, before, survivors, early, nowMs, maxProofMs })
    const result = { fence, survivors, early, stalls: stallsDuring(fence, stalls()), outcomes }
    if (live || before) this.#observed.add(result)
    return result
  }

  #judge(): void {
    for (const [epoch, { fence }] of this.#followed) this.#followed.set(epoch, this.#judged(fence))
    const followed = [...this.#followed.values()]
    this.#watch(followed.some(isOpen))
    // Until KubeVirt's objects are read, an old Fence may name VMs as failed that have long been repaired.
    if (this.#vms === undefined || this.#live()) this.#losses = lossesOf(followed, this.#older)
    this.#judgedAtMs = this.#env.nowMs()
    this.#isChanged = false
    this.#seenVersion = this.#sources.instances.version()
  }

  #watch(isNeeded: boolean): void {
    if (isNeeded === (this.#vms !== undefined)) return
    this.#vms?.stop()
    this.#vms = isNeeded ? this.#env.cluster.vms.subscribe({ onChange: () => void (this.#isChanged = true) }) : undefined
  }

  #isUnwritten(one: FenceOutcomes): boolean {
    if (!this.#observed.has(one)) return false
    const text = outcomesText(withOutcomes(one))
    return text !== outcomesText(one.fence.status.workloads) && text !== this.#written.get(one.fence.spec.epoch)
  }

  #unwritten(): readonly FenceOutcomes[] {
    const { isCoordinator, isExecuting } = this.#sources
    if (!isCoordinator() || isExecuting()) return []
    // The comparison is costly for a large fence, and its result changes only with a new judgement.
    if (this.#compared.atMs !== this.#judgedAtMs)
      this.#compared = { atMs: this.#judgedAtMs, unwritten: [...this.#followed.values()].filter((one) => this.#isUnwritten(one)) }
    return this.#compared.unwritten
  }

  /** While a failover runs, a write costs its executor a retry. So only a change in the number of VMs that are down is written then. */
  #unreported(): readonly FenceOutcomes[] {
    const { isCoordinator, isExecuting } = this.#sources
    if (!isCoordinator()) return []
    return [...this.#followed.values()].filter((one) => {
      const { spec, status } = one.fence
      const [report, written] = [reportOf(one), this.#reported.get(spec.epoch)]
      const isDue = !isExecuting() || report.down !== (status.report?.down ?? 0)
      return this.#observed.has(one) && !spec.dryRun && status.phase !== 'Recorded' && isDue && JSON.stringify(report) !== written
    })
  }

  async #report(one: FenceOutcomes): Promise<void> {
    const { client, signal, log } = this.#env
    const { epoch } = one.fence.spec
    const report = reportOf(one)
    try {
      await writeFenceReport(client, fenceId(epoch), report, { signal })
      this.#reported.set(epoch, JSON.stringify(report))
    } catch (error) {
      log.debug({ error, epoch }, 'could not record the report of a fence; trying again')
    }
  }

  async #write(one: FenceOutcomes): Promise<void> {
    const { client, signal, log } = this.#env
    const { epoch } = one.fence.spec
    try {
      const fence = await readFence(client, fenceId(epoch), { signal })
      const workloads = withOutcomes({ ...one, fence: fence ?? one.fence })
      if (fence) await writeFenceStatus(client, fence, { ...fence.status, workloads }, { signal })
      this.#written.set(epoch, outcomesText(workloads))
      this.#compared = { atMs: Number.NaN, unwritten: [] }
    } catch (error) {
      log.debug({ error, epoch }, 'could not record the outcomes of the VMs; trying again')
    }
  }
}

/** Whether KubeVirt's objects can still change the outcomes. */
const isOpen = ({ fence: { spec, status }, outcomes }: FenceOutcomes): boolean =>
  !spec.dryRun && (status.phase !== 'Unfenced' || outcomes.some(isMissing))

function reportOf({ outcomes, early = [], stalls = [] }: FenceOutcomes): FenceReport {
  const byName = new Map(early.length === 0 ? [] : outcomes.map((one) => [fullName(one), recordedOutcome(one)]))
  const open = new Set(stalls.filter(({ isOpen: isStalled }) => isStalled).map(fullName))
  return {
    down: outcomes.filter(({ state }) => state === 'down').length,
    earlyVms: early.slice(0, MAX_REPORTED).map(({ kind, namespace, name, uid, node, at }) => {
      const outcome = byName.get(fullName({ namespace, name }))
      return { kind, namespace, name, uid, node, at, ...(outcome && { outcome }) }
    }),
    stalls: stalls
      .filter((stall) => !open.has(fullName(stall)))
      .slice(0, MAX_REPORTED)
      .map(({ namespace, name, node, state, from, seconds }) => ({ namespace, name, node, state, from, seconds })),
  }
}

function withOutcomes({ fence, outcomes }: FenceOutcomes): Fence['status']['workloads'] {
  const byName = new Map(outcomes.map((one) => [fullName(one), recordedOutcome(one)]))
  return fence.status.workloads.map((workload) => {
    const outcome = workload.kind === 'Pod' ? undefined : byName.get(fullName(workload))
    return outcome ? { ...workload, outcome } : workload
  })
}

const outcomesText = (workloads: Fence['status']['workloads']): string =>
  workloads.flatMap(({ outcome }) => (outcome ? [`${outcome.state} ${outcome.runningAt ?? ''} ${outcome.readyAt ?? ''}`] : [])).join()
