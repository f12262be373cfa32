import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { SAFE_EXIT_FLAGS } from '../boot-guard/host-files.ts'
import { writeHostCommand } from './host-command.ts'
import { asTyped } from './terminal.ts'

const folder = mkdtempSync(join(tmpdir(), 'roomfence-host-command-'))
afterAll(() => {
  rmSync(folder, { recursive: true })
})

test('exits with 2 if the agent does not run on the host', async () => {
  const file = await writeHostCommand({ stateDirectory: folder, podUid: 'no-such-pod', configFile: "/etc/o'clock.yaml" })
  const { status, stderr } = spawnSync(file, ['status'], { encoding: 'utf8' })
  expect([status, stderr]).toEqual([2, "roomfence: the agent's container does not run on this host\n"])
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

test('advice names the script by its path, except for the commands of a workstation', async () => {
  const stateDirectory = mkdtempSync(join(folder, 'path-'))
  const file = await writeHostCommand({ stateDirectory, podUid: 'no-such-pod', configFile: '/etc/roomfence.yaml' })
  mkdirSync(join(stateDirectory, 'boot-guard/agent'), { recursive: true })
  writeFileSync(join(stateDirectory, 'boot-guard/agent/roomfence.yaml'), '{}')
  writeFileSync(join(stateDirectory, 'boot-guard/node'), '#!/bin/sh\nprintf %s "$ROOMFENCE_COMMAND"\n', { mode: 0o755 })
  const command = spawnSync(file, ['status'], { encoding: 'utf8' }).stdout
  const unchanged = 'roomfence has not begun: kubectl roomfence status, roomfence check --pre, roomfence piraeus, /a/roomfence ui'
  expect(asTyped(`${unchanged}; next: roomfence unfence --room b`, command)).toBe(`${unchanged}; next: ${file} unfence --room b`)
})

test('check-reboot --wait continues after a restart of the agent has killed it, and other commands do not', async () => {
  const stateDirectory = mkdtempSync(join(folder, 'restart-'))
  const file = await writeHostCommand({ stateDirectory, podUid: 'no-such-pod', configFile: '/etc/roomfence.yaml' })
  const guard = join(stateDirectory, 'boot-guard')
  mkdirSync(join(guard, 'agent'), { recursive: true })
  writeFileSync(join(guard, 'agent/roomfence.yaml'), '{}')
  // Every other run is killed.
  const program = `#!/bin/sh\nrm ${guard}/killed 2>/dev/null || { touch ${guard}/killed; kill -9 $$; }\necho "$@"\nexit 1\n`
  writeFileSync(join(guard, 'node'), program, { mode: 0o755 })
  const { status, stdout } = spawnSync(file, ['check-reboot', 'b1', '--wait', '600'], { encoding: 'utf8' })
  expect([status, stdout]).toEqual([1, expect.stringMatching(/check-reboot b1 --wait 600 --wait=5\d\d --config/)])
  expect(spawnSync(file, ['check-reboot', 'b1']).signal).toBe('SIGKILL')
})

test('on a workstation, advice for one node asks for its name', () => {
  const unchanged = 'roomfence unfence --room b; kubectl roomfence confirm-dead; ROOMFENCE_NODE=a1 roomfence use-replica --all'
  expect(asTyped(`${unchanged}; roomfence confirm-dead --room b`, '')).toBe(
    `${unchanged}; ROOMFENCE_NODE=NODE roomfence confirm-dead --room b`,
  )
})
