/** Checks periodically whether the agent sees its node's pods, and logs changes. Adapter shell. */
import type { Configuration } from '../../config/schema.ts'
import { whyBlind } from '../../containment/sight.ts'
import type { Log } from '../../observe/log.ts'
import type { Metrics } from '../../observe/metrics.ts'

export interface Sight {
  /** Why the agent is blind, and what to set. */
  readonly blindness: () => string | undefined
  /** False until the first look has ended. */
  readonly isBlind: () => boolean
  readonly stop: () => void
}

const LOOK_EVERY_MS = 10_000
/** Blindness is often brief, as when a pod starts or ends during the check. */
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
