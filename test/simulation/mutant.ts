/** Builds the simulator with a few lines of its sources changed, in memory, and runs seeds until a property fails. */
import { basename } from 'node:path'
import type { explain } from '../../src/testbed/sim/sweep/explain.ts'
import type { generate } from '../../src/testbed/sim/schedule/generate.ts'
import type { runSchedule } from '../../src/testbed/sim/run/run.ts'
import type { Profile, Schedule } from '../../src/testbed/sim/schedule/schedule.ts'
import type { shrink } from '../../src/testbed/sim/sweep/shrink.ts'
import type { sweep } from '../../src/testbed/sim/sweep/sweep.ts'
import type { Property } from '../../src/testbed/sim/world/observations.ts'
import type { DirectedSchedule } from './directed-schedules.ts'
import { importEdited } from '../support/edited-module.ts'
import { type Edit, edit } from '../support/mutation.ts'

/** Disables the runtime invariants, so that a mutation must be caught by a property. */
export const withoutInvariants: readonly Edit[] = [
  edit('consensus/protocol/step.ts#step', 'const before = beforeStep(state, input)', ''),
  edit('consensus/protocol/step.ts#step', 'brokenInvariant(before, state, input, out, nowMs)', 'undefined'),
]

export interface Mutation {
  readonly name: string
  readonly edits: readonly Edit[]
  readonly caughtBy: Property
  /**
   * The first hostile seed, counted from 1, that catches it: so many ordinary schedules it took. The search is described in docs/develop/simulation.md.
   * undefined: ordinary seeds find it too seldom, and a directed schedule shows it.
   */
  readonly firstSeed: number | undefined
}

/** One that a schedule of its own catches. */
export interface DirectedMutation {
  readonly name: string
  readonly edits: readonly Edit[]
  readonly caughtBy: Property
  readonly schedule: DirectedSchedule
  /** Where the search starts, if it would otherwise take seconds. */
  readonly firstSeed?: number
  /** How many seeds are tried; 40 by default. */
  readonly seeds?: number
}

/** One that a scenario shows: it does not end there as it must. */
export interface ScenarioMutation {
  /** What the product does then. */
  readonly name: string
  readonly edits: readonly Edit[]
  readonly scenario: string
  /** Absent: whichever mode shows it. */
  readonly isFreezeMode?: boolean
}

export interface Simulator {
  readonly generate: typeof generate
  readonly runSchedule: typeof runSchedule
  readonly shrink: typeof shrink
  readonly explain: typeof explain
  readonly sweep: typeof sweep
}

/** @throws when an edit's text is not found exactly once. */
export const buildMutant = async (edits: readonly Edit[]): Promise<Simulator> =>
  importEdited(
    ['sweep/explain', 'schedule/generate', 'sweep/shrink', 'sweep/sweep']
      .map((path) => `export { ${basename(path)} } from './testbed/sim/${path}.ts'\n`)
      .join('') + "export { runSchedule } from './testbed/sim/run/run.ts'",
    edits,
  )

export interface Caught {
  readonly seed: number
  readonly property: string
  readonly text: string
}

/** The first of the seeds that fails; a crash of the mutant counts as caught. */
export async function firstFailure(
  simulator: Simulator,
  profile: Profile,
  seeds: Iterable<number>,
  change: (schedule: Schedule) => Schedule = (schedule) => schedule,
): Promise<Caught | undefined> {
  for (const seed of seeds) {
    try {
      const [violation] = (await simulator.runSchedule(change(simulator.generate(seed, profile)))).violations
      if (violation) return { seed, property: violation.property, text: violation.text }
    } catch (error) {
      return { seed, property: 'crash', text: String(error) }
    }
  }
  return undefined
}

/** The same faults with other message delays and clocks. Order 1 is the schedule itself. */
export const reordered = (schedule: Schedule, order: number): Schedule =>
  order === 1 ? schedule : { ...schedule, options: { ...schedule.options, seed: order } }

/** Any change to the simulator shifts its random numbers. Faults that caught a mutation once usually still do so in another order. */
export async function catchReordered(simulator: Simulator, seed: number, property: Property, orders: number): Promise<Caught | undefined> {
  for (let order = 1; order <= orders; order++) {
    const caught = await firstFailure(simulator, 'hostile', [seed], (schedule) => reordered(schedule, order))
    if (caught?.property === property) return caught
  }
  return undefined
}
