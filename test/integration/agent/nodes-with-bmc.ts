/** Three agents of which the third one's machine has a BMC, as they found it when all was well. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { parse, stringify } from 'yaml'
import { openBindings } from '../../../src/domain/power/redfish/plugin.ts'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { createLog } from '../../../src/lib/observe/log.ts'
import { until } from '../../support/timing.ts'
import type { AgentProcess } from './agent-process.ts'
import { started } from './started-agents.ts'
import { threeNodes } from './three-nodes.ts'

export const BMC_ACCOUNT = { username: 'fence', password: 'secret' }

export interface MachineWithBmc {
  readonly url: string
  readonly caPem: string
  /** Where the machine is in the BMC. */
  readonly path: string
  readonly uuid: string
}

/** @returns a1, a2 and b1, when all have a permit */
export async function nodesWithBmc({
  url,
  caPem,
  path,
  uuid,
}: MachineWithBmc): Promise<readonly [AgentProcess, AgentProcess, AgentProcess]> {
  const secretDirectory = mkdtempSync(join(tmpdir(), 'rf-bmc-'))
  onTestFinished(() => rmSync(secretDirectory, { recursive: true }))
  for (const [name, text] of Object.entries({ ...BMC_ACCOUNT, 'ca.crt': caPem })) writeFileSync(join(secretDirectory, name), text)
  const { files, remove } = await threeNodes()
  onTestFinished(remove)
  for (const file of files) {
    const power = { bmcs: { b1: url }, secretDirectory }
    writeFileSync(file, stringify({ ...(parse(readFileSync(file, 'utf8')) as object), power }))
    const bindings = await openBindings(loadConfiguration(file, {}).stateDirectory, createLog('fatal', 'test'))
    await bindings.keep({ node: 'b1', url, path, uuid, serial: '' })
    await bindings.close()
  }
  const [a1, a2, b1] = await Promise.all(files.map(started))
  if (!a1 || !a2 || !b1) throw new Error('three agents')
  await until('all have a permit', 30_000, async () => {
    const statuses = await Promise.all([a1, a2, b1].map(async (agent) => agent.status()))
    return statuses.every((status) => Number(status['permitRemainingSeconds']) > 0)
  })
  return [a1, a2, b1]
}

export const hasPowerProof = async (agent: AgentProcess): Promise<boolean> =>
  JSON.stringify((await agent.status())['proofs']).includes('"kind":"power"')
