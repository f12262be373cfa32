import { expect, test } from 'vitest'
import { agent, first } from '../../../../test/support/protocol-states.ts'
import { ClusterCache } from '../../../lib/kubernetes/cache.ts'
import { Introduction } from '../genesis/introduce.ts'
import { readOtherAgents } from './report.ts'

const WALL_MS = 1_800_000_000_000
const clocks = { nowMs: () => 100_000, wallMs: () => WALL_MS }

/** The metadata that an agent writes on its Node, a minute after all members began to support a newer format. */
async function writtenByAgent(): Promise<object> {
  const { state } = agent('a2', { durable: { membership: first } })
  state.process.newerFormatSinceMs = 40_000
  const stopping = new AbortController()
  let metadata = {}
  const client = { get: async () => ({}), patchMerge: async (_path: string, patch: { metadata: object }) => ({ metadata } = patch) }
  const sleep = async (): Promise<void> => stopping.abort()
  const env = { ...clocks, client, state: () => state, sleep, signal: stopping.signal }
  await new Introduction(env as never, {} as never, {} as never, { ...clocks, version: '1.2.3', leftoverBootGuard: undefined }).run()
  return metadata
}

const readerOf = (list: (path: string, options: { project: (object: unknown) => unknown }) => Promise<unknown>) => async () =>
  readOtherAgents({
    ...clocks,
    isoTime: () => new Date(WALL_MS).toISOString(),
    cluster: new ClusterCache({ list } as never),
    state: () => ({ process: { isApiReachable: true } }),
  } as never)

test('reads the version and the end of the rollback window that an agent publishes, and recognises an earlier release', async () => {
  const earlier = { annotations: { 'roomfence.io/agent': '{"incarnation":"i","addresses":[]}' } }
  const nodes = [{ name: 'a2', ...(await writtenByAgent()) }, { name: 'b1', ...earlier }, { name: 'without-agent' }]
  const read = readerOf(async (_path, { project }) => ({ items: nodes.map((metadata) => project({ metadata })) }))
  expect(await read()).toEqual([
    { node: 'a2', version: '1.2.3', raisesFormatAtMs: 40_000 + 86_400_000 },
    { node: 'b1', version: '0.1.0', raisesFormatAtMs: undefined },
  ])
})

test('lists no agent while the Nodes cannot be read', async () => {
  expect(await readerOf(async () => Promise.reject(new Error('timed out')))()).toEqual([])
})
