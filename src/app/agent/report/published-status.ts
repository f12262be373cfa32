/**
 * The status in the ConfigMap `roomfence-status`, which viewers can read without access to a pod (docs/access.md). The coordinator writes
 * it, and other agents read the VMs' protection from it. Adapter shell.
 */
import { type Losses, MAX_LISTED_VMS } from '../../../domain/failover/outcome/losses.ts'
import type { Protection } from '../../../domain/failover/outcome/protection.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError } from '../../../lib/kubernetes/errors.ts'
import { textAt } from '../../../lib/kubernetes/reading.ts'
import type { Log } from '../../../lib/observe/log.ts'
import { createPoll } from '../../../lib/time/poll.ts'
import type { Condition } from '../../../report/conditions/condition.ts'
import { lossLines, type RoomLoss } from '../../../report/conditions/room-loss.ts'
import { lossesLines, protectionLines } from '../../../report/conditions/vm-lines.ts'

export interface PublishedStatus {
  readonly node: string
  readonly rooms: readonly RoomLoss[]
  readonly conditions: readonly Condition[]
  readonly losses: Losses
  readonly protection: Protection | undefined
}

export interface PublishOptions {
  readonly client: KubeClient
  readonly namespace: string
  readonly nowMs: () => number
  readonly wallMs: () => number
  readonly signal: AbortSignal
  readonly log: Pick<Log, 'debug'>
}

const MIN_INTERVAL_MS = 10_000
/** An unchanged status is written again, so that its age shows whether an agent still publishes. */
const MAX_INTERVAL_MS = 60_000
/** The manifests of earlier releases have neither the ConfigMap nor the right to write it. */
const ABSENT_RETRY_MS = 300_000
/** `roomfence status` must not wait for a slow API server. */
const READ_TIMEOUT_MS = 400
const MAX_CONDITIONS = 50
/** With all lists full, this keeps the ConfigMap far below its limit of 1 MiB. */
const MAX_TEXT_LENGTH = 400

const pathIn = (namespace: string): string => `/api/v1/namespaces/${namespace}/configmaps/roomfence-status`

function dataOf(given: PublishedStatus): Readonly<Record<'status.txt' | 'status.json', string>> {
  const urgentFirst = given.conditions.toSorted((a, b) => Number(b.isUrgent) - Number(a.isUrgent))
  const json = JSON.stringify({ ...given, conditions: urgentFirst.slice(0, MAX_CONDITIONS) }, (_key, value: unknown) =>
    typeof value === 'string' ? value.slice(0, MAX_TEXT_LENGTH) : value,
  )
  const { node, rooms, conditions, losses, protection } = JSON.parse(json) as PublishedStatus
  const lines = [
    ...lossesLines(losses, MAX_LISTED_VMS, true),
    ...lossLines(rooms),
    ...protectionLines(protection, MAX_LISTED_VMS, true),
    '',
    conditions.length === 0 ? `${node} reports no conditions.` : `Conditions, as ${node} sees them:`,
    ...conditions.flatMap(({ isUrgent, reason, next }) => [
      `  - ${isUrgent ? 'AN OPERATOR IS NEEDED: ' : ''}${reason}`,
      `    next: ${next}`,
    ]),
  ]
  return { 'status.txt': `${lines.join('\n')}\n`, 'status.json': json }
}

/** @returns a function to call every few seconds. It writes at a bounded rate. */
export function createPublisher({
  client,
  namespace,
  nowMs,
  wallMs,
  signal,
  log,
}: PublishOptions): (status: () => PublishedStatus) => void {
  let written: { readonly json: string; readonly atMs: number } | undefined
  const publish = async (status: () => PublishedStatus): Promise<void> => {
    if (!written) await client.get(pathIn(namespace), { signal })
    const data = dataOf(status())
    if (written?.json === data['status.json'] && nowMs() - written.atMs < MAX_INTERVAL_MS) return
    await client.patchMerge(pathIn(namespace), { data: { ...data, publishedAt: String(Math.floor(wallMs() / 1_000)) } }, { signal })
    written = { json: data['status.json'], atMs: nowMs() }
  }
  const onError = (error: unknown): number => {
    log.debug({ error }, 'cannot publish the status')
    return isKubeError(error, 'not-found', 'forbidden') ? ABSENT_RETRY_MS : MIN_INTERVAL_MS
  }
  return createPoll(publish, { nowMs, everyMs: MIN_INTERVAL_MS, onError }).runIfDue
}

/** Undefined if none is published, or if it cannot be read. */
export async function readPublishedProtection({ client, namespace, signal }: PublishOptions): Promise<Protection | undefined> {
  try {
    const published = await client.get(pathIn(namespace), { signal, timeoutMs: READ_TIMEOUT_MS })
    const { protection } = JSON.parse(textAt(published, 'data', 'status.json')) as Partial<PublishedStatus>
    return Array.isArray(protection?.vms) && Array.isArray(protection.rooms) && typeof protection.at === 'string' ? protection : undefined
  } catch {
    return undefined
  }
}
