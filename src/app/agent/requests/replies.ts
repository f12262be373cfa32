/** Answers requests in cluster objects: first whether they can be trusted, then whether they can be accepted. Pure. */
import { type NodeId, nodeId } from '../../../consensus/protocol/ids.ts'
import { memberOf } from '../../../consensus/protocol/membership.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { ReplicaReport } from '../../../domain/drbd/site/last-replicas.ts'
import { type Fence, type WrittenConfirmation } from '../../../domain/failover/fence/fence.ts'
import { fenceId } from '../../../domain/failover/fence/names.ts'
import { requestTypes } from './list.ts'
import { evidenceOfLife, type OperatorRequest, reject, type RequestReply } from './request.ts'
import { replyTo } from './judge-request.ts'

/** Facts from outside the protocol state. */
export interface Circumstances {
  readonly nowMs: number
  /** The wall-clock time in RFC 3339, for comparison with object timestamps. */
  readonly isoTime: string
  /** While a policy is missing, the author's name may be forged. */
  readonly missingPolicies: readonly string[]
}

/** An `OperatorRequest` object. */
export interface WrittenRequest {
  /** The request, or why it cannot be parsed. */
  readonly asked: OperatorRequest | string
  /** Undefined if the request applies to any epoch. */
  readonly epoch: number | undefined
  readonly clusterId: string | undefined
  /** RFC 3339, by the API server. */
  readonly createdAt: string
}

/** The fields of `spec` that describe the request. */
export interface Asked {
  readonly verb: string
  readonly rooms: readonly string[]
  readonly nodes: readonly string[]
  readonly isForced: boolean
  readonly by: string
}

/** The verbs are the names of the commands that take an epoch. */
export function requestOf({ verb, rooms, nodes, isForced, by }: Asked): OperatorRequest | string {
  const type = requestTypes.find(({ commands }) => commands.some(({ name }) => name === verb))
  if (!type || 'run' in type) return `${verb} is not known to this version`
  const { fixed, options = {} } = type.commands.find(({ name }) => name === verb) ?? {}
  if (isForced && !('isForced' in options)) return `force belongs to unfence, and not to ${verb}`
  if (rooms.length + nodes.length > 0 && !('nodes' in options)) return `${verb} is for the whole cluster: name no rooms and no nodes`
  const given = Object.entries({ rooms, nodes, isForced }).filter(([field]) => field in options)
  const fields = type.schema.safeParse({ ...Object.fromEntries(given), ...fixed, by })
  return fields.success ? { ...fields.data, kind: type.kind, by } : `these fields do not make a valid ${verb} request, ${BY_SOCKET}`
}

const MAX_AGE_MS = 600_000
const BY_SOCKET = 'or use the command on a node'

/** A request describes what its author just saw. An old one may be outdated, and one with a future date would never expire. */
function whyNotBelieved(at: string, { isoTime, missingPolicies }: Circumstances): string | undefined {
  const agoMs = Date.parse(isoTime) - Date.parse(at)
  if (!(Math.abs(agoMs) <= MAX_AGE_MS))
    return `it is dated ${at}, and it is ${isoTime} now: it counts for ten minutes. Look again, then write a new one`
  if (missingPolicies.length === 0) return undefined
  return `nobody checks who writes this: the admission policies ${missingPolicies.join(', ')} are not in force. kubectl apply -f deploy/15-admission.yaml, ${BY_SOCKET}`
}

/** Answers a confirmation on an active Fence, which only adds a proof. */
export function replyOnFence(
  state: State,
  { spec }: Pick<Fence, 'spec'>,
  { nodes, by, at }: WrittenConfirmation,
  now: Circumstances,
): RequestReply {
  const reason = whyNotBelieved(at, now)
  if (reason !== undefined) return reject(reason)
  const { membership } = state.durable
  const named = nodes.map(nodeId)
  const others = named.filter((node) => {
    const member = membership && memberOf(membership, node)
    return member?.standing !== 'fenced' || member.lastFence !== spec.epoch
  })
  if (others.length > 0) return reject(`${others.join(', ')} not fenced by ${fenceId(spec.epoch)}: name only nodes of this fence`)
  const alive = evidenceOfLife(state, named, now.nowMs)
  if (alive !== undefined) return reject(`${alive}: switch it off, then write a new confirmation`)
  return { isAccepted: true, nodes: named, text: `the confirmation of ${by} is the proof of the fence of ${named.join(', ')}` }
}

/** @returns undefined if this agent may have missed an epoch or has no majority, so that another agent answers */
export function replyToRequest(
  state: State,
  { asked, epoch, clusterId, createdAt }: WrittenRequest,
  now: Circumstances,
  reported: (node: NodeId) => readonly ReplicaReport[] | undefined,
): RequestReply | undefined {
  const { membership } = state.durable
  if (!membership) return undefined
  const reason = whyNotBelieved(createdAt, now)
  if (reason !== undefined) return reject(reason)
  if (typeof asked === 'string') return reject(asked)
  const isDeath = asked.kind === 'confirm-dead'
  if (isDeath && (epoch === undefined || clusterId === undefined))
    return reject(
      `a death is confirmed for one epoch of one cluster: look again, then name both. This is epoch ${membership.epoch} of ${membership.clusterId}`,
    )
  if (clusterId !== undefined && clusterId !== membership.clusterId)
    return reject(`it is for cluster ${clusterId}, and this is ${membership.clusterId}`)
  if ((Number(epoch) > membership.epoch || !isDeath) && !hasPermit(state, now.nowMs)) return undefined
  if (epoch !== undefined && epoch !== membership.epoch)
    return reject(`it is for epoch ${epoch}, and this is ${membership.epoch}: look again, then make a new one`)
  return replyTo(state, asked, now.nowMs, reported)
}
