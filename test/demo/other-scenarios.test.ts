/** Every other disaster, the ordinary year, and rules that are broken on purpose. What the two rooms are for is in main-job.test.ts. */
import { spawn } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { fileURLToPath } from 'node:url'
import { describe, expect, test, vi } from 'vitest'
import { mishaps } from '../../src/testbed/demo/run/mishaps.ts'
import { scenarios } from '../../src/testbed/demo/run/scenarios.ts'
import { runScenario } from './run-scenario.ts'

const ofMainJob = new Set(['room-power', 'link-cut'])

describe.concurrent('the demo, with the real agents as processes', () => {
  for (const scenario of Object.keys(scenarios).filter((name) => !ofMainJob.has(name)))
    test(`ends well: ${scenario}`, async () => {
      expect((await runScenario({ scenario, small: true })).wrongs).toEqual([])
    })

  for (const scenario of Object.keys(mishaps))
    test(`ends well without freeze mode: ${scenario}`, async () => {
      expect((await runScenario({ scenario, freeze: false, small: true })).wrongs).toEqual([])
    })

  /** Files that the simulator runs too; src/testbed/demo/run/translate.test.ts translates all that real processes can run. */
  for (const scenario of ['witness-lost', 'one-path-of-two-lost'])
    test(`ends as its file says: ${scenario}`, async () => {
      const { wrongs, lines } = await runScenario({ scenario })
      expect(wrongs).toEqual([])
      expect(lines.some((line) => line.includes('as expected: '))).toBe(true)
    })

  test('a file that real processes cannot run says why', async () => {
    await expect(runScenario({ scenario: 'room-lost-during-migration' })).rejects.toThrow(
      /cannot run this: .*npm run simulate -- --scenario/,
    )
    await expect(runScenario({ scenario: 'no-such' })).rejects.toThrow(/--scenario: saw "no-such"; allowed: .*room-power, .*, witness-lost/)
  })

  const hasIPv6 = Object.values(networkInterfaces()).some((addresses) => addresses?.some(({ address }) => address === '::1'))
  test.skipIf(!hasIPv6)('ends well where heartbeats, witness and API server have IPv6 alone', async () => {
    expect((await runScenario({ ipv6: true, small: true })).wrongs).toEqual([])
  })

  test('without freeze mode, too, a node that panicked returns by itself, and every VM writes', async () => {
    expect((await runScenario({ scenario: 'node-panic', freeze: false, small: true })).wrongs).toEqual([])
  })

  test('without freeze mode both rooms write after a cut, and the fenced one gives that up and votes again', async () => {
    expect((await runScenario({ scenario: 'link-cut', freeze: false, small: true })).wrongs).toEqual([])
  })

  test('without watchdog and freeze mode the fence waits for another proof and says so', async () => {
    const { wrongs, lines } = await runScenario({ freeze: false, watchdog: false, small: true })
    expect(wrongs).toEqual([])
    expect(lines.some((line) => line.includes('no working watchdog'))).toBe(true)
  })
})

describe.concurrent('the observer sees a rule that is broken', () => {
  test('permits ignored: two copies write', async () => {
    expect((await runScenario({ scenario: 'link-cut', break: 'permits', freeze: false, small: true })).findings).toContain('twoWriters')
  })

  test('a volume unlocked without a committed fence: acknowledged records are missing', async () => {
    expect((await runScenario({ scenario: 'link-cut', break: 'unlock', small: true })).findings).toContain('acknowledgedRecordMissing')
  })

  test('a force delete without its uid precondition: a replacement is killed', async () => {
    expect((await runScenario({ break: 'uid', small: true })).findings).toContain('killedOnHealthyNode')
  })
})

/** The program itself, with its output until now and the keys that a user presses. */
function startProgram(words: readonly string[]) {
  // Sockets lie below it, and their paths must be short.
  const temporary = mkdtempSync('/tmp/rf')
  const main = fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))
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

describe('the demo as a user runs it', () => {
  test('stays for kubectl, does what keys say, and leaves nothing behind', async () => {
    const { child, until, ended, output, temporary } = startProgram(['--stay'])
    try {
      await until('q  end it')
      expect(output()).toMatch(/export KUBECONFIG=\S+\/admin\.kubeconfig PATH=/)
      child.stdin.write('b')
      await until(/Fenced: room-b/)
      await until(/All \d+ VMs write/)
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

  test('ends at Ctrl-C while it starts, and leaves nothing behind', async () => {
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
