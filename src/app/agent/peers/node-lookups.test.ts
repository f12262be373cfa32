import { expect, test, vi } from 'vitest'
import { testEnv } from '../../../../test/support/env.ts'
import { type Agent, agent, fencing, first, heartbeat } from '../../../../test/support/protocol-states.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { type Membership, nextEpoch, withMaintenance } from '../../../consensus/protocol/membership.ts'
import type { Peer } from '../../../consensus/wire/transport.ts'
import { learnOwnRoom } from '../state/membership-source.ts'
import { NodeLookups } from './node-lookups.ts'

const addresses = [{ path: 'node', host: '10.0.0.9', port: 9812 }]
const nodes = ['a2', 'b1', 'b2'].map((name) => ({
  metadata: { name, annotations: { 'roomfence.io/agent': JSON.stringify({ incarnation: `${name}-1`, addresses }) } },
}))

/** The addresses that a1 finds if it hears only a2, and how often it listed the Nodes. */
async function foundBy(
  prepare: (made: Agent) => void,
  isCoordinator: boolean,
): Promise<{ readonly found: readonly Peer[]; readonly looks: number }> {
  const made = agent('a1')
  made.hear('a2', heartbeat(first), 9_000)
  made.state.process.isApiReachable = true
  prepare(made)
  const found: Peer[] = []
  const list = vi.fn(async (_path: string, { project }: { project: (object: unknown) => unknown }) => ({ items: nodes.map(project) }))
  const env = testEnv({ client: { list } as never, nowMs: () => 10_000, state: () => made.state })
  const lookups = new NodeLookups(env, { introduce: (peers) => void found.push(...peers) }, () => isCoordinator)
  lookups.review()
  lookups.review()
  await new Promise(setImmediate)
  // The lookup of Leases lists the Nodes too.
  const leaseLists = list.mock.calls.filter(([path]) => path.endsWith('/leases')).length
  return { found, looks: list.mock.calls.length - 2 * leaseLists }
}

const withPermit = (made: Agent): void => void (made.state.epoch.carriedUntilMs = Infinity)

test('the addresses of silent peers are read from their Nodes', async () => {
  const b1AndB2 = ['b1', 'b2'].map((node) => ({ node, addresses }))
  expect(await foundBy(() => {}, false)).toEqual({ found: b1AndB2, looks: 1 })
  expect(await foundBy(withPermit, true)).toEqual({ found: b1AndB2, looks: 1 })
})

test('no address is read if the coordinator does that, if all peers are heard, or without an API server', async () => {
  expect((await foundBy(withPermit, false)).looks).toBe(0)
  expect((await foundBy((made) => void (made.state.process.isApiReachable = false), true)).looks).toBe(0)
  const hearsAll = (made: Agent): void => ['b1', 'b2'].forEach((node) => void made.hear(node, heartbeat(first), 9_000))
  expect((await foundBy(hearsAll, true)).looks).toBe(0)
})

const fence = fencing(first, 'b1')
const maintained = nextEpoch(fence, { members: withMaintenance(fence, [nodeId('b1')], true), cause: { kind: 'no-op' } })

/** The Node of b1 has the label of room a. */
const labelled = {
  client: { get: async () => ({ metadata: { name: 'b1', labels: { zone: 'a' } } }), list: async () => ({ items: [] }) } as never,
  configuration: { node: 'b1', cluster: { roomLabel: 'zone' } },
}

test('a member takes its room from the membership, and a new node from its label', async () => {
  expect(await learnOwnRoom(agent('b1', { durable: { membership: maintained } }).state.durable, testEnv(labelled))).toBe('b')
  expect(await learnOwnRoom(undefined, testEnv(labelled))).toBe('a')
})

async function roomAfterLookup(membership: Membership, learnedLater?: Membership) {
  const made = agent('b1', { durable: { membership } })
  let nowMs = 1_000
  const env = testEnv({ ...labelled, state: () => made.state, feed: (input) => void made.give(input, nowMs), nowMs: () => nowMs })
  const lookups = new NodeLookups(env, { introduce: () => {} }, () => false)
  lookups.review()
  if (learnedLater) made.hear('a1', { kind: 'learn', membership: learnedLater }, nowMs)
  nowMs += 10_000
  lookups.review()
  await new Promise(setImmediate)
  return made.state.self.room
}

test('a changed label moves only a node in maintenance', async () => {
  expect(await roomAfterLookup(first)).toBe('b')
  expect(await roomAfterLookup(fence)).toBe('b')
  expect(await roomAfterLookup(maintained)).toBe('a')
})

test('a changed label also moves a node whose maintenance began while it was off', async () => {
  expect(await roomAfterLookup(first, maintained)).toBe('a')
})
