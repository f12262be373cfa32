/**
 * Agents of two versions beside one another: an update, the way back, and what becomes of one that goes back too late. The earlier version is this program
 * without the newer format; `EARLIER=/path/to/src/cli/main.ts` runs one that really is earlier.
 */
import { afterEach, expect, test } from 'vitest'
import { requestAndWait } from '../../../src/app/agent/requests/client.ts'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { SPOKEN } from '../../../src/consensus/protocol/formats.ts'
import { until } from '../../support/timing.ts'
import { type AgentProcess, type ProcessOptions, spawnAgent, startAgentProcess } from './agent-process.ts'
import { threeNodes } from './three-nodes.ts'

const endings: (() => unknown)[] = []
afterEach(async () => {
  for (const end of endings.splice(0).toReversed()) await end()
})

/** Each edit must hit, or both programs would be the same. */
const asEarlier = `import { registerHooks } from 'node:module'
const edits = {
  'consensus/protocol/formats.ts': ['most: ${SPOKEN.most} }', 'most: 1 }'],
  'consensus/protocol/agreement.ts': ['sequence % SETUP_EVERY_HEARTBEATS === 1', 'sequence < 0'],
}
registerHooks({
  load(url, context, next) {
    const loaded = next(url, context)
    const edit = Object.entries(edits).find(([file]) => url.endsWith(file))?.[1]
    if (!edit) return loaded
    const source = String(loaded.source)
    if (!source.includes(edit[0])) throw new Error('not found in ' + url + ': ' + edit[0])
    return { ...loaded, source: source.replace(...edit) }
  },
})`
const { EARLIER } = process.env
const earlier: ProcessOptions = EARLIER === undefined ? { beside: asEarlier } : { program: EARLIER }
const newer: ProcessOptions = {}

const started = async (file: string, options: ProcessOptions): Promise<AgentProcess> => {
  const agent = await startAgentProcess(file, options)
  endings.push(() => agent.end())
  await until('it has a permit', 30_000, async () => Number((await agent.status())['permitRemainingSeconds']) > 0)
  return agent
}

const formatsOf = async (agent: AgentProcess) => (await agent.status())['formats']

test('a rolling upgrade and rollback work, and the cluster ends in the newer format', { timeout: 180_000 }, async () => {
  const { files, remove } = await threeNodes()
  endings.push(remove)
  const [first = '', second = '', third = ''] = files
  const agents = await Promise.all(files.map(async (file) => started(file, earlier)))
  const replace = async (index: number, options: ProcessOptions): Promise<AgentProcess> => {
    await agents[index]?.end('SIGTERM')
    const agent = await started(files[index] ?? '', options)
    agents[index] = agent
    return agent
  }
  const printed: string[] = []
  const raise = async () =>
    requestAndWait({
      config: first,
      request: { kind: 'raise-format', by: 'ada' },
      waitMs: 30_000,
      print: (line) => void printed.push(line),
    })

  const updated = await replace(0, newer)
  expect(await formatsOf(updated)).toMatchObject({ inUse: 1, newest: SPOKEN.most, waitsFor: ['a2', 'b1'] })
  expect(await raise()).toBe(1)
  expect(printed.splice(0)).toEqual([
    `rejected: format ${SPOKEN.most} is not spoken by a2, b1: install the version of this node there first`,
  ])

  await replace(1, newer)
  await replace(2, newer)
  await until(
    'all speak the newer format',
    30_000,
    async () => ((await formatsOf(updated)) as { waitsFor: string[] }).waitsFor.length === 0,
  )
  // The way back: what the newer version wrote to disk is read by the one before.
  await replace(1, earlier)
  expect((await updated.status())['epoch']).toBe(0)
  await replace(1, newer)

  await until('the request is accepted', 30_000, async () => (await raise()) === 0)
  expect(printed.at(-1)).toBe(`epoch 1: format ${SPOKEN.most} is in use`)
  for (const agent of agents)
    await until('it has learned that', 10_000, async () => ((await formatsOf(agent)) as { inUse: number }).inUse === SPOKEN.most)

  // Too late: it cannot know what it promised, and keeps its node harmless.
  await agents[2]?.end('SIGTERM')
  const late = spawnAgent(third, earlier)
  endings.push(() => late.end())
  const { observe } = loadConfiguration(third, {})
  const text = await until('it answers', 30_000, async () => (await fetch(`http://127.0.0.1:${observe.port}/readyz`)).text())
  expect(text).toContain('run the version of roomfence that wrote it')
  expect(late.hasEnded()).toBe(false)
  await late.end()
  await started(third, newer)
  expect(second).not.toBe('')
})
