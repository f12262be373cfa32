/** The coordinator's work for each fence: the failover, and the un-fence on request. Adapter shell. */
import { coordinator } from '../../../consensus/protocol/contact.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { fencedNodes, type Membership, memberOf } from '../../../consensus/protocol/membership.ts'
import { nodeProof } from '../../../consensus/protocol/proof.ts'
import { hasPermit, isReliable } from '../../../consensus/protocol/running.ts'
import type { Input, State } from '../../../consensus/protocol/state.ts'
import type { Confirmations } from '../../../consensus/wire/statements.ts'
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { Configuration } from '../../../domain/config/schema.ts'
import type { StorageFacts } from '../../../domain/drbd/replicas/storage-proof.ts'
import type { FenceEvidence, OperatorNeed, RecordedReturn } from '../../../domain/failover/fence/fence.ts'
import { fenceId } from '../../../domain/failover/fence/names.ts'
import { createRejoining } from '../../../domain/unfence/rejoining.ts'
import { createUnfencing } from '../../../domain/unfence/unfencing.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { sleepUnless } from '../../../lib/kubernetes/watch.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import { committedFence, fenceReason, fencingEpochs } from './committed-fence.ts'
import { createConfirmations, type Confirming } from './confirmations.ts'
import { createExecuting, showFences, storageProblems } from './failovers.ts'
import { watchFencedNodes } from './fenced-nodes.ts'

export interface FencesOptions {
  readonly configuration: Configuration
  readonly client: KubeClient
  readonly nowMs: () => number
  readonly state: () => State
  readonly storageFacts: () => StorageFacts | undefined
  readonly reported: (node: NodeId) => readonly StorageEntry[] | undefined
  readonly requestUnfence: (nodes: readonly NodeId[], by: string) => void
  /** Powers nodes on before their un-fence, if configured. */
  readonly powerOn?: (nodes: readonly NodeId[]) => Promise<void>
  readonly feed: (input: Input) => void
  readonly send: (to: NodeId, message: Confirmations) => void
  readonly log: Log
  readonly metrics: Metrics
}

export interface Fences {
  /** Starts, stops and wakes failovers. It is called after each save and periodically, because silence also changes the coordinator. */
  readonly review: () => void
  /** Proofs or replicas changed. */
  readonly poke: () => void
  /** Starts the new epoch's fence at once, and stops the failovers that it ends. */
  readonly onLearned: (membership: Membership, before: Membership | undefined, evidence?: FenceEvidence) => void
  readonly confirmations: Omit<Confirming, 'review'>
  /** This agent has just written a request, so handle it without waiting for the next poll. */
  readonly onRequestWritten: () => void
  readonly underWay: () => readonly string[]
  /** Why this agent's fences need an operator. */
  readonly operatorNeeds: () => readonly OperatorNeed[]
  /** What each fenced node waits for before it comes back. */
  readonly returns: () => readonly RecordedReturn[]
  readonly readReplies: () => Promise<void>
  /** Why a network fence would fail. Undefined if this agent does not read the addresses. */
  readonly unnamedClients: () => readonly string[] | undefined
  /** Whether this agent executes fences. */
  readonly isCoordinator: () => boolean
  readonly stop: () => void
}

/** Whether this agent is the coordinator now. */
const coordinates = (state: State, nowMs: number): boolean => coordinator(state, nowMs) === state.self.node && hasPermit(state, nowMs)

/** A node was un-fenced, or cancelled its shutdown and has the taint of a fence that never came. */
const leavesTaints = (now: Membership, before: Membership | undefined): boolean =>
  now.cause.kind === 'no-op' || (before !== undefined && fencedNodes(before).some((node) => memberOf(now, node)?.standing !== 'fenced'))

/** The fenced nodes that have a proof, in a form that can be compared for changes. */
function proofsNow(membership: Membership, state: State, nowMs: number): string {
  return fencedNodes(membership)
    .map((node) => nodeProof(state, node, nowMs).isProved)
    .join()
}

/** Calls back on each change from unreachable to reachable. */
function createReturnNotice(onReturn: () => void): (isReachable: boolean) => void {
  let wasReachable = true
  return (isReachable) => {
    if (isReachable && !wasReachable) onReturn()
    wasReachable = isReachable
  }
}

/** Calls back when the text changes. */
function createChangeNotice(onChange: () => void): (text: string) => void {
  let before = ''
  return (text) => {
    if (text !== before) onChange()
    before = text
  }
}

const nobody: ReadonlySet<number> = new Set()

/** The epochs of the fences that roomfence executes. */
function executedIn({ state, configuration }: FencesOptions): ReadonlySet<number> {
  const { membership } = state().durable
  return membership ? fencingEpochs(membership, configuration.failover.singleNodes) : nobody
}

const executedBy = ({ state, configuration }: FencesOptions) => ({ carriedOutBy: state().self.node, isDryRun: configuration.isDryRun })

export function createFences(options: FencesOptions): Fences {
  const { nowMs, metrics, configuration } = options
  const clock = { nowMs, isoTime: () => new Date().toISOString(), sleep: sleepUnless }
  const stopping = new AbortController()
  /** The fences that were learned since this agent started. */
  const learned = new Map<number, { readonly reason: string; readonly evidence: FenceEvidence | undefined; readonly atMs: number }>()
  const unfencing = createUnfencing({ ...options, clock, signal: stopping.signal })
  const shared = { ...options, clock, unfencing, executed: () => executedIn(options), signal: stopping.signal }
  const rejoining = createRejoining(shared)
  const executing = createExecuting({ ...options, clock, learnedAtMs: (epoch) => learned.get(epoch)?.atMs, signal: stopping.signal })
  const fencedNodeWatch = watchFencedNodes({ ...shared, executing, lookAgain: () => review() })
  const isCoordinator = (): boolean => coordinates(options.state(), nowMs()) && isReliable(options.state())
  const onRequestWritten = (): void => {
    if (!isCoordinator()) return
    fencedNodeWatch.expectRequest()
    review()
  }
  const confirmations = createConfirmations({ ...options, clock, onUnfenceWritten: onRequestWritten, signal: stopping.signal })

  /** The API server may have been rolled back meanwhile, so fences and un-fences are checked again. */
  const noticeApi = createReturnNotice(() => {
    unfencing.expectLeftovers()
    executing.allAgain()
  })
  const noticeProofs = createChangeNotice(executing.poke)

  const review = (): void => {
    if (stopping.signal.aborted) return
    const { membership } = options.state().durable
    const mine = isCoordinator()
    metrics.coordinator.set(mine ? 1 : 0)
    noticeApi(options.state().process.isApiReachable)
    for (const part of [unfencing, rejoining, confirmations, ...executing.storages]) part.review?.(mine)
    if (!membership) return
    // A running failover continues during a save, because a restart would list the whole room again.
    const staysMine = coordinates(options.state(), nowMs())
    const epochs = staysMine ? executedIn(options) : nobody
    executing.stopExcept(epochs)
    showFences(metrics, executing.statuses(), configuration.failover, clock.isoTime())
    if (!staysMine) fencedNodeWatch.stop()
    if (!mine) return
    fencedNodeWatch.review(membership)
    for (const epoch of epochs)
      if (!executing.isTaken(epoch)) executing.start(committedFence(membership, epoch, { ...learned.get(epoch), ...executedBy(options) }))
    noticeProofs(proofsNow(membership, options.state(), nowMs()))
  }

  return {
    review,
    poke: executing.poke,
    confirmations,
    onRequestWritten,
    underWay: () => executing.underWay().map(fenceId),
    operatorNeeds: executing.operatorNeeds,
    returns: rejoining.waiting,
    readReplies: rejoining.readReplies,
    unnamedClients: () => storageProblems(executing.storages),
    isCoordinator,
    onLearned: (membership, before, evidence) => {
      const reason = fenceReason(membership)
      if (reason !== undefined) learned.set(membership.epoch, { reason, evidence, atMs: nowMs() })
      if (leavesTaints(membership, before)) unfencing.expectLeftovers()
      review()
    },
    stop: () => {
      stopping.abort()
      executing.stopExcept(nobody)
    },
  }
}
