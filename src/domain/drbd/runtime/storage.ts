/** This node's DRBD resources under the protocol: evidence, reports to the others, and the survivor's or loser's next command. Adapter shell. */
import { isBooting } from '../../../consensus/protocol/contact.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import { nodeProof } from '../../../consensus/protocol/proof.ts'
import { isKilling, isReliable } from '../../../consensus/protocol/running.ts'
import { entriesFor, type StorageEntry, type StorageMessage } from '../../../consensus/wire/storage-report.ts'
import type { Received } from '../../../consensus/wire/transport.ts'
import { type Alarm, alarmsOf } from '../alarms.ts'
import { awaitsApproval, type DrbdCommand, type NextStep } from '../commands.ts'
import type { Drbd, DrbdSnapshot, KnownDrbd } from '../drbdsetup.ts'
import { isSameData, named, type Resource } from '../model.ts'
import { mayDiverge } from '../replicas/divergence.ts'
import { type CatchUp, catchUp, ReturningReplicas } from '../replicas/in-sync.ts'
import { nextStep } from '../replicas/next-step.ts'
import { connectedNodes, ownEntries } from '../replicas/own-replicas.ts'
import { leavingNodes, livingNodes, REPORT_AGE_MS } from '../replicas/reports.ts'
import { cutOf } from '../replicas/storage-cut.ts'
import { nextSavedVerdict } from '../replicas/saved-verdicts.ts'
import { currentReplicas, goodReplicas, type StorageFacts, storageProof } from '../replicas/storage-proof.ts'
import { frozenAfterReading } from '../replicas/stored-changes.ts'
import type { KeptReplicas } from '../replicas/stored-replicas.ts'
import { type PlanFacts, reportOn, verdictOf } from '../replicas/views.ts'
import { knownOf, partOf, type SnapshotPart } from '../snapshot.ts'
import { ResourceChanges } from './changes.ts'
import type { DrbdHost } from './host.ts'
import { areIdentical, Knowledge, type KnowledgeOptions } from './knowledge.ts'
import { leaveInOrder } from './leave.ts'
import { Plans } from './plans.ts'
import type { PodVolumes } from './pod-volumes.ts'
import { ProtectionLog } from './protection.ts'
import { RaisedAlarms } from './raised-alarms.ts'
import { BATCH_SIZE, rankOf } from './queue.ts'
import { Reporter } from './reporter.ts'
import { type StorageStatus, storageStatus } from './storage-status.ts'
import { type ApprovalReply, useReplica } from './approvals.ts'

export interface StorageOptions extends KnowledgeOptions {
  readonly host: Pick<DrbdHost, 'review' | 'facts'>
  /** Whether a pod on this node has a volume of this DRBD resource. */
  readonly hasPod: (resource: string) => boolean
  /** Without it, all writers are equally important. */
  readonly priorities?: Pick<PodVolumes, 'priorityOf' | 'learnPriorities'>
  readonly onEvidence: (connected: readonly NodeId[], isInSync: boolean, mayDiverge: boolean) => void
  /** A report or a local replica changed, so a proof may hold now. */
  readonly onChange: () => void
  /** A command of drbdsetup failed. */
  readonly onFailure: (command: DrbdCommand['kind']) => void
  readonly onAlarm: (alarm: Alarm) => void
  /** `pausedVolumes` has changed. */
  readonly onPausedVolumes: () => void
  readonly isDryRun: boolean
}

const PLAN_EVERY_MS = 300
/** Reviews of all resources are this far apart for each resource, which bounds their share of the CPU. */
const REVIEW_MS_PER_RESOURCE = 0.5
/** The same while nothing changes, but a peer is away or a volume waits. A room can stay fenced for days. */
const WAITING_REVIEW_MS_PER_RESOURCE = 2.5
/** Longer than any time for which the rules wait on a healthy volume. After it, the same inputs lead to the same results. */
const AT_REST_AFTER_MS = 12_000
/** All resources are reviewed this often even at rest. */
const AT_REST_REVIEW_MS = 10_000
/** While commands are queued, unchanged resources are reviewed this often. A command for one of them would have to queue as well. */
const BACKLOG_REVIEW_MS = 5_000

const NOBODY: ReadonlySet<string> = new Set()

export type Storage = Pick<StorageRuntime, keyof StorageRuntime>

/** Its public functions are properties, because callers pass them on. */
export class StorageRuntime {
  readonly drbd: Drbd
  readonly #options: StorageOptions
  readonly #self: NodeId
  readonly #knowledge: Knowledge
  readonly #plans: Plans
  readonly #reporter: Reporter
  readonly #alarms = new RaisedAlarms()
  readonly #protection = new ProtectionLog()
  readonly #returning = new ReturningReplicas()
  readonly #toReview = new ResourceChanges(isSameData)
  readonly #toReport = new ResourceChanges(areIdentical)
  readonly #remembered: readonly string[]
  #reviews = 0
  #reviewedAtMs = -Infinity
  /** The last review that skipped no resource. */
  #completeAtMs = -Infinity
  #plannedAtMs = -Infinity
  #isReviewScheduled = false
  #paused = ''
  #pending: CatchUp | undefined
  #evidence: Parameters<StorageOptions['onEvidence']> = [[], false, true]
  #report: { readonly inputs: readonly unknown[]; readonly entries: readonly StorageEntry[] | undefined } | undefined
  #unchanged = { inputs: [] as readonly unknown[], sinceMs: Infinity }
  /** At the last review of all resources, every peer was connected and nothing was left to do. */
  #isHealthy = false

  constructor(options: StorageOptions) {
    const { drbd, nowMs, state, send, onChange, priorities } = options
    this.drbd = drbd
    this.#options = options
    this.#self = state().self.node
    this.#knowledge = new Knowledge(options)
    this.#plans = new Plans({
      ...options,
      memory: this.#knowledge.memory,
      known: () => this.#known(),
      epoch: () => this.#knowledge.membership()?.epoch,
      nextStep: (snapshot, resource) => nextStep(this.#planFacts(), snapshot, resource),
      rankOf: (resource, command) => rankOf(this.#knowledge.planFacts(), resource, command, priorities?.priorityOf(resource.name) ?? 0),
    })
    this.#reporter = new Reporter({ self: this.#self, nowMs, send, onChange })
    this.#remembered = [...options.kept.memory.keys()]
    drbd.onChange((_, only) => this.#onReading(only))
  }

  readonly kept = (): KeptReplicas => this.#knowledge.memory.current()

  readonly steps = (): ReadonlyMap<string, NextStep> => this.#plans.steps()

  readonly onReport = (received: Received, message: StorageMessage): void => {
    const knowledge = this.#knowledge
    if (message.kind === 'storage-request') return this.#reporter.onRequest()
    const isNew = message.kind === 'storage-notes' ? knowledge.takeNotes(received, message) : knowledge.takeReport(received, message)
    if (isNew) this.#options.onChange()
  }

  /** Persists the earlier freeze statements, and reports in the new epoch at once. */
  readonly onLearned = (membership: Membership, before: Membership | undefined): void => {
    this.#knowledge.takeMembership(membership, before)
    this.#reviewAll()
  }

  /** Reports changes and advances the plans. It reads nothing, and at rest it looks at no single volume. */
  readonly review = (): void => {
    const nowMs = this.#options.nowMs()
    const inputs = this.#inputs()
    if (!areIdentical(inputs, this.#unchanged.inputs)) this.#unchanged = { inputs, sinceMs: nowMs }
    if (nowMs - this.#reviewedAtMs >= this.#reviewEveryMs()) return this.#reviewAll(nowMs - this.#plannedAtMs >= PLAN_EVERY_MS)
    this.#options.onEvidence(...this.#evidence)
    this.#reviewOnly([])
    this.#sendReport()
  }

  /** Persists that no local replica counts as the newest. If that fails it rejects, and the kill is not reported. */
  readonly distrustReplicas = (): Promise<void> => this.#knowledge.memory.distrustAll()

  /** Volumes whose pods must be paused. See frozen-writers.ts. */
  readonly pausedVolumes = (): readonly { readonly resource: string; readonly minors: readonly number[] }[] =>
    [...this.kept().frozen].flatMap(([resource, { isPaused }]) => {
      if (!isPaused) return []
      const volumes = named(knownOf(this.drbd.snapshot())?.resources ?? [], resource)?.volumes ?? []
      return [{ resource, minors: volumes.map(({ minor }) => minor) }]
    })

  readonly facts = (): StorageFacts | undefined => {
    const membership = this.#knowledge.membership()
    if (!membership) return undefined
    const own = { incarnation: this.#options.state().self.incarnation, epoch: membership.epoch, notes: this.#plans.notes() }
    return this.#factsWith(membership, this.#own(), new Map(this.#knowledge.notes).set(this.#self, own))
  }

  /** A node's recent report in the present epoch, if any. That includes this node. */
  readonly reported = (node: NodeId): readonly StorageEntry[] | undefined =>
    node === this.#self ? this.#own() : this.#knowledge.reported(node)

  readonly status = (): StorageStatus => {
    const { host, isDryRun } = this.#options
    const judgements = this.#knowledge.judgements()
    return {
      ...host.facts(),
      ...(this.#pending && { voteWaitsFor: this.#pending }),
      cut: cutOf(this.facts()),
      ...storageStatus(this.drbd.snapshot(), judgements, this.#plans.notes(), this.#alarms.raised(), this.kept(), isDryRun),
    }
  }

  readonly useReplica = (resource: string, by: string): ApprovalReply => useReplica(this.#knowledge, resource, by, () => this.#reviewAll())

  /** The resources that wait for `use-replica`. */
  readonly awaitingApproval = (): readonly string[] =>
    [...this.steps()].flatMap(([resource, step]) => (awaitsApproval(step) ? [resource] : []))

  /** See `leaveInOrder`. */
  readonly leave = async (timeoutMs: number): Promise<readonly string[]> => {
    const { state, nowMs, isDryRun } = this.#options
    this.#plans.end()
    const staying = (): ReadonlySet<string> => {
      const leaving = leavingNodes(state(), nowMs())
      return new Set([...livingNodes(state(), nowMs())].filter((node) => !leaving.has(node)))
    }
    return isDryRun ? [] : leaveInOrder({ ...this.#options, memory: this.#knowledge.memory, staying }, timeoutMs)
  }

  readonly stop = async (): Promise<void> => {
    this.#plans.end()
    this.#isReviewScheduled = false
    this.drbd.stop()
    await this.#options.store.close()
  }

  #known(): KnownDrbd | undefined {
    return knownOf(this.#knowledge.snapshot())
  }

  #resources(): readonly Resource[] {
    return this.#known()?.resources ?? []
  }

  /** Everything but time on which the review of healthy volumes depends. */
  #inputs(): readonly unknown[] {
    const { memory, reportChanges } = this.#knowledge
    const snapshot = this.#known()
    return [snapshot?.resources, snapshot?.shown, memory.writes, this.#plans.version, reportChanges, ...this.#sharedInputs()]
  }

  /** Those among them that concern every volume. */
  #sharedInputs(): readonly unknown[] {
    const { state, nowMs } = this.#options
    const knowledge = this.#knowledge
    const membership = knowledge.membership()
    const snapshot = this.#known()
    return [
      snapshot?.resources.length,
      snapshot?.usermodeHelper,
      membership,
      state().process.broken,
      isReliable(state()),
      isKilling(state()),
      this.#isBootOver(),
      leavingNodes(state(), nowMs()).size,
      ...(membership?.members.map(({ node }) => knowledge.reported(node) === undefined) ?? []),
    ]
  }

  #reviewEveryMs(): number {
    const length = knownOf(this.drbd.snapshot())?.resources.length ?? 0
    if (this.#reviewedAtMs - this.#unchanged.sinceMs < AT_REST_AFTER_MS) return REVIEW_MS_PER_RESOURCE * length
    return this.#isHealthy ? AT_REST_REVIEW_MS : WAITING_REVIEW_MS_PER_RESOURCE * length
  }

  #isBootOver(): boolean {
    return !isBooting(this.#options.state(), this.#options.nowMs())
  }

  /** @param only the resources that changed, if no others were read. */
  #onReading(only: readonly string[] | undefined): void {
    const { nowMs, sleep } = this.#options
    const waitMs = this.#reviewedAtMs + REVIEW_MS_PER_RESOURCE * this.#resources().length - nowMs()
    if (!only || waitMs <= 0) return this.#reviewAll()
    this.#reviewOnly(only)
    if (this.#isReviewScheduled) return
    this.#isReviewScheduled = true
    void sleep(waitMs).then(() => this.#isReviewScheduled && this.#reviewAll())
  }

  /** What a change of these resources requires at once: the pause of a writer, the memory of the reading, and the next command. */
  #reviewOnly(names: readonly string[]): void {
    const snapshot = knownOf(this.drbd.snapshot())
    if (!snapshot) return
    const part = partOf(snapshot, names)
    this.#reviewWriters(part)
    this.#knowledge.rememberReading(part, (resource) => this.#returning.isTrusted(resource))
    this.#plans.run(names)
  }

  #reviewAll(isPlanDue = true): void {
    const { host, nowMs, state, log, onAlarm } = this.#options
    const knowledge = this.#knowledge
    this.#reviews += 1
    this.#isReviewScheduled = false
    const latest = knownOf(this.drbd.snapshot())
    const due = this.#dueForReview(isPlanDue)
    const part = latest && due ? partOf(latest, due) : latest
    this.#toReport.invalidate(due)
    this.#reviewWriters(part)
    const snapshot = knowledge.snapshot()
    this.#pending = this.#reviewReturn(snapshot)
    const isCaughtUp = this.#pending?.silent.length === 0 && this.#pending.volumes.length === 0
    this.#evidence = [connectedNodes(snapshot), isCaughtUp, mayDiverge(knowledge, this.#remembered, state())]
    this.#options.onEvidence(...this.#evidence)
    if (part) knowledge.rememberReading(part, (resource) => this.#returning.isTrusted(resource))
    if (isPlanDue) {
      this.#plannedAtMs = nowMs()
      if (snapshot.kind === 'known') host.review(snapshot, this.#planFacts())
      this.#plans.run(due)
    }
    const membership = knowledge.membership()
    if (membership) this.#protection.review(knowledge.judgements(), nowMs(), log)
    const living = livingNodes(state(), nowMs())
    const { memory, frozen, taken } = this.kept()
    const holding = this.#resources().flatMap((one) => alarmsOf(one, living, memory.get(one.name), frozen.get(one.name)))
    for (const alarm of this.#alarms.review(holding, nowMs(), log)) onAlarm(alarm)
    if (membership) this.#saveVerdicts(membership, due && part ? part.resources : this.#resources())
    this.#sendReport()
    this.#options.priorities?.learnPriorities(this.#resources().flatMap(({ name, role }) => (role === 'Primary' ? [name] : [])))
    const isSettled = ({ name, connections }: Resource): boolean =>
      this.steps().get(name)?.kind === 'done' && connections.every(({ connectionState }) => connectionState === 'Connected')
    const isVoting = state().epoch.own?.standing === 'voting' && state().epoch.fences.size === 0
    this.#isHealthy = snapshot.kind === 'known' && isVoting && taken.size === 0 && snapshot.resources.every(isSettled)
    // The pause counts from the end. Otherwise slow reviews would follow each other at once, and starve the readings.
    this.#reviewedAtMs = nowMs()
  }

  /**
   * Undefined for all resources. While commands are queued, a review skips those that have not changed here or in a peer's report, and
   * whose plan needs no help. Otherwise each command would cost a review of all volumes.
   */
  #dueForReview(isPlanDue: boolean): readonly string[] | undefined {
    const { nowMs, state } = this.#options
    const snapshot = this.#known()
    if (!snapshot || !this.#plans.hasBacklog() || isKilling(state()) || nowMs() - this.#completeAtMs >= BACKLOG_REVIEW_MS) {
      this.#completeAtMs = nowMs()
      this.#toReview.invalidate()
    }
    if (!snapshot || snapshot.resources.length <= BATCH_SIZE) return undefined
    const { resources, shown } = snapshot
    const reports = [...this.#knowledge.reports.complete.values()].filter(({ entries }) => entries.length > 0)
    const changed = this.#toReview.take(resources, this.#sharedInputs(), (resource) => [
      resource,
      named(shown, resource.name),
      this.#plans.isDone(resource.name),
      reports.map(({ entries }) => entriesFor(entries, resource.name)),
    ])
    // They are still to be planned.
    if (!isPlanDue) this.#toReview.invalidate([...changed])
    const due = resources.map(({ name }) => name).filter((name) => changed.has(name) || !this.#plans.isSelfDriven(name))
    return due.length < resources.length ? due : undefined
  }

  #sendReport(): void {
    const [membership, entries] = [this.#knowledge.membership(), this.#own()]
    if (membership && entries) this.#reporter.report(membership, entries, this.#plans.notes())
  }

  #reviewWriters(snapshot: SnapshotPart | undefined): void {
    const { log, onPausedVolumes } = this.#options
    const frozen = snapshot && frozenAfterReading(this.kept(), snapshot, (resource, peer) => this.#mayContinueWithout(resource, peer))
    if (frozen && frozen !== this.kept().frozen) this.#knowledge.memory.setFrozen(frozen)
    const names = this.pausedVolumes().map(({ resource }) => resource)
    if (this.#paused === names.join()) return
    this.#paused = names.join()
    onPausedVolumes()
    if (names.length === 0) log.info({}, 'no pod is paused for a thawed volume any more')
    else
      log.warn(
        { resources: names },
        `pausing the pods of ${names.join(', ')}: DRBD's freeze ends without their replica, as after a snapshot`,
      )
  }

  #mayContinueWithout(resource: string, peer: string): boolean {
    const step = this.steps().get(resource)
    if (step?.kind === 'run' && step.command.kind === 'resume-io') return true
    const members = this.#knowledge.membership()?.members ?? []
    const isLost = (node: string): boolean => !members.some((member) => member.node === node && member.standing !== 'fenced')
    return this.#plans.isDone(resource) && isLost(peer) && !isLost(this.#self)
  }

  #reviewReturn(snapshot: DrbdSnapshot): CatchUp | undefined {
    const { state, nowMs } = this.#options
    const membership = this.#knowledge.membership()
    const isReturning = state().epoch.own?.standing === 'observing' && !isKilling(state())
    if (!isReturning || snapshot.kind === 'unknown') this.#returning.clear()
    if (snapshot.kind === 'unknown' || !membership) return undefined
    const resources = this.#resources()
    const reported = (node: NodeId): readonly StorageEntry[] | undefined => this.#knowledge.reported(node)
    const found = catchUp({ resources, membership, self: this.#self, reported, isBootOver: this.#isBootOver() })
    if (isReturning) this.#returning.review(resources, found, state().timings.settleMs, nowMs())
    return found
  }

  #saveVerdicts(membership: Membership, resources: readonly Resource[]): void {
    const given = this.#planFacts()
    const { verdicts, memory: peers } = given.kept
    const changed = resources.flatMap((resource) => {
      const { name } = resource
      const next = nextSavedVerdict(verdicts.get(name), {
        resource,
        memory: peers.get(name),
        membership,
        self: this.#self,
        verdict: verdictOf(given, membership, resource),
        isTakenOver: this.#plans.isDone(name),
        reportOf: (peer) => reportOn(given, membership, name, peer),
      })
      return next === undefined || next === verdicts.get(name) ? [] : [[name, next] as const]
    })
    // The verdict of a deleted volume ends with the memory of its peers.
    const left = [...verdicts].filter(([name]) => peers.has(name))
    if (changed.length > 0 || left.length < verdicts.size) void this.#knowledge.memory.change({ verdicts: new Map([...left, ...changed]) })
  }

  /** This node's report. Undefined while the DRBD state is unknown. It is built only when an input has changed. */
  #own(): readonly StorageEntry[] | undefined {
    const snapshot = this.#knowledge.snapshot()
    const { resources, shown, usermodeHelper } = knownOf(snapshot) ?? {}
    const inputs = [
      snapshot.kind,
      resources,
      shown,
      usermodeHelper,
      this.#knowledge.membership(),
      this.kept(),
      isKilling(this.#options.state()),
      this.#plans.version,
      this.#reviews,
    ]
    if (!this.#report || !areIdentical(this.#report.inputs, inputs)) this.#report = { inputs, entries: this.#nextEntries(snapshot) }
    return this.#report.entries
  }

  /** While commands are queued, it keeps the entries of resources that have neither changed nor been reviewed. */
  #nextEntries(snapshot: DrbdSnapshot): readonly StorageEntry[] | undefined {
    const [before, awaited, kept] = [this.#report?.entries, this.#knowledge.awaited(), this.kept()]
    const mayKeep = snapshot.kind === 'known' && awaited.length === 0 && this.#plans.hasBacklog()
    if (!mayKeep || !before) this.#toReport.invalidate()
    if (!mayKeep) return this.#entries(snapshot, awaited)
    const { resources, shown } = snapshot
    const { acked, taken, ...byResource } = kept
    const maps = Object.values(byResource)
    const changed = this.#toReport.take(resources, [acked, taken, ...this.#sharedInputs()], (resource) => [
      resource,
      named(shown, resource.name),
      this.#plans.isDone(resource.name),
      ...maps.map((map) => map.get(resource.name)),
    ])
    const entries = this.#entries(partOf(snapshot, [...changed]), [])
    return entries && resources.flatMap(({ name }) => entriesFor(changed.has(name) ? entries : before, name))
  }

  #entries(snapshot: DrbdSnapshot, awaited: readonly string[]): readonly StorageEntry[] | undefined {
    const [given, membership] = [this.#planFacts(), this.#knowledge.membership()]
    const isCurrent = (resource: Resource): boolean => membership !== undefined && verdictOf(given, membership, resource).kind === 'current'
    const isDone = (resource: string): boolean => this.#plans.isDone(resource)
    return ownEntries({ snapshot, membership, kept: given.kept, awaited, isDone, isCurrent })
  }

  #factsWith(membership: Membership, own: StorageFacts['own'], notes: StorageFacts['notes']): StorageFacts {
    const { state, nowMs } = this.#options
    const isStopped = (node: NodeId): boolean => nodeProof(state(), node, nowMs()).isProved
    return {
      membership,
      self: this.#self,
      own,
      reports: this.#knowledge.reports,
      notes,
      isStopped,
      nowMs: nowMs(),
      maxAgeMs: REPORT_AGE_MS,
    }
  }

  /** Enough for a question about one local resource. A plan must not rebuild the whole report after each command. */
  #factsOn(resource: string): StorageFacts | undefined {
    const [snapshot, membership] = [this.#known(), this.#knowledge.membership()]
    if (!snapshot || !membership) return this.facts()
    return this.#factsWith(membership, this.#entries(partOf(snapshot, [resource]), []), this.#knowledge.notes)
  }

  #planFacts(): PlanFacts {
    const { hasPod, nowMs } = this.#options
    const { connects, releases } = this.#plans
    const ask =
      <T>(question: (facts: StorageFacts, resource: string) => T, otherwise: T) =>
      (resource: string): T => {
        const facts = this.#factsOn(resource)
        return facts ? question(facts, resource) : otherwise
      }
    return Object.assign(this.#knowledge.planFacts(), {
      currentReplicas: ask(currentReplicas, NOBODY),
      goodReplicas: ask(goodReplicas, NOBODY),
      isProvedByStorage: ask((facts, resource) => storageProof(facts, [resource]).isProved, false),
      isInUse: (resource: Resource) => releases.isInUse(resource, hasPod(resource.name), nowMs()),
      tried: (resource: string) => connects.tried(resource, nowMs()),
      ordered: (resource: string) => connects.ordered(resource),
      hasFailed: (resource: string) => this.#plans.hasFailed(resource),
    })
  }
}
