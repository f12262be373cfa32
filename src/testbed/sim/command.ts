/** `npm run simulate`: a sweep, one traced seed, or a named scenario (docs/develop/simulation.md). */
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { InvalidArgumentError } from 'commander'
import { scenarioNames } from '../scenario/file.ts'
import { runSchedule } from './run/run.ts'
import { findScenario } from './run/scenarios.ts'
import { generate } from './schedule/generate.ts'
import type { Profile } from './schedule/schedule.ts'
import { describeCoverage } from './sweep/coverage.ts'
import { describeWorld, timelineOf } from './sweep/explain.ts'
import { addToPart, type Part, readParts, report, resumeParts, startPart, summarise, writeParts } from './sweep/parts.ts'
import { runPool } from './sweep/pool.ts'
import { startProgress } from './sweep/progress.ts'

/** The options of `roomfence simulate`, as src/app/cli/program.ts reads them. */
export interface SimulateCommand {
  readonly seeds?: number
  readonly seed?: number
  readonly profile: Profile
  readonly workers: number
  readonly coverage: boolean
  readonly resume?: string
  readonly report?: string
  readonly trace: boolean
  readonly scenario?: string
}

/** A schedule takes about a second, so progress is shown and saved every few seconds. */
const CHUNK = 5
/** The code under simulation. A sweep can resume across commits that leave it unchanged. */
const simulated = ['src/lib', 'src/consensus', 'src/domain', 'src/app/agent', 'src/testbed/sim', 'src/testbed/scenario']

/**
 * @returns the process's exit code: 0 all properties hold, 1 one failed.
 * @throws InvalidArgumentError for a file or a scenario that cannot be used.
 */
export async function simulate({ profile, seed, seeds, workers, coverage, resume, ...command }: SimulateCommand): Promise<number> {
  if (command.report !== undefined) return printReport(command.report)
  if (command.scenario !== undefined) return runScenario(command.scenario)
  if (command.trace) return trace(profile, seed ?? freshSeed(), seeds ?? 1)
  return runMany({ profile, firstSeed: seed, seeds: seeds ?? 1000, workers, isMeasuring: coverage, resume })
}

const print = (text: string): void => void process.stdout.write(`${text}\n`)

const wrongFile = (option: string, path: string, error: unknown): InvalidArgumentError =>
  new InvalidArgumentError(`${option} ${path}: ${error instanceof Error ? error.message : String(error)}`)

/** Uses the real clock, so that each sweep starts with new seeds. */
const freshSeed = (): number => 1_000_000 + (Math.floor(Date.now() / 1000) % 1_000_000_000)

/** The last commit that changed the simulated code, with `-dirty` if there are local changes. */
function commitOf(): string {
  const root = new URL('../../..', import.meta.url)
  const git = (...words: string[]): string =>
    execFileSync('git', [...words, '--', ...simulated], { cwd: root, encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).trim()
  try {
    const commit = git('log', '-1', '--format=%h', '--abbrev=12')
    return git('status', '--porcelain') === '' ? commit : `${commit}-dirty`
  } catch {
    return 'unknown'
  }
}

interface ManyOptions {
  readonly profile: Profile
  readonly firstSeed: number | undefined
  readonly seeds: number
  readonly workers: number
  readonly isMeasuring: boolean
  readonly resume: string | undefined
}

async function runMany({ profile, firstSeed, seeds, workers, isMeasuring, resume }: ManyOptions): Promise<number> {
  const commit = commitOf()
  let before: readonly Part[] = []
  let current = startPart(commit, profile, firstSeed ?? freshSeed())
  if (resume !== undefined) {
    try {
      const parts = existsSync(resume) ? readParts(readFileSync(resume, 'utf8')) : []
      ;({ before, current } = resumeParts(parts, commit, profile, firstSeed, freshSeed()))
    } catch (error) {
      throw wrongFile('--resume', resume, error)
    }
    if (commit.endsWith('-dirty'))
      process.stderr.write(`simulate: ${commit}: what is simulated is not committed, so no commit stands for this part\n`)
    if (current.total.seeds >= seeds) print(`${resume} has ${current.total.seeds} schedules of this part already`)
  }
  const left = Math.max(0, seeds - current.total.seeds)
  const progress = startProgress(left)
  await runPool({
    profile,
    commit,
    isMeasuring,
    workers,
    firstSeed: current.total.firstSeed + current.total.seeds,
    seeds: left,
    chunkSeeds: CHUNK,
    onFailed: (lines) => print(lines.join('\n')),
    onDone: (part, coverage) => {
      current = addToPart(current, part, coverage)
      progress.done(part.seeds, part.failures.length)
      if (resume === undefined) return
      writeFileSync(`${resume}.new`, writeParts([...before, current]))
      renameSync(`${resume}.new`, resume)
    },
  })
  const tookMs = progress.stop()
  for (const line of summarise(current)) print(line)
  if (left > 0) print(`${left} schedules in ${(tookMs / 1000).toFixed(0)} s of real time on ${workers} core${workers > 1 ? 's' : ''}`)
  if (current.measuredSeeds > 0) for (const line of describeCoverage(current.coverage, readSource)) print(line)
  return current.total.failures.length > 0 ? 1 : 0
}

const readSource = (file: string): string => readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8')

function printReport(path: string): number {
  try {
    for (const line of report(readParts(readFileSync(path, 'utf8')))) print(line)
    return 0
  } catch (error) {
    throw wrongFile('--report', path, error)
  }
}

async function trace(profile: Profile, firstSeed: number, seeds: number): Promise<number> {
  let failed = 0
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
    const schedule = generate(seed, profile)
    print(`seed ${seed}, ${profile}: ${describeWorld(schedule)}`)
    for (const line of timelineOf(schedule)) print(`  ${line}`)
    const outcome = await runSchedule(schedule, true)
    for (const line of outcome.log) print(line)
    for (const { property, text } of outcome.violations) print(`FAILED ${property}: ${text}`)
    if (outcome.violations.length > 0) failed += 1
  }
  return failed > 0 ? 1 : 0
}

async function runScenario(name: string): Promise<number> {
  if (name === 'list') {
    print(scenarioNames().join('\n'))
    return 0
  }
  const variants = findScenario(name)
  if (variants.length === 0) throw new InvalidArgumentError(`--scenario: saw "${name}"; allowed: ${scenarioNames().join(', ')}`)
  let wrongs = 0
  for (const { isFreezeMode, schedule, checkpoints } of variants) {
    print(isFreezeMode ? 'in freeze mode:' : 'without freeze mode:')
    const { log, violations, unmet } = await runSchedule(schedule, true, checkpoints)
    print(log.join('\n'))
    for (const text of unmet) print(`NOT AS EXPECTED ${text}`)
    wrongs += violations.length + unmet.length
  }
  return wrongs > 0 ? 1 : 0
}
