/** `node test/integration/kernel/rule-mutations.main.ts [TEST]`, as root: removes each rule in a copy of the tree, and expects its test to fail. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createProgram } from '../../../src/app/cli/options.ts'
import { editedFiles } from '../../support/mutation.ts'
import { ruleMutations } from './rule-mutations.ts'

const [wanted = ''] = createProgram('rule-mutations').argument('[test]', 'part of a test path').parse().args
const root = join(import.meta.dirname, '../../..')
const copy = mkdtempSync(join(tmpdir(), 'roomfence-rules-'))
try {
  for (const name of ['src', 'test', 'deploy', 'package.json', 'tsconfig.json', 'vitest.config.ts'])
    cpSync(join(root, name), join(copy, name), { recursive: true })
  symlinkSync(join(root, 'node_modules'), join(copy, 'node_modules'))
  for (const { test, edit } of ruleMutations.filter((one) => one.test.includes(wanted)))
    for (const [path, text] of editedFiles(join(copy, 'src'), [edit])) {
      const before = readFileSync(path)
      writeFileSync(path, text)
      const { stderr } = spawnSync(
        process.execPath,
        ['node_modules/vitest/vitest.mjs', 'run', '--project', 'unit', '--project', 'integration', '--bail', '1', test],
        {
          cwd: copy,
          encoding: 'utf8',
        },
      )
      writeFileSync(path, before)
      const isCaught = /AssertionError|Snapshot .* mismatched/.test(stderr)
      process.stdout.write(`${isCaught ? 'caught  ' : 'SURVIVED'} ${edit.place}: ${edit.find}\n`)
      if (!isCaught) process.exitCode = 1
    }
} finally {
  rmSync(copy, { recursive: true })
}
