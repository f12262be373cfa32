/** All that this node knows of replicas: what DRBD shows here, what is remembered, and what the others report. Adapter shell. */
import { isBooting } from '../../../consensus/protocol/contact.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import type { NotesOfNode, StorageNotes } from '../../../consensus/wire/statements.ts'
import {
  type CompleteReport,
  entriesFor,
  NO_REPORTS,
  type StorageChanges,
  type StorageEntry,
  type StorageMessage,
  type StorageReport,
  type StorageReports,
  withChanges,
  withoutReport,
  withPage,
} from '../../../consensus/wire/storage-report.ts'
import type { Received } from '../../../consensus/wire/transport.ts'
import type { DurableStore } from '../../../lib/disk/durable-store.ts'
import type { Env } from '../../env.ts'
import type { Drbd, DrbdConfiguration, DrbdSnapshot } from '../drbdsetup.ts'
import type { FreezeJudgement } from '../freeze-mode.ts'
import { isSameData } from '../model.ts'
import { isCurrent, keepStatements, type StatementFacts, wasFenced } from '../replicas/freeze-statements.ts'
import { judgementOf } from '../replicas/judgement.ts'
import { awaitedResources, freshSnapshot, isRemovedFrom, replicasIn } from '../replicas/own-replicas.ts'
import { isNewReport, NO_STATEMENTS, peerStatements, reportedBy } from '../replicas/reports.ts'
import { afterAcks, isSettled, isStillCurrent } from '../replicas/saved-verdicts.ts'
import { NOTHING_STEADY, type Steady, steadyAfter } from '../replicas/steady-connections.ts'
import { afterReading, marksAfterReading, mayTrustReplica, type ReadingOf, withoutLostDisks } from '../replicas/stored-changes.ts'
import type { KeptReplicas } from '../replicas/stored-replicas.ts'
import type { PlanFacts } from '../replicas/views.ts'
import { knownOf, type SnapshotPart } from '../snapshot.ts'
import { Memory } from './memory.ts'

export interface KnowledgeOptions extends Pick<Env, 'nowMs' | 'sleep' | 'state' | 'log'> {
  readonly drbd: Drbd
  readonly configuration: Pick<DrbdConfiguration, 'readEveryMs'> & { readonly staleReads: 'wait' | 'allow' }
  readonly store: DurableStore<KeptReplicas>
  readonly kept: KeptReplicas
  readonly send: (to: NodeId, message: StorageMessage) => void
}

export class Knowledge {
  readonly memory: Memory
  readonly notes = new Map<NodeId, NotesOfNode>()
  reports: StorageReports = NO_REPORTS
  /** Counts the changes of the peers' reports. */
  reportChanges = 0
  readonly #options: KnowledgeOptions
  readonly #remembered: readonly string[]
  /** Resources that this process has read. */
  readonly #seen = new Set<string>()
  /** Resources that a peer has reported as removed. Their memory is kept, because a peer that is still being set up reports the same. */
  readonly #removed = new Set<string>()
  /** Kept across epochs, which do not change the state of a connection. */
  readonly #lastReports = new Map<NodeId, CompleteReport>()
  #learnedAtMs: number
  #firstReadAtMs = Infinity
  #steady: Steady = NOTHING_STEADY
  #judged: { readonly inputs: readonly unknown[]; readonly judgements: readonly FreezeJudgement[] } | undefined

  constructor(options: KnowledgeOptions) {
    this.#options = options
    this.memory = new Memory(options.kept, options.store, options.log)
    this.#remembered = replicasIn(options.kept.memory)
    this.#learnedAtMs = options.nowMs()
  }

  membership(): Membership | undefined {
    return this.#options.state().durable.membership
  }

  /** Unknown if it was read too long ago. */
  snapshot(): DrbdSnapshot {
    const { drbd, configuration, nowMs } = this.#options
    return freshSnapshot(drbd.snapshot(), configuration.readEveryMs, nowMs())
  }

  planFacts(): Pick<PlanFacts, 'state' | 'kept' | 'reports' | 'learnedAtMs' | 'firstReadAtMs' | 'staleReads' | 'nowMs'> {
    const { state, configuration, nowMs } = this.#options
    return {
      state: state(),
      kept: this.memory.current(),
      reports: this.reports,
      learnedAtMs: this.#learnedAtMs,
      firstReadAtMs: this.#firstReadAtMs,
      staleReads: configuration.staleReads,
      nowMs: nowMs(),
    }
  }

  /** @returns whether the report changed. */
  takeReport({ from, incarnation, life, atMs }: Received, report: StorageReport | StorageChanges): boolean {
    const before = this.reports
    const sender = { node: from, incarnation, life }
    const after = report.kind === 'storage-report' ? withPage(before, sender, report, atMs) : withChanges(before, sender, report, atMs)
    if (!after) this.#options.send(from, { kind: 'storage-request' })
    this.reports = after ?? withoutReport(before, from)
    const complete = this.reports.complete.get(from)
    if (complete && isCurrent(complete, this.membership())) this.#lastReports.set(from, complete)
    const isNew = isNewReport(before, this.reports, from)
    if (!isNew) return false
    this.reportChanges += 1
    const self = this.#options.state().self.node
    for (const name of this.awaited()) if (isRemovedFrom(self, entriesFor(this.reported(from), name))) this.#removed.add(name)
    return true
  }

  /** @returns whether the notes changed. */
  takeNotes({ from, incarnation }: Received, { epoch, notes }: StorageNotes): boolean {
    const isNew = !isSameData(this.notes.get(from)?.notes, notes)
    this.notes.set(from, { incarnation, epoch, notes })
    return isNew
  }

  /** Persists the freeze statements from before this membership. */
  takeMembership(now: Membership, before: Membership | undefined): void {
    const self = this.#options.state().self.node
    this.#learnedAtMs = this.#options.nowMs()
    if (wasFenced(self, now, before)) this.#lastReports.clear()
    const kept = this.memory.current()
    const facts: StatementFacts = {
      self,
      resources: this.#remembered,
      lastReport: ({ node, incarnation }) => {
        const report = this.#lastReports.get(node)
        return report?.incarnation === incarnation ? report : undefined
      },
      memoryOf: (resource, peer) => kept.memory.get(resource)?.get(peer),
      // A later report from an epoch that is over grants nothing, but may have withdrawn the statement.
      steadySinceMs: (resource, peer) =>
        this.reports.complete.get(peer) === this.#lastReports.get(peer) ? this.#steady.sinceMs.get(resource)?.get(peer) : undefined,
    }
    void this.memory.change({ stated: keepStatements(kept.stated, now, before, facts) })
  }

  /** @param hasCaughtUp see `ReturningReplicas` */
  rememberReading(snapshot: SnapshotPart, hasCaughtUp: (resource: string) => boolean): void {
    const { memory } = this
    const { state, nowMs } = this.#options
    this.#firstReadAtMs = Math.min(this.#firstReadAtMs, snapshot.readAtMs)
    const { unlocked, verdicts } = memory.current()
    this.#steady = steadyAfter(this.#steady, snapshot, unlocked)
    if (snapshot.isPart && snapshot.resources.length === 0) return
    const now = this.membership()
    const statementsOf = now ? peerStatements(this.#lastReports, now, state().self.node, nowMs()) : NO_STATEMENTS
    const readingOf: ReadingOf = ({ name }) => ({
      mayTrust: mayTrustReplica(state(), hasCaughtUp(name)),
      unlocked: unlocked.get(name),
      ...statementsOf(name),
      isCurrent: now && isStillCurrent(verdicts.get(name), now, state().self.node),
      isTakenOver: now && ((peer) => isSettled(verdicts.get(name), now, peer)),
      isBooting: isBooting(state(), nowMs()),
      isNeverFenced: state().epoch.own?.lastFence === 0,
    })
    const after = afterReading(memory.current().memory, snapshot, this.#seen, readingOf)
    const marks = marksAfterReading(memory.current(), after.memory, (peer) => !state().epoch.fences.has(peer as NodeId))
    if (marks) void memory.change(marks)
    memory.remember(after.memory, after.isWriteRequired)
    for (const { name } of snapshot.resources) this.#seen.add(name)
    const left = withoutLostDisks(memory.current(), snapshot.resources)
    if (left !== memory.current()) void memory.change(left)
    const { acked } = memory.current()
    const known = afterAcks(acked, state())
    if (known !== acked) void memory.change({ acked: known })
  }

  reported(node: NodeId): readonly StorageEntry[] | undefined {
    const now = this.membership()
    return now && reportedBy(this.reports, now, node, this.#options.nowMs())
  }

  /** Resources that may still come up after a boot. */
  awaited(): readonly string[] {
    const expected = this.#remembered.filter((name) => !this.#removed.has(name))
    return awaitedResources(expected, this.#seen, this.#options.state(), this.#options.nowMs())
  }

  /** Empty while the DRBD state is unknown. */
  judgements(): readonly FreezeJudgement[] {
    const snapshot = knownOf(this.#options.drbd.snapshot())
    if (!snapshot) return []
    const { room } = this.#options.state().self
    const inputs = [snapshot.resources, snapshot.shown, snapshot.usermodeHelper, this.membership(), room]
    if (!this.#judged || !areIdentical(this.#judged.inputs, inputs))
      this.#judged = { inputs, judgements: snapshot.resources.map((resource) => judgementOf(snapshot, resource, room, this.membership())) }
    return this.#judged.judgements
  }
}

export const areIdentical = (a: readonly unknown[], b: readonly unknown[]): boolean =>
  a.length === b.length && a.every((one, index) => one === b[index])
