/** Finds a scenario among the demo's own and the simulator's files. */
import { InvalidArgumentError } from 'commander'
import { readScenario, scenarioNames } from '../../scenario/file.ts'
import type { Scenario } from './controls.ts'
import { runnable } from './file-scenario.ts'
import { scenarios } from './scenarios.ts'
import type { Demo } from './setup.ts'
import { untouchedIn } from './translate.ts'

export interface DemoScenario extends Scenario {
  readonly nodesARoom: number
  readonly hasWitness: boolean
  readonly hasWatchdog: boolean
  readonly watchdogSeconds: number | undefined
  readonly hasFreezeMode: boolean
  readonly rejoinAfterMs: number
  readonly hasShortRareTimers: boolean
  readonly untouched: (demo: Demo) => readonly string[]
}

/** A node that was fenced alone comes back after so long; in a scenario file after the shipped time, in the file's scale. */
const REJOIN_AFTER_MS = 4_000
const SHIPPED_REJOIN_AFTER_MS = 60_000
const NODES_A_ROOM = 3
/** Fewer nodes give the same result for half the CPU time. */
const FEWER_NODES = 2

const ordinary = {
  nodesARoom: NODES_A_ROOM,
  hasWitness: true,
  hasWatchdog: true,
  watchdogSeconds: undefined,
  hasFreezeMode: true,
  rejoinAfterMs: REJOIN_AFTER_MS,
  hasShortRareTimers: false,
}

/** These wait for no rare timer, so their agents are configured as users would configure them. */
const MAIN_JOB: ReadonlySet<string> = new Set(['room-power', 'link-cut'])

/** The empty scenario, for interactive use. */
export const nothingHappens = (isSmall = false): DemoScenario => ({
  ...ordinary,
  nodesARoom: isSmall ? FEWER_NODES : NODES_A_ROOM,
  description: 'two rooms, and you decide what happens to them',
  untouched: () => [],
  run: async () => undefined,
})

/** @throws if the scenario does not exist, or cannot run with real processes. */
export function findScenario(name: string, isSmall = false): DemoScenario {
  const own = scenarios[name]
  const nodesARoom = isSmall ? FEWER_NODES : NODES_A_ROOM
  if (own) return { ...ordinary, ...own, nodesARoom, hasShortRareTimers: !MAIN_JOB.has(name), untouched: own.untouched ?? (() => []) }
  const files = scenarioNames()
  if (!files.includes(name)) {
    const missing =
      files.length === 0 ? ' (there is no folder test/scenarios beside src: those of the simulator need a checkout of the repository)' : ''
    throw new InvalidArgumentError(`--scenario: saw "${name}"; allowed: ${[...Object.keys(scenarios), ...files].join(', ')}${missing}`)
  }
  const file = readScenario(name)
  return {
    ...runnable(file),
    nodesARoom: file.rooms[0] ?? NODES_A_ROOM,
    hasShortRareTimers: true,
    hasWitness: file.witness,
    hasWatchdog: file.watchdogMs !== null,
    watchdogSeconds: typeof file.demo === 'string' ? undefined : file.demo.watchdogSeconds,
    hasFreezeMode: file.freezeMode?.isOn === true,
    rejoinAfterMs: typeof file.demo === 'string' ? REJOIN_AFTER_MS : SHIPPED_REJOIN_AFTER_MS * file.demo.scale,
    untouched: () => untouchedIn(file),
  }
}

/** Lists the demo's scenarios and the simulator's files. */
export function listScenarios(): readonly string[] {
  const own = Object.entries(scenarios).map(([name, { description }]) => `${name.padEnd(36)} ${description}`)
  const files = scenarioNames().map((name) => {
    const { title, demo: inDemo } = readScenario(name)
    return `${name.padEnd(36)} ${title}${typeof inDemo === 'string' ? ` (simulator only: ${inDemo})` : ''}`
  })
  return [
    'of the demo:',
    ...own,
    ...(files.length > 0 ? ['', 'of the simulator and the demo (npm run simulate -- --scenario NAME):', ...files] : []),
  ]
}
