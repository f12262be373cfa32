/** All that this node knows of replicas: what DRBD shows here, what is remembered, and what the others report. Adapter shell. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { NotesByNode, NotesOfNode, StorageNotes } from '../../../consensus/wire/statements.ts'
import {
  type CompleteReport,
  NO_REPORTS,
  type StorageEntry,
  type StorageReport,
  type StorageReports,
  withPage,
} from '../../../consensus/wire/storage-report.ts'
import type { Received } from '../../../consensus/wire/transport.ts'
import type { DurableStore } from '../../../lib/disk/durable-store.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Drbd, DrbdConfiguration, DrbdSnapshot, KnownDrbd } from '../drbdsetup.ts'
import type { FreezeJudgement } from '../freeze-mode.ts'
import { isCurrent, keepStatements, type StatementFacts, wasFenced } from '../replicas/freeze-statements.ts'
import { judgementOf } from '../replicas/judgement.ts'
import { awaitedResources, freshSnapshot, replicasIn } from '../replicas/own-replicas.ts'
import { isNewReport, NO_STATEMENTS, peerStatements, reportedBy } from '../replicas/reports.ts'
import { afterAcks, isStillCurrent } from '../replicas/saved-verdicts.ts'
import { NOTHING_STEADY, type Steady, steadyAfter } from '../replicas/steady-connections.ts'
import { afterReading, marksAfterReading, mayTrustReplica, type ReadingOf, withoutLostDisks } from '../replicas/stored-changes.ts'
import type { KeptReplicas } from '../replicas/stored-replicas.ts'
import type { PlanFacts } from '../replicas/views.ts'
import { createMemory, type Memory } from './memory.ts'

export interface KnowledgeOptions {
  readonly drbd: Drbd
  readonly configuration: Pick<DrbdConfiguration, 'readEveryMs'> & { readonly staleReads: 'wait' | 'allow' }
  readonly nowMs: () => number
  readonly state: () => State
  readonly store: DurableStore<KeptReplicas>
  readonly kept: KeptReplicas
  readonly log: Log
}

export interface Knowledge {
  readonly drbd: Drbd
  readonly memory: Memory
  /** Unknown where it was read too long ago. */
  readonly snapshot: () => DrbdSnapshot
  readonly reports: () => StorageReports
  readonly notes: () => NotesByNode
  readonly planFacts: () => Omit<PlanFacts, 'currentReplicas' | 'goodReplicas' | 'isProvedByStorage' | 'isInUse' | 'tried' | 'ordered'>
  /** Returns whether the report changed. */
  readonly takeReport: (received: Received, report: StorageReport) => boolean
  /** Returns whether the notes changed. */
  readonly takeNotes: (received: Received, notes: StorageNotes) => boolean
  /** Persists the freeze statements from before this membership. */
  readonly takeMembership: (membership: Membership, before: Membership | undefined) => void
  /** @param hasCaughtUp see `ReturningReplicas` */
  readonly rememberReading: (hasCaughtUp: (resource: string) => boolean) => void
  readonly reported: (node: NodeId) => readonly StorageEntry[] | undefined
  /** Resources that may still come up after a boot. */
  readonly awaited: () => readonly string[]
  /** Empty while the DRBD state is unknown. */
  readonly judgements: () => readonly FreezeJudgement[]
}

export const knownOf = (snapshot: DrbdSnapshot): KnownDrbd | undefined => (snapshot.kind === 'known' ? snapshot : undefined)

interface StatementSources {
  readonly reports: StorageReports
  /** Kept across epochs, which do not change the state of a connection. */
  readonly lastReports: ReadonlyMap<NodeId, CompleteReport>
  readonly steady: Steady
  readonly kept: KeptReplicas
}

const statementLookups = ({ reports, lastReports, steady, kept }: StatementSources): Omit<StatementFacts, 'self'> => ({
  lastReport: ({ node, incarnation }) => {
    const report = lastReports.get(node)
    return report?.incarnation === incarnation ? report : undefined
  },
  memoryOf: (resource, peer) => kept.memory.get(resource)?.get(peer),
  // A later report from an epoch that is over grants nothing, but may have withdrawn the statement.
  steadySinceMs: (resource, peer) =>
    reports.complete.get(peer) === lastReports.get(peer) ? steady.sinceMs.get(resource)?.get(peer) : undefined,
})

export function createKnowledge({ drbd, configuration, nowMs, state, store, kept, log }: KnowledgeOptions): Knowledge {
  const { readEveryMs, staleReads } = configuration
  const memory = createMemory(kept, store, log)
  let reports: StorageReports = NO_REPORTS
  const notes = new Map<NodeId, NotesOfNode>()
  const remembered = replicasIn(kept.memory)
  const seen = new Set<string>()
  const lastReports = new Map<NodeId, CompleteReport>()
  let learnedAtMs = nowMs()
  let firstReadAtMs = Infinity
  let steady = NOTHING_STEADY
  const membership = (): Membership | undefined => state().durable.membership
  return {
    drbd,
    memory,
    snapshot: () => freshSnapshot(drbd.snapshot(), readEveryMs, nowMs()),
    reports: () => reports,
    notes: () => notes,
    planFacts: () => ({ state: state(), kept: memory.current(), reports, learnedAtMs, firstReadAtMs, staleReads, nowMs: nowMs() }),
    takeReport: ({ from, incarnation, life, atMs }, report) => {
      const before = reports
      reports = withPage(reports, { node: from, incarnation, life }, report, atMs)
      const complete = reports.complete.get(from)
      if (complete && isCurrent(complete, membership())) lastReports.set(from, complete)
      return isNewReport(before, reports, from)
    },
    takeNotes: ({ from, incarnation }, { epoch, notes: ofNode }) => {
      const isNew = JSON.stringify(notes.get(from)?.notes) !== JSON.stringify(ofNode)
      notes.set(from, { incarnation, epoch, notes: ofNode })
      return isNew
    },
    takeMembership: (now, before) => {
      learnedAtMs = nowMs()
      if (wasFenced(state().self.node, now, before)) lastReports.clear()
      const known = statementLookups({ reports, lastReports, steady, kept: memory.current() })
      const facts = { ...known, self: state().self.node, resources: remembered }
      void memory.change({ stated: keepStatements(memory.current().stated, now, before, facts) })
    },
    rememberReading: (hasCaughtUp) => {
      const snapshot = knownOf(drbd.snapshot())
      if (!snapshot) return
      firstReadAtMs = Math.min(firstReadAtMs, snapshot.readAtMs)
      const { unlocked, verdicts } = memory.current()
      steady = steadyAfter(steady, snapshot, unlocked)
      const now = membership()
      const statementsOf = now ? peerStatements(lastReports, now, state().self.node, nowMs()) : NO_STATEMENTS
      const readingOf: ReadingOf = ({ name }) => ({
        mayTrust: mayTrustReplica(state(), hasCaughtUp(name)),
        unlocked: unlocked.get(name),
        ...statementsOf(name),
        isCurrent: now && isStillCurrent(verdicts.get(name), now, state().self.node),
        isNeverFenced: state().epoch.own?.lastFence === 0,
      })
      const after = afterReading(memory.current().memory, snapshot, seen, readingOf)
      const marks = marksAfterReading(memory.current(), after.memory, (peer) => !state().epoch.fences.has(peer as NodeId))
      if (marks) void memory.change(marks)
      memory.remember(after.memory, after.isWriteRequired)
      for (const { name } of snapshot.resources) seen.add(name)
      const left = withoutLostDisks(memory.current(), snapshot.resources)
      if (left !== memory.current()) void memory.change(left)
      const { acked } = memory.current()
      const known = afterAcks(acked, state())
      if (known !== acked) void memory.change({ acked: known })
    },
    reported: (node) => {
      const now = membership()
      return now ? reportedBy(reports, now, node, nowMs()) : undefined
    },
    awaited: () => awaitedResources(remembered, seen, state(), nowMs()),
    judgements: () => {
      const snapshot = knownOf(drbd.snapshot())
      return snapshot?.resources.map((resource) => judgementOf(snapshot, resource, state().self.room, membership())) ?? []
    },
  }
}
