/** Reports a self-reset as an Event on the Node, once an API server answers. Adapter shell. */
import type { Reset } from '../../containment/last-reset.ts'
import { eventObject } from '../../failover/run/events.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { isKubeError } from '../../kubernetes/errors.ts'
import { paths } from '../../kubernetes/resources.ts'
import type { Log } from '../../observe/log.ts'

export interface ReportResetOptions {
  readonly client: Pick<KubeClient, 'create'>
  readonly node: string
  readonly isoTime: () => string
  readonly sleep: (ms: number) => Promise<void>
  readonly signal: AbortSignal
  readonly log: Log
}

const AGAIN_MS = 10_000
const NAMESPACE = 'default'

export async function reportReset({ reason, at, bootId }: Reset, options: ReportResetOptions): Promise<void> {
  const { client, node, isoTime, sleep, signal, log } = options
  const note = {
    // The kubelet also uses the name as uid, so `kubectl describe node` shows this Event.
    subject: { apiVersion: 'v1', kind: 'Node', name: node, uid: node },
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
    await sleep(AGAIN_MS)
  }
}
