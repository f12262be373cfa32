/** The `Fence` custom resource (`fences.roomfence.io`, cluster-scoped), read and written. */
import type { CallOptions, KubeClient } from '../../kubernetes/client.ts'
import { isKubeError } from '../../kubernetes/errors.ts'
import { paths } from '../../kubernetes/resources.ts'
import {
  emptyFenceStatus,
  type Fence,
  type FenceSpec,
  type FenceStatus,
  type PastFence,
  pastFence,
  type WrittenConfirmation,
} from './fence.ts'
import type { CommittedFence } from './committed-fence.ts'
import { forFirstCrd, packStatus, type StoredStatus, unpackStatus } from './stored-status.ts'
import { JSON_NULL } from '../../protocol/json.ts'

const fenceSpecOf = (committed: CommittedFence): FenceSpec => ({
  epoch: committed.epoch,
  clusterId: committed.clusterId,
  nodes: [...committed.nodes].sort(),
  rooms: [...committed.rooms].sort(),
  ...(committed.consented && { consented: [...committed.consented].sort() }),
  reason: committed.reason.slice(0, 1_024),
  dryRun: committed.isDryRun,
  ...(committed.evidence && { evidence: committed.evidence }),
})

function fenceOf(object: unknown): Fence {
  const raw = object as {
    readonly metadata: { readonly name: string; readonly uid: string; readonly resourceVersion: string; readonly creationTimestamp: string }
    readonly spec: FenceSpec
    readonly confirmation?: WrittenConfirmation
    readonly status?: Partial<StoredStatus>
  }
  return {
    name: raw.metadata.name,
    uid: raw.metadata.uid,
    resourceVersion: raw.metadata.resourceVersion,
    createdAt: raw.metadata.creationTimestamp,
    spec: raw.spec,
    ...(raw.confirmation && { confirmation: raw.confirmation }),
    status: unpackStatus({ ...emptyFenceStatus, ...raw.status }),
  }
}

export async function readFence(client: KubeClient, name: string, call: CallOptions = {}): Promise<Fence | undefined> {
  try {
    return fenceOf(await client.get(paths.fence(name), call))
  } catch (error) {
    if (isKubeError(error, 'not-found')) return undefined
    throw error
  }
}

export const readFences = async (client: KubeClient, call: CallOptions): Promise<readonly Fence[]> =>
  (await client.list(paths.fences, { project: fenceOf, ...call })).items

/** The history of fences and un-fences. */
export async function readPastFences(client: KubeClient, signal: AbortSignal): Promise<readonly PastFence[]> {
  const { items } = await client.list(paths.fences, { project: (object) => pastFence(fenceOf(object)), signal })
  return items
}

/** Reads or creates the Fence. `resumed` means that it already existed. */
export async function ensureFence(
  client: KubeClient,
  committed: CommittedFence,
  call: CallOptions = {},
): Promise<{ readonly fence: Fence; readonly isResumed: boolean }> {
  const found = await readFence(client, committed.id, call)
  if (found !== undefined) return { fence: found, isResumed: true }
  try {
    const created = await client.create(
      paths.fences,
      {
        apiVersion: 'roomfence.io/v1',
        kind: 'Fence',
        metadata: { name: committed.id, labels: { 'app.kubernetes.io/managed-by': 'roomfence' } },
        spec: fenceSpecOf(committed),
      },
      call,
    )
    return { fence: fenceOf(created), isResumed: false }
  } catch (error) {
    if (!isKubeError(error, 'already-exists')) throw error
    const other = await readFence(client, committed.id, call)
    if (other === undefined) throw error
    return { fence: other, isResumed: true }
  }
}

/** Rejects with `conflict` if the Fence changed since it was read. */
export async function writeFenceStatus(client: KubeClient, fence: Fence, status: FenceStatus, call: CallOptions = {}): Promise<Fence> {
  const write = async (stored: StoredStatus): Promise<Fence> => {
    // Without strict validation, an older CRD would silently drop the overflow.
    const query = stored.overflow === undefined ? '' : '?fieldValidation=Strict'
    const body = { metadata: { resourceVersion: fence.resourceVersion }, status: { overflow: JSON_NULL, ...stored } }
    return fenceOf(await client.patchMerge(`${paths.fence(fence.name)}/status${query}`, body, call))
  }
  try {
    return await write(packStatus(status))
  } catch (error) {
    if (!isKubeError(error) || !/Unsupported value|unknown field/.test(error.message)) throw error
    return write(forFirstCrd(status))
  }
}

/** Rejects with `conflict` if the Fence changed since it was read, so a confirmation gets only one reply. */
export async function writeConfirmationReply(
  client: KubeClient,
  fence: Fence,
  confirmation: NonNullable<FenceStatus['confirmation']>,
  call: CallOptions,
): Promise<void> {
  const body = { metadata: { resourceVersion: fence.resourceVersion }, status: { confirmation } }
  await client.patchMerge(`${paths.fence(fence.name)}/status`, body, call)
}
