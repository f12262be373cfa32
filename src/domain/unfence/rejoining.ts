/** Un-fences nodes automatically, and reports what the remaining ones wait for. Adapter shell. */
import type { NodeId } from '../../consensus/protocol/ids.ts'
import { type NodeReturn, returnPolicy, type ReturnPolicy, type ReturnWait, reviewReturns } from '../../consensus/protocol/rejoin.ts'
import type { State } from '../../consensus/protocol/state.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { isKubeError } from '../../lib/kubernetes/errors.ts'
import { nodeView, paths } from '../../lib/kubernetes/resources.ts'
import type { Log } from '../../lib/observe/log.ts'
import type { FailoverClock } from '../../lib/time/clock.ts'
import { createPoll } from '../../lib/time/poll.ts'
import type { Configuration } from '../config/schema.ts'
import { startEventWriter } from '../failover/executor/events.ts'
import type { FenceStatus, RecordedReturn } from '../failover/fence/fence.ts'
import { fenceId, returnCommand } from '../failover/fence/names.ts'
import { readUnfenceReplies } from './annotations.ts'
import type { UnfenceResult } from './unfence.ts'
import type { Unfencing } from './unfencing.ts'

export interface RejoiningOptions {
  readonly configuration: Configuration
  readonly client: KubeClient
  readonly clock: FailoverClock
  readonly state: () => State
  readonly unfencing: Pick<Unfencing, 'isUnderWay' | 'startByItself'>
  /** The epochs whose fences are executed, and so have a Fence object. */
  readonly executed: () => ReadonlySet<number>
  readonly signal: AbortSignal
  readonly log: Log
}

export interface Rejoining {
  /** Called frequently on every agent, so that the next coordinator knows how long a node was stable. Only the coordinator acts. */
  readonly review: (isMine: boolean) => void
  readonly waiting: () => readonly RecordedReturn[]
  /** Updates `waiting` with the replies to operators' un-fences, which are on the Nodes. Called only when someone asks for the status. */
  readonly readReplies: () => Promise<void>
}

/** Each rejected un-fence reads the cluster, so the interval doubles. */
const RETRY_MS = 15_000
const MAX_RETRY_MS = 300_000
const NOTE_INTERVAL_MS = 5_000
const REPLIES_EVERY_MS = 2_000
const REPLIES_COUNT_MS = 30_000
/** `roomfence status` must not wait for a slow API server. */
const REPLIES_TIMEOUT_MS = 400

interface Rejection {
  readonly text: string
  readonly againMs: number
  readonly againAtMs: number
}

interface Wait {
  readonly text: string
  readonly since: string
}

/** A node that is due as soon as its agent is heard is still booting. Its checks pass within seconds, and the next host may wait for it. */
const BOOTING_FOR_MS = 60_000
const BOOTING_RETRY_MS = 2_000

function retryAfter(before: Rejection | undefined, steadySinceMs: number, nowMs: number): Omit<Rejection, 'text'> {
  const backOffMs = Math.min(MAX_RETRY_MS, Math.max(RETRY_MS, 2 * (before?.againMs ?? 0)))
  const againMs = nowMs - steadySinceMs < BOOTING_FOR_MS ? BOOTING_RETRY_MS : backOffMs
  return { againMs, againAtMs: nowMs + againMs }
}

export function createRejoining(options: RejoiningOptions): Rejoining {
  const { configuration, clock, unfencing, state } = options
  const { rejoin, rejoinAfterMs, ...failover } = configuration.failover
  const policy = returnPolicy(rejoin, rejoinAfterMs)
  let returns: readonly NodeReturn[] = []
  const rejections = new Map<NodeId, Rejection>()
  const waits = new Map<NodeId, Wait>()
  const replies = createReplies(options)

  const tryOne = async ({ node, lastFence, sinceMs }: NodeReturn): Promise<void> => {
    const result = await unfencing.startByItself(lastFence, node)
    rejections.set(node, { text: rejectionOf(result), ...retryAfter(rejections.get(node), sinceMs, clock.nowMs()) })
  }

  /** A wait keeps its start time while its reason is unchanged. */
  const describe = (): void => {
    const isGone = (node: NodeId): boolean => !returns.some((one) => one.node === node)
    for (const node of [...waits.keys(), ...rejections.keys()])
      if (isGone(node)) {
        waits.delete(node)
        rejections.delete(node)
      }
    for (const one of returns) {
      if (one.waitsFor !== undefined) rejections.delete(one.node)
      const text = waitingFor(one, policy, rejections.get(one.node)?.text)
      if (waits.get(one.node)?.text !== text) waits.set(one.node, { text, since: clock.isoTime() })
    }
  }

  const recorded = (ofThese: readonly NodeReturn[]): readonly RecordedReturn[] =>
    ofThese.map((one) => ({
      node: one.node,
      waitingFor: waits.get(one.node)?.text ?? '',
      since: waits.get(one.node)?.since ?? '',
      ...returnStep(one, rejections.has(one.node)),
    }))

  const notes = createNotes({ ...options, hasEvents: failover.events })
  return {
    review: (isMine) => {
      returns = reviewReturns(state(), returns, policy, clock.nowMs())
      describe()
      if (!isMine || configuration.isDryRun) return
      for (const one of returns) {
        const isDue = one.waitsFor === undefined && clock.nowMs() >= (rejections.get(one.node)?.againAtMs ?? -Infinity)
        if (isDue && !unfencing.isUnderWay(one.node)) void tryOne(one)
      }
      notes.review(new Map([...Map.groupBy(returns, ({ lastFence }) => Number(lastFence))].map(([epoch, ofIt]) => [epoch, recorded(ofIt)])))
    },
    waiting: () =>
      recorded(returns).map((wait, index) => {
        const [one, reply] = [returns[index], replies.of(wait.node)]
        return one && reply !== undefined ? { ...wait, waitingFor: `its requested un-fence (${reply})`, ...returnStep(one, true) } : wait
      }),
    readReplies: replies.read,
  }
}

function createReplies({ client, clock, state, signal }: RejoiningOptions) {
  let replies: ReadonlyMap<string, string> = new Map()
  let readAtMs = -Infinity
  return {
    of: (node: string): string | undefined => (clock.nowMs() - readAtMs < REPLIES_COUNT_MS ? replies.get(node) : undefined),
    read: async (): Promise<void> => {
      if (state().epoch.fences.size === 0 || !state().process.isApiReachable || clock.nowMs() - readAtMs < REPLIES_EVERY_MS) return
      readAtMs = clock.nowMs()
      replies = await readUnfenceReplies(client, { signal, timeoutMs: REPLIES_TIMEOUT_MS }).catch(() => new Map())
    },
  }
}

function rejectionOf(result: UnfenceResult | undefined): string {
  if (result?.outcome === 'rejected') return result.checks.map(({ reason, nextStep }) => `${reason}; ${nextStep}`).join(' | ')
  return result?.outcome === 'not-chosen' ? `an epoch without its fence: ${result.reason}` : 'its un-fence, which will be retried'
}

/** Writes what changed, one fence at a time. */
function createNotes(
  options: Pick<RejoiningOptions, 'client' | 'clock' | 'state' | 'executed' | 'signal' | 'log'> & { readonly hasEvents: boolean },
) {
  const { client, clock, state, signal, log, hasEvents } = options
  const written = new Map<number, readonly RecordedReturn[]>()
  const write = async (epoch: number, returns: readonly RecordedReturn[], changed: readonly RecordedReturn[]): Promise<void> => {
    const about = {
      client,
      reporter: state().self.node,
      isoTime: () => clock.isoTime(),
      signal,
      hasEvents,
      hasFence: options.executed().has(epoch),
    }
    await noteReturns(epoch, returns, new Set(changed.map(({ node }) => node)), about)
    for (const { node, waitingFor: what, command } of changed)
      log.info({ node, fence: fenceId(epoch), command }, `the return of ${node} waits for ${what}`)
    if (returns.length === 0) written.delete(epoch)
    else written.set(epoch, returns)
  }
  const onError = (error: unknown): number => {
    log.debug({ error }, 'could not record what the fenced nodes wait for')
    return NOTE_INTERVAL_MS
  }
  const writing = createPoll(write, { nowMs: () => clock.nowMs(), everyMs: 0, onError })

  return {
    review: (now: ReadonlyMap<number, readonly RecordedReturn[]>): void => {
      for (const epoch of new Set([...now.keys(), ...written.keys()])) {
        const returns = now.get(epoch) ?? []
        const before = written.get(epoch) ?? []
        const changed = returns.filter((one) => !before.some(({ node, waitingFor: what }) => node === one.node && what === one.waitingFor))
        if (changed.length > 0 || returns.length !== before.length) return writing.runIfDue(epoch, returns, changed)
      }
    },
  }
}

// Describes what a fenced node's return waits for, in the Fence and in an Event.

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

export interface NotingOptions {
  readonly client: KubeClient
  readonly reporter: string
  readonly isoTime: () => string
  readonly signal: AbortSignal
  readonly hasEvents: boolean
  /** The Fence object exists, or is about to. A fence that is left to another program has none. */
  readonly hasFence: boolean
}

/** Rejects with `KubeError`; the events are best effort. */
async function noteReturns(
  lastFence: number,
  returns: readonly RecordedReturn[],
  changed: ReadonlySet<string>,
  { client, hasEvents, hasFence, ...rest }: NotingOptions,
): Promise<void> {
  const status: Pick<FenceStatus, 'returns'> = { returns }
  await client.patchMerge(`${paths.fence(fenceId(lastFence))}/status`, { status }, { signal: rest.signal }).catch((error: unknown) => {
    if (hasFence || !isKubeError(error, 'not-found')) throw error
  })
  const writer = startEventWriter({ ...rest, client, isEnabled: hasEvents })
  for (const { node, waitingFor: what, command } of returns) {
    if (!changed.has(node)) continue
    const { uid } = nodeView(await client.get(paths.node(node), { signal: rest.signal }))
    const subject = { apiVersion: 'v1', kind: 'Node', name: node, uid }
    const note = `fenced (${fenceId(lastFence)}); its return waits for ${what}; now: ${command}`
    writer.write({ subject, type: 'Normal', reason: 'ReturnWaits', action: 'Unfence', note })
  }
  await writer.settled()
}
