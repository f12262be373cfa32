/** Applies the pure rules to one volume: gathers their inputs, and records their results in the volume. Adapter shell. */
import { formatOf } from '../../../consensus/protocol/formats.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { memberOf, type Membership } from '../../../consensus/protocol/membership.ts'
import { nodeProof } from '../../../consensus/protocol/proof.ts'
import type { YesOrNo } from '../../../consensus/protocol/reasons.ts'
import { entriesFor, type StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { Env } from '../../env.ts'
import type { KnownDrbd } from '../adapter/drbdsetup.ts'
import { hasNewHandshake } from '../adapter/version.ts'
import { type FreezeJudgement, isFreezing, judgeFreezeMode, mayMigrate } from '../volume/freeze-mode.ts'
import { frozenWriter } from '../volume/frozen-writers.ts'
import { nextHeldWrite } from '../volume/hanging-writes.ts'
import { isSameMemory, remember, wasConnected } from '../volume/memory.ts'
import { type Connection, isAllConnected, isDiskless, isSameData, resyncTargets } from '../model.ts'
import { keepStatements, steadyAfter } from '../volume/freeze-statements.ts'
import { nextMigrationTarget, nextSavedMigration, restoredTarget, type OtherPrimary } from '../volume/migration-target.ts'
import { nextKill } from '../volume/pending-writes.ts'
import { nextRefusals } from '../volume/refusals.ts'
import { FORMAT_WITH_DISK_FLAGS, ownEntries } from '../volume/report.ts'
import { NO_STATEMENTS, peerStatements } from '../site/reports.ts'
import { REPORT_AGE_MS, SUSPICION_SETTLE_MS } from '../times.ts'
import {
  acceptedBeside,
  approve,
  approvedBy,
  detachedPeers,
  isSettled,
  isStillCurrent,
  nextSavedVerdict,
  presentFence,
} from '../volume/saved-verdicts.ts'
import { afterApproval, afterLostWrites, afterReading, isInDispute, mayTrustReplica } from '../volume/saved-volume.ts'
import { currentReplicas, goodReplicas, type StorageFacts, storageProof } from '../site/storage-proof.ts'
import { nextAdmissions } from '../plan/admissions.ts'
import { unreadyReplicas } from '../plan/hold.ts'
import { nextNewGeneration } from '../plan/new-generation.ts'
import { fencedPeers, type PlanFacts, reportOn, verdictOf } from '../plan/views.ts'
import { readAtMsOf } from '../adapter/snapshot.ts'
import { hasTurnForKeptMarks, takeTurnToCopy, takeTurnToReconnect } from './copy-turns.ts'
import { type DrbdHost, hasFirewall } from './host.ts'
import type { PeerReports } from './peer-reports.ts'
import type { PodVolumes } from './pod-volumes.ts'
import { reviewRepair } from './repair-review.ts'
import type { UpVolume, Volume } from './volume.ts'
import type { Volumes } from './volumes.ts'

export interface VolumeReviewOptions extends Pick<Env, 'nowMs' | 'state'> {
  readonly staleReads: PlanFacts['staleReads']
  /** The switch `drbd.repair`. */
  readonly isRepairOn: boolean
  readonly volumes: Volumes
  readonly peers: PeerReports
  readonly host: Pick<DrbdHost, 'facts'>
  /** A recent reading, if there is one. */
  readonly known: () => KnownDrbd | undefined
  /** Whether a pod on this node has a volume of this DRBD resource. */
  readonly hasPod: (resource: string) => boolean
  readonly priorities?: Pick<PodVolumes, 'priorityOf'>
}

export type ApprovalReply = YesOrNo<'isAccepted', { readonly nodes: readonly NodeId[]; readonly text: string }>

const NOBODY: ReadonlySet<string> = new Set()

export class VolumeReview {
  /** When the present membership was learned. */
  learnedAtMs: number
  /** Earlier readings may show this node during its fence. */
  #fencedUntilMs = -Infinity
  readonly #options: VolumeReviewOptions
  readonly #self: NodeId

  constructor(options: VolumeReviewOptions) {
    this.#options = options
    this.#self = options.state().self.node
    this.learnedAtMs = options.nowMs()
  }

  /** Records whether a Primary waits for a replica, and whether its pods must be paused or killed. It needs the memory from before the reading. */
  writer(volume: UpVolume, readAtMs: number): void {
    const { resource, shown, saved } = volume
    const { volumes, peers, state } = this.#options
    const [nowMs, now] = [this.#options.nowMs(), this.#membership()]
    const reportOf = (peer: string) => now && peers.on(volume.name, peer as NodeId, now, nowMs)
    volume.kill = nextKill(volume.kill, { resource, mirrors: saved.mirrors, reportOf, nowMs })
    const reading = {
      resource,
      memory: saved.memory,
      isSuspect: saved.suspicion !== undefined,
      primaries: () => this.#otherPrimaries(volume.name),
      isAwaited: (node: string) => !peers.last.has(node as NodeId) && !state().epoch.fences.has(node as NodeId),
      readAtMs,
      nowMs,
    }
    const target = volume.migrationTarget ?? restoredTarget(saved.migration, nowMs)
    volume.migrationTarget = state().brakes.isDryRun ? undefined : nextMigrationTarget(target, reading)
    const migration = nextSavedMigration(saved.migration, volume.migrationTarget, nowMs)
    if (migration !== saved.migration) volumes.change(volume, { migration })
    if (!saved.frozen && (resource.role !== 'Primary' || isAllConnected(resource))) return
    const mayContinueWithout = (peer: string): boolean => this.#mayContinueWithout(volume, peer)
    const { usermodeHelper } = volumes
    const frozen = frozenWriter(saved.frozen, { resource, shown, usermodeHelper, memory: saved.memory, mayContinueWithout })
    if (!isSameData(frozen, saved.frozen)) volumes.setFrozen(volume, frozen)
  }

  /** Records what the reading shows of each connection. */
  remember(volume: UpVolume, snapshot: KnownDrbd, isCommandUnderWay: boolean): void {
    const { volumes, peers } = this.#options
    const [state, nowMs, now] = [this.#options.state(), this.#options.nowMs(), this.#membership()]
    const { name, resource, shown, saved } = volume
    const { unlocked, verdict, memory: before = new Map() } = saved
    const readAtMs = readAtMsOf(snapshot, name)
    volume.steadySinceMs = steadyAfter(volume.steadySinceMs, resource, shown, unlocked, readAtMs)
    volume.heldWrite = nextHeldWrite(volume.heldWrite, resource, readAtMs)
    volume.promotedTargets = volume.promotedTargets.filter((peer) => resyncTargets(resource).includes(peer))
    const { own } = state.epoch
    this.#fencedUntilMs = own?.standing === 'fenced' ? Infinity : Math.min(this.#fencedUntilMs, nowMs)
    const memory = remember(before, {
      resource,
      shown,
      readAtMs,
      epoch: own && readAtMs < this.#fencedUntilMs ? own.lastFence - 1 : now?.epoch,
      unlocked,
      mayTrust: mayTrustReplica(state, volume.hasCaughtUp),
      ...(now ? peerStatements(peers.last, now, this.#self, name, nowMs) : NO_STATEMENTS),
      isCurrent: now && isStillCurrent(verdict, now, this.#self),
      isNeverFenced: own?.lastFence === 0,
    })
    const isUnfenced = (peer: string): boolean => !state.epoch.fences.has(peer as NodeId)
    // A peer may connect just before it is disconnected, and must then keep its mark.
    volumes.change(
      volume,
      afterReading(saved, memory, (peer) => isUnfenced(peer) && !isCommandUnderWay),
    )
    volumes.change(volume, { memory }, !isSameMemory(before, memory))
    const reportOf = (peer: string) => now && peers.on(name, peer as NodeId, now, nowMs)
    const mayWrite = (peer: string): boolean =>
      isUnfenced(peer) && (reportOf(peer)?.ends.some(({ isFrozen, isPeerUpToDate }) => !isFrozen || isPeerUpToDate) ?? true)
    volumes.change(volume, afterLostWrites(volume.saved, resource, mayWrite))
    const isVoter = (node: string): boolean => now !== undefined && memberOf(now, node as NodeId)?.standing === 'voting'
    const isWanted = (one: Connection): boolean =>
      [this.#self, one.peer].every(isVoter) && isFreezing(shown, one) && !volume.keepsClosed(one.peer)
    volume.refusals = nextRefusals(volume.refusals, resource, isWanted, nowMs)
    reviewRepair(volume, volumes, {
      self: this.#self,
      reportOf,
      isFenced: (peer) => !isUnfenced(peer),
      wasLost: (peer) => before.get(peer)?.lostAtMs !== undefined,
      wasWriter: (peer) =>
        wasConnected(before, peer) && before.get(peer)?.isClient === true && before.get(peer)?.primaryInEpoch !== undefined,
      isApprovedOver: (peer) =>
        now !== undefined && saved.approval?.fences.has(peer) === true && approvedBy(saved.approval, now) !== undefined,
      isTakenOver: (peer) => now !== undefined && isSettled(verdict, now, peer),
      incarnationOf: (peer) => now && memberOf(now, peer as NodeId)?.incarnation,
      mayReconnect: (peer) => [this.#self, peer].every(isVoter) && this.mayRepair() && !state.brakes.isDryRun && !mayMigrate(shown),
      hasOldFormat: this.hasOldFormat(),
      hasResyncLimit: snapshot.hasResyncLimit === true,
      keepsMarks: hasNewHandshake(snapshot.version) && !this.hasOldFormat(),
      ownPriority: () => this.#options.priorities?.priorityOf(name) ?? 0,
      nowMs,
    })
    const lost = { resource, self: this.#self, memory: before, fenced: state.epoch.fences, suspects: volume.suspects }
    const endsOf = (peer: string) => reportOf(peer)?.ends
    volume.newGeneration = nextNewGeneration(volume.newGeneration, { ...lost, reportOf: endsOf }, volume.saved, nowMs)
    if (now) this.#admit(volume, now)
    // Older formats cannot say that a disk is not ready.
    if (now === undefined || this.hasOldFormat()) return
    const lastReportAtMs = (peer: string): number =>
      peers.last.get(peer as NodeId)?.receivedAtMs ?? (memberOf(now, peer as NodeId) ? Infinity : -Infinity)
    volume.unready = unreadyReplicas(resource, volume.saved, reportOf, lastReportAtMs, volumes.firstReadAtMs, nowMs)
  }

  verdict(volume: UpVolume, membership: Membership): void {
    const { name, resource, saved, isDone } = volume
    const facts = this.planFacts(volume)
    const verdict = nextSavedVerdict(saved.verdict, {
      resource,
      memory: saved.memory,
      membership,
      self: this.#self,
      verdict: verdictOf(facts, membership, resource),
      isTakenOver: isDone,
      reportOf: (peer) => reportOn(facts, membership, name, peer),
    })
    if (verdict !== undefined && verdict !== saved.verdict) this.#options.volumes.change(volume, { verdict })
  }

  /** Records the freeze statements from before a new membership. */
  statements(volume: Volume, now: Membership, before: Membership | undefined): void {
    const { last, all } = this.#options.peers
    const stated = keepStatements(volume.saved, now, before, {
      resource: volume.name,
      self: this.#self,
      lastReport: ({ node, incarnation }) => (last.get(node)?.incarnation === incarnation ? last.get(node) : undefined),
      // A later report from an epoch that is over grants nothing, but may have withdrawn the statement.
      steadySinceMs: (peer) => (all.complete.get(peer) === last.get(peer) ? volume.steadySinceMs.get(peer) : undefined),
    })
    this.#options.volumes.change(volume, { stated })
  }

  /** A saved statement counts only for a lost connection, which the first reading shows. A report may be from after the fence. */
  savedStatements(volume: Volume, before: Membership): void {
    const now = this.#membership()
    const { last, all } = this.#options.peers
    const silent = before.members.filter(({ node }) => !last.has(node) && !all.complete.has(node))
    if (now) this.statements(volume, now, { ...before, members: silent })
  }

  /** An operator accepts the local replica as it is, for the present fences. */
  approve(volume: Volume | undefined, by: string): ApprovalReply {
    const { volumes, peers, nowMs } = this.#options
    const now = this.#membership()
    if (now === undefined) return { isAccepted: false, reason: 'no membership yet: run roomfence init' }
    if (by === '') return { isAccepted: false, reason: 'give your name with --by NAME' }
    if (!volume?.resource)
      return { isAccepted: false, reason: 'this node has no such DRBD resource: see storage.volumes in roomfence status' }
    const { name, resource } = volume
    const reportOf = (peer: string) => entriesFor(peers.of(peer as NodeId, now, nowMs()), name)
    const detached = detachedPeers({ resource, membership: now, reportOf })
    const isDisputed = isInDispute(volume.saved, resource, reportOf)
    const answer = approve(resource, volume.saved.memory, now, by, detached.size > 0 || isDisputed)
    if (!answer.isApproved) return { isAccepted: false, reason: answer.reason }
    volumes.change(volume, afterApproval(volume.saved, resource, answer.approval, isDisputed, nowMs()))
    if (detached.size > 0) volumes.change(volume, { verdict: acceptedBeside(volume.saved.verdict, detached, now) })
    const fenced = [...answer.approval.fences.keys()]
    const lost = fenced.join(', ')
    const missing =
      lost === ''
        ? detached.size > 0
          ? 'only the failed disk has'
          : 'only the other replicas have'
        : `${lost} wrote since they were last connected`
    const agoMs = nowMs() - Math.min(...fenced.map((peer) => volume.saved.memory?.get(peer)?.lostAtMs ?? -Infinity))
    const when = Number.isFinite(agoMs) ? `${Math.round(agoMs / 1_000)} s ago` : 'before this agent started'
    const text = `${name} is used as it is on ${this.#self}, as approved by ${by}: what ${missing} is discarded${lost === '' ? '' : `. They were last connected ${when}`}`
    return { isAccepted: true, nodes: [], text }
  }

  freezeMode(volume: UpVolume): FreezeJudgement {
    if (volume.judgement) return volume.judgement
    const membership = this.#membership()
    const member = (peer: string) => membership && memberOf(membership, peer as NodeId)
    return (volume.judgement = judgeFreezeMode({
      resource: volume.resource,
      shown: volume.shown,
      ownRoom: this.#options.state().self.room,
      peerRoom: (peer) => member(peer)?.room,
      isFenced: (peer) => member(peer)?.standing === 'fenced',
      usermodeHelper: this.#options.volumes.usermodeHelper,
    }))
  }

  hasOldFormat(): boolean {
    const membership = this.#membership()
    return membership !== undefined && formatOf(membership) < FORMAT_WITH_DISK_FLAGS
  }

  isCurrent(volume: UpVolume, membership: Membership): boolean {
    return (volume.isCurrent ??= verdictOf(this.planFacts(volume), membership, volume.resource).kind === 'current')
  }

  /** The volume's part of this node's report. */
  entries(volume: UpVolume, snapshot: KnownDrbd, membership: Membership): readonly StorageEntry[] {
    return ownEntries(volume, this.isCurrent(volume, membership), snapshot, membership)
  }

  storageFacts(membership: Membership, own: StorageFacts['own'], notes: StorageFacts['notes']): StorageFacts {
    const { state, peers, nowMs } = this.#options
    const isStopped = (node: NodeId): boolean => nodeProof(state(), node, nowMs()).isProved
    return { membership, self: this.#self, own, reports: peers.all, notes, isStopped, nowMs: nowMs(), maxAgeMs: REPORT_AGE_MS }
  }

  planFacts(volume: UpVolume): PlanFacts {
    const { state, staleReads, volumes, peers, known, hasPod, host, nowMs } = this.#options
    // A plan must not rebuild the whole report after each command.
    const ask = <T>(question: (facts: StorageFacts, resource: string) => T, otherwise: T): T => {
      const [snapshot, membership] = [known(), this.#membership()]
      if (!membership) return otherwise
      return question(this.storageFacts(membership, snapshot && this.entries(volume, snapshot, membership), peers.notes), volume.name)
    }
    // Until a new state directory has joined, no peer tells it of a suspicion that the former one kept.
    const hasJoined = state().epoch.own?.incarnation === state().self.incarnation
    const reportOf = (peer: string) => peers.all.complete.get(peer as NodeId)?.entries ?? []
    const mayCopyInFull = (peer: string): boolean => takeTurnToCopy(volume, volumes.up, reportOf(peer), nowMs())
    const mayCopyKeptMarks = (peer: string): boolean => hasTurnForKeptMarks(volume, volumes.up, reportOf(peer), nowMs())
    const wasJustSuspect = nowMs() - volume.suspectAtMs < SUSPICION_SETTLE_MS
    return {
      state: state(),
      saved: volume.saved,
      shown: volume.shown,
      unready: volume.unready,
      stalls: volume.stalls,
      refusals: volume.refusals,
      copies:
        hasJoined && this.mayRepair() ? { lastCopy: volume.lastCopy(nowMs()), mayCopyInFull, mayCopyKeptMarks, wasJustSuspect } : undefined,
      dueBitmapUuid: () => takeTurnToReconnect(volume, volumes.up, nowMs()),
      acked: volumes.acked,
      reports: peers.all,
      learnedAtMs: this.learnedAtMs,
      firstReports: peers.firstReports,
      firstReadAtMs: volumes.firstReadAtMs,
      staleReads,
      nowMs: nowMs(),
      currentReplicas: () => ask(currentReplicas, NOBODY),
      goodReplicas: () => ask(goodReplicas, NOBODY),
      isProvedByStorage: () => ask((facts, name) => storageProof(facts, [name]).isProved, false),
      isInUse: () => hasPod(volume.name) || volume.mayBeOpen(volume.resource, nowMs()),
      tried: volume.tried(nowMs()),
      ordered: volume.ordered,
      hasConnected: (peer) => volume.hasConnected(peer),
      promotedTargets: volume.promotedTargets,
      checkedPeers: volume.checkedPeers,
      newGeneration: volume.newGeneration,
      isKilled: volume.needsDemotion,
      hasFirewall: hasFirewall(host.facts()),
      version: volumes.drbdVersion,
      failed: volume.failure?.kind,
    }
  }

  mayRepair(): boolean {
    return this.#options.isRepairOn && this.#membership()?.fencingPausedBy === null
  }

  #admit(volume: UpVolume, membership: Membership): void {
    const { resource, saved } = volume
    const fenceOf = (peer: string) => presentFence(membership, peer)
    // A fenced node does not check whether a replica may be read.
    const isUnchecked = isDiskless(resource) && fenceOf(this.#self) !== undefined
    const isAdmissible = (peer: string): boolean =>
      !isUnchecked && fencedPeers(this.planFacts(volume), membership, resource).isAdmissible(peer)
    const admissions = nextAdmissions(saved.admissions, resource, fenceOf, isAdmissible, this.#options.nowMs())
    const keyOf = (all: typeof admissions): string => [...(all ?? [])].map(([peer, { fence }]) => `${peer} ${fence}`).join()
    if (admissions !== saved.admissions) this.#options.volumes.change(volume, { admissions }, keyOf(admissions) !== keyOf(saved.admissions))
    // A maintenance admits a replica without a disconnect. The agent must still reopen that connection if DRBD closes it.
    const untouched = isDiskless(resource) ? [...(admissions?.keys() ?? [])].filter((peer) => !saved.touched.has(peer)) : []
    if (untouched.length > 0) this.#options.volumes.change(volume, { touched: new Set([...saved.touched, ...untouched]) })
    volume.noteAdmissions()
  }

  #membership(): Membership | undefined {
    return this.#options.state().durable.membership
  }

  #otherPrimaries(resource: string): ReadonlyMap<string, OtherPrimary> {
    const { peers, state } = this.#options
    const now = this.#membership()
    const primaries = new Map<string, OtherPrimary>()
    for (const [node, { entries, epoch, receivedAtMs }] of peers.last) {
      const ends = entriesFor(entries, resource)
      const { lastFence = 0 } = (now && memberOf(now, node)) ?? {}
      if (ends[0]?.isPrimary === true && !state().epoch.fences.has(node) && epoch >= lastFence)
        primaries.set(node, {
          receivedAtMs,
          isFrozen: ends.some(({ isFrozen }) => isFrozen),
          hasFrozenRequests: ends[0].repair?.hasFrozenRequests === true,
        })
    }
    return primaries
  }

  #mayContinueWithout({ step, isDone }: Volume, peer: string): boolean {
    if (step?.kind === 'run' && step.command.kind === 'resume-io') return true
    const members = this.#membership()?.members ?? []
    const isLost = (node: string): boolean => !members.some((member) => member.node === node && member.standing !== 'fenced')
    return isDone && isLost(peer) && !isLost(this.#self)
  }
}
