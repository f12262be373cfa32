/** Looks now and then whether this agent sees the pods of its node, and says so when that changes. Adapter shell. */
import type { Configuration } from '../../config/schema.ts'
import { whyBlind } from '../../containment/sight.ts'
import type { Log } from '../../observe/log.ts'
import type { Metrics } from '../../observe/metrics.ts'

export interface Sight {
  /** Why the agent does not see what runs here, and what to set; undefined: it sees all. */
  readonly blindness: () => string | undefined
  /** False until the first look has ended. */
  readonly isBlind: () => boolean
  readonly stop: () => void
}

const LOOK_EVERY_MS = 10_000
/** A pod that begins or ends in that moment, or a node that is just being set up. */
const LOOK_AGAIN_MS = 500

export function watchSight({ containment }: Pick<Configuration, 'containment'>, log: Log, metrics: Metrics): Sight {
  let blindness: string | undefined = 'the agent has not looked yet'
  let isKnown = false
  let timer: NodeJS.Timeout | undefined
  let isStopped = false
  const look = async (): Promise<void> => {
    const seen = await whyBlind(containment).catch((error: unknown) => (error instanceof Error ? error.message : String(error)))
    if (isStopped) return
    if (seen !== undefined && (seen !== blindness || !isKnown))
      log.error(`this agent cannot verify any pause or kill, and states no watchdog: ${seen}`)
    if (seen === undefined && isKnown && blindness !== undefined) log.info('this agent sees the pods of its node')
    blindness = seen
    isKnown = true
    metrics.containmentBlind.set(seen === undefined ? 0 : 1)
    timer = setTimeout(() => void look(), seen === undefined ? LOOK_EVERY_MS : LOOK_AGAIN_MS).unref()
  }
  void look()
  return {
    blindness: () => blindness,
    isBlind: () => isKnown && blindness !== undefined,
    stop: () => {
      isStopped = true
      clearTimeout(timer)
    },
  }
}
