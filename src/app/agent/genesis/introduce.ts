/** Keeps this agent's identity on its Node current. An agent with an empty disk also looks for its membership, and answers `roomfence init`. Adapter shell. */
import { setupOf } from '../../../consensus/protocol/agreement.ts'
import { isMember } from '../../../consensus/protocol/contact.ts'
import { epoch } from '../../../consensus/protocol/ids.ts'
import type { Input, State } from '../../../consensus/protocol/state.ts'
import { fencedEpoch } from '../../../domain/failover/fence/taints.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { listNodes } from '../../../lib/kubernetes/node.ts'
import type { Log } from '../../../lib/observe/log.ts'
import { type AgentIdentity, agentsOn, type NodeAgent, publishIdentity, readGenesis, readRollCall } from '../state/membership-source.ts'
import { type AnsweringOptions, createAnswering } from './roll-call.ts'

export interface IntroduceOptions extends AnsweringOptions {
  readonly client: KubeClient
  readonly namespace: string
  /** See `AgentIdentity`. */
  readonly leftoverBootGuard: string | undefined
  readonly version: string
  readonly wallMs: () => number
  readonly feed: (input: Input) => void
  readonly sleep: (ms: number) => Promise<void>
  readonly signal: AbortSignal
  readonly log: Log
}

const LOOK_EVERY_MS = 2_000
const LOOK_WHILE_CALLED_MS = 1_000
/** Without a genesis object there is rarely a cluster to find, and all agents of a new installation would list the Nodes again and again. */
const RARELY_EVERY_TRIES = 30
/** A failover has the API server to itself before every agent writes the new epoch. */
const PUBLISH_EPOCH_AFTER_MS = 60_000

export function identityOf(state: State, version: string, hasExited = false): AgentIdentity {
  const { incarnation, addresses, bootId } = state.self
  const { membership, bootId: savedBoot } = state.durable
  // An empty state directory starts with the current boot id, although the node has had no permit.
  const permitted = (state.process.hasHadPermit || savedBoot !== bootId) && { permittedIn: savedBoot }
  const { formats, times } = setupOf(state)
  const cluster = membership && { id: membership.clusterId, epoch: membership.epoch }
  const exitedIn = hasExited ? bootId : ''
  return { incarnation, addresses, version, setup: { formats, times }, ...(cluster && { cluster }), exitedIn, ...permitted }
}

/** Converts the time once, so that the identity does not change with each reading of the two clocks. */
function createRaiseTime({ state, nowMs, wallMs }: IntroduceOptions): () => Pick<AgentIdentity, 'raisesFormatAt'> {
  let last: { readonly dueMs: number; readonly raisesFormatAt: number } | undefined
  return () => {
    const dueMs = state().process.newerFormatSinceMs + state().timings.formatRaiseMs
    if (dueMs === Infinity) return {}
    if (last?.dueMs !== dueMs) last = { dueMs, raisesFormatAt: Math.floor((wallMs() + dueMs - nowMs()) / 1_000) }
    return { raisesFormatAt: last.raisesFormatAt }
  }
}

/**
 * Adopts a genesis that names this state directory. Any other may be left over from an earlier installation, and would pause this node for ever, so the agent
 * waits for a member to answer instead. A node that is tainted as fenced must not wait.
 *
 * @returns the agents to ask, if it has listed them
 */
async function findMembership(
  { client, namespace, self, feed }: IntroduceOptions,
  isRare: boolean,
): Promise<readonly NodeAgent[] | undefined> {
  const membership = await readGenesis(client, namespace)
  if (membership && isMember(membership, self.node, self.incarnation)) {
    feed({ kind: 'genesis', membership })
    return undefined
  }
  if (!membership && !isRare) return undefined
  const items = await listNodes(client)
  if (membership && items.some(({ name, taints }) => name === self.node && fencedEpoch(taints) !== undefined))
    feed({ kind: 'genesis', membership })
  return agentsOn(items).filter(({ node, cluster }) => node !== self.node && (membership ?? cluster) !== undefined)
}

/** Runs until the agent stops. */
export async function introduceAgent(options: IntroduceOptions): Promise<void> {
  const { client, self, state, namespace, nowMs, send, log, signal, leftoverBootGuard, version } = options
  const raiseTime = createRaiseTime(options)
  const answerRollCall = createAnswering(options)
  let published: AgentIdentity | undefined
  let peers: readonly NodeAgent[] = []
  const publish = async (more: Pick<AgentIdentity, 'rollCall'> = {}): Promise<void> => {
    const identity = {
      ...identityOf(state(), version),
      ...raiseTime(),
      ...(leftoverBootGuard !== undefined && { leftoverBootGuard }),
      ...more,
    }
    const isPressing = published?.cluster === undefined || published.permittedIn !== identity.permittedIn
    const mayWait = !isPressing && nowMs() - state().epoch.learnedAtMs < PUBLISH_EPOCH_AFTER_MS
    if (mayWait || JSON.stringify(identity) === JSON.stringify(published)) return
    await publishIdentity(client, self.node, identity)
    published = identity
  }
  /** @returns whether `roomfence init` is asking */
  const look = async (isRare: boolean): Promise<boolean> => {
    if (!published) await publish()
    if (!state().durable.membership) peers = (await findMembership(options, isRare)) ?? peers
    if (state().durable.membership) return publish().then(() => false)
    options.introduce(peers)
    for (const { node } of peers) {
      send(node, { kind: 'join', room: self.room, addresses: self.addresses })
      send(node, { kind: 'want', epoch: epoch(-1) })
    }
    const call = await readRollCall(client, namespace)
    const rollCall = answerRollCall(call)
    await publish(rollCall && { rollCall })
    if (isRare) log.warn('waiting for genesis: run "roomfence init" once every agent runs')
    return call !== undefined
  }
  for (let tries = 0; !signal.aborted && !state().process.isLeaving; tries++) {
    const isRare = tries % RARELY_EVERY_TRIES === 0
    const isCalled = await look(isRare).catch((error: unknown) => {
      if (isRare) log.warn(`waiting for the API server: ${error instanceof Error ? error.message : String(error)}`)
      return false
    })
    await options.sleep(isCalled ? LOOK_WHILE_CALLED_MS : LOOK_EVERY_MS)
  }
}
