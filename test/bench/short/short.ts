/**
 * `npm run bench -- short`: figures that are nearly the same on each machine, beside those of the last release. They are simulated, or a ratio inside one
 * run. Nothing fails here: a figure that got worse is for somebody to read.
 */
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { z } from 'zod/mini'
import { buildBundle } from '../../../deploy/build.ts'
import { benchmarkSimulation } from '../../../src/testbed/sim/sweep/benchmark.ts'
import { imageFlags } from '../../support/image-flags.ts'
import { columns } from '../failover/bench-table.ts'
import { medianOrderSeconds } from '../recovery/recovery.ts'
import { ratioOfStarts } from './program-run.ts'

const LAST_RELEASE = new URL('last-release.json', import.meta.url)

const releaseSchema = z.strictObject({ version: z.string(), figures: z.record(z.string(), z.number()) })
type Figures = z.infer<typeof releaseSchema>['figures']

async function bundleFigures(): Promise<Figures> {
  const directory = mkdtempSync(join(tmpdir(), 'roomfence-bench-'))
  try {
    const bundle = join(directory, 'roomfence.mjs')
    await buildBundle(bundle)
    const node = [process.execPath, ...imageFlags()]
    return {
      'bundle, MB': statSync(bundle).size / 1e6,
      'start of the agent until it refuses its configuration, as many times that of an empty program': await ratioOfStarts(
        [...node, bundle, 'agent', '--config', join(directory, 'none')],
        [...node, '-e', '0'],
      ),
    }
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

const simulatorFigures = async (): Promise<Figures> => ({
  'simulator, ordinary schedules, times real time (by this processor)': await benchmarkSimulation('ordinary'),
  'simulator, hostile schedules, times real time (by this processor)': await benchmarkSimulation('hostile'),
})

/** One line a figure: now, at the last release, and the change. */
export function compare(now: Figures, before: Figures): readonly string[] {
  const rows = Object.entries(now).map(([name, value]) => {
    const old = before[name]
    const change = old === undefined || old === 0 ? 'new' : `${value >= old ? '+' : ''}${((value / old - 1) * 100).toFixed(0)} %`
    return [name, value.toFixed(2), old?.toFixed(2) ?? '-', change]
  })
  return columns([['', 'now', 'last release', 'change'], ...rows])
}

/** @param isRelease keeps these figures as those of the release that is made now */
export async function benchShort(isRelease: boolean, print: (line: string) => void): Promise<void> {
  const figures = { ...(await medianOrderSeconds()), ...(await bundleFigures()), ...(await simulatorFigures()) }
  const last = releaseSchema.parse(JSON.parse(readFileSync(LAST_RELEASE, 'utf8')))
  for (const line of compare(figures, last.figures)) print(line)
  if (!isRelease) return
  const { version } = z
    .object({ version: z.string() })
    .parse(JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8')))
  const rounded = Object.fromEntries(Object.entries(figures).map(([name, value]) => [name, Number(value.toFixed(2))]))
  writeFileSync(LAST_RELEASE, `${JSON.stringify({ version, figures: rounded }, undefined, 2)}\n`)
}
