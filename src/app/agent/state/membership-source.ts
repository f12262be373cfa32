/** What agents and `roomfence init` exchange through the API server: a node's room, genesis, and each agent's identity on its Node. */
import pRetry from 'p-retry'
import * as z from 'zod/mini'
import { type Incarnation, type NodeId, nodeId, room, type Room } from '../../../consensus/protocol/ids.ts'
import { type Address, memberOf, type Membership } from '../../../consensus/protocol/membership.ts'
import type { Setup } from '../../../consensus/protocol/messages.ts'
import { firstNames } from '../../../consensus/protocol/reasons.ts'
import type { Durable } from '../../../consensus/protocol/state.ts'
import { parseMembership, timesSchema } from '../../../consensus/wire/membership-schema.ts'
import { type Peer } from '../../../consensus/wire/peer-addresses.ts'
import type { Env } from '../../../domain/env.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { ignoring } from '../../../lib/kubernetes/errors.ts'
import { AGENT_ANNOTATION, type NodeView, readNode } from '../../../lib/kubernetes/node.ts'
import { at, parseJson, textAt } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { inColumns } from '../../../report/conditions/columns.ts'

// The roll call of `roomfence init`, which checks that all agents hear each other (docs/protocol/membership.md, "Genesis").

export const ROLL_CALL_NAME = 'roomfence-roll-call'
export const rollCallPath = (namespace: string): string => `/api/v1/namespaces/${namespace}/configmaps/${ROLL_CALL_NAME}`

export interface RollCall {
  /** Unique for each call, so that earlier answers do not count. */
  readonly id: string
  readonly agents: readonly Peer[]
}

/** An agent's answer, which is part of its Node annotation. */
export interface RollCallAnswer {
  readonly id: string
  /** The called agents that were silent for `detectMs`. */
  readonly unheard: readonly string[]
  /** The local checks that fail, each with its reason. */
  readonly failing?: readonly string[]
}

/** One agent's answer as `init` reads it, if there is one yet. */
export interface Hearing {
  readonly node: string
  readonly unheard: readonly string[] | undefined
  readonly failing?: readonly string[] | undefined
}

const address = z.object({ path: z.string(), host: z.string(), port: z.int() })
const rollCall = z.object({ id: z.string(), agents: z.array(z.object({ node: z.string(), addresses: z.array(address) })) })
const answer = z.object({ rollCall: z.object({ id: z.string(), unheard: z.array(z.string()), failing: z.optional(z.array(z.string())) }) })

/** Undefined if no roll call is active. Rejects with `KubeError` or a schema error. */
export async function readRollCall(client: KubeClient, namespace: string): Promise<RollCall | undefined> {
  const object = await client.get(rollCallPath(namespace)).catch(ignoring('not-found'))
  if (object === undefined) return undefined
  const { id, agents } = z.parse(rollCall, JSON.parse(textAt(object, 'data', 'call') || 'null'))
  return { id, agents: agents.map(({ node, addresses }) => ({ node: nodeId(node), addresses })) }
}

/** @param identity the annotation that the agent writes of itself */
export function hearingOf(node: string, identity: string | undefined, id: string): Hearing {
  const reply = answer.safeParse(parseJson(identity)).data?.rollCall
  return reply?.id === id ? { node, unheard: reply.unheard, failing: reply.failing } : { node, unheard: undefined }
}

export const doAllHear = (hearings: readonly Hearing[]): boolean => hearings.every(({ unheard }) => unheard?.length === 0)

const MAX_NAMES = 8

/** One line for each agent that misses a peer or has not answered. */
export function unheardTable(hearings: readonly Hearing[]): string {
  const lines = hearings
    .filter(({ unheard }) => unheard?.length !== 0)
    .map(({ node, unheard }) => [node, unheard ? namesOf(unheard, hearings.length - 1) : '(its agent does not reply: look at its log)'])
  return inColumns([['agent on', 'does not hear'], ...lines].map((row) => ['', ...row])).join('\n')
}

function namesOf(names: readonly string[], others: number): string {
  if (names.length === others && others > 1) return 'anybody'
  return firstNames(names, MAX_NAMES)
}

const NOT_OF_AN_AGENT = `its annotation ${AGENT_ANNOTATION} is not what an agent writes`
const MAX_VERSION_LENGTH = 64
export const GENESIS_NAME = 'roomfence-genesis'
export const genesisPath = (namespace: string): string => `/api/v1/namespaces/${namespace}/configmaps/${GENESIS_NAME}`

export interface AgentIdentity {
  readonly incarnation: Incarnation
  readonly addresses: readonly Address[]
  /** The input for genesis. Absent if the agent supports only format 1. */
  readonly setup?: Omit<Setup, 'kind'>
  /** The membership in its state directory. Absent if it has none, and in earlier versions. */
  readonly cluster?: { readonly id: string; readonly epoch: number }
  /** The boot in which the agent exited and left the workloads running; empty if it has not. Absent in earlier versions. */
  readonly exitedIn?: string
  /** The last boot in which the node had a permit. An agent that does not know it leaves the published one. */
  readonly permittedIn?: string
  /** How the boot guard on its host differs from this installation, if it does. */
  readonly leftoverBootGuard?: string
  /** With the commit. Absent in earlier versions, which also remove it when they return. */
  readonly version?: string
  /** When the agent will propose the newer format, in seconds since 1970. Absent unless all members support one. */
  readonly raisesFormatAt?: number
  /** Only while `roomfence init` asks. */
  readonly rollCall?: RollCallAnswer
}

/** The value of the room label of this Node. Rejects with `KubeError`, or an Error that names the label. */
export async function readRoom({ client, configuration: { node, cluster } }: Pick<Env, 'configuration' | 'client'>): Promise<Room> {
  const { roomLabel } = cluster
  const value = (await readNode(client, node)).labels[roomLabel]
  if (value === undefined || value === '')
    throw new Error(`node ${node} has no label ${roomLabel}: label it with its room, kubectl label node ${node} ${roomLabel}=ROOM`)
  return room(value)
}

/** @returns the Node as it was before. */
export async function publishIdentity(client: KubeClient, node: NodeId, identity: AgentIdentity): Promise<NodeView> {
  const view = await readNode(client, node)
  const text = JSON.stringify({ ...identity, permittedIn: identity.permittedIn ?? agentsOn([view])[0]?.permittedIn })
  if (view.annotations[AGENT_ANNOTATION] !== text)
    await client.patchMerge(paths.node(node), { metadata: { annotations: { [AGENT_ANNOTATION]: text } } })
  return view
}

/** Withdraws the exit that an earlier agent announced. An inert agent does that, because it has paused the workloads and cannot send heartbeats. */
export async function withdrawExit(client: KubeClient, node: NodeId): Promise<void> {
  const identity = parseIdentity((await readNode(client, node)).annotations[AGENT_ANNOTATION])
  if (typeof identity !== 'string') await publishIdentity(client, node, { ...identity, exitedIn: '' })
}

export interface NodeAgent extends AgentIdentity {
  readonly node: NodeId
}

/** The agents that have written their identity on these Nodes. */
export const agentsOn = (nodes: readonly NodeView[]): readonly NodeAgent[] =>
  nodes.flatMap(({ name, annotations }) => {
    const identity = parseIdentity(annotations[AGENT_ANNOTATION])
    return typeof identity === 'string' ? [] : [{ node: nodeId(name), ...identity }]
  })

/** Genesis as `roomfence init` wrote it, or undefined before that. */
export async function readGenesis(client: KubeClient, namespace: string): Promise<Membership | undefined> {
  const object = await client.get(genesisPath(namespace)).catch(ignoring('not-found'))
  if (object === undefined) return undefined
  const text = at(object, 'data', 'membership')
  if (typeof text !== 'string')
    throw new Error(`ConfigMap ${namespace}/${GENESIS_NAME} has no field data.membership: it was not made by roomfence init`)
  return parseMembership(JSON.parse(text))
}

const setupSchema = z.object({ formats: z.object({ least: z.int(), most: z.int() }), times: timesSchema })

/** An agent's identity, or why it cannot be used. */
export function parseIdentity(value: string | undefined): AgentIdentity | string {
  if (value === undefined) return 'its agent has not started yet (no annotation roomfence.io/agent)'
  try {
    const parsed = JSON.parse(value) as Partial<AgentIdentity>
    const { incarnation, addresses, setup, cluster, exitedIn, permittedIn, leftoverBootGuard, version, raisesFormatAt } = parsed
    if (typeof incarnation !== 'string' || !Array.isArray(addresses)) return NOT_OF_AN_AGENT
    return {
      incarnation,
      addresses: addresses.map(({ path, host, port }) => ({ path: String(path), host: String(host), port: Number(port) })),
      ...(setup && { setup: z.parse(setupSchema, setup) }),
      ...(cluster && { cluster: z.parse(z.object({ id: z.string(), epoch: z.int() }), cluster) }),
      ...(typeof exitedIn === 'string' && { exitedIn }),
      ...(typeof permittedIn === 'string' && { permittedIn }),
      ...(typeof leftoverBootGuard === 'string' && { leftoverBootGuard }),
      ...(typeof version === 'string' && { version: version.slice(0, MAX_VERSION_LENGTH) }),
      ...(typeof raisesFormatAt === 'number' && { raisesFormatAt }),
    }
  } catch {
    return NOT_OF_AN_AGENT
  }
}

const FIRST_RETRY_MS = 250
const MAX_RETRY_MS = 5_000
const LOG_EVERY_TRIES = 10

/** From the membership, or before genesis from the label. Retries indefinitely, because an agent cannot work without its room. */
export async function learnOwnRoom(durable: Durable | undefined, env: Pick<Env, 'configuration' | 'client' | 'log'>): Promise<Room> {
  const known = durable?.membership && memberOf(durable.membership, nodeId(env.configuration.node))
  if (known) return known.room
  return pRetry(() => readRoom(env), {
    retries: Infinity,
    factor: 1.5,
    minTimeout: FIRST_RETRY_MS,
    maxTimeout: MAX_RETRY_MS,
    shouldRetry: () => true,
    onFailedAttempt: ({ attemptNumber, error }) => {
      if (attemptNumber % LOG_EVERY_TRIES === 1) env.log.warn(`waiting to learn this node's room: ${error.message}`)
    },
  })
}
