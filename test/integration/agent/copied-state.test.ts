/** Somebody starts a copy of a node's disk while the node is away. Then the node comes back, and two agents run under its name. */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { parse, stringify } from 'yaml'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { freeTcpPort, freeUdpPort } from '../../../src/testbed/stand-ins/link/ports.ts'
import { until } from '../../support/timing.ts'
import type { AgentProcess } from './agent-process.ts'
import { started } from './started-agents.ts'
import { threeNodes } from './three-nodes.ts'

/** The configuration of an agent on a copy of that one's state directory, at other ports. */
async function copyOf(file: string): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'rf-copy-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const host = '127.0.0.1'
  const { stateDirectory, paths } = loadConfiguration(file, {})
  for (const part of ['protocol', 'replicas']) cpSync(join(stateDirectory, part), join(directory, part), { recursive: true })
  const elsewhere = {
    stateDirectory: directory,
    paths: await Promise.all(paths.map(async ({ name }) => ({ name, listenHost: host, listenPort: await freeUdpPort(host) }))),
    observe: { host, port: await freeTcpPort(host) },
  }
  const copy = join(directory, 'roomfence.yaml')
  writeFileSync(copy, stringify({ ...(parse(readFileSync(file, 'utf8')) as object), ...elsewhere }))
  return copy
}

test('two agents of one node are both ignored, and the status gives the remedy', { timeout: 150_000 }, async () => {
  const { files, remove } = await threeNodes()
  onTestFinished(remove)
  const [, , ofB1 = ''] = files
  const [a1, , b1] = await Promise.all(files.map(started))
  if (!a1 || !b1) throw new Error('three agents')
  const permitOf = async (agent: AgentProcess): Promise<number> => Number((await agent.status())['permitRemainingSeconds'])
  await until('it has a permit', 30_000, async () => (await permitOf(b1)) > 0)

  await b1.end('SIGTERM')
  const copy = await started(await copyOf(ofB1))
  await until('the copy is taken for the node', 30_000, async () => (await permitOf(copy)) > 0)

  const second = await started(ofB1)
  const needs = async (): Promise<string> => JSON.stringify((await a1.status())['operatorNeeds'])
  await until('an operator is called', 60_000, async () => (await needs()).includes('two agents run as b1'))
  expect(await needs()).toContain('switch the copy off; then on b1: rm -r /var/lib/roomfence/protocol')
  await until('neither has a permit', 30_000, async () => (await permitOf(copy)) <= 0 && (await permitOf(second)) <= 0)
})
