/** The procedures of docs/drbd-repairs.md on real DRBD, through the kubectl plugin. `DRBD_GUEST` names a program that runs its arguments in a guest. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { allBlocks } from '../../support/page-blocks.ts'

const root = join(import.meta.dirname, '../../..')
const guest = process.env['DRBD_GUEST'] ?? ''

/** The satellite of a node is its network namespace. */
const KUBECTL = `#!/bin/bash
case $* in
  'roomfence '*) exec ${root}/deploy/kubectl-roomfence "\${@:2}" ;;
  *' get pods '*) printf 'storage/%s ' "$ROOMFENCE_NODE" ;;
  *' -- drbdsetup '*) words=("\${@:8}"); exec nsenter --net=/run/netns/$4 "\${words[@]/pvc-1/pvc-1-$4}" ;;
  *) words=("\${@:9}"); __DRBD_NODE__=$4 exec nsenter --net=/run/netns/$4 "$8" -c "$4.res" "\${words[@]/pvc-1/pvc-1-$4}" ;;
esac
`

test.runIf(guest !== '')('each procedure leaves the data of the node that was to be kept', { timeout: 600_000 }, () => {
  const cwd = mkdtempSync(join(tmpdir(), 'roomfence-repairs-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  mkdirSync(join(cwd, 'bin'))
  writeFileSync(join(cwd, 'bin/kubectl'), KUBECTL, { mode: 0o755 })
  for (const section of readFileSync(join(root, 'docs/drbd-repairs.md'), 'utf8').split(/^## /m)) {
    const blocks = allBlocks('', section).filter(({ notRun }) => notRun === 'needs real DRBD')
    const inTables = section.match(/(?<=^\|.*`)ROOMFENCE_NODE=NODE [^`]+/gm) ?? []
    for (const [index, text] of [...inTables, ...blocks.map((block) => block.text)].entries())
      writeFileSync(join(cwd, `${section.slice(0, section.indexOf('\n'))} ${index + 1}`), text)
  }
  const { stdout, stderr } = spawnSync(guest, [join(import.meta.dirname, 'drbd-repairs.sh')], { cwd, encoding: 'utf8' })
  expect(stdout.match(/(?<=result: )[^\r\n]+/g), (stdout + stderr).replaceAll(/\s+found __DRBD_NODE__.*\s+.*/g, '')).toEqual([
    'split brain: kept kept common common',
    'suspect replica: kept kept',
    'refused',
    'no current replica: kept',
    'third replica: kept kept',
    'incompatible allow-two-primaries settings',
    'connected again',
    'Current UUID of peer does not match my exposed UUID',
    'reset writer: kept later later',
  ])
})
