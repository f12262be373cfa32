/** Completes the configured timings with those that follow from them. Pure. */
import { defaultTimings, type Timings } from '../../consensus/protocol/timings.ts'
import { timingProblems } from './rules.ts'
import type { ConfigurationFile } from './schema.ts'

/** The intervals that must fit into a permit or into the detection time. */
const SCALED = ['heartbeatMs', 'arbitrationDelayMs', 'lingerMs', 'attemptMs', 'witnessReadMs', 'lateMs'] as const

/**
 * The default intervals apply as long as they fit, so a released configuration keeps its behaviour. Otherwise they shrink by the same factor as
 * `detectMs` or `permitMs`.
 */
export function deriveTimings({ timings, rollbackWindowMs, witness, containment }: ConfigurationFile): Timings {
  const { unmountGraceMs = defaultTimings.unmountGraceMs } = containment
  const unscaled = { ...defaultTimings, formatRaiseMs: rollbackWindowMs, unmountGraceMs, ...timings }
  if (timingProblems(unscaled, witness).length === 0) return unscaled
  const factor = Math.min(1, timings.detectMs / defaultTimings.detectMs, timings.permitMs / defaultTimings.permitMs)
  const scaled = Object.fromEntries(SCALED.map((name) => [name, Math.floor(defaultTimings[name] * factor)]))
  return { ...unscaled, ...scaled, ...timings }
}
