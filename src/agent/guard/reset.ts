/** Resets this node when containment fails, and reads the reason after the boot. Adapter shell. */
import { join } from 'node:path'
import type { Configuration } from '../../config/schema.ts'
import { type LastReset, openLastReset, type Reset } from '../../containment/last-reset.ts'
import { reboot } from '../../containment/reboot.ts'
import type { Log } from '../../observe/log.ts'
import type { Metrics } from '../../observe/metrics.ts'
import type { State } from '../../protocol/state.ts'

export interface Resetting {
  /** Ignores repeated calls for a few seconds. */
  readonly reboot: (reason: string) => void
  /** The last recorded reset of an earlier boot. */
  readonly lastReset: Reset | undefined
  readonly stop: () => void
}

export interface ResettingOptions {
  readonly configuration: Configuration
  readonly state: () => State
  readonly log: Log
  readonly metrics: Metrics
}

const REBOOT_AGAIN_MS = 5_000

export function createResetting({ configuration, state, log, metrics }: ResettingOptions): Resetting {
  const { isDryRun, containment, stateDirectory } = configuration
  const { rebootMethod, rebootCommand } = containment
  const memory = openOrNothing(join(stateDirectory, 'last-reset.json'), log)
  for (const [cause, count] of Object.entries(memory?.counts ?? {})) metrics.resets.inc({ cause }, count)
  const last = memory?.last
  const lastReset = last !== undefined && last.bootId !== state().self.bootId ? last : undefined
  if (lastReset !== undefined) log.warn({ lastReset }, `roomfence reset this node before this boot: ${lastReset.reason}`)

  const remember = async (reason: string): Promise<void> => {
    const { self, process } = state()
    await memory?.write({ cause: process.containment.target, reason, at: new Date().toISOString(), bootId: self.bootId })
  }
  const files = { sysrqFile: '/proc/sysrq-trigger', kernelLogFile: '/dev/kmsg' }
  let isRebooting = false
  return {
    lastReset,
    reboot: (reason) => {
      if (isDryRun || isRebooting) return
      isRebooting = true
      const reset = reboot({ rebootMethod, rebootCommand, ...files }, reason, { remember, shout: (line) => log.fatal(line) })
      void reset.finally(() => setTimeout(() => (isRebooting = false), REBOOT_AGAIN_MS).unref())
    },
    stop: () => memory?.close(),
  }
}

function openOrNothing(file: string, log: Log): LastReset | undefined {
  try {
    return openLastReset(file)
  } catch (error) {
    log.warn({ error }, `the reason for a self-reset will not be saved: ${file} cannot be opened`)
    return undefined
  }
}
