/** Finds a scenario among the scripted ones and the files. */
import { InvalidArgumentError } from 'commander'
import { readScenario, type ScenarioFile, scenarioNames } from '../../scenario/file.ts'
import type { Scenario } from './controls.ts'
import { runnable } from './file-scenario.ts'
import { scenarios } from './scenarios.ts'
import { demoOptionsOf } from './translate.ts'

export interface DemoScenario extends Scenario {
  readonly nodesARoom: number
  readonly hasWitness: boolean
  readonly hasWatchdog: boolean
  readonly watchdogSeconds: number | undefined
  readonly hasFreezeMode: boolean
  readonly rejoinAfterMs: number
  readonly hasShortRareTimers: boolean
}

/** The wait of a node that was fenced alone. A scenario file scales the shipped time instead. */
const REJOIN_AFTER_MS = 4_000
const SHIPPED_REJOIN_AFTER_MS = 60_000
const NODES_PER_ROOM = 3
/** Fewer nodes give the same result for half the CPU time. */
const FEWER_NODES = 2

const ordinary = {
  nodesARoom: NODES_PER_ROOM,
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
  nodesARoom: isSmall ? FEWER_NODES : NODES_PER_ROOM,
  description: 'two rooms, and you decide what happens to them',
  run: async () => undefined,
})

/** @throws if the scenario does not exist, or cannot run with real processes. */
export function findScenario(name: string, isSmall = false): DemoScenario {
  const own = scenarios[name]
  const nodesARoom = isSmall ? FEWER_NODES : NODES_PER_ROOM
  if (own) return { ...ordinary, ...own, nodesARoom, hasShortRareTimers: !MAIN_JOB.has(name) }
  const files = scenarioNames()
  if (!files.includes(name)) {
    const missing =
      files.length === 0 ? ' (there is no folder test/scenarios beside src: those of the simulator need a checkout of the repository)' : ''
    throw new InvalidArgumentError(`--scenario: saw "${name}"; allowed: ${[...Object.keys(scenarios), ...files].join(', ')}${missing}`)
  }
  const whole = readScenario(name)
  const { isFeatured, scale, watchdogSeconds } = demoOptionsOf(whole)
  const file = isFeatured ? { ...whole, rooms: [nodesARoom, nodesARoom] } : whole
  return {
    ...runnable(file),
    ...(isFeatured && { minVms: file.vms }),
    nodesARoom: file.rooms[0] ?? NODES_PER_ROOM,
    hasShortRareTimers: true,
    hasWitness: file.witness,
    hasWatchdog: file.watchdogMs !== null,
    watchdogSeconds,
    hasFreezeMode: file.freezeMode?.isOn ?? isFeatured,
    rejoinAfterMs: SHIPPED_REJOIN_AFTER_MS * scale,
  }
}

const isFeaturedFile = ({ demo }: ScenarioFile): boolean => typeof demo !== 'string' && demo.isFeatured

/** The scenarios that the demo's help names, with their descriptions. */
export const featuredScenarios = (): ReadonlyMap<string, string> =>
  new Map([
    ...Object.entries(scenarios).map(([name, { description }]) => [name, description] as const),
    ...scenarioNames()
      .map(readScenario)
      .filter(isFeaturedFile)
      .map(({ name, title }) => [name, title] as const),
  ])

/** Lists the featured scenarios, and then the other files. */
export function listScenarios(): readonly string[] {
  const own = [...featuredScenarios()].map(([name, description]) => `${name.padEnd(36)} ${description}`)
  const files = scenarioNames()
    .map(readScenario)
    .filter((file) => !isFeaturedFile(file))
    .map(({ name, title, demo }) => `${name.padEnd(36)} ${title}${typeof demo === 'string' ? ` (simulator only: ${demo})` : ''}`)
  return [
    'of the demo:',
    ...own,
    ...(files.length > 0 ? ['', 'of the simulator and the demo (npm run simulate -- --scenario NAME):', ...files] : []),
  ]
}
