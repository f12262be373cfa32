/** The roll call of `roomfence init`, which checks that all agents hear each other (docs/protocol/membership.md, "Genesis"). */
import { firstNames } from '../../protocol/first-names.ts'
import * as z from 'zod/mini'
import type { KubeClient } from '../../kubernetes/client.ts'
import { isKubeError } from '../../kubernetes/errors.ts'
import { type NodeId, nodeId } from '../../protocol/ids.ts'
import type { Address } from '../../protocol/membership.ts'

export const ROLL_CALL_NAME = 'roomfence-roll-call'
export const rollCallPath = (namespace: string): string => `/api/v1/namespaces/${namespace}/configmaps/${ROLL_CALL_NAME}`

export interface CalledAgent {
  readonly node: NodeId
  readonly addresses: readonly Address[]
}

export interface RollCall {
  /** Unique for each call, so that earlier answers do not count. */
  readonly id: string
  readonly agents: readonly CalledAgent[]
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
  try {
    const { data } = (await client.get(rollCallPath(namespace))) as { readonly data?: { readonly call?: string } }
    const { id, agents } = z.parse(rollCall, JSON.parse(data?.call ?? 'null'))
    return { id, agents: agents.map(({ node, addresses }) => ({ node: nodeId(node), addresses })) }
  } catch (error) {
    if (isKubeError(error, 'not-found')) return undefined
    throw error
  }
}

/** @param identity the annotation that the agent writes of itself */
export function hearingOf(node: string, identity: string | undefined, id: string): Hearing {
  try {
    const reply = z.parse(answer, JSON.parse(identity ?? 'null')).rollCall
    return reply.id === id ? { node, unheard: reply.unheard, failing: reply.failing } : { node, unheard: undefined }
  } catch {
    return { node, unheard: undefined }
  }
}

export const doAllHear = (hearings: readonly Hearing[]): boolean => hearings.every(({ unheard }) => unheard?.length === 0)

const MOST_NAMES = 8

/** One line for each agent that misses a peer or has not answered. */
export function unheardTable(hearings: readonly Hearing[]): string {
  const lines = hearings
    .filter(({ unheard }) => unheard?.length !== 0)
    .map(({ node, unheard }) => [node, unheard ? namesOf(unheard, hearings.length - 1) : '(its agent does not reply: look at its log)'])
  const rows = [['agent on', 'does not hear'], ...lines]
  const width = Math.max(...rows.map(([first = '']) => first.length))
  return rows.map(([first = '', second = '']) => `  ${first.padEnd(width)}  ${second}`).join('\n')
}

function namesOf(names: readonly string[], others: number): string {
  if (names.length === others && others > 1) return 'anybody'
  return firstNames(names, MOST_NAMES)
}
