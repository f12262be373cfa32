/** Resets this node when containment fails, and reports the reason after the boot. Adapter shell. */
import type { LastReset, Reset } from '../../../domain/containment/last-reset.ts'
import { type Machine, reboot } from '../../../domain/containment/reboot.ts'
import type { Env } from '../../../domain/env.ts'
import { isKubeError, isTransient } from '../../../lib/kubernetes/errors.ts'
import { eventObject, nodeSubject } from '../../../lib/kubernetes/events.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'

const REBOOT_RETRY_MS = 5_000
const REPORT_RETRY_MS = 10_000
const NAMESPACE = 'default'

export interface ResetHost {
  readonly machine: Machine
  /** @throws if the file cannot be opened */
  readonly openRecord: () => Pick<LastReset, keyof LastReset>
}

export class SelfReset {
  readonly #env: Env
  readonly #machine: Machine
  readonly #record: ReturnType<ResetHost['openRecord']> | undefined
  #isRebooting = false

  constructor(env: Env, { machine, openRecord }: ResetHost) {
    const { state, signal, log, metrics } = env
    this.#machine = machine
    this.#env = env
    try {
      this.#record = openRecord()
    } catch (error) {
      log.warn({ error }, 'the reason for a self-reset will not be saved, because its file cannot be opened')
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
    const { configuration, state, isoTime, sleep, signal, log } = this.#env
    if (configuration.isDryRun || this.#isRebooting) return
    this.#isRebooting = true
    const remember = async (): Promise<void> =>
      this.#record?.write({ cause: state().process.containment.target, reason, at: isoTime(), bootId: state().self.bootId })
    const reset = reboot(this.#machine, reason, { remember, sleep, shout: (line) => log.fatal(line) })
    void reset.then(async () => sleep(REBOOT_RETRY_MS, signal)).finally(() => (this.#isRebooting = false))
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
