/** A node comes back under another address, with its state directory, and nobody is told. */
import { readFileSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { freeUdpPort } from '../../../src/testbed/stand-ins/link/ports.ts'
import { until } from '../../support/timing.ts'
import type { AgentProcess } from './agent-process.ts'
import { started } from './started-agents.ts'
import { threeNodes } from './three-nodes.ts'

const permitOf = async (agent: AgentProcess): Promise<number> => Number((await agent.status())['permitRemainingSeconds'])

test('a node with a new address is heard again, and all agents agree on the address', { timeout: 120_000 }, async () => {
  const { files, remove } = await threeNodes()
  onTestFinished(remove)
  const [a1, , b1] = await Promise.all(files.map(started))
  if (!a1 || !b1) throw new Error('three agents')
  await until('it has a permit', 30_000, async () => (await permitOf(b1)) > 0)

  await b1.end('SIGTERM')
  const file = files[2] ?? ''
  const { listenPort } = loadConfiguration(file, {}).paths[0] ?? { listenPort: 0 }
  const text = readFileSync(file, 'utf8')
  writeFileSync(file, text.replace(`listenPort: ${listenPort}`, `listenPort: ${await freeUdpPort('127.0.0.1')}`))
  expect(readFileSync(file, 'utf8')).not.toBe(text)
  const second = await started(file)
  await until('it has a permit again', 30_000, async () => (await permitOf(second)) > 0)
  await until('that is agreed', 30_000, async () => (await a1.status())['epoch'] === 1)
  expect((await a1.status())['cause']).toEqual({ kind: 'join', nodes: ['b1'] })
})
