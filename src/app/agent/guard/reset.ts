/** Resets this node when containment fails, and reports the reason after the boot. Adapter shell. */
import { join } from 'node:path'
import { LastReset, reboot, type Reset } from '../../../domain/containment/reboot.ts'
import type { Env } from '../../../domain/env.ts'
import { isKubeError, isTransient } from '../../../lib/kubernetes/errors.ts'
import { eventObject, nodeSubject } from '../../../lib/kubernetes/events.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'

const REBOOT_RETRY_MS = 5_000
const REPORT_RETRY_MS = 10_000
const NAMESPACE = 'default'
const FILES = { sysrqFile: '/proc/sysrq-trigger', kernelLogFile: '/dev/kmsg' }

export class SelfReset {
  readonly #env: Env
  readonly #record: LastReset | undefined
  #isRebooting = false

  constructor(env: Env) {
    const { configuration, state, signal, log, metrics } = env
    const file = join(configuration.stateDirectory, 'last-reset.json')
    this.#env = env
    try {
      this.#record = new LastReset(file)
    } catch (error) {
      log.warn({ error }, `the reason for a self-reset will not be saved: ${file} cannot be opened`)
      return
    }
    const { counts, last: lastReset } = this.#record
    signal.addEventListener('abort', () => this.#record?.close())
    for (const [cause, count] of Object.entries(counts)) metrics.resets.inc({ cause }, count)
    if (lastReset === undefined || lastReset.bootId === state().self.bootId) return
    log.warn({ lastReset }, `roomfence reset this node before this boot: ${lastReset.reason}`)
    void reportReset(lastReset, env)
  }

  /** Ignores repeated calls for a few seconds. */
  reboot(reason: string): void {
    const { configuration, state, isoTime, log } = this.#env
    if (configuration.isDryRun || this.#isRebooting) return
    this.#isRebooting = true
    const remember = async (): Promise<void> =>
      this.#record?.write({ cause: state().process.containment.target, reason, at: isoTime(), bootId: state().self.bootId })
    const reset = reboot({ ...configuration.containment, ...FILES }, reason, { remember, shout: (line) => log.fatal(line) })
    void reset.finally(() => setTimeout(() => (this.#isRebooting = false), REBOOT_RETRY_MS).unref())
  }
}

/** Writes an Event on the Node, once an API server answers. */
export async function reportReset({ reason, at, bootId }: Reset, env: Env): Promise<void> {
  const { client, isoTime, sleep, signal, log } = env
  const { node } = env.configuration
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
      if (!isTransient(error)) return log.warn({ error }, 'cannot create the Event for this node’s reset')
    }
    await sleep(REPORT_RETRY_MS, signal)
  }
}
