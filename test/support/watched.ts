/** The status of a1, in two rooms of two, from the agent's own code. */
import type { AgentStatus } from '../../src/app/agent/queries/status.ts'
import { emptyFenceStatus, type Fence, type FenceStatus } from '../../src/domain/failover/fence/fence.ts'
import type { Membership } from '../../src/consensus/protocol/membership.ts'
import { statusIn } from './known.ts'
import { ackedBy, agent, first, heartbeat } from './protocol-states.ts'

const AT_MS = 60_000

export interface WatchedOptions {
  readonly membership?: Membership
  /** By node. A node without an entry was just heard. */
  readonly silentMs?: Readonly<Record<string, number>>
  readonly epochAgeMs?: number
  readonly havePeersRestarted?: boolean
  readonly hasPermit?: boolean
  readonly isApiReachable?: boolean
  readonly stating?: Parameters<typeof heartbeat>[2]
  readonly shell?: object
}

export function watched(options: WatchedOptions = {}): AgentStatus {
  const { membership = first, silentMs = {}, hasPermit = true, isApiReachable = true, stating = {}, shell = {} } = options
  const sequence = options.havePeersRestarted ? 1 : 40
  const made = agent('a1', { durable: { membership } })
  if (!hasPermit) ackedBy(made, ['a2'], AT_MS)
  for (const node of ['a2', 'b1', 'b2']) made.hear(node, heartbeat(membership, sequence, stating), AT_MS - (silentMs[node] ?? 200))
  made.state.process.witness.answeredAtMs = AT_MS
  Object.assign(made.state.epoch, { learnedAtMs: AT_MS - (options.epochAgeMs ?? 5_000) })
  made.state.process.watchdogMs = 5_000
  made.state.process.isApiReachable = isApiReachable
  made.state.epoch.carriedUntilMs = hasPermit ? AT_MS + 3_000 : -Infinity
  const known = { paths: ['node'], heardOnMs: new Map([['a2 node', AT_MS - 200]]), ...shell }
  // As it comes out of the control socket.
  return JSON.parse(JSON.stringify(statusIn(made.state, AT_MS, known))) as AgentStatus
}

export const fenceOfRoomB = (status: Partial<FenceStatus>): Fence => ({
  name: 'fence-1',
  uid: 'f',
  resourceVersion: '1',
  createdAt: '2026-12-22T01:23:59Z',
  spec: { epoch: 1, clusterId: 'c', nodes: ['b1', 'b2'], rooms: ['b'], reason: 'room b silent on every path', dryRun: false },
  status: { ...emptyFenceStatus, startedAt: '2026-12-22T01:24:00Z', ...status },
})
