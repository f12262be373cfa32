/** Chooses how far the demo stretches its timings, from the CPU time that this machine can spare. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

/** About as many processes as the demo runs. */
const PROBE_PROCESSES = 24
/** Two idle cores start the probes in about 1 s. With less than that to spare, the demo's agents are late. */
const PROBE_BUDGET_MS = 1_400
const MAX_TIME_FACTOR = 10

export const timeFactorFor = (probeMs: number): number => Math.min(MAX_TIME_FACTOR, Math.ceil(probeMs / PROBE_BUDGET_MS))

/** Starts empty programs at once. Their time grows with a slow processor, with few cores and with other load. */
export async function measureTimeFactor(): Promise<number> {
  const startedMs = performance.now()
  await Promise.all(Array.from({ length: PROBE_PROCESSES }, async () => promisify(execFile)(process.execPath, ['--eval', '0'])))
  return timeFactorFor(performance.now() - startedMs)
}
