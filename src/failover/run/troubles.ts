/** Recovers from API errors, by waiting or by reading the Fence again. */
import { isKubeError, type KubeError } from '../../kubernetes/errors.ts'
import { readFence } from '../fence/fence-object.ts'
import { emptyFenceStatus, type Fence, type FenceStatus } from '../fence/fence.ts'
import { mergeStatus } from '../fence/merge.ts'
import type { Execution } from './executing.ts'
import type { FailoverResult } from './progress.ts'
import { refusalReason } from './rbac.ts'
import { isOlder, resultOf, startedElsewhere } from './written-fence.ts'

export const FIRST_BACKOFF_MS = 250
const LONGEST_BACKOFF_MS = 10_000

export async function backOff(on: Execution, reason: string, askedMs: number | undefined): Promise<void> {
  const { clock, onProgress } = on.input
  const retryInMs = Math.max(askedMs ?? 0, on.backoffMs)
  onProgress({ kind: 'api-unavailable', reason, retryInMs, atMs: clock.nowMs() })
  on.backoffMs = Math.min(LONGEST_BACKOFF_MS, on.backoffMs * 2)
  await clock.sleep(retryInMs, on.signal)
}

/** @returns the result when there is nothing left to execute */
export async function recover(on: Execution, error: KubeError): Promise<FailoverResult | undefined> {
  const { fence } = on
  if (fence !== undefined && isKubeError(error, 'conflict', 'not-found') && error.path.startsWith('/apis/roomfence.io/'))
    return readAgain(on, fence)
  if (fence === undefined && isKubeError(error, 'not-found') && error.method === 'POST') {
    await backOff(
      on,
      'the Fence CRD is not installed, and the failover cannot start without it: kubectl apply -f deploy/crds',
      error.retryAfterMs,
    )
    return undefined
  }
  await backOff(on, refusalReason(error), error.retryAfterMs)
  return undefined
}

/** Another agent wrote the Fence, or a rollback lost it. Our record is written again. */
async function readAgain(on: Execution, fence: Fence): Promise<FailoverResult | undefined> {
  const { client, committed } = on.input
  const mine: FenceStatus = on.known ?? fence.status
  const theirs = await readFence(client, committed.id, on.call).catch(() => undefined)
  if (theirs !== undefined && theirs.status.phase === 'Unfenced') return resultOf('stopped', theirs.status)
  if (theirs === undefined || isOlder(theirs, fence)) {
    on.observation.relist()
    on.setBack = startedElsewhere(mine)
    on.done.startAsked.clear()
    on.done.released.clear()
  }
  on.written = theirs?.status ?? emptyFenceStatus
  on.fence = theirs === undefined ? undefined : { ...theirs, status: mergeStatus(theirs.status, mine) }
  return undefined
}
