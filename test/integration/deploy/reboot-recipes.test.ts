/** The shell lines that docs/operations.md gives to reboot tools, with stand-ins for the programs that they call. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { parse } from 'yaml'
import { allBlocks } from '../../support/page-blocks.ts'

const blocks = allBlocks('', readFileSync(new URL('../../../docs/operations.md', import.meta.url), 'utf8'))
const recipe = (word: string): unknown => parse(blocks.find(({ text }) => text.includes(word))?.text ?? '')
const [sentinel = '', reboot = ''] = (recipe('--reboot-command') as string[]).map((argument) => /=sh -c "(.*)"$/.exec(argument)?.[1])
const [prepare = ''] = (recipe('prepare:') as { prepare: { args: string[] } }).prepare.args

/** @param gateCode undefined for a node without an agent. @returns the exit code, and the calls in order */
function run(script: string, gateCode: number | undefined): readonly [number | null, string] {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-recipe-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const write = (name: string, body: string): void => writeFileSync(join(folder, name), `#!/bin/sh\n${body}\n`, { mode: 0o755 })
  if (gateCode !== undefined) write('roomfence', `echo "$*"; exit ${gateCode}`)
  for (const name of ['systemctl', 'upgrade.sh', 'reboot-required']) write(name, 'echo "$*"')
  write('chroot', 'shift; exec "$@"')
  const local = script.replaceAll(/\/var\/(?:lib\/roomfence|run)/g, folder).replace('/host$', '$')
  const env = { PATH: folder, KURED_NODE_ID: 'b1', SYSTEM_UPGRADE_NODE_NAME: 'b1' }
  const { status, stdout } = spawnSync('/bin/sh', ['-ec', local], { env, encoding: 'utf8' })
  return [status, stdout.trim().replaceAll('\n', '; ')]
}

test('kured asks before its drain and again before the reboot, and still reboots a node without an agent', () => {
  expect([0, 2, undefined].map((code) => run(sentinel, code)[0])).toEqual([0, 2, 0])
  expect([0, 1, undefined].map((code) => run(reboot, code)[1])).toEqual([
    'check-reboot b1 --wait; reboot',
    'check-reboot b1 --wait',
    'reboot',
  ])
})

test('an agent Plan of k3s waits for the servers first, and then for the gate', () => {
  expect(run(prepare, 1)).toEqual([1, 'prepare k3s-server; check-reboot b1 --wait'])
  expect(run(prepare, undefined)).toEqual([0, 'prepare k3s-server'])
})
