/** The real command on a machine without an agent, with a plugin that prints its arguments. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Command } from 'commander'
import { expect, onTestFinished, test } from 'vitest'
import { routeOf } from './forward.ts'
import { configOption } from './options.ts'
import { addPlannedWork } from './planned/commands.ts'
import { addRequestCommands } from './requests.ts'

const program = new Command()
for (const name of ['status', 'check', 'drill', 'agent', 'ui', 'explain']) program.command(name).addOption(configOption())
program.command('demo')
addRequestCommands(program, async () => undefined)
addPlannedWork(program, () => expect.fail('gave up'))

test.each([
  ['any-agent', ['status', '--context west -n fencing status', '--context=west check', 'drill b', 'pause', 'rebalance --plan']],
  ['named-agent', ['use-replica --all', '--as ada confirm-dead --room b', 'use-datastore', 'release-datastore', 'drill b --for-real']],
  [
    'local',
    [
      '',
      'typo',
      'demo',
      'agent',
      'evacuate',
      'check --pre',
      'check --file=-',
      'rebalance --apply',
      'ui --published',
      'ui --any-agent',
      'explain fence-1 --html --published',
      'status -h',
      'status --config f',
    ],
  ],
])('the route is %s', (route, lines) => {
  expect(lines.filter((line) => routeOf(program, line.split(' ')) !== route)).toEqual([])
})

test('a command runs through the plugin with its exit code, but a command for one node needs that name', () => {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-forward-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'kubectl-roomfence'), '#!/bin/sh\necho "$ROOMFENCE_NODE: $*"\nexit 3\n', { mode: 0o755 })
  const run = (words: readonly string[], more: object = {}) =>
    spawnSync(process.execPath, [join(import.meta.dirname, 'main.ts'), ...words], { encoding: 'utf8', env: { PATH: folder, ...more } })
  const words = ['use-replica', '--all', '--context', 'west']
  expect(run(words, { ROOMFENCE_NODE: 'b1' })).toMatchObject({ status: 3, stdout: 'b1: use-replica --all --context west\n' })
  expect(run(['drbdsetup', 'status', '--json'], { ROOMFENCE_NODE: 'b1' }).stdout).toBe('b1: drbdsetup status --json\n')
  expect(run(['drbdadm', 'status', '--all'], { PATH: '' })).toMatchObject({
    status: 2,
    stderr: expect.stringContaining('Where the tools are') as string,
  })
  expect(run(words)).toMatchObject({ status: 2, stdout: '', stderr: expect.stringContaining('ROOMFENCE_NODE=NAME') as string })
})
