/** `npm run bench -- ordinary-days`: one event at a time, each on a new site with one VM on each node. */
import { randomFrom } from '../../../src/testbed/sim/schedule/random.ts'
import { ORDINARY_WATCHDOG_MS } from '../../../src/testbed/sim/schedule/schedule.ts'
import { pairsOn } from '../../../src/testbed/sim/schedule/storage-worlds.ts'
import { days } from './days.ts'
import { nodeNames, Site } from './site.ts'
import { type Run, tableOf } from './table.ts'

const SIZES = [
  [2, 2],
  [1, 1],
  [3, 3],
  [1, 2],
  [2, 3],
  [5, 5],
  [3, 2],
  [4, 4],
] as const
const WARM_UP_MS = 7_500

/** The seed also chooses the sizes of the rooms. Undefined if the event does not apply to them. */
export async function runDay(event: string, seed: number, onLog?: (line: string) => void): Promise<Run | undefined> {
  const nodesOfRooms = SIZES[seed % SIZES.length] ?? []
  const nodes = nodeNames(nodesOfRooms)
  const day = days[event]?.(randomFrom(Math.imul(seed, 15_485_863) + 3), nodes)
  if (!day) return undefined
  const { struck = [] } = day
  const volumes = pairsOn(nodes, nodes.length)
  const site = new Site(
    { seed, nodesOfRooms, volumes, watchdogMs: ORDINARY_WATCHDOG_MS, rebootMs: [120_000, 240_000], ...day.options },
    onLog,
  )
  site.plan(day.planned, 0)
  await site.wait(WARM_UP_MS)
  site.beginEvent()
  await site.wait(day.untilMs - WARM_UP_MS)
  const wronglyFenced = site.members.filter(({ node, standing }) => standing === 'fenced' && !struck.includes(node))
  return { event, ...site.harm(struck, day.faultMs), operatorActions: wronglyFenced.length }
}

export interface OrdinaryDaysOptions {
  readonly seeds: number
  /** Only events whose name contains this. */
  readonly only?: string
}

/** Prints the table, and then each run that did harm. @returns whether there was none. */
export async function benchOrdinaryDays({ seeds, only = '' }: OrdinaryDaysOptions, print: (line: string) => void): Promise<boolean> {
  const runs: Run[] = []
  const harmful: string[] = []
  for (const event of Object.keys(days).filter((name) => name.includes(only)))
    for (let seed = 0; seed < seeds; seed++) {
      const run = await runDay(event, seed)
      if (!run) continue
      runs.push(run)
      if (run.down + run.killed + run.resets + run.operatorActions + run.violations.length > 0)
        harmful.push(`seed ${seed}: ${JSON.stringify(run)}`)
    }
  for (const line of [...tableOf(runs), ...harmful]) print(line)
  return harmful.length === 0
}
