import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { SAFE_EXIT_FLAGS } from '../boot-guard/host-files.ts'
import { writeHostCommand } from './agent.ts'

const folder = mkdtempSync(join(tmpdir(), 'roomfence-host-command-'))
afterAll(() => {
  rmSync(folder, { recursive: true })
})

test('the host’s command says so where the agent’s container does not run; what it does there: test/e2e/pod', async () => {
  const file = await writeHostCommand({ stateDirectory: folder, podUid: 'no-such-pod', configFile: "/etc/o'clock.yaml" })
  const { status, stderr } = spawnSync(file, ['status'], { encoding: 'utf8' })
  expect([status, stderr]).toEqual([1, "roomfence: the agent's container does not run on this host\n"])
})

test('it asks the host agent where that may run instead', async () => {
  const file = await writeHostCommand({ stateDirectory: folder, podUid: 'no-such-pod', configFile: '/etc/roomfence.yaml' })
  const guard = join(folder, 'boot-guard')
  mkdirSync(join(guard, 'agent'), { recursive: true })
  writeFileSync(join(guard, 'agent/roomfence.yaml'), '{}')
  writeFileSync(join(guard, 'node'), '#!/bin/sh\necho "$@"\n', { mode: 0o755 })
  const link = join(folder, 'link')
  symlinkSync(file, link)
  const typed = (...words: readonly string[]) => spawnSync(link, words, { encoding: 'utf8' }).stdout
  const program = `${SAFE_EXIT_FLAGS} ${guard}/roomfence.mjs`
  expect(typed('use-datastore', '--by', 'ada b')).toBe(`${program} use-datastore --by ada b --config ${guard}/agent/roomfence.yaml\n`)
  expect(typed('--help')).toBe(`${program} --help\n`)
})
