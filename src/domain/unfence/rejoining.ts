/** Un-fences nodes automatically, and reports what the remaining ones wait for. Adapter shell. */
import type { NodeId } from '../../consensus/protocol/ids.ts'
import { type NodeReturn, type ReturnPolicy, type ReturnWait, reviewReturns } from '../../consensus/protocol/rejoin.ts'
import { isKubeError } from '../../lib/kubernetes/errors.ts'
import { nodeSubject } from '../../lib/kubernetes/events.ts'
import { readNode } from '../../lib/kubernetes/node.ts'
import { paths } from '../../lib/kubernetes/resources.ts'
import { Poll } from '../../lib/time/poll.ts'
import type { Env } from '../env.ts'
import type { RecordedReturn } from '../failover/fence/fence.ts'
import { fenceId, returnCommand } from '../failover/fence/names.ts'
import { readUnfenceReplies } from './annotations.ts'
import type { UnfenceResult } from './unfence.ts'
import type { Unfencing } from './unfencing.ts'

/** Each rejected un-fence reads the cluster, so the interval doubles. */
const RETRY_MS = 15_000
const MAX_RETRY_MS = 300_000
const NOTE_INTERVAL_MS = 5_000
const REPLIES_EVERY_MS = 2_000
const REPLIES_VALID_MS = 30_000
/** `roomfence status` must not wait for a slow API server. */
const REPLIES_TIMEOUT_MS = 400

interface Rejection {
  readonly text: string
  readonly retryMs: number
  readonly retryAtMs: number
}

interface Wait {
  readonly text: string
  readonly since: string
}

/** A node that is due as soon as its agent is heard is still booting. Its checks pass within seconds, and the next host may wait for it. */
const BOOTING_FOR_MS = 60_000
const BOOTING_RETRY_MS = 2_000

function retryAfter(before: Rejection | undefined, steadySinceMs: number, nowMs: number): Omit<Rejection, 'text'> {
  const backOffMs = Math.min(MAX_RETRY_MS, Math.max(RETRY_MS, 2 * (before?.retryMs ?? 0)))
  const retryMs = nowMs - steadySinceMs < BOOTING_FOR_MS ? BOOTING_RETRY_MS : backOffMs
  return { retryMs, retryAtMs: nowMs + retryMs }
}

export class Rejoining {
  readonly #env: Env
  readonly #policy: ReturnPolicy
  readonly #unfencing: Unfencing
  /** The epochs whose fences are executed, and so have a Fence object. */
  readonly #executed: () => ReadonlySet<number>
  readonly #rejections = new Map<NodeId, Rejection>()
  readonly #waits = new Map<NodeId, Wait>()
  /** What the Fences say, by epoch. */
  readonly #written = new Map<number, readonly RecordedReturn[]>()
  readonly #writing: Poll<[number, readonly RecordedReturn[], readonly RecordedReturn[]]>
  #returns: readonly NodeReturn[] = []
  #replies: ReadonlyMap<string, string> = new Map()
  #repliesAtMs = -Infinity

  constructor(env: Env, policy: ReturnPolicy, unfencing: Unfencing, executed: () => ReadonlySet<number>) {
    this.#env = env
    this.#policy = policy
    this.#unfencing = unfencing
    this.#executed = executed
    const onError = (error: unknown): number => {
      env.log.debug({ error }, 'could not record what the fenced nodes wait for')
      return NOTE_INTERVAL_MS
    }
    this.#writing = new Poll((...values) => this.#write(...values), { nowMs: env.nowMs, everyMs: 0, onError })
  }

  /** Runs on every agent, so that the next coordinator knows how long a node was stable. Only the coordinator acts. */
  review(isCoordinator: boolean): void {
    const { state, nowMs, configuration } = this.#env
    this.#returns = reviewReturns(state(), this.#returns, this.#policy, nowMs())
    this.#describe()
    if (!isCoordinator || configuration.isDryRun) return
    for (const one of this.#returns) {
      const isDue = one.waitsFor === undefined && nowMs() >= (this.#rejections.get(one.node)?.retryAtMs ?? -Infinity)
      if (isDue && !this.#unfencing.isUnderWay(one.node)) void this.#unfence(one)
    }
    this.#writeNextChange()
  }

  /** What each fenced node waits for before it returns. */
  waiting(): readonly RecordedReturn[] {
    const areRepliesValid = this.#env.nowMs() - this.#repliesAtMs < REPLIES_VALID_MS
    return this.#returns.map((one) => {
      const reply = areRepliesValid ? this.#replies.get(one.node) : undefined
      const recorded = this.#recorded(one)
      return reply === undefined ? recorded : { ...recorded, waitingFor: `its requested un-fence (${reply})`, ...returnStep(one, true) }
    })
  }

  /** Updates `waiting` with the replies to operators' un-fences, which are on the Nodes. Call it only when someone asks for the status. */
  async readReplies(): Promise<void> {
    const { client, state, nowMs, signal } = this.#env
    if (state().epoch.fences.size === 0 || !state().process.isApiReachable || nowMs() - this.#repliesAtMs < REPLIES_EVERY_MS) return
    this.#repliesAtMs = nowMs()
    this.#replies = await readUnfenceReplies(client, { signal, timeoutMs: REPLIES_TIMEOUT_MS }).catch(() => new Map())
  }

  async #unfence({ node, lastFence, sinceMs }: NodeReturn): Promise<void> {
    const result = await this.#unfencing.startAutomatically(lastFence, node)
    this.#rejections.set(node, { text: rejectionOf(result), ...retryAfter(this.#rejections.get(node), sinceMs, this.#env.nowMs()) })
  }

  /** A wait keeps its start time while its reason is unchanged. */
  #describe(): void {
    for (const byNode of [this.#waits, this.#rejections])
      for (const node of byNode.keys()) if (!this.#returns.some((one) => one.node === node)) byNode.delete(node)
    for (const one of this.#returns) {
      if (one.waitsFor !== undefined) this.#rejections.delete(one.node)
      const text = waitingFor(one, this.#policy, this.#rejections.get(one.node)?.text)
      if (this.#waits.get(one.node)?.text !== text) this.#waits.set(one.node, { text, since: this.#env.isoTime() })
    }
  }

  #recorded(one: NodeReturn): RecordedReturn {
    const { text = '', since = '' } = this.#waits.get(one.node) ?? {}
    return { node: one.node, waitingFor: text, since, ...returnStep(one, this.#rejections.has(one.node)) }
  }

  /** Writes one fence at a time. */
  #writeNextChange(): void {
    const byEpoch = Map.groupBy(this.#returns, ({ lastFence }) => Number(lastFence))
    for (const epoch of new Set([...byEpoch.keys(), ...this.#written.keys()])) {
      const returns = byEpoch.get(epoch)?.map((one) => this.#recorded(one)) ?? []
      const before = this.#written.get(epoch) ?? []
      const changed = returns.filter((one) => !before.some(({ node, waitingFor: what }) => node === one.node && what === one.waitingFor))
      if (changed.length > 0 || returns.length !== before.length) return this.#writing.runIfDue(epoch, returns, changed)
    }
  }

  /** Rejects with `KubeError`. The Events are best effort. */
  async #write(epoch: number, returns: readonly RecordedReturn[], changed: readonly RecordedReturn[]): Promise<void> {
    const { client, events, signal, log, state } = this.#env
    const { membership } = state().durable
    const fence = fenceId(epoch)
    // A fence that is left to another program has no object.
    const hasFence = this.#executed().has(epoch)
    await client.patchMerge(`${paths.fence(fence)}/status`, { status: { returns } }, { signal }).catch((error: unknown) => {
      if (hasFence || !isKubeError(error, 'not-found')) throw error
    })
    for (const { node, waitingFor: what, command } of changed) {
      const { uid } = await readNode(client, node, { signal })
      const note = `fenced (${fence}); its return waits for ${what}; now: ${command}`
      events.write({ subject: nodeSubject(node, uid), type: 'Normal', reason: 'ReturnWaits', action: 'Unfence', note })
    }
    await events.settled()
    // An epoch that was chosen during these calls may have ended the waits.
    const current = state().durable.membership?.epoch === membership?.epoch ? changed : []
    for (const { node, waitingFor: what, command } of current) log.info({ node, fence, command }, `the return of ${node} waits for ${what}`)
    if (returns.length === 0) this.#written.delete(epoch)
    else this.#written.set(epoch, returns)
  }
}

function rejectionOf(result: UnfenceResult | undefined): string {
  if (result?.outcome === 'rejected') return result.checks.map(({ reason, nextStep }) => `${reason}; ${nextStep}`).join(' | ')
  return result?.outcome === 'not-chosen' ? `a majority for its un-fence: ${result.reason}` : 'its un-fence, which will be retried'
}

const seconds = (ms: number): string => `${Math.round(ms / 1_000)} s`

const words: Readonly<Record<ReturnWait, (policy: ReturnPolicy) => string>> = {
  maintenance: () => 'the end of its maintenance',
  operator: ({ nodes }) =>
    nodes === 'manual' ? 'an operator, because failover.rejoin is set to manual' : 'an operator, because its whole room was lost',
  agent: () => 'its agent, which is not heard',
  version: () => 'the version of roomfence that the others have',
  kill: () => 'its agent to kill what it still runs',
  steady: ({ rejoinAfterMs }) => `${seconds(rejoinAfterMs)} in which it is heard without a gap; then it comes back by itself`,
}

/** @param refusal of its last un-fence, by checks that have failed */
export function waitingFor({ waitsFor }: NodeReturn, policy: ReturnPolicy, refusal: string | undefined): string {
  if (waitsFor !== undefined) return words[waitsFor](policy)
  return refusal ?? 'its un-fence, which is under way'
}

/** @param isRefused its un-fence was requested already, and waits for a check or a back-off, so repeating the request would change nothing */
export function returnStep({ node, waitsFor }: NodeReturn, isRefused: boolean): Pick<RecordedReturn, 'step' | 'command'> {
  const step = waitsFor === 'maintenance' ? 'end-maintenance' : isRefused ? 'wait' : 'unfence'
  return { step, command: returnCommand(step, [node]) }
}
