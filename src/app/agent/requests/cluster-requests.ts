/** Finds requests in cluster objects, answers each once, and executes the accepted ones. The coordinator does this. Adapter shell. */
import { coordinator } from '../../../consensus/protocol/contact.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { type Membership, memberOf } from '../../../consensus/protocol/membership.ts'
import { confirmerOf, nodeProof } from '../../../consensus/protocol/proof.ts'
import { isReliable } from '../../../consensus/protocol/running.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import { readFence, writeConfirmationReply } from '../../../domain/failover/fence/fence-object.ts'
import type { Fence, WrittenReply } from '../../../domain/failover/fence/fence.ts'
import { fenceId } from '../../../domain/failover/fence/names.ts'
import { at, listAt, numberAt, textAt, texts } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { type Collection, startCollection } from '../../../lib/kubernetes/watch.ts'
import { Poll } from '../../../lib/time/poll.ts'
import { NodeConfirmations } from './node-confirmations.ts'
import { OpenRequests } from './open-requests.ts'
import { missingPolicies } from './policies.ts'
import { type Circumstances, replyOnFence, replyToRequest, requestOf, type WrittenRequest } from './replies.ts'
import { evidenceOfLife, replyText, type RequestEnv, type RequestReply } from './request.ts'

interface RequestObject extends WrittenRequest {
  readonly name: string
  readonly resourceVersion: string
  readonly hasReply: boolean
}

/** A fence without a proof may be waiting for a confirmation, so it is read more often. */
const WAITING_EVERY_MS = 1_000
const PROVED_EVERY_MS = 10_000
/** Spaces out the reads. A room may stay fenced for days, with one fence per node. */
const A_FENCE_MS = 100
const RETRY_MS = 2_000

const requestObject = (object: unknown): RequestObject => ({
  name: textAt(object, 'metadata', 'name'),
  resourceVersion: textAt(object, 'metadata', 'resourceVersion'),
  createdAt: textAt(object, 'metadata', 'creationTimestamp'),
  asked: requestOf({
    verb: textAt(object, 'spec', 'verb'),
    rooms: texts(listAt(object, 'spec', 'rooms')),
    nodes: texts(listAt(object, 'spec', 'nodes')),
    isForced: at(object, 'spec', 'force') === true,
    by: textAt(object, 'spec', 'by'),
  }),
  epoch: numberAt(object, 'spec', 'epoch'),
  clusterId: textAt(object, 'spec', 'clusterId') || undefined,
  hasReply: textAt(object, 'status', 'reply') !== '',
})

/**
 * The coordinator reads requests even without a permit, because a confirmation may restore it. It must have listened long enough to know
 * which nodes are silent.
 */
const isReader = (state: State, nowMs: number): boolean =>
  state.process.isApiReachable &&
  nowMs - state.process.awakeSinceMs >= state.timings.detectMs &&
  coordinator(state, nowMs) === state.self.node

export class ClusterRequests {
  /** The control socket adds its requests here too. */
  readonly open: OpenRequests
  readonly #env: RequestEnv
  readonly #onNodes: NodeConfirmations
  readonly #replying: Poll<[Membership]>
  #requests: Collection<RequestObject> | undefined
  #fencesReadAtMs = -Infinity

  constructor(env: RequestEnv) {
    this.#env = env
    this.open = new OpenRequests(env)
    this.#onNodes = new NodeConfirmations(env, this.open)
    const onError = (error: unknown): number => {
      env.log.debug({ error }, "could not read or answer operators' requests")
      return RETRY_MS
    }
    this.#replying = new Poll((membership) => this.#reply(membership), { nowMs: env.nowMs, everyMs: 0, onError })
    env.signal.addEventListener('abort', () => this.#stopWatching())
  }

  /** Call it several times a second. */
  review(): void {
    const { client, state, nowMs, signal } = this.#env
    this.open.review()
    const { membership } = state().durable
    if (signal.aborted || !membership || !isReader(state(), nowMs())) return this.#stopWatching()
    // The watch stays meanwhile.
    if (!isReliable(state())) return
    this.#requests ??= startCollection({ client, path: paths.operatorRequests, project: requestObject, keyOf: ({ name }) => name })
    this.#replying.runIfDue(membership)
  }

  #stopWatching(): void {
    this.#requests?.stop()
    this.#requests = undefined
    this.#onNodes.stop()
  }

  async #reply(membership: Membership): Promise<void> {
    const env = this.#env
    const failed: unknown[] = []
    /** A failed reply must not block other requests. */
    const beside = async (work: Promise<void>): Promise<void> => work.catch((error: unknown) => void failed.push(error))
    for (const request of this.#requests?.items().values() ?? [])
      if (!request.hasReply) await beside(replyOn(request, this.open, env).then((replied) => this.#requests?.put(replied)))
    await beside(this.#onNodes.review(membership))
    const unanswered = failed.length
    const epochs = fencesToRead(membership, env.nowMs() - this.#fencesReadAtMs, env)
    for (const epoch of epochs) await beside(hearFence(epoch, membership, env))
    if (epochs.length > 0 && failed.length === unanswered) this.#fencesReadAtMs = env.nowMs()
    if (failed.length > 0) throw failed[0]
  }
}

/** The epochs of the fences that are due to be read. */
function fencesToRead({ members }: Membership, sinceMs: number, { state, nowMs }: RequestEnv): readonly number[] {
  const fenced = members.filter(({ standing }) => standing === 'fenced')
  const epochs = [...new Set(fenced.map(({ lastFence }) => lastFence))]
  const isWaiting = fenced.some(({ node }) => !nodeProof(state(), node, nowMs(), 'kernel').isProved)
  return sinceMs >= Math.max(isWaiting ? WAITING_EVERY_MS : PROVED_EVERY_MS, A_FENCE_MS * epochs.length) ? epochs : []
}

async function circumstances({ client, nowMs, isoTime, signal }: RequestEnv): Promise<Circumstances> {
  const missing = await missingPolicies(client, { signal })
  return { nowMs: nowMs(), isoTime: isoTime(), missingPolicies: missing }
}

const written = (reply: RequestReply, { state }: RequestEnv): WrittenReply => ({
  reply: reply.isAccepted ? 'Accepted' : 'Rejected',
  text: replyText(reply),
  repliedBy: state().self.node,
})

/** The reply is written before the request takes effect, so that no other agent executes it again. */
async function replyOn(request: RequestObject, open: OpenRequests, env: RequestEnv): Promise<RequestObject> {
  const { client, state, isoTime, signal, log, reported } = env
  const reply = replyToRequest(state(), request, await circumstances(env), reported)
  if (!reply) return request
  const { name, resourceVersion, asked } = request
  const status = { ...written(reply, env), repliedAt: isoTime() }
  const replied = await client.patchMerge(`${paths.operatorRequest(name)}/status`, { metadata: { resourceVersion }, status }, { signal })
  log.warn({ request }, `OperatorRequest ${name}: ${replyText(reply)}`)
  if (reply.isAccepted && typeof asked !== 'string') open.begin(asked, reply.nodes)
  return requestObject(replied)
}

async function hearFence(epoch: number, { clusterId }: Membership, env: RequestEnv): Promise<void> {
  const fence = await readFence(env.client, fenceId(epoch), { signal: env.signal })
  if (fence?.spec.clusterId === clusterId) await hearConfirmation(fence, env)
}

/** An accepted confirmation lasts as long as its fence. A restarted agent reads it from here. */
async function hearConfirmation(fence: Fence, env: RequestEnv): Promise<void> {
  const { client, state, nowMs, signal, log, feed } = env
  const { confirmation, status } = fence
  if (!confirmation) return
  const { by, at: writtenAt, nodes } = confirmation
  if (status.confirmation?.by !== by || status.confirmation.at !== writtenAt) {
    const reply = replyOnFence(state(), fence, confirmation, await circumstances(env))
    await writeConfirmationReply(client, fence, { ...written(reply, env), by, at: writtenAt }, { signal })
    log.warn({ fence: fence.name, confirmation }, `${fence.name}: ${replyText(reply)}`)
    if (reply.isAccepted) feed({ kind: 'confirm-dead', nodes: reply.nodes, by })
    return
  }
  if (status.confirmation.reply === 'Rejected') return
  const { durable } = state()
  const forgotten = nodes.map(nodeId).filter((node) => {
    const isOfThisFence = durable.membership && memberOf(durable.membership, node)?.lastFence === fence.spec.epoch
    return isOfThisFence && confirmerOf(state(), node) === undefined && evidenceOfLife(state(), [node], nowMs()) === undefined
  })
  if (forgotten.length > 0) feed({ kind: 'confirm-dead', nodes: forgotten, by })
}
