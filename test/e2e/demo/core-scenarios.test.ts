/** The scenarios that CI runs: those that cover parts of the agent which the simulator does not run. The rest are in other-scenarios.test.ts. */
import { spawn } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { describe, expect, test, vi } from 'vitest'
import { runScenario } from './run-scenario.ts'

test('an orderly shutdown of a room succeeds', async () => {
  expect((await runScenario({ scenario: 'room-shut-down', small: true })).wrongs).toEqual([])
})

test('the observer detects two writers if permits are ignored', async () => {
  expect((await runScenario({ scenario: 'link-cut', break: 'permits', freeze: false, small: true })).findings).toContain('twoWriters')
})

/** The program itself, with its output until now and the keys that a user presses. */
function startProgram(words: readonly string[]) {
  // Sockets lie below it, and their paths must be short.
  const temporary = mkdtempSync('/tmp/rf')
  const main = fileURLToPath(new URL('../../../src/app/cli/main.ts', import.meta.url))
  const child = spawn(process.execPath, [main, 'demo', '--small', ...words], { env: { ...process.env, TMPDIR: temporary } })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString('utf8')))
  const until = async (text: string | RegExp): Promise<void> =>
    vi.waitFor(() => expect(output).toMatch(text), { timeout: 100_000, interval: 200 })
  const ended = new Promise<number>((resolve) => child.once('exit', (code) => resolve(code ?? -1)))
  return { child, until, ended, output: () => output, temporary }
}

/** Processes that were started below this folder. */
const leftOf = (temporary: string): readonly string[] =>
  readdirSync('/proc').filter((pid) => {
    try {
      return /^\d+$/.test(pid) && readFileSync(`/proc/${pid}/environ`, 'utf8').includes(`TMPDIR=${temporary}\0`)
    } catch {
      return false
    }
  })

/** Follows the link as a browser does, and returns the first content that the page receives. */
async function firstUpdateOf(link: string): Promise<string> {
  const cookie = (await fetch(link, { redirect: 'manual' })).headers.get('set-cookie')?.split(';')[0] ?? ''
  const { body } = await fetch(new URL('/live', link), { headers: { cookie } })
  let text = ''
  for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += chunk
    if (/^data: .*\n\n/m.test(text)) break
  }
  return text
}

describe('the demo as a user runs it', () => {
  test('keeps running for kubectl, links to its live page, follows key presses, and leaves nothing behind', async () => {
    const { child, until, ended, output, temporary } = startProgram(['--stay'])
    try {
      await until('q  end it')
      expect(output()).toMatch(/export KUBECONFIG=\S+\/admin\.kubeconfig PATH=/)
      child.stdin.write('b')
      await until(/Fenced: room-b/)
      await until(/All \d+ VMs write/)
      expect(await firstUpdateOf(/^Status page.*(http\S+)/m.exec(output())?.[1] ?? '')).toContain('room-b is fenced')
      child.stdin.write('sq')
      expect([await ended, readdirSync(temporary)], output()).toEqual([0, []])
      expect(output()).toContain('It is fenced already')
      expect(output()).not.toContain('deprecated')
      expect(leftOf(temporary)).toEqual([])
    } finally {
      child.kill('SIGKILL')
      rmSync(temporary, { recursive: true })
    }
  })

  test('exits on Ctrl-C during its start, and leaves nothing behind', async () => {
    const { child, until, ended, output, temporary } = startProgram([])
    try {
      await until('start on this machine')
      await new Promise((resolve) => setTimeout(resolve, 2_000))
      child.kill('SIGINT')
      expect([await ended, readdirSync(temporary)], output()).toEqual([130, []])
      expect(leftOf(temporary)).toEqual([])
    } finally {
      child.kill('SIGKILL')
      rmSync(temporary, { recursive: true })
    }
  })
})
