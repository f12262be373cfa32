/** This node's DRBD resources under the protocol: evidence, reports to the others, and the survivor's or loser's next command. Adapter shell. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import { nodeProof } from '../../../consensus/protocol/proof.ts'
import { isKilling } from '../../../consensus/protocol/running.ts'
import type { StorageNotes } from '../../../consensus/wire/statements.ts'
import type { StorageEntry, StorageReport } from '../../../consensus/wire/storage-report.ts'
import type { Received } from '../../../consensus/wire/transport.ts'
import { type Alarm, alarmsOf } from '../alarms.ts'
import { awaitsApproval, type DrbdCommand } from '../commands.ts'
import type { Drbd, DrbdSnapshot, KnownDrbd } from '../drbdsetup.ts'
import type { Resource } from '../model.ts'
import { mayDiverge } from '../replicas/divergence.ts'
import { type CatchUp, catchUp, ReturningReplicas } from '../replicas/in-sync.ts'
import { nextStep } from '../replicas/next-step.ts'
import { connectedNodes, ownEntries } from '../replicas/own-replicas.ts'
import { leavingNodes, livingNodes, REPORT_AGE_MS } from '../replicas/reports.ts'
import { cutOf } from '../replicas/storage-cut.ts'
import { nextSavedVerdict } from '../replicas/saved-verdicts.ts'
import { currentReplicas, goodReplicas, type StorageFacts, storageProof } from '../replicas/storage-proof.ts'
import { frozenAfterReading } from '../replicas/stored-changes.ts'
import { type PlanFacts, reportOn, verdictOf } from '../replicas/views.ts'
import type { DrbdHost } from './host.ts'
import { createKnowledge, knownOf, type KnowledgeOptions } from './knowledge.ts'
import { leaveInOrder } from './leave.ts'
import { createPlans, type Plans } from './plans.ts'
import { createProtectionLog } from './protection.ts'
import { createRaisedAlarms } from './raised-alarms.ts'
import { createReporter } from './reporter.ts'
import { type StorageStatus, storageStatus } from './storage-status.ts'
import { type ApprovalReply, useReplica } from './approvals.ts'

export interface StorageOptions extends KnowledgeOptions {
  readonly host: DrbdHost
  /** Whether a pod on this node has a volume of this DRBD resource. */
  readonly hasPod: (resource: string) => boolean
  readonly send: (to: NodeId, message: StorageReport | StorageNotes) => void
  readonly onEvidence: (connected: readonly NodeId[], isInSync: boolean, mayDiverge: boolean) => void
  /** A report or a local replica changed, so a proof may hold now. */
  readonly onChange: () => void
  /** A command of drbdsetup failed. */
  readonly onFailure: (command: DrbdCommand['kind']) => void
  readonly onAlarm: (alarm: Alarm) => void
  /** `pausedVolumes` has changed. */
  readonly onPausedVolumes: () => void
  readonly isDryRun: boolean
  readonly sleep: (ms: number) => Promise<void>
}

export interface Storage {
  readonly drbd: Drbd
  readonly kept: () => KnowledgeOptions['kept']
  readonly steps: Plans['steps']
  readonly onReport: (received: Received, message: StorageReport | StorageNotes) => void
  /** Persists the earlier freeze statements, and reports in the new epoch at once. */
  readonly onLearned: (membership: Membership, before: Membership | undefined) => void
  /** Reports changes and advances the plans. Cheap, because it reads nothing. */
  readonly review: () => void
  /** Persists that no local replica counts as the newest. If that fails it rejects, and the kill is not reported. */
  readonly distrustReplicas: () => Promise<void>
  /** Volumes whose pods must be paused. See frozen-writers.ts. */
  readonly pausedVolumes: () => readonly { readonly resource: string; readonly minors: readonly number[] }[]
  readonly facts: () => StorageFacts | undefined
  /** A node's recent report in the present epoch, if any. That includes this node. */
  readonly reported: (node: NodeId) => readonly StorageEntry[] | undefined
  readonly status: () => StorageStatus
  readonly useReplica: (resource: string, by: string) => ApprovalReply
  /** The resources that wait for `use-replica`. */
  readonly awaitingApproval: () => readonly string[]
  /** See `leaveInOrder`. */
  readonly leave: (withinMs: number) => Promise<readonly string[]>
  readonly stop: () => Promise<void>
}

const PLAN_EVERY_MS = 300

const NOBODY: ReadonlySet<string> = new Set()

export function createStorage(options: StorageOptions): Storage {
  const { host, nowMs, state, onChange, sleep, log } = options
  const knowledge = createKnowledge(options)
  const { drbd, memory } = knowledge
  const { node: self, incarnation } = state().self
  const membership = (): Membership | undefined => state().durable.membership
  let reviews = 0
  let report: { readonly inputs: readonly unknown[]; readonly entries: readonly StorageEntry[] | undefined } | undefined
  /** This node's report. Undefined while the DRBD state is unknown. Each plan reads it, so it is built only when an input has changed. */
  const own = (): readonly StorageEntry[] | undefined => {
    const [snapshot, now, kept] = [knowledge.snapshot(), membership(), memory.current()]
    const inputs = [snapshot, now, kept, isKilling(state()), plans.version(), reviews]
    if (report?.inputs.every((input, index) => input === inputs[index]) !== true) {
      const given = planFacts()
      const isCurrent = (resource: Resource): boolean => now !== undefined && verdictOf(given, now, resource).kind === 'current'
      const entries = ownEntries({ snapshot, membership: now, self, kept, awaited: knowledge.awaited(), isDone: plans.isDone, isCurrent })
      report = { inputs, entries }
    }
    return report.entries
  }
  const facts = (): StorageFacts | undefined => {
    const now = membership()
    if (!now) return undefined
    const notes = new Map(knowledge.notes()).set(self, { incarnation, epoch: now.epoch, notes: plans.notes() })
    return {
      membership: now,
      self,
      own: own(),
      reports: knowledge.reports(),
      notes,
      isStopped: (node) => nodeProof(state(), node, nowMs()).isProved,
      nowMs: nowMs(),
      maxAgeMs: REPORT_AGE_MS,
    }
  }
  const replicasBy =
    (find: typeof goodReplicas) =>
    (resource: string): ReadonlySet<string> => {
      const now = facts()
      return now ? find(now, resource) : NOBODY
    }
  const isProvedByStorage = (resource: string): boolean => {
    const now = facts()
    return now !== undefined && storageProof(now, [resource]).isProved
  }
  const known = (): KnownDrbd | undefined => knownOf(knowledge.snapshot())
  const isInUse = (resource: Resource): boolean => plans.isInUse(resource, options.hasPod(resource.name), nowMs())
  const planFacts = (): PlanFacts => ({
    ...plans,
    ...knowledge.planFacts(),
    currentReplicas: replicasBy(currentReplicas),
    goodReplicas: replicasBy(goodReplicas),
    isProvedByStorage,
    isInUse,
  })
  const plans = createPlans({
    ...options,
    drbd,
    memory,
    known,
    epoch: () => membership()?.epoch,
    nextStep: (snapshot, resource) => nextStep(planFacts(), snapshot, resource),
  })
  const resources = (): readonly Resource[] => known()?.resources ?? []
  let plannedAtMs = -Infinity
  const reporter = createReporter({ self, nowMs, send: options.send, onChange })
  const logProtection = createProtectionLog(log)
  const alarms = createRaisedAlarms(log, options.onAlarm)

  const remembered = [...options.kept.memory.keys()]

  const pausedVolumes: Storage['pausedVolumes'] = () =>
    [...memory.current().frozen].flatMap(([resource, { isPaused }]) => {
      if (!isPaused) return []
      const volumes = knownOf(drbd.snapshot())?.resources.find(({ name }) => name === resource)?.volumes ?? []
      return [{ resource, minors: volumes.map(({ minor }) => minor) }]
    })
  const mayContinueWithout = (resource: string, peer: string): boolean => {
    const step = plans.steps().get(resource)
    if (step?.kind === 'run' && step.command.kind === 'resume-io') return true
    const members = membership()?.members ?? []
    const isLost = (node: string): boolean => !members.some((member) => member.node === node && member.standing !== 'fenced')
    return plans.isDone(resource) && isLost(peer) && !isLost(self)
  }
  let paused = ''
  const reviewWriters = (): void => {
    const snapshot = knownOf(drbd.snapshot())
    const frozen = snapshot && frozenAfterReading(memory.current(), snapshot, mayContinueWithout)
    if (frozen && frozen !== memory.current().frozen) memory.setFrozen(frozen)
    const names = pausedVolumes().map(({ resource }) => resource)
    if (paused === names.join()) return
    paused = names.join()
    options.onPausedVolumes()
    if (names.length === 0) log.info({}, 'no pod is paused for a thawed volume any more')
    else log.warn({ resources: names }, `pausing the pods of ${names.join(', ')}: a snapshot or another program lifts DRBD's freeze`)
  }

  const returning = new ReturningReplicas()
  let pending: CatchUp | undefined
  const reviewReturn = (snapshot: DrbdSnapshot): CatchUp | undefined => {
    const now = membership()
    const { epoch, process, timings } = state()
    const isReturning = epoch.own?.standing === 'observing' && !isKilling(state())
    if (!isReturning || snapshot.kind === 'unknown') returning.clear()
    if (snapshot.kind === 'unknown' || !now) return undefined
    const isBootOver = nowMs() - process.bootedAtMs >= timings.bootGraceMs
    const found = catchUp({ resources: resources(), membership: now, self, reported: knowledge.reported, isBootOver })
    if (isReturning) returning.review(resources(), found, timings.settleMs, nowMs())
    return found
  }

  const saveVerdicts = (now: Membership): void => {
    const given = planFacts()
    const { verdicts, memory: peers } = given.kept
    const changed = resources().flatMap((resource) => {
      const { name } = resource
      const next = nextSavedVerdict(verdicts.get(name), {
        resource,
        memory: peers.get(name),
        membership: now,
        self,
        verdict: verdictOf(given, now, resource),
        isTakenOver: plans.isDone(name),
        reportOf: (peer) => reportOn(given, now, name, peer),
      })
      return next === undefined || next === verdicts.get(name) ? [] : [[name, next] as const]
    })
    // The verdict of a deleted volume ends with the memory of its peers.
    const left = [...verdicts].filter(([name]) => peers.has(name))
    if (changed.length > 0 || left.length < verdicts.size) void memory.change({ verdicts: new Map([...left, ...changed]) })
  }

  const review = (): void => {
    reviews += 1
    reviewWriters()
    const snapshot = knowledge.snapshot()
    pending = reviewReturn(snapshot)
    const isCaughtUp = pending?.silent.length === 0 && pending.volumes.length === 0
    options.onEvidence(connectedNodes(snapshot), isCaughtUp, mayDiverge(knowledge, remembered, state()))
    knowledge.rememberReading((resource) => returning.isTrusted(resource))
    if (nowMs() - plannedAtMs >= PLAN_EVERY_MS) {
      plannedAtMs = nowMs()
      if (snapshot.kind === 'known') host.review(snapshot, planFacts())
      plans.runPlan()
    }
    const now = membership()
    if (now) logProtection(knowledge.judgements(), nowMs())
    const living = livingNodes(state(), nowMs())
    const holding = resources().flatMap((resource) =>
      alarmsOf(resource, living, memory.current().memory.get(resource.name), memory.current().frozen.get(resource.name)),
    )
    alarms.review(holding, nowMs())
    if (now) saveVerdicts(now)
    const entries = own()
    if (now && entries) reporter.report(now, entries, plans.notes())
  }
  function reviewAtOnce(): void {
    plannedAtMs = -Infinity
    review()
  }
  drbd.onChange(reviewAtOnce)

  return {
    drbd,
    kept: memory.current,
    steps: plans.steps,
    onReport: (received, message) => {
      const isNew = message.kind === 'storage-notes' ? knowledge.takeNotes(received, message) : knowledge.takeReport(received, message)
      if (isNew) onChange()
    },
    onLearned: (now, before) => {
      knowledge.takeMembership(now, before)
      reviewAtOnce()
    },
    review,
    distrustReplicas: memory.distrustAll,
    pausedVolumes,
    facts,
    reported: (node) => (node === self ? own() : knowledge.reported(node)),
    useReplica: (resource, by) =>
      useReplica({ self, membership, resources, memory, onDecision: reviewAtOnce, reported: knowledge.reported, nowMs }, resource, by),
    awaitingApproval: () => [...plans.steps()].flatMap(([resource, step]) => (awaitsApproval(step) ? [resource] : [])),
    status: () => ({
      ...host.facts(),
      ...(pending && { voteWaitsFor: pending }),
      cut: cutOf(facts()),
      ...storageStatus(drbd.snapshot(), knowledge.judgements(), plans.notes(), alarms.raised(), memory.current(), options.isDryRun),
    }),
    leave: async (withinMs) => {
      plans.end()
      const staying = (): ReadonlySet<string> => {
        const leaving = leavingNodes(state(), nowMs())
        return new Set([...livingNodes(state(), nowMs())].filter((node) => !leaving.has(node)))
      }
      return options.isDryRun ? [] : leaveInOrder({ drbd, beforeCommand: memory.beforeCommand, staying, nowMs, sleep, log }, withinMs)
    },
    stop: async () => {
      drbd.stop()
      await memory.stop()
    },
  }
}
