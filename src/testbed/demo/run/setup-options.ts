/** The options of a demo run. */

export type BrokenRule = 'permits' | 'unlock' | 'uid'

export interface SetupOptions {
  readonly directory: string
  readonly nodesARoom: number
  readonly vmCount: number
  readonly hasWitness: boolean
  readonly hasWatchdog: boolean
  /** Whole seconds until it fires, 2 unless given. */
  readonly watchdogSeconds?: number | undefined
  readonly freeze: boolean
  /** Heartbeats, witness and API server on IPv6 alone. */
  readonly isIPv6: boolean
  readonly rejoinAfterMs: number
  /** How long the resync of a volume takes. */
  readonly resyncMs?: number
  /** See `Scenario`. */
  readonly hasVersionBefore?: boolean | undefined
  readonly isDryRun?: boolean | undefined
  /** The room of the control plane, as the agents' configurations state it. The embedded API server really runs in neither room. */
  readonly controlPlane?: string
  readonly hasDiskless?: boolean | undefined
  readonly isDirect?: boolean | undefined
  readonly hasDatastore?: boolean | undefined
  /** The times that roomfence ships, in place of the demo's short ones. */
  readonly hasShippedTimes?: boolean | undefined
  /** Also shortens the timers of rare events. True by default. */
  readonly hasShortRareTimers?: boolean | undefined
  /** The default is LINSTOR's: two replicas, a tie-breaker and quorum. */
  readonly layout?: 'linstor' | 'pairs' | undefined
  /** A storage driver, in place of the stand-in for DRBD. */
  readonly storage?: string | undefined
  /** Multiplies all timings. The default is 1. */
  readonly timeFactor?: number | undefined
  readonly broken: BrokenRule | undefined
  /** How the agent is run, without its arguments. */
  readonly program: readonly string[]
  readonly print: (line: string) => void
}

export const stretch = ({ timeFactor = 1 }: Pick<SetupOptions, 'timeFactor'>, time: number): number => Math.round(time * timeFactor)

/** Stretches every field whose name ends in Ms. */
export const stretchAll = <T extends Readonly<Record<string, number>>>(options: SetupOptions, times: T): T =>
  Object.fromEntries(Object.entries(times).map(([name, value]) => [name, name.endsWith('Ms') ? stretch(options, value) : value])) as T
