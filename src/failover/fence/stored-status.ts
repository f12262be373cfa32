/** Converts a Fence's status to and from the form in which the API server can store it. Pure. */
import { gunzipSync, gzipSync } from 'node:zlib'
import type { FenceStatus } from './fence.ts'

/** etcd accepts 1.5 MiB, including the rest of the object. */
const MOST_PLAIN_BYTES = 1_200_000
const PLAIN_ITEMS = 200
const MOST_UNPACKED_BYTES = 32_000_000

type Lists = Pick<FenceStatus, 'workloads' | 'unplaced' | 'volumeAttachments' | 'stuck'>
export type StoredStatus = FenceStatus & { readonly overflow?: string }

const slices = ({ workloads, unplaced, volumeAttachments, stuck }: Lists, from: number, to?: number): Lists => ({
  workloads: workloads.slice(from, to),
  unplaced: unplaced.slice(from, to),
  volumeAttachments: volumeAttachments.slice(from, to),
  stuck: stuck.slice(from, to),
})

/** If the status is too large, the rest of each long list moves into `overflow`, compressed. */
export function packStatus(status: FenceStatus): StoredStatus {
  if (Buffer.byteLength(JSON.stringify(status)) <= MOST_PLAIN_BYTES) return status
  const overflow = gzipSync(JSON.stringify(slices(status, PLAIN_ITEMS)), { level: 1 }).toString('base64')
  return { ...status, ...slices(status, 0, PLAIN_ITEMS), overflow }
}

export function unpackStatus({ overflow, ...status }: StoredStatus): FenceStatus {
  if (overflow === undefined) return status
  const rest = JSON.parse(gunzipSync(Buffer.from(overflow, 'base64'), { maxOutputLength: MOST_UNPACKED_BYTES }).toString()) as Lists
  // An older agent may have rewritten the plain list without touching the overflow.
  const listed = new Set(status.workloads.map(({ uid }) => uid))
  return {
    ...status,
    workloads: [...status.workloads, ...rest.workloads.filter(({ uid }) => !listed.has(uid))],
    unplaced: [...status.unplaced, ...rest.unplaced],
    volumeAttachments: [...status.volumeAttachments, ...rest.volumeAttachments],
    stuck: [...status.stuck, ...rest.stuck],
  }
}

/** The CRD of the first release rejects newer values. `kubectl set image` leaves that CRD in place. */
export const forFirstCrd = (status: FenceStatus): FenceStatus => ({
  ...status,
  phase: status.phase === 'NeedsOperator' ? 'Waiting' : status.phase,
  workloads: status.workloads.map((workload) => (workload.state === 'moved' ? { ...workload, state: 'cleared' } : workload)),
})
