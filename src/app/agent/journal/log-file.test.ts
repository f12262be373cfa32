import { appendFileSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { createLog } from '../../../lib/observe/log.ts'
import { LogFile } from './log-file.ts'

let folder = ''
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'roomfence-log-'))
})
afterEach(() => rmSync(folder, { recursive: true }))

const isWritten = (msg: string): boolean =>
  existsSync(join(folder, 'events.log')) && readFileSync(join(folder, 'events.log'), 'utf8').includes(msg)

test('outlives the agent, names the subject of each line, and omits truncated lines', async () => {
  const first = new LogFile(folder, 1)
  const log = createLog('info', 'a1', first.add)
  log.info({ node: 'b1' }, 'b1 is silent')
  log.info({ event: 'step-done' }, 'not kept')
  expect((await first.read()).map(({ msg, node }) => [msg, node])).toEqual([['b1 is silent', 'b1']])
  await vi.waitFor(() => expect(isWritten('b1 is silent')).toBe(true), 5_000)
  appendFileSync(join(folder, 'events.log'), '{"time":"20')
  expect((await new LogFile(folder).read()).map(({ msg }) => msg)).toEqual(['b1 is silent'])
})

test('the log has a bounded size, and keeps the newest entries', async () => {
  const logFile = new LogFile(folder, 1)
  for (const msg of ['first', 'second', 'third']) {
    logFile.add(`${JSON.stringify({ time: '', msg, filling: 'x'.repeat(600_000) })}\n`)
    await vi.waitFor(() => expect(isWritten(msg)).toBe(true), 5_000)
  }
  expect(readdirSync(folder).toSorted()).toEqual(['events.log', 'events.log.1'])
  expect((await logFile.read()).map(({ msg }) => msg)).toEqual(['second', 'third'])
})

test('includes the last line of an agent that exits', async () => {
  const logFile = new LogFile(folder)
  createLog('info', 'a1', logFile.add).fatal('it ends')
  await logFile.flush()
  expect(isWritten('it ends')).toBe(true)
})
