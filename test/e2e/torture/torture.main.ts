/** Runs the agents on real DRBD under random, overlapping faults, and judges the data (docs/develop/real-nodes.md). */
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Option } from 'commander'
import { aNumber, createProgram, wholeNumber } from '../../../src/app/cli/options.ts'
import { createEndings } from '../../../src/testbed/demo/run/endings.ts'
import { keepEvidence, timeOfDay } from './evidence.ts'
import { buildGuestImage, type GuestImage, layGuestNetwork, missingForGuests } from './guests.ts'
import { causeFaults, countCosts, type Plan, runRounds, summaryOf, type Tally } from './rounds.ts'
import { FAULT_KINDS, type FaultKind, FENCING, planRound, USUAL_FAULTS } from './schedule.ts'
import { type Site, startTortureSite } from './site.ts'
import { changeVersions, VERSION_ROUNDS } from './versions.ts'

/** Set once this program runs in its own namespaces. */
const IS_ISOLATED = 'ROOMFENCE_TORTURE_ISOLATED'
const THIS_CHECKOUT = resolve(import.meta.dirname, '../../..')
const print = (line: string): void => void process.stdout.write(`${timeOfDay(Date.now()).slice(0, 8)} ${line}\n`)

const options = createProgram('test:torture')
  .description('run the agents on real DRBD under random faults, and judge the data')
  .addOption(new Option('--drbd <folder>', "DRBD's modules and programs").env('ROOMFENCE_DRBD').makeOptionMandatory())
  .option('--seed <number>', 'selects the faults', wholeNumber(0, 100_000), 1)
  .option('--minutes <number>', 'no round starts after this time', aNumber(0, 1440), 10)
  .option('--first-round <number>', 'start at this round, to repeat a failure', wholeNumber(1, 9_999), 1)
  .addOption(new Option('--faults <kinds...>', 'only these kinds').choices(FAULT_KINDS).default(USUAL_FAULTS, 'all but the last two'))
  .option('--idle-volumes <number>', 'add volumes with a diskless Primary and no VM', wholeNumber(0, 400), 0)
  .option('--agents <checkout>', 'run the agents of another checkout', THIS_CHECKOUT)
  .addOption(
    new Option('--upgrade-from <checkout>', 'instead of random faults: an upgrade from that version, and a rollback').conflicts([
      'agents',
      'faults',
      'seed',
      'minutes',
    ]),
  )
  .option('--keep', 'keep the logs and traces even if nothing fails')
  .parse()
  .opts<{
    drbd: string
    seed: number
    minutes: number
    firstRound: number
    faults: readonly FaultKind[]
    idleVolumes: number
    agents: string
    upgradeFrom?: string
    keep?: true
  }>()

const builderOf = (checkout: string): string => resolve(checkout, 'deploy/build.ts')

async function buildAgent(checkout: string, directory: string): Promise<string> {
  const { buildBundle } = (await import(pathToFileURL(builderOf(checkout)).href)) as {
    readonly buildBundle: (file: string) => Promise<unknown>
  }
  const agent = join(mkdtempSync(join(directory, 'bundle-')), 'roomfence.mjs')
  await buildBundle(agent)
  return agent
}

interface Run {
  readonly directory: string
  readonly image: GuestImage
  readonly agent: string
  readonly plan: Plan
  readonly tally: Tally
  readonly interrupted: Promise<unknown>
}

/** A failure damages its volumes, so the next round gets a new site. */
async function runSite({ directory: parent, image, agent, plan, tally, interrupted }: Run): Promise<void> {
  const directory = mkdtempSync(join(parent, 'site-'))
  const endings = createEndings()
  const incidents = (): number => tally.failures.length + tally.interventions.length
  const before = incidents()
  let site: Site | undefined
  let isComplete = false
  try {
    print('starting four nodes')
    site = await startTortureSite(directory, image, agent, options.idleVolumes, endings)
    isComplete = await Promise.race([runRounds(site, plan, tally, print).then(() => true), interrupted.then(() => false)])
  } finally {
    if (site) countCosts(site, tally)
    if (site && (options.keep || !isComplete || incidents() > before)) {
      const target = mkdtempSync(join(tmpdir(), `roomfence-torture-${options.seed}-`))
      keepEvidence(site, target)
      print(`logs and traces: ${target}`)
    }
    await endings.run()
    rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
  }
}

async function torture(directory: string): Promise<void> {
  process.env['NODE_COMPILE_CACHE'] = join(directory, 'compile-cache')
  await layGuestNetwork()
  const [image, agent] = await Promise.all([buildGuestImage(resolve(options.drbd), directory), buildAgent(options.agents, directory)])
  const previous = options.upgradeFrom === undefined ? undefined : await buildAgent(options.upgradeFrom, directory)
  let untilMs = performance.now() + options.minutes * 60_000
  let round = options.firstRound
  const hasTime = (): boolean =>
    untilMs > 0 && (previous === undefined ? performance.now() < untilMs || round === options.firstRound : round <= VERSION_ROUNDS.length)
  const interrupted = Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')]).then(() => (untilMs = 0))
  const plan: Plan = {
    idleVolumes: options.idleVolumes,
    cause: async (site, number, show) =>
      previous === undefined
        ? causeFaults(site, planRound(options.seed, number, options.faults), show)
        : changeVersions(site, number, { previous, present: agent }, show),
    nextRound: () => (hasTime() ? round++ : undefined),
  }
  const tally: Tally = { rounds: 0, faults: [], failures: [], interventions: [], stallsMs: [], resyncsInKib: [] }
  try {
    while (hasTime()) await runSite({ directory, image, agent: previous ?? agent, plan, tally, interrupted })
  } catch (error) {
    // Ctrl-C also ends the programs that a starting site waits for.
    if (untilMs > 0) throw error
  } finally {
    for (const line of summaryOf(tally)) print(line)
  }
  process.exitCode = tally.failures.length > 0 || tally.rounds === 0 ? 1 : 0
}

function wrongOption(): string | undefined {
  const { agents, upgradeFrom, firstRound } = options
  const wrong = [agents, upgradeFrom].find((checkout) => checkout !== undefined && !existsSync(builderOf(checkout)))
  if (wrong !== undefined) return `${wrong} is not a checkout of roomfence`
  if (options.idleVolumes > 0 && options.faults.some((kind) => FENCING.has(kind)))
    return '--idle-volumes do not survive a fence. Add --faults short-cut flap'
  if (upgradeFrom === undefined) return undefined
  if (resolve(upgradeFrom) === THIS_CHECKOUT) return '--upgrade-from names this checkout. Name one of the previous version'
  return firstRound > VERSION_ROUNDS.length ? `--upgrade-from has only the rounds 1 to ${VERSION_ROUNDS.length}` : undefined
}

/** The namespaces end with this program, and with them every guest. The shell is their first process, and collects the orphans. */
function isolate(): void {
  const reason = missingForGuests(options.drbd) ?? wrongOption()
  if (reason === undefined) {
    const namespaces = ['unshare', '--net', '--pid', '--fork', '--kill-child', '--mount-proc']
    const first = ['sh', '-c', 'mount -t tmpfs none /dev/shm; trap : INT TERM; "$@"; exit', 'sh']
    process.execve?.('/usr/bin/unshare', [...namespaces, ...first, ...process.argv], { ...process.env, [IS_ISOLATED]: 'yes' })
  }
  process.stderr.write(`test:torture cannot run here: ${reason}\n`)
  process.exitCode = 1
}

if (process.env[IS_ISOLATED] === undefined) isolate()
else {
  await torture(mkdtempSync('/dev/shm/rf-'))
  // The faults of an interrupted round may still wait.
  process.exit()
}
