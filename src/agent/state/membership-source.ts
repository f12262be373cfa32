/** What agents and `roomfence init` exchange through the API server: a node's room, genesis, and each agent's identity on its Node. */
import * as z from 'zod/mini'
import { parseMembership, timesSchema } from '../../evidence/membership-schema.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { isKubeError } from '../../kubernetes/errors.ts'
import { AGENT_ANNOTATION, nodeView, type NodeView, paths } from '../../kubernetes/resources.ts'
import { type Incarnation, type NodeId, nodeId, room, type Room } from '../../protocol/ids.ts'
import type { Address, Membership } from '../../protocol/membership.ts'
import type { Setup } from '../../protocol/messages.ts'
import type { RollCallAnswer } from './roll-call.ts'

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
export async function readRoom(client: KubeClient, node: NodeId, roomLabel: string, timeoutMs?: number): Promise<Room> {
  const view = nodeView(await client.get(paths.node(node), timeoutMs === undefined ? {} : { timeoutMs }))
  const value = view.labels[roomLabel]
  if (value === undefined || value === '')
    throw new Error(`node ${node} has no label ${roomLabel}: label it with its room, kubectl label node ${node} ${roomLabel}=ROOM`)
  return room(value)
}

export async function publishIdentity(client: KubeClient, node: NodeId, identity: AgentIdentity): Promise<void> {
  const view = nodeView(await client.get(paths.node(node)))
  const text = JSON.stringify({ ...identity, permittedIn: identity.permittedIn ?? agentsOn([view])[0]?.permittedIn })
  if (view.annotations[AGENT_ANNOTATION] === text) return
  await client.patchMerge(paths.node(node), { metadata: { annotations: { [AGENT_ANNOTATION]: text } } })
}

/** Withdraws the exit that an earlier agent announced. An inert agent does that, because it has paused the workloads and cannot send heartbeats. */
export async function withdrawExit(client: KubeClient, node: NodeId): Promise<void> {
  const identity = parseIdentity(nodeView(await client.get(paths.node(node))).annotations[AGENT_ANNOTATION])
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
  try {
    const object = (await client.get(genesisPath(namespace))) as { readonly data?: { readonly membership?: unknown } }
    const text = object.data?.membership
    if (typeof text !== 'string')
      throw new Error(`ConfigMap ${namespace}/${GENESIS_NAME} has no field data.membership: it was not made by roomfence init`)
    return parseMembership(JSON.parse(text))
  } catch (error) {
    if (isKubeError(error, 'not-found')) return undefined
    throw error
  }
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
