/** Un-fences nodes: reads the facts, checks them, gets the epoch chosen, and removes our own marks (docs/protocol/operator.md). */
import { type ClusterId, type Epoch, nodeId, type NodeId } from '../../consensus/protocol/ids.ts'
import type { YesOrNo } from '../../consensus/protocol/reasons.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { ignoring, isTransient, KubeError } from '../../lib/kubernetes/errors.ts'
import { type EventRecorder, nodeSubject } from '../../lib/kubernetes/events.ts'
import { refusalReason } from '../failover/executor/rbac.ts'
import { readFence, writeFenceStatus } from '../failover/fence/fence-object.ts'
import type { FenceStatus, RecordedUnfence } from '../failover/fence/fence.ts'
import { fenceId } from '../failover/fence/names.ts'
import { releaseNode, writeReply } from './annotations.ts'
import { checkUnfence, type FailedCheck } from './checks.ts'
import { type FactsInput, readFacts } from './facts.ts'
import { startUnstartedManual, unstartedManual } from './manual-vms.ts'
import { type StillClosed, openStorage } from './open-storage.ts'

/** A driver takes a second or so. */
const STORAGE_RETRY_MS = 1_000
/** A longer wait is reported. Without a running driver controller, CSI-Addons writes no status. */
const SLOW_STORAGE_MS = 10_000

export interface UnfenceInput extends FactsInput {
  /** Who requested it. */
  readonly by: string
  readonly isForced: boolean
  /** An operator asked, so a rejection is written on the Node. */
  readonly isRequested?: boolean
  /** Gets the un-fence epoch chosen and learned. It is called after the checks and before any change to the cluster. */
  readonly chooseEpoch: (nodes: readonly NodeId[]) => Promise<ChosenEpoch>
  /** Whether storages are closed to fenced nodes, and so have to be opened again. */
  readonly isClosingStorage?: boolean
  readonly events: EventRecorder
  readonly onProgress?: (event: UnfenceEvent) => void
}

export type ChosenEpoch = YesOrNo<'isChosen', { readonly epoch: Epoch; readonly clusterId: ClusterId }>

export type UnfenceEvent = Readonly<
  | { kind: 'epoch-chosen'; epoch: Epoch }
  | { kind: 'node-unfenced'; node: NodeId }
  /** Until then nothing may be scheduled there. */
  | { kind: 'storage-closed'; node: string; reason: string }
  /** A Manual VM that the fence had killed and nothing else brings back. */
  | { kind: 'vm-started'; vm: string }
  | { kind: 'api-unavailable'; reason: string }
  /** Another writer changed the object first, which is normal. */
  | { kind: 'write-retried'; reason: string }
>

export type UnfenceResult =
  | { readonly outcome: 'unfenced'; readonly epoch: Epoch; readonly overridden: readonly FailedCheck[] }
  | { readonly outcome: 'rejected'; readonly checks: readonly FailedCheck[] }
  | { readonly outcome: 'not-chosen'; readonly reason: string }
  | { readonly outcome: 'stopped' }

export async function unfence(input: UnfenceInput, signal: AbortSignal): Promise<UnfenceResult> {
  const facts = await readFacts(input, signal)
  const verdict = checkUnfence(facts, input.isForced)
  if (!verdict.isAllowed) {
    if (input.isRequested !== false) await writeRejection(input, verdict.rejectedBy)
    return { outcome: 'rejected', checks: verdict.rejectedBy }
  }
  if (signal.aborted) return { outcome: 'stopped' }
  const choice = await input.chooseEpoch(input.nodes)
  if (!choice.isChosen) return { outcome: 'not-chosen', reason: choice.reason }
  input.onProgress?.({ kind: 'epoch-chosen', epoch: choice.epoch })
  const overridden = verdict.overridden.map((check) => ({ node: check.node, text: `${check.check}: ${check.reason}` }))
  const isDone = await finishUnfence({ ...input, epoch: choice.epoch, clusterId: choice.clusterId, overridden, signal })
  return isDone ? { outcome: 'unfenced', epoch: choice.epoch, overridden: verdict.overridden } : { outcome: 'stopped' }
}

/** The cleanup after the epoch is chosen, also used for leftover taints. It retries until done, and returns false if stopped. */
export async function finishUnfence(
  input: Pick<UnfenceInput, 'lastFence' | 'nodes' | 'by' | 'client' | 'clock' | 'onProgress' | 'isClosingStorage'> & {
    readonly epoch: Epoch
    readonly clusterId: ClusterId
    readonly overridden: readonly { readonly node: NodeId; readonly text: string }[]
    readonly signal: AbortSignal
  },
): Promise<boolean> {
  const { client, clock, signal, onProgress } = input
  let backoffMs = 250
  const at = clock.isoTime()
  const entries = input.nodes.map(
    (node): RecordedUnfence => ({
      node,
      by: input.by,
      at,
      epoch: input.epoch,
      overridden: input.overridden.filter((check) => check.node === node).map((check) => check.text),
    }),
  )
  const left = new Set(input.nodes)
  const unblocker = new NodeUnblocker(input, left)
  while (!signal.aborted) {
    try {
      // Written first: an agent that still executes the fence then leaves these nodes alone.
      await recordUnfence(client, fenceId(input.lastFence), entries)
      const closed = await unblocker.unblock()
      const refused: unknown[] = []
      for (const node of left) {
        if (closed.has(node)) continue
        try {
          await releaseNode(client, node, input, `by ${input.by} at ${at}, epoch ${input.epoch}`)
          left.delete(node)
          onProgress?.({ kind: 'node-unfenced', node })
        } catch (error) {
          // A refusal must not delay the other nodes.
          refused.push(error)
        }
      }
      if (refused.length > 0) throw refused[0]
      if (left.size > 0) {
        await clock.sleep(STORAGE_RETRY_MS, signal)
        continue
      }
      const fence = await readFence(client, fenceId(input.lastFence))
      const manual = unstartedManual(fence?.status.workloads ?? [], new Set<string>(input.nodes))
      for (const vm of await startUnstartedManual(client, manual, clock, signal)) onProgress?.({ kind: 'vm-started', vm })
      return true
    } catch (error) {
      if (!(error instanceof KubeError) || !(isTransient(error) || error.code === 'conflict' || error.code === 'forbidden')) throw error
      onProgress?.({ kind: error.code === 'conflict' ? 'write-retried' : 'api-unavailable', reason: refusalReason(error) })
      await clock.sleep(Math.max(error.retryAfterMs ?? 0, backoffMs), signal)
      backoffMs = Math.min(10_000, backoffMs * 2)
    }
  }
  return false
}

/** Unblocks the remaining nodes at their storage, and reports each obstacle once. */
class NodeUnblocker {
  readonly #input: Parameters<typeof finishUnfence>[0]
  readonly #left: ReadonlySet<NodeId>
  readonly #lastReasons = new Map<string, string>()
  readonly #replies = new Map<string, string>()
  readonly #beganAtMs: number

  constructor(input: Parameters<typeof finishUnfence>[0], left: ReadonlySet<NodeId>) {
    this.#input = input
    this.#left = left
    this.#beganAtMs = input.clock.nowMs()
  }

  async unblock(): Promise<ReadonlyMap<string, StillClosed>> {
    const { isClosingStorage, client, lastFence, clusterId, signal, clock, onProgress } = this.#input
    if (isClosingStorage !== true) return new Map()
    const closed = await openStorage(client, this.#left, { epoch: lastFence, clusterId }, { signal })
    const isSlow = clock.nowMs() - this.#beganAtMs >= SLOW_STORAGE_MS
    for (const [node, { reason, isStuck }] of closed) {
      if (this.#lastReasons.get(node) !== reason) onProgress?.({ kind: 'storage-closed', node, reason })
      this.#lastReasons.set(node, reason)
      if (!(isStuck || isSlow) || this.#replies.get(node) === reason) continue
      await writeReply(client, nodeId(node), `waits: ${reason}`, () => {}).catch(ignoring('not-found'))
      this.#replies.set(node, reason)
    }
    return closed
  }
}

async function recordUnfence(client: KubeClient, name: string, entries: readonly RecordedUnfence[]): Promise<void> {
  const fence = await readFence(client, name)
  if (fence === undefined) return
  const known = new Set(fence.status.unfenced.map((entry) => entry.node))
  const unfenced = [...fence.status.unfenced, ...entries.filter((entry) => !known.has(entry.node))]
  const gone = new Set(unfenced.map((entry) => entry.node))
  const status: FenceStatus = {
    ...fence.status,
    unfenced,
    phase: fence.spec.nodes.every((node) => gone.has(node)) ? 'Unfenced' : fence.status.phase,
  }
  if (unfenced.length > fence.status.unfenced.length || status.phase !== fence.status.phase) await writeFenceStatus(client, fence, status)
}

/** Writes the rejection on the Node, and an Event if it changed. */
async function writeRejection(input: UnfenceInput, checks: readonly FailedCheck[]): Promise<void> {
  const { client, events, by } = input
  const byNode = Map.groupBy(checks, (check) => check.node)
  for (const node of new Set([...input.nodes, ...byNode.keys()])) {
    const failed = byNode.get(node)
    // A node that passes must not keep the reply to an earlier attempt.
    const reply =
      failed?.map(({ check, reason, nextStep }) => `rejected (${check}): ${reason}; ${nextStep}`).join(' | ') ??
      `waits: it passes the checks, but is un-fenced together with ${[...byNode.keys()].join(', ')}`
    try {
      await writeReply(client, node, reply, ({ uid }) => {
        if (failed === undefined) return
        events.write({
          subject: nodeSubject(node, uid),
          type: 'Warning',
          reason: 'UnfenceRejected',
          action: 'Unfence',
          note: reply,
          reporter: by,
        })
      })
    } catch (error) {
      // The rejection holds even if it cannot be written.
      if (!(error instanceof KubeError)) throw error
    }
  }
  await events.settled()
}
