/** A node dies, and what led to its fence is taken from an agent and decided again elsewhere. */
import { afterEach, expect, test } from 'vitest'
import { replay } from '../../../src/app/agent/journal/recording.ts'
import { readAgent } from '../../../src/app/agent/requests/client.ts'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { until } from '../../support/timing.ts'
import { startAgentProcess } from './agent-process.ts'
import { threeNodes } from './three-nodes.ts'

const endings: (() => unknown)[] = []
afterEach(async () => {
  for (const end of endings.splice(0).toReversed()) await end()
})

test('each surviving agent has a recording that replays to the same fence', { timeout: 120_000 }, async () => {
  const { files, remove } = await threeNodes()
  endings.push(remove)
  const agents = await Promise.all(files.map(async (file) => startAgentProcess(file)))
  for (const agent of agents) endings.push(() => agent.end())
  const [a1, , b1] = agents
  if (!a1 || !b1) throw new Error('three agents')
  await until('it has a permit', 60_000, async () => Number((await b1.status())['permitRemainingSeconds']) > 0)
  await b1.end()
  await until('it is fenced', 60_000, async () => Number((await a1.status())['epoch']) >= 1)
  for (const file of files.slice(0, 2)) {
    const { stateDirectory, node } = loadConfiguration(file, {})
    let text = ''
    await until(`${node} has written it`, 10_000, async () => {
      ;({ text } = (await readAgent(stateDirectory, '/record/fence-1')) as { readonly text: string })
      return text !== ''
    })
    const { title, verdict, isSame } = replay(text)
    expect([title.node, title.fence, verdict?.fenced, isSame]).toEqual([node, 'fence-1', ['b1'], true])
    await expect(readAgent(stateDirectory, '/record/fence-9')).rejects.toThrow('there are: fence-1')
  }
})
