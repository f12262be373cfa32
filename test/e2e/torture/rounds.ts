/** Runs rounds of faults on one site, until the time is over or a round fails. */
import { setTimeout as sleep } from 'node:timers/promises'
import { stretched, until } from '../../support/timing.ts'
import { idleOutdatings, onWallClock, resyncsInKib, saveState, timeOfDay } from './evidence.ts'
import { Faults } from './faults.ts'
import { addIdleVolumes } from './idle-volumes.ts'
import { stallsOf } from './judge.ts'
import { BLOCK_BYTES, BLOCKS, VOLUMES } from './layout.ts'
import { drbdProblems, type Failure, judgeSite } from './recovery.ts'
import { describeFault, type FaultKind, type PlannedFault } from './schedule.ts'
import type { Site } from './site.ts'

export interface Plan {
  readonly idleVolumes: number
  /** Resolves when the round's faults are repaired. */
  readonly cause: (site: Site, round: number, print: (line: string) => void) => Promise<readonly FaultKind[]>
  /** The number of the next round, or undefined when the time is over. */
  readonly nextRound: () => number | undefined
}

/** It grows during a run. */
export interface Tally {
  rounds: number
  readonly faults: FaultKind[]
  readonly failures: Failure[]
  readonly interventions: Failure[]
  readonly stallsMs: number[]
  readonly resyncsInKib: number[]
}

const STALL_MS = 3_000
/** The agents confirm a replica after its connections have been steady for some seconds. */
const CALM_MS = 10_000

export async function causeFaults(
  site: Site,
  planned: readonly PlannedFault[],
  print: (line: string) => void,
): Promise<readonly FaultKind[]> {
  const faults = new Faults(site)
  const caused = planned.map(async ({ atMs, fault }) => {
    await sleep(stretched(atMs), undefined, { signal: site.signal })
    print(`  ${describeFault(fault)}`)
    return (await faults.cause(fault)) ? [fault.kind] : []
  })
  return (await Promise.all(caused)).flat()
}

async function warmUp(site: Site, print: (line: string) => void): Promise<void> {
  const writes = ({ name }: { readonly name: string }): boolean => site.history.of(name).some(({ type }) => type === 'acknowledged')
  await until('all VMs write', 120_000, () => VOLUMES.every(writes), 1_000)
  await until('DRBD is healthy', 120_000, async () => (await drbdProblems(site)).size === 0, 1_000)
  print(`${VOLUMES.length} VMs write`)
}

/** @param show prints a line. The site's own log gets it too. */
export async function runRounds(site: Site, plan: Plan, tally: Tally, show: (line: string) => void): Promise<void> {
  const print = (line: string): void => {
    show(line)
    site.note(line.trim())
  }
  await warmUp(site, print)
  if (plan.idleVolumes > 0) await addIdleVolumes(site, plan.idleVolumes, print)
  for (let round = plan.nextRound(); round !== undefined; round = plan.nextRound()) {
    await Promise.all([site.linstor.setResyncSpeed('slow'), sleep(stretched(CALM_MS), undefined, { signal: site.signal })])
    print(`round ${round}`)
    const faults = await plan.cause(site, round, print)
    print('  all faults are repaired')
    const { failures, interventions } = await judgeSite(site, print, async () => saveState(site, `before-operator-${round}`))
    if (plan.idleVolumes > 0) print(`  DRBD has outdated a disk of an idle volume ${idleOutdatings(site)} times on these nodes`)
    tally.rounds++
    tally.faults.push(...faults)
    tally.failures.push(...failures)
    tally.interventions.push(...interventions)
    for (const { volume, kind, atMs, text } of failures) print(`  FAILED ${volume}: ${kind} at ${timeOfDay(onWallClock(atMs))}: ${text}`)
    if (failures.length > 0) return saveState(site, 'at-failure')
    print('  passed')
  }
}

/** Call it once for each site, when it ends. */
export function countCosts(site: Site, tally: Tally): void {
  const stalls = VOLUMES.flatMap(({ name, pace }) =>
    stallsOf(site.history.of(name), pace === 'fast' || pace === 'steady', stretched(STALL_MS)),
  )
  tally.stallsMs.push(...stalls.map(({ lengthMs }) => lengthMs))
  tally.resyncsInKib.push(...resyncsInKib(site))
}

function counted(kinds: readonly string[]): string {
  const parts = [...Map.groupBy(kinds.toSorted(), (kind) => kind)].map(([kind, all]) => `${all.length} ${kind}`)
  return parts.length === 0 ? '0' : `${kinds.length} (${parts.join(', ')})`
}

export function summaryOf({ rounds, faults, failures, interventions, stallsMs, resyncsInKib: resyncs }: Tally): readonly string[] {
  const seconds = stallsMs.map((ms) => Math.round(ms / 1000)).toSorted((a, b) => a - b)
  const full = resyncs.filter((kib) => kib * 1024 >= BLOCKS * BLOCK_BYTES)
  return [
    `rounds:           ${rounds}`,
    `faults:           ${counted(faults)}`,
    `failures:         ${counted(failures.map(({ kind }) => kind))}`,
    `operator actions: ${interventions.length}`,
    `stalls:           ${seconds.length} (median ${seconds[seconds.length >> 1] ?? 0} s, longest ${seconds.at(-1) ?? 0} s)`,
    `resynced:         ${resyncs.reduce((sum, kib) => sum + kib, 0)} KiB in ${resyncs.length} resyncs, ${full.length} of a whole volume`,
  ]
}
