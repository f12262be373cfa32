/** Resets this node when containment fails, and reads the reason after the boot. Adapter shell. */
import { join } from 'node:path'
import type { State } from '../../../consensus/protocol/state.ts'
import type { Configuration } from '../../../domain/config/schema.ts'
import { type LastReset, openLastReset, reboot, type Reset } from '../../../domain/containment/reboot.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError } from '../../../lib/kubernetes/errors.ts'
import { eventObject, nodeSubject } from '../../../lib/kubernetes/events.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'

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

const REBOOT_RETRY_MS = 5_000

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
      void reset.finally(() => setTimeout(() => (isRebooting = false), REBOOT_RETRY_MS).unref())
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

// Reports a self-reset as an Event on the Node, once an API server answers.

export interface ReportResetOptions {
  readonly client: Pick<KubeClient, 'create'>
  readonly node: string
  readonly isoTime: () => string
  readonly sleep: (ms: number) => Promise<void>
  readonly signal: AbortSignal
  readonly log: Log
}

const RETRY_MS = 10_000
const NAMESPACE = 'default'

export async function reportReset({ reason, at, bootId }: Reset, options: ReportResetOptions): Promise<void> {
  const { client, node, isoTime, sleep, signal, log } = options
  const note = {
    subject: nodeSubject(node),
    type: 'Warning',
    reason: 'RoomfenceReset',
    action: 'Reset',
    note: `roomfence reset this node at ${at}: ${reason}`,
  } as const
  // A fixed name keeps a restarted agent from reporting the same reset twice.
  const metadata = { name: `${node}.reset-${bootId}`, namespace: NAMESPACE }
  const event = { ...eventObject(note, NAMESPACE, node, isoTime()), metadata }
  while (!signal.aborted) {
    try {
      await client.create(paths.events(NAMESPACE), event, { signal })
      return
    } catch (error) {
      if (isKubeError(error, 'already-exists')) return
      if (!isKubeError(error, 'unavailable', 'timeout', 'too-many-requests', 'server-error'))
        return log.warn({ error }, 'cannot create the Event for this node’s reset')
    }
    await sleep(RETRY_MS)
  }
}
