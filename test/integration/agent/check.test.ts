/** `roomfence check`, `explain` and `report` as an operator and a script see them, on the shipped command and the control socket of a running agent. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { afterEach, expect, test } from 'vitest'
import { parse } from 'yaml'
import { runAgent } from '../../../src/app/agent/run.ts'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import type { CheckResult } from '../../../src/report/check.ts'
import { createNodeOnDisk, membershipOfOne } from './node-on-disk.ts'

const endings: (() => void | Promise<void>)[] = []
afterEach(async () => {
  for (const end of endings.splice(0).toReversed()) await end()
})

const program = fileURLToPath(new URL('../../../src/app/cli/main.ts', import.meta.url))

/** Beside this process, in which the agent runs. */
async function run(file: string, ...words: readonly string[]) {
  const child = spawn(process.execPath, [program, ...words, '--config', file], { stdio: ['ignore', 'pipe', 'pipe'] })
  const ended = once(child, 'close').then(([code]) => code as number)
  const [printed, complained, exitCode] = await Promise.all([text(child.stdout), text(child.stderr), ended])
  return { printed, complained, exitCode }
}

test('check exits with 2 if no agent answers, and with 1 and each reason if a line fails', async () => {
  const made = await createNodeOnDisk({ node: 'a1', membership: membershipOfOne('a1') })
  endings.push(made.remove)
  const alone = await run(made.file, 'check')
  expect(alone).toMatchObject({ exitCode: 2, printed: '' })
  expect(alone.complained).toContain('roomfence: the agent of this node does not answer')

  const agent = await runAgent(loadConfiguration(made.file, {}))
  endings.push(() => agent.stop())
  const asText = await run(made.file, 'check')
  expect(asText.exitCode).toBe(1)
  expect(asText.printed).toContain('× the nodes are in two rooms\n    fail: two rooms are needed; found: a\n    next: ')
  expect(asText.printed).toContain('\nNext step: fix each line that fails')
  const asJson = await run(made.file, 'check', '-o', 'json')
  expect(asJson.exitCode).toBe(1)
  const results = JSON.parse(asJson.printed) as readonly CheckResult[]
  expect(results.find(({ claim }) => claim === 'the state is written to disk')?.outcome).toBe('pass')
  // Of a fence that is not there, without an API server that could say so.
  const explained = await run(made.file, 'explain', 'fence-7')
  expect(explained).toMatchObject({ exitCode: 0, complained: '' })
  expect(explained.printed).toContain('no API server gives it: ')
  const { printed } = await run(made.file, 'report')
  expect(Object.keys(parse(printed) as object)).toEqual(['version', 'configuration', 'status', 'check', 'fences', 'events'])
  expect(printed).not.toContain(readFileSync(join(made.directory, 'key'), 'utf8'))
})
