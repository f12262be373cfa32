/** `npm run test:mutation`: Stryker replaces each condition of the pure decision code with true or false, and runs the unit tests. */
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Argument } from 'commander'
import { createProgram } from '../../src/app/cli/options.ts'

const AREAS = {
  proofs: {
    sources: ['src/domain/proofs/*.ts', 'src/consensus/protocol/proof.ts'],
    tests: ['src/domain/proofs/*.test.ts', 'src/consensus/protocol/{proof,brake,consent.step,forced,last-acked,power,self-reset}.test.ts'],
  },
  failover: { sources: ['src/domain/failover/plan/*.ts'], tests: ['src/domain/failover/plan/*.test.ts'] },
  drbd: { sources: ['src/domain/drbd/{volume,plan,site}/*.ts'], tests: ['src/domain/drbd/{volume,plan,site,runtime}/*.test.ts'] },
}

/** Stryker can only exclude mutators. What remains is `ConditionalExpression`. */
const OTHER_MUTATORS = [
  'ArithmeticOperator',
  'ArrayDeclaration',
  'ArrowFunction',
  'AssignmentOperator',
  'BlockStatement',
  'BooleanLiteral',
  'CallExpression',
  'EqualityOperator',
  'LogicalOperator',
  'MethodExpression',
  'ObjectLiteral',
  'OptionalChaining',
  'Regex',
  'StringLiteral',
  'UnaryOperator',
  'UpdateOperator',
]

const program = createProgram('mutation')
  .addArgument(new Argument('<area>', 'the code to mutate').choices(Object.keys(AREAS)))
  .argument('[places...]', 'mutate only these, as FILE or FILE:FIRST-LAST')
  .option('--percent <number>', 'mutate only this share of the lines', Number, 100)
  .option('--seed <text>', 'selects those lines', '1')
  .option('--workers <number>', 'test processes', Number, 1)
  .parse()
const [area, ...places] = program.args as [keyof typeof AREAS, ...string[]]
const { percent, seed, workers } = program.opts<{ percent: number; seed: string; workers: number }>()

/** A line is chosen by its text, so the sample stays the same when other lines change. */
function sampleOf(file: string): readonly string[] {
  if (percent >= 100) return [file]
  const isChosen = (line: string): boolean => createHash('sha256').update(`${seed} ${line.trim()}`).digest().readUInt32BE() % 100 < percent
  const lines = readFileSync(file, 'utf8').split('\n')
  return lines.flatMap((line, index) => (isChosen(line) ? [`${file}:${index + 1}-${index + 1}`] : []))
}

function run(command: string, parameters: readonly string[], env = {}): void {
  const { status } = spawnSync(command, parameters, { stdio: 'inherit', env: { ...process.env, ...env } })
  if (status !== 0) process.exit(status ?? 1)
}

const tools = join(import.meta.dirname, 'node_modules/@stryker-mutator')
const folder = `.cache/mutation/${area}`
const { sources, tests } = AREAS[area]
const files = globSync(sources).filter((file) => !file.endsWith('.test.ts'))
const options = {
  mutate: places.length > 0 ? places : files.flatMap(sampleOf),
  mutator: { excludedMutations: OTHER_MUTATORS },
  plugins: [join(tools, 'vitest-runner/dist/src/index.js')],
  testRunner: 'vitest',
  vitest: { configFile: 'test/mutation/vitest.config.ts', related: false },
  ignorePatterns: ['/*', '!/src', '!/test', '!/deploy', '!/package.json', '/test/{compatibility,e2e,scenarios}'],
  disableTypeChecks: false,
  concurrency: workers,
  timeoutMS: 60_000,
  dryRunTimeoutMinutes: 15,
  tempDirName: `${folder}/sandbox`,
  reporters: ['progress-append-only', 'clear-text', 'json', 'html'],
  clearTextReporter: { reportTests: false, logTests: false },
  jsonReporter: { fileName: `${folder}/report.json` },
  htmlReporter: { fileName: `${folder}/report.html` },
}

if (!existsSync(tools)) run('npm', ['ci', '--prefix', import.meta.dirname])
mkdirSync(folder, { recursive: true })
writeFileSync(`${folder}/stryker.json`, JSON.stringify(options))
run(process.execPath, [join(tools, 'core/bin/stryker.js'), 'run', `${folder}/stryker.json`], {
  MUTATION_TESTS: JSON.stringify(tests),
  NODE_COMPILE_CACHE: join(process.cwd(), 'node_modules/.cache/node'),
})
