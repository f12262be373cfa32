/**
 * Follows the VMs of each fence until they run or are switched off, also after the un-fence. Every agent does this, so that all give the
 * same answer. The coordinator has them recorded, and the others read the Fences less often unless an operator asks them. Adapter shell.
 */
import { proofTimesOf } from '../../../consensus/protocol/state.ts'
import { silentAfterMs } from '../../../consensus/protocol/timings.ts'
import { entriesFor } from '../../../consensus/wire/storage-report.ts'
import type { Env } from '../../../domain/env.ts'
import type { Observed } from '../../../domain/failover/executor/stored-fence.ts'
import { readFence, readFences } from '../../../domain/failover/fence/fence-object.ts'
import type { Fence, OperatorAction, Stall } from '../../../domain/failover/fence/fence.ts'
import { fenceId, fullName } from '../../../domain/failover/fence/names.ts'
import { actionsDuring, earlyVms, MAX_REPORTED, stallsDuring } from '../../../domain/failover/outcome/fence-report.ts'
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
import type { VirtualMachineView } from '../../../lib/kubernetes/kubevirt.ts'
import { messageOf } from '../../../lib/problem.ts'
import { Poll } from '../../../lib/time/poll.ts'
import type { AgentFacts } from '../../../report/conditions/agent-facts.ts'
import { nextStep } from '../../../report/conditions/types/rooms.ts'
import type { Failovers } from '../fences/failovers.ts'
import type { VmWatch } from './vm-watch.ts'

export interface IncidentSources {
  readonly isCoordinator: () => boolean
  readonly failovers: Pick<Failovers, 'underWay' | 'record'>
  readonly instances: Pick<VmWatch, 'inventory' | 'stopped' | 'version'>
  readonly stalls: () => readonly Stall[]
  readonly reported?: AgentFacts['reported']
  readonly actions: () => readonly OperatorAction[]
}

interface Followed extends FenceOutcomes {
  /** KubeVirt's objects were read. A judgement of the Fence alone must neither time a VM's return nor be recorded. */
  readonly isObserved: boolean
  /** Every DRBD device that a survivor has had for its VMs, and the wall clock when the last one appeared. A repeated attempt adds none. */
  readonly devices: { readonly seen: ReadonlySet<string>; readonly grewAtMs: number | undefined }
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
  readonly #recording
  /** By epoch. */
  #followed = new Map<number, Followed>()
  #older: readonly FenceSummary[] = []
  #losses = noLosses
  #vms: Subscription<VirtualMachineView> | undefined
  #seenVersion = 0
  #epoch: { readonly number: number; readonly sinceMs: number } | undefined
  /** What was recorded last, by epoch. A released CRD drops it, so the stored Fence cannot tell. */
  readonly #recorded = new Map<number, string>()
  #listedInEpoch: number | undefined
  #readAtMs = -Infinity
  #judgedAtMs = -Infinity
  #askedAtMs = -Infinity
  #isChanged = false
  /** Stays set until a read after the failover, which may begin and end between two reads. */
  #hasExecuted = false
  #failure: string | undefined

  constructor(env: Env, sources: IncidentSources) {
    this.#env = env
    this.#sources = sources
    const onError = (error: unknown): void => {
      this.#failure = `the Fences cannot be read: ${messageOf(error)}`
    }
    this.#poll = new Poll(async (epoch: number) => this.#read(epoch), { nowMs: env.nowMs, everyMs: BUSY_EVERY_MS, onError })
    const onNotRecorded = (error: unknown): void => env.log.debug({ error }, 'could not record the outcomes of the VMs; retrying')
    this.#recording = new Poll(async () => this.#record(), { nowMs: env.nowMs, everyMs: BUSY_EVERY_MS, onError: onNotRecorded })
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
    this.#hasExecuted ||= this.#isExecuting()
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

  #isExecuting(): boolean {
    return this.#sources.failovers.underWay().length > 0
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
    return isAwaited || [...this.#followed.values()].some(isChanging) ? this.#workloads() * EXTRA_MS_PER_WORKLOAD : CALM_EVERY_MS
  }

  /** Lists all Fences once in each epoch. Otherwise it reads only those that can still change. */
  async #read(epoch: number): Promise<void> {
    const { client, signal, nowMs } = this.#env
    const call = { signal, timeoutMs: READ_TIMEOUT_MS }
    const wasExecuting = this.#isExecuting()
    if (epoch === this.#listedInEpoch) {
      const open = [...this.#followed].flatMap(([one, { fence }]) => (fence.status.phase === 'Unfenced' ? [] : [one]))
      for (const one of new Set([...this.#standingEpochs(), ...open])) {
        const fence = await readFence(client, fenceId(one), call)
        if (fence) this.#followed.set(one, this.#judged(fence))
        else this.#followed.delete(one)
      }
    } else this.#keep(await readFences(client, call))
    this.#listedInEpoch = epoch
    this.#hasExecuted = wasExecuting || this.#isExecuting()
    this.#readAtMs = nowMs()
    this.#failure = undefined
    this.#judge()
  }

  #keep(fences: readonly Fence[]): void {
    const all = fences.toSorted((a, b) => b.spec.epoch - a.spec.epoch).map((fence) => this.#judged(fence))
    const [newest] = incidentsOf(all.map(fenceSummary), [])
    const isFollowed = (one: Followed, index: number): boolean =>
      index === 0 ||
      newest?.fences.some(({ epoch }) => epoch === one.fence.spec.epoch) === true ||
      isOpen(one) ||
      (this.#followed.has(one.fence.spec.epoch) && this.#unrecorded(one) !== undefined)
    const older = all.filter((one, index) => !isFollowed(one, index) && !one.fence.spec.dryRun)
    this.#followed = new Map(all.filter(isFollowed).map((one) => [one.fence.spec.epoch, one]))
    this.#older = older.slice(0, MAX_FENCES).map(fenceSummary)
  }

  #live() {
    const instances = this.#sources.instances.inventory()?.instances
    return this.#vms?.isFresh() === true && instances ? { vms: this.#vms.items(), instances } : undefined
  }

  #judged(fence: Fence): Followed {
    const { instances, stalls, actions } = this.#sources
    const state = this.#env.state()
    const watchdogs = [...state.process.contacts.values()].map(({ statement }) => statement?.watchdogMs ?? 0)
    const maxProofMs = silentAfterMs(proofTimesOf(state), Math.max(0, ...watchdogs))
    const known = this.#followed.get(fence.spec.epoch)
    const live = this.#live()
    const before = known?.isObserved ? new Map(known.outcomes.map((one) => [fullName(one), one])) : undefined
    const nowMs = Date.parse(this.#env.isoTime())
    const survivors = live ? followSurvivors(known?.survivors, fence, live, nowMs) : known?.survivors
    const early = earlyVms(fence, [...(known?.early ?? []), ...instances.stopped()])
    const seen = new Set([...(known?.devices.seen ?? []), ...this.#devicesFor(known?.outcomes.filter(isMissing) ?? [])])
    const devices = { seen, grewAtMs: known && seen.size > known.devices.seen.size ? nowMs : known?.devices.grewAtMs }
    const outcomes = vmOutcomes({ fence, live, before, survivors, early, nowMs, maxProofMs, attachedAtMs: devices.grewAtMs })
    const during = { stalls: stallsDuring(fence, stalls()), actions: actionsDuring(fence, actions()) }
    const members = state.durable.membership?.members ?? []
    const returned = members.flatMap(({ node, standing, lastFence }) =>
      standing !== 'fenced' && lastFence >= fence.spec.epoch ? [node] : [],
    )
    return { fence, survivors, returned, early, ...during, outcomes, devices, isObserved: (live ?? before) !== undefined }
  }

  /** LINSTOR attaches a volume to a node without a replica by creating a device there, which that node then reports. */
  #devicesFor(vms: FenceOutcomes['outcomes']): readonly string[] {
    const { instances, reported } = this.#sources
    const inventory = instances.inventory()
    const claims = vms.flatMap((vm) => inventory?.instances.get(fullName(vm))?.claims.map((claim) => `${vm.namespace}/${claim}`) ?? [])
    const resources = claims.flatMap((claim) => inventory?.resources.get(claim) ?? [])
    const members = resources.length === 0 ? [] : (this.#env.state().durable.membership?.members ?? [])
    return members.flatMap(({ node }) => {
      const entries = reported?.(node)
      return resources.flatMap((resource) => (entriesFor(entries, resource).length > 0 ? [`${node} ${resource}`] : []))
    })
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
    this.#recording.runIfDue()
  }

  #watch(isNeeded: boolean): void {
    if (isNeeded === (this.#vms !== undefined)) return
    this.#vms?.stop()
    this.#vms = isNeeded ? this.#env.cluster.vms.subscribe({ onChange: () => void (this.#isChanged = true) }) : undefined
  }

  #unrecorded(one: Followed): Observed | undefined {
    const { spec, status } = one.fence
    if (!this.#sources.isCoordinator() || !one.isObserved || spec.dryRun || status.phase === 'Recorded') return undefined
    const observed = observedOf(one)
    return JSON.stringify(observed) === this.#recorded.get(spec.epoch) ? undefined : observed
  }

  async #record(): Promise<void> {
    for (const [epoch, one] of this.#followed) {
      const observed = this.#unrecorded(one)
      if (observed && (await this.#sources.failovers.record(epoch, observed))) this.#recorded.set(epoch, JSON.stringify(observed))
    }
  }
}

/** Whether KubeVirt's objects can still change the outcomes. */
const isOpen = ({ fence: { spec, status }, outcomes }: FenceOutcomes): boolean =>
  !spec.dryRun && (status.phase !== 'Unfenced' || outcomes.some(isMissing))

function observedOf({ outcomes: vms, early = [], stalls = [], actions = [] }: FenceOutcomes): Observed {
  const outcomes = Object.fromEntries(vms.map((one) => [fullName(one), recordedOutcome(one)]))
  const open = new Set(stalls.filter(({ isOpen: isStalled }) => isStalled).map(fullName))
  const down = vms.filter(({ state }) => state === 'down')
  const report = {
    next: down[0] ? nextStep(down[0]) : '',
    down: down.length,
    earlyVms: early.slice(0, MAX_REPORTED).map(({ fencedIn: _epoch, ...vm }) => ({ ...vm, outcome: outcomes[fullName(vm)] })),
    stalls: stalls.filter((stall) => !open.has(fullName(stall))).slice(0, MAX_REPORTED),
    ...(actions.length > 0 && { actions }),
  }
  return { outcomes, report }
}
