/** `npm run release:record`: records a release's files, closes its format and sets the next version. */
import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { createProgram } from '../../../src/app/cli/options.ts'
import { closeFormat, setVersion } from './next-version.ts'
import { recordFiles } from './record-files.ts'
import { releases, versionOf } from './releases.ts'

const root = join(import.meta.dirname, '../../..')
const print = (line: string): void => void process.stderr.write(`release:record: ${line}\n`)

async function record(next: string, options: { readonly checkout: string }): Promise<void> {
  const checkout = resolve(options.checkout)
  const git = (...words: readonly string[]): string => execFileSync('git', words, { cwd: checkout, encoding: 'utf8' }).trim()
  const { version } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')) as { readonly version: string }
  if (!/^\d+\.\d+\.\d+$/.test(next) || next.localeCompare(version, 'en', { numeric: true }) <= 0)
    throw new Error(`the next version must have the form X.Y.Z and be higher than ${version}`)
  if (git('status', '--porcelain') !== '') throw new Error(`${checkout} has uncommitted changes. Commit or remove them first.`)
  // The first three releases share one version, so their folders are named after their commits.
  const name = releases.map(versionOf).includes(version) ? git('rev-parse', '--short=8', 'HEAD') : version
  if (releases.includes(name)) throw new Error(`test/compatibility/released/${name} exists, so this release is already recorded`)
  print(`recording ${name}; its demo loses a room, which takes about a minute`)
  const partial = mkdtempSync(join(tmpdir(), 'roomfence-release-'))
  try {
    await recordFiles(checkout, partial)
    cpSync(partial, join(import.meta.dirname, name), { recursive: true })
  } finally {
    rmSync(partial, { recursive: true })
  }
  const format = closeFormat(root, readFileSync(join(import.meta.dirname, name, 'fields.json'), 'utf8'))
  setVersion(root, version, next)
  print(`wrote test/compatibility/released/${name}, closed format ${format} and set version ${next}. Run npm test, and commit the changes.`)
}

await createProgram('release:record')
  .description("record a release's files in test/compatibility/released, close its format, and set the next version")
  .argument('<next-version>', 'for example 0.3.0')
  .option('--checkout <folder>', 'a checkout of the released commit, after npm ci', '.')
  .action(record)
  .parseAsync()
  .catch((error: unknown) => {
    print(error instanceof Error ? error.message : String(error))
    process.exitCode = 1
  })
