/** This node's DRBD resources under the protocol: evidence, reports to the others, and the survivor's or loser's next command. Adapter shell. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import { nodeProof } from '../../../consensus/protocol/proof.ts'
import type { StorageNotes } from '../../../consensus/wire/statements.ts'
import type { StorageEntry, StorageReport } from '../../../consensus/wire/storage-report.ts'
import type { Received } from '../../../consensus/wire/transport.ts'
import { type Alarm, alarmsOf } from '../alarms.ts'
import { awaitsApproval, type DrbdCommand } from '../commands.ts'
import type { Drbd, KnownDrbd } from '../drbdsetup.ts'
import type { Resource } from '../model.ts'
import { mayDiverge } from '../replicas/divergence.ts'
import { isInSync } from '../replicas/in-sync.ts'
import { nextStep } from '../replicas/next-step.ts'
import { connectedNodes, ownEntries } from '../replicas/own-replicas.ts'
import { leavingNodes, livingNodes, REPORT_AGE_MS } from '../replicas/reports.ts'
import { cutOf } from '../replicas/storage-cut.ts'
import { goodReplicas, type StorageFacts, storageProof } from '../replicas/storage-proof.ts'
import { frozenAfterReading } from '../replicas/stored-changes.ts'
import type { PlanFacts } from '../replicas/views.ts'
import type { DrbdHost } from './host.ts'
import { createKnowledge, knownOf, type KnowledgeOptions } from './knowledge.ts'
import { leaveInOrder } from './leave.ts'
import { createPlans, type Plans } from './plans.ts'
import { createProtectionLog } from './protection.ts'
import { createRaisedAlarms } from './raised-alarms.ts'
import { createReporter } from './reporter.ts'
import { type StorageStatus, storageStatus } from './storage-status.ts'
import { type ApprovalReply, createTakeovers } from './takeovers.ts'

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
  /** This node's own report, or see `reportedBy`. */
  readonly reported: (node: NodeId) => readonly StorageEntry[] | undefined
  readonly status: () => StorageStatus
  /** See `Takeovers`. */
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
  /** This node's report. Undefined while the DRBD state is unknown. */
  const own = (): readonly StorageEntry[] | undefined =>
    ownEntries({
      snapshot: knowledge.snapshot(),
      membership: membership(),
      ownRoom: state().self.room,
      kept: memory.current(),
      awaited: knowledge.awaited(),
      isDone: plans.isDone,
    })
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
  const goodNow = (resource: string): ReadonlySet<string> => {
    const now = facts()
    return now ? goodReplicas(now, resource) : NOBODY
  }
  const isProvedByStorage = (resource: string): boolean => {
    const now = facts()
    return now !== undefined && storageProof(now, [resource]).isProved
  }
  const known = (): KnownDrbd | undefined => knownOf(knowledge.snapshot())
  const isInUse = (resource: Resource): boolean => plans.isInUse(resource, options.hasPod(resource.name), nowMs())
  const planFacts = (): PlanFacts => ({ ...plans, ...knowledge.planFacts(), goodReplicas: goodNow, isProvedByStorage, isInUse })
  const plans = createPlans({
    ...options,
    drbd,
    memory,
    known,
    epoch: () => membership()?.epoch,
    nextStep: (snapshot, resource) => nextStep(planFacts(), snapshot, resource),
  })
  const resources = (): readonly Resource[] => known()?.resources ?? []
  const takeovers = createTakeovers({ self, membership, resources, memory, isDone: plans.isDone, onDecision: reviewAtOnce, nowMs })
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

  const review = (): void => {
    reviewWriters()
    const snapshot = knowledge.snapshot()
    const isCaughtUp = isInSync({ snapshot, membership: membership(), self, reported: knowledge.reported })
    options.onEvidence(connectedNodes(snapshot), isCaughtUp, mayDiverge(knowledge, remembered, state()))
    knowledge.rememberReading()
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
    if (now) takeovers.remember(now)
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
    useReplica: takeovers.useReplica,
    awaitingApproval: () => [...plans.steps()].flatMap(([resource, step]) => (awaitsApproval(step) ? [resource] : [])),
    status: () => ({
      ...host.facts(),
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
