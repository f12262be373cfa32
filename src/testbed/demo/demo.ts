/** `roomfence demo`: runs one scenario on the embedded two-room cluster, prints its progress and returns the result as an exit code. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { describeFinding, type Finding } from '../stand-ins/observer/judge.ts'
import { breakRule } from './run/break-rule.ts'
import { type Controls, createControls, expectedVms, runCommand } from './run/controls.ts'
import { createEndings, type Endings } from './run/endings.ts'
import { isAfterParting, PARTED_MOMENT } from './run/lost-writes.ts'
import { findScenario, listScenarios, nothingHappens, type DemoScenario } from './run/find-scenario.ts'
import { createPace, measure, type Pace } from './run/pace.ts'
import { type Prints, startProgress } from './run/progress.ts'
import { conclusion, type DemoResult } from './run/result.ts'
import { type BrokenRule, stretch } from './run/setup-options.ts'
import { type Demo, setUp } from './run/setup.ts'
import { stay } from './run/stay.ts'
import { measureTimeFactor } from './run/time-factor.ts'
import { inShort, timeline } from './run/timeline.ts'

export interface DemoCommand {
  /** By default a room loses power. With `stay`, no scenario runs. */
  readonly scenario?: string
  readonly list?: boolean
  readonly verbose?: boolean
  readonly stay?: boolean
  readonly small?: boolean
  readonly keep?: boolean
  /** Leaves the report of the last incident in a file. */
  readonly hasReport?: boolean
  readonly watchdog: boolean
  readonly freeze: boolean
  readonly ipv6?: boolean
  readonly storage?: string
  /** Measured by default. */
  readonly timeFactor?: number
  readonly break?: BrokenRule
  /** How roomfence is run, without its arguments: by default as the program that runs the demo. */
  readonly program?: readonly string[]
}

const VMS = 12
const FEWER_VMS = 6
const BROKEN_FOR_S = 45

/** @returns the exit code. */
export async function demo(command: DemoCommand): Promise<number> {
  const print = (line: string): void => void process.stdout.write(`${line}\n`)
  if (command.list === true || command.scenario === 'list') {
    for (const line of listScenarios()) print(line)
    return 0
  }
  const nowhere = (): void => undefined
  const prints = command.verbose === true ? { log: print, story: nowhere } : { log: nowhere, story: print }
  const { exitCode, lines } = conclusion(await runDemo({ ...command, hasReport: process.stdout.isTTY || command.keep === true }, prints))
  for (const line of lines) print(line)
  return exitCode
}

/** Runs one scenario. No process is left afterwards, even after a signal. */
export async function runDemo(given: DemoCommand, prints: Prints): Promise<DemoResult> {
  const chosen =
    given.scenario === undefined && given.stay === true
      ? nothingHappens(given.small)
      : findScenario(given.scenario ?? 'room-power', given.small)
  const command = { ...given, timeFactor: given.timeFactor ?? (await measureTimeFactor()) }
  const directory = mkdtempSync(join(tmpdir(), 'rf-'))
  const endings = createEndings()
  const over = new AbortController()
  const pace = createPace(command.timeFactor)
  void measure(pace, over.signal)
  const lines: string[] = []
  const log = (line: string): void => {
    if (over.signal.aborted) return
    lines.push(line)
    prints.log(line)
  }
  const story = (line: string): void => {
    if (!over.signal.aborted) prints.story(line)
  }
  const signal = untilSignal()
  try {
    const running = runChosen(chosen, { command, directory, endings, pace, prints: { log, story } })
    const result = await Promise.race([running, signal.came])
    return { ...(result ?? { wrongs: [], findings: [] }), lines, slowness: pace.problem(), isInterrupted: result === undefined }
  } finally {
    over.abort()
    signal.ignore()
    await endings.run()
    if (command.keep === true) prints.log(`kept: ${directory}`)
    else rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
  }
}

/** A second signal ends the process at once. */
function untilSignal(): { readonly came: Promise<undefined>; readonly ignore: () => void } {
  const { promise, resolve } = Promise.withResolvers<undefined>()
  const onSignal = (): void => resolve(undefined)
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.once(name, onSignal)
  return {
    came: promise,
    ignore: () => {
      for (const name of ['SIGINT', 'SIGTERM'] as const) process.removeListener(name, onSignal)
    },
  }
}

interface Run {
  readonly command: DemoCommand
  readonly directory: string
  readonly endings: Endings
  readonly pace: Pace
  readonly prints: Prints
}

type Seen = Pick<DemoResult, 'wrongs' | 'findings'>

async function runChosen(chosen: DemoScenario, { command, directory, endings, pace, prints }: Run): Promise<Seen> {
  const { log, story } = prints
  const options = setupOptions(chosen, command, directory)
  const title = `roomfence demo: ${command.scenario ?? 'room-power'}: ${chosen.description}`
  log(title)
  story(`roomfence demo: ${chosen.description}`)
  story(`Two rooms of ${options.nodesARoom} nodes each start on this machine, with the real agents. All that they log: --verbose`)
  if (stretch(command, 1) > 1) story(`All timings are ${command.timeFactor} times as long, for a slow or busy machine: --time-factor`)
  story('')
  let running: Demo
  try {
    running = await setUp({ ...options, print: log }, endings)
  } catch (error) {
    if (pace.problem() === undefined) throw error
    return { wrongs: [error instanceof Error ? error.message : String(error)], findings: [] }
  }
  const progress = startProgress(running, prints)
  endings.add(async () => progress.stop())
  const controls = createControls(running, progress)
  await warmUp(controls)
  if (controls.wrongs.length === 0) {
    const stopBreaking = breakRule(controls, command.break)
    await (command.break ? Promise.race([chosen.run(controls), untilFound(controls)]) : chosen.run(controls))
    stopBreaking()
    await sleep(1_000)
  }
  const findings = judge(controls, chosen)
  for (const line of timeline(controls)) log(line)
  const summary = inShort(controls)
  if (summary !== undefined) for (const print of [log, story]) print(`\n${summary}`)
  if (command.hasReport === true) for (const line of await saveReport(controls)) for (const print of [log, story]) print(line)
  if (command.stay !== true) return { wrongs: controls.wrongs, findings }
  await stay(controls, pace, (line) => [log, story].forEach((print) => print(line)))
  return { wrongs: controls.wrongs, findings: [...findings, ...judge(controls, nothingHappens())] }
}

/** The report outlasts the run, so that it can be opened afterwards. */
async function saveReport({ demo: running, progress }: Controls): Promise<readonly string[]> {
  const node = [...progress.statuses().values()].find(({ permitRemainingSeconds }) => permitRemainingSeconds > 0)?.node
  const printed = node === undefined ? undefined : await runCommand(running, node, ['explain', '--html'])
  if (printed?.exitCode !== 0) return []
  const file = join(mkdtempSync(join(tmpdir(), 'roomfence-demo-')), 'incident.html')
  writeFileSync(file, printed.lines.join('\n'))
  return [`\nThe incident as a page: ${pathToFileURL(file).href}`]
}

export function setupOptions(chosen: DemoScenario, command: DemoCommand, directory: string) {
  const broken = command.break
  // A site that a user explores has the recommended settings, and freeze mode replaces DRBD's quorum there.
  const isRecommended = command.stay === true && command.scenario === undefined && command.freeze
  return {
    directory,
    nodesARoom: chosen.nodesARoom,
    vmCount: Math.max(command.small === true ? FEWER_VMS : VMS, chosen.minVms ?? 0),
    hasWitness: chosen.hasWitness,
    hasWatchdog: command.watchdog && chosen.hasWatchdog && broken !== 'permits',
    watchdogSeconds: chosen.watchdogSeconds,
    freeze: command.freeze && chosen.hasFreezeMode && broken !== 'permits',
    isIPv6: command.ipv6 === true,
    rejoinAfterMs: chosen.rejoinAfterMs,
    hasVersionBefore: chosen.hasVersionBefore,
    isDryRun: chosen.isDryRun,
    hasShortRareTimers: chosen.hasShortRareTimers,
    hasDiskless: chosen.hasDiskless,
    isDirect: chosen.isDirect,
    hasDatastore: chosen.hasDatastore,
    // DRBD's quorum would stop some of the writers that a broken rule is meant to let through.
    layout: broken || isRecommended ? ('pairs' as const) : chosen.layout,
    storage: command.storage,
    timeFactor: command.timeFactor,
    broken,
    program: command.program ?? agentProgram(process.argv[1]),
  }
}

/** The observer's findings, without those that the documented limits allow. */
function judge(controls: Controls, chosen: DemoScenario): readonly Finding['type'][] {
  const { observer } = controls.demo.rooms
  const all = observer.judge({ healthyNodes: new Set(chosen.untouched?.(controls.demo)) })
  const partedAtMs = controls.moments.get(PARTED_MOMENT)
  const isExcused = (finding: Finding): boolean =>
    !controls.demo.options.freeze && partedAtMs !== undefined && isAfterParting(finding, observer.events(), partedAtMs)
  const findings = all.filter((finding) => !isExcused(finding))
  if (findings.length < all.length)
    controls.show(
      `lost without freeze mode, as docs/limits.md says: ${all.length - findings.length} findings on writes acknowledged after the cut`,
    )
  for (const finding of findings) controls.wrong(describeFinding(finding))
  return findings.map(({ type }) => type)
}

/** With a rule broken on purpose the run ends when the observer has seen it, or after a while in which it saw nothing. */
async function untilFound({ demo: running }: Controls): Promise<void> {
  for (let tries = 0; tries < stretch(running.options, BROKEN_FOR_S); tries++) {
    await sleep(1_000)
    const healthyNodes = new Set(running.rooms.nodesOf(running.roomNames[0]).map(({ name }) => name))
    if (running.rooms.observer.judge({ healthyNodes }).length > 0) return
  }
}

/** The same program as this one: its bundle, or its source. */
function agentProgram(main: string | undefined): readonly string[] {
  const isProgram = main !== undefined && /(?:roomfence\.mjs|cli\/main\.ts|\/roomfence)$/.test(main)
  const own = new URL(import.meta.url.endsWith('.ts') ? '../../app/cli/main.ts' : 'roomfence.mjs', import.meta.url)
  return [process.execPath, isProgram ? main : decodeURIComponent(own.pathname)]
}

async function warmUp(controls: Controls): Promise<void> {
  const expected = expectedVms(controls)
  await controls.until(`${expected.length} VMs to write`, () => expected.every((vm) => controls.writing().has(vm)), 60_000)
  const isQuiet = (): boolean =>
    [...controls.progress.statuses().values()].filter(({ permitRemainingSeconds }) => permitRemainingSeconds > 0).length ===
    controls.demo.rooms.nodes.size
  await controls.until('every node to have a permit', isQuiet, 30_000)
  // On a busy machine, DRBD may just have reconnected. A loss at that moment would need an operator, which is another scenario.
  const areConfirmed = (): boolean =>
    [...controls.progress.statuses().values()].every(({ storage }) =>
      storage.volumes.every(({ unconfirmedBy }) => unconfirmedBy.length === 0),
    )
  await controls.until('every replica to be confirmed by its writer', areConfirmed, 30_000)
  if (controls.wrongs.length > 0) return
  controls.show(`${expected.length} VMs write, every node has a permit`)
  await controls.sleep(2_500)
  // A connection may have dropped during the pause.
  await controls.until('every replica to be confirmed by its writer', areConfirmed, 30_000)
}
