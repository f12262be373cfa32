import { expect, test, vi } from 'vitest'
import { type Agent, agent, first, heartbeat } from '../../../../test/support/protocol-states.ts'
import type { Peer } from '../../../consensus/wire/transport.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import type { Log } from '../../../lib/observe/log.ts'
import { createFindMoved } from './silent-peers.ts'

const addresses = [{ path: 'node', host: '10.0.0.9', port: 9812 }]
const nodes = ['a2', 'b1', 'b2'].map((name) => ({
  metadata: { name, annotations: { 'roomfence.io/agent': JSON.stringify({ incarnation: `${name}-1`, addresses }) } },
}))

/** What a1 finds, which heard a2 alone, and how often it asked. */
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
  const review = createFindMoved({
    client: { list } as unknown as KubeClient,
    nowMs: () => 10_000,
    state: () => made.state,
    isCoordinator: () => isCoordinator,
    introduce: (peers) => found.push(...peers),
    log: {} as Log,
  })
  review()
  review()
  await new Promise(setImmediate)
  return { found, looks: list.mock.calls.length }
}

const withPermit = (made: Agent): void => void (made.state.epoch.carriedUntilMs = Infinity)

test('whom it misses it finds by what their Nodes say, and the others stay where they are', async () => {
  const b1AndB2 = ['b1', 'b2'].map((node) => ({ node, addresses }))
  expect(await foundBy(() => {}, false)).toEqual({ found: b1AndB2, looks: 1 })
  expect(await foundBy(withPermit, true)).toEqual({ found: b1AndB2, looks: 1 })
})

test('it asks for nothing where another one does, nobody is missed, or nobody would answer', async () => {
  expect((await foundBy(withPermit, false)).looks).toBe(0)
  expect((await foundBy((made) => void (made.state.process.isApiReachable = false), true)).looks).toBe(0)
  const hearsAll = (made: Agent): void => ['b1', 'b2'].forEach((node) => void made.hear(node, heartbeat(first), 9_000))
  expect((await foundBy(hearsAll, true)).looks).toBe(0)
})
