/** The final message and exit code of a demo run. Pure. */
import type { Finding } from '../../stand-ins/observer/judge.ts'

export interface DemoResult {
  /** Failed expectations. */
  readonly wrongs: readonly string[]
  /** What the observer saw, by type. */
  readonly findings: readonly Finding['type'][]
  /** The whole log. */
  readonly lines: readonly string[]
  /** Why this machine is too slow for the demo. */
  readonly slowness: string | undefined
  readonly isInterrupted: boolean
}

/** 2 is a wrong call, as of all commands, and 3 a request that is still open. */
export const EXIT_CODES = { well: 0, missing: 1, ruleBroken: 4, tooSlow: 5, interrupted: 130 } as const

/** Findings that a slow machine can cause, because stalled agents are correctly fenced. */
const OF_SLOW_MACHINES: ReadonlySet<Finding['type']> = new Set<Finding['type']>(['killedOnHealthyNode'])

export function conclusion(result: Omit<DemoResult, 'lines'>): { readonly exitCode: number; readonly lines: readonly string[] } {
  const { wrongs, findings, slowness, isInterrupted } = result
  const listed = wrongs.map((wrong) => `  ${wrong}`)
  if (isInterrupted) return { exitCode: EXIT_CODES.interrupted, lines: ['Interrupted: all its processes and files are gone.'] }
  if (findings.some((type) => slowness === undefined || !OF_SLOW_MACHINES.has(type)))
    return { exitCode: EXIT_CODES.ruleBroken, lines: ['A RULE IS BROKEN, and the observer saw it:', ...listed] }
  if (wrongs.length === 0) return { exitCode: EXIT_CODES.well, lines: ['No VM ran twice, and no acknowledged write is missing.'] }
  if (slowness !== undefined)
    return {
      exitCode: EXIT_CODES.tooSlow,
      lines: [
        `This machine is too slow for the demo: ${slowness}.`,
        'This result is therefore not reliable. Stop other programs, or try a higher --time-factor, up to 10.',
        ...listed,
      ],
    }
  return { exitCode: EXIT_CODES.missing, lines: [`Not as it should be (${wrongs.length}):`, ...listed] }
}
