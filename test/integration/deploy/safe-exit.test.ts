/** Node can deadlock in `process.exit()` while it compiles in the background (src/app/boot-guard/host-files.ts). */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { SAFE_EXIT_FLAGS } from '../../../src/app/boot-guard/host-files.ts'
import { imageFlags } from '../../support/image-flags.ts'

const EAGER = ['--invocation-count-for-maglev=5', '--invocation-count-for-feedback-allocation=1', '--minimum-invocations-after-ic-update=1']

/** Exits while the compiler has a long queue. With Node 24.21 and without the flags, it never ends. */
const EXITS_WHILE_COMPILING = `
const sum = Array.from({ length: 100 }, (_, index) => 'values[' + (index % 50) + '] * ' + index + '.5').join('+')
const functions = Array.from({ length: 2000 }, (_, index) => new Function('values', 'return ' + index + '+' + sum))
const values = Array.from({ length: 50 }, (_, index) => index)
for (let round = 0; round < 10; round++) for (const hot of functions) hot(values)
process.exit(7)`

test('with the flags of the image, a program exits while much of its code is hot', { timeout: 70_000 }, () => {
  const args = [...imageFlags(), ...EAGER, '--eval', EXITS_WHILE_COMPILING]
  expect(spawnSync(process.execPath, args, { timeout: 60_000, killSignal: 'SIGKILL' }).status).toBe(7)
})

test.each(['Dockerfile', 'deploy/witness/roomfence-witness.service'])('%s starts Node with the flags of the image', (file) => {
  const flags = imageFlags().join(' ')
  expect(flags).toContain(SAFE_EXIT_FLAGS)
  expect(readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8')).toContain(`/node ${flags} /`)
})
