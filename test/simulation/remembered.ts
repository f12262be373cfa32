/**
 * Schedules that once failed, with what they found. They are kept as data, since a changed generator gives a seed another schedule:
 * `remembered.jsonl` has one a line, shrunk to the faults that it took where the failure could be made again.
 */
import { appendFileSync, readFileSync } from 'node:fs'
import type { Brakes } from '../../src/consensus/protocol/state.ts'
import type { Timings } from '../../src/consensus/protocol/timings.ts'
import { type Fault, hostileTimings, type Planned, type Schedule, type WorldOptions } from '../../src/testbed/sim/schedule/schedule.ts'

export interface Remembered {
  readonly name: string
  readonly found: string
  readonly schedule: Schedule
}

/** Omits the values that equal those in `usual`. */
interface Line extends Omit<Remembered, 'schedule'> {
  readonly options: Omit<WorldOptions, 'timings' | 'brakes'> & { readonly timings?: Partial<Timings>; readonly brakes?: Partial<Brakes> }
  readonly planned: readonly (readonly [atMs: number, fault: Partial<Fault>])[]
  readonly strikes: Schedule['strikes']
  readonly rest: Omit<Schedule, 'options' | 'planned' | 'strikes'>
}

/** As it was when the first schedules were kept: what changes later in the simulator changes none of these. */
const usual = {
  timings: {
    ...hostileTimings,
    heartbeatMs: 250,
    permitMs: 2_000,
    detectMs: 1_200,
    detectNodeMs: 3_000,
    arbitrationDelayMs: 500,
    killMs: 500,
    lingerMs: 1_200,
    attemptMs: 800,
    ioResidueMs: 400,
    lateMs: 400,
    restartGraceMs: 800,
    witnessReadMs: 350,
    witnessShiftMs: 1_500,
    witnessRecentMs: 750,
    witnessReturnMs: 2_000,
    clockRateError: 0.02,
    settleMs: 1_000,
    apiCallMs: 1_500,
  } satisfies Timings,
  brakes: { isDryRun: false, maxFencedShareOfRoom: 0.5 } satisfies Brakes,
  faults: {
    cut: { isOneWay: false, path: undefined },
    degrade: { path: undefined, loss: 0, duplicate: 0 },
  } as Readonly<Record<string, object>>,
}

const file = new URL('remembered.jsonl', import.meta.url)

const without = <Whole extends object>(whole: Whole, known: object): Partial<Whole> => {
  const others = new Map<string, unknown>(Object.entries(known))
  return Object.fromEntries(Object.entries(whole).filter(([name, value]) => others.get(name) !== value)) as Partial<Whole>
}

function read(line: string): Remembered {
  const { name, found, options, planned, strikes, rest } = JSON.parse(line) as Line
  const schedule: Schedule = {
    ...rest,
    options: { ...options, timings: { ...usual.timings, ...options.timings }, brakes: { ...usual.brakes, ...options.brakes } },
    planned: planned.map(([atMs, fault]) => ({ atMs, fault: { ...usual.faults[fault.kind ?? ''], ...fault } }) as Planned),
    strikes,
  }
  return { name, found, schedule }
}

export const remembered: readonly Remembered[] = readFileSync(file, 'utf8').trimEnd().split('\n').filter(Boolean).map(read)

/** @throws when there is none of this name. */
export function rememberedAs(name: string): Schedule {
  const found = remembered.find((one) => one.name === name)
  if (!found) throw new Error(`no schedule is remembered as "${name}"`)
  return found.schedule
}

export function remember({ name, found, schedule }: Remembered): void {
  const { options, planned, strikes, ...rest } = schedule
  const line: Line = {
    name,
    found,
    options: { ...options, timings: without(options.timings, usual.timings), brakes: without(options.brakes, usual.brakes) },
    planned: planned.map(({ atMs, fault }) => [atMs, without(fault, usual.faults[fault.kind] ?? {})]),
    strikes,
    rest,
  }
  appendFileSync(file, `${JSON.stringify(line)}\n`)
}
