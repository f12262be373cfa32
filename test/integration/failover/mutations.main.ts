/**
 * `node test/integration/failover/mutations.main.ts [ID...]` runs each test without its rule, in a copy of the tree. All of them take twenty
 * minutes on an idle machine. `COPIES` sets how many run at a time.
 */
import { execFile } from 'node:child_process'
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { createProgram } from '../../../src/app/cli/options.ts'
import { editedFiles } from '../../support/mutation.ts'
import { type Mutation, mutations, testFiles } from './mutations.ts'

const root = fileURLToPath(new URL('../../../', import.meta.url))
/** A test waits far more than it computes. */
const copies = Number(process.env['COPIES'] ?? 2)
const MAX_RUN_MS = 300_000

/** The fields of the test runner's report that are used. */
interface Report {
  readonly testResults: readonly {
    readonly assertionResults: readonly { readonly title: string; readonly status: string; readonly failureMessages: readonly string[] }[]
  }[]
}

interface Observed {
  readonly passed: number
  /** The ids of the failed tests, each with the start of its message. */
  readonly failed: ReadonlyMap<string, string>
  /** The first error that was printed. It is that of the setup if no test ran. */
  readonly error: string
}

const firstLine = (text = ''): string => (text.split('\n')[0] ?? '').slice(0, 200)

async function runIn(copy: string, testFile: string): Promise<Observed> {
  const file = join(copy, 'report.json')
  rmSync(file, { force: true })
  const what = ['run', '--project', 'integration', testFile]
  const args = ['node_modules/vitest/vitest.mjs', ...what, '--reporter=default', '--reporter=json', `--outputFile=${file}`]
  const options = { cwd: copy, env: { ...process.env, NO_COLOR: '1' }, timeout: MAX_RUN_MS, maxBuffer: 64 * 1024 * 1024 }
  const printed = await new Promise<string>((resolve) => {
    execFile(process.execPath, args, options, (_, stdout, stderr) => {
      resolve(stdout + stderr)
    })
  })
  const report: Report = existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Report) : { testResults: [] }
  const tests = report.testResults.flatMap(({ assertionResults }) => assertionResults)
  const failed = tests.filter(({ status }) => status === 'failed')
  return {
    passed: tests.filter(({ status }) => status === 'passed').length,
    failed: new Map(failed.map(({ title, failureMessages }) => [title.split(':')[0] ?? '', firstLine(failureMessages[0])])),
    error: firstLine(/^\w*Error: .*/m.exec(printed)?.[0]),
  }
}

function makeCopy(): string {
  const copy = mkdtempSync(join(tmpdir(), 'roomfence-mutations-'))
  for (const name of ['src', 'test', 'deploy', 'package.json', 'tsconfig.json', 'vitest.config.ts'])
    cpSync(join(root, name), join(copy, name), { recursive: true })
  symlinkSync(join(root, 'node_modules'), join(copy, 'node_modules'))
  return copy
}

async function runMutated(copy: string, edits: readonly Mutation[], testFile: string): Promise<Observed> {
  const edited = editedFiles(copy, edits)
  const before = [...edited.keys()].map((path) => [path, readFileSync(path, 'utf8')] as const)
  for (const [path, text] of edited) writeFileSync(path, text)
  const observed = await runIn(copy, testFile)
  for (const [path, text] of before) writeFileSync(path, text)
  return observed
}

/** Why the test failed. Undefined if it passed, or if its setup failed for another reason. */
function failureOf(id: string, edits: readonly Mutation[], { passed, failed, error }: Observed): string | undefined {
  const isAwaited = passed + failed.size === 0 && edits.some(({ awaited }) => awaited !== undefined && error.includes(awaited))
  return failed.get(id) ?? (isAwaited ? `in its setup: ${error}` : undefined)
}

const files = testFiles()

const { args: asked } = createProgram('mutations')
  .description('run each test without its rule')
  .argument('[ids...]', 'by default all')
  .parse()
const isAsked = ({ id }: Mutation): boolean => asked.length === 0 || asked.includes(id)
const queue = [...Map.groupBy(mutations.filter(isAsked), ({ id }) => id)]
const total = queue.length
const missed: string[] = []

async function work(copy: string): Promise<void> {
  for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
    const [id, edits] = next
    const observed = await runMutated(copy, edits, files.get(id) ?? '')
    const failure = failureOf(id, edits, observed)
    if (failure === undefined) missed.push(id)
    const others = [...observed.failed.keys()].filter((other) => other !== id).join(', ')
    const verdict = failure === undefined ? `NOT CAUGHT (${observed.passed} tests passed) ${observed.error}` : `caught: ${failure}`
    process.stdout.write(`${id}: ${verdict}${others === '' ? '' : `; also failed: ${others}`}\n`)
  }
}

const trees = Array.from({ length: Math.min(copies, total) }, makeCopy)
try {
  await Promise.all(trees.map(work))
} finally {
  for (const copy of trees) rmSync(copy, { recursive: true })
}
process.stdout.write(`${total - missed.length} of ${total} mutations are caught${missed.map((id) => `\n  not ${id}`).join('')}\n`)
process.exitCode = missed.length === 0 && total > 0 ? 0 : 1
