/** The `Fence` custom resource (`fences.roomfence.io`, cluster-scoped), read and written. */
import { gunzipSync, gzipSync } from 'node:zlib'
import type { CallOptions, KubeClient } from '../../../lib/kubernetes/client.ts'
import { ignoring, isKubeError } from '../../../lib/kubernetes/errors.ts'
import { textAt } from '../../../lib/kubernetes/reading.ts'
import { nameOf, paths } from '../../../lib/kubernetes/resources.ts'
import {
  type CommittedFence,
  emptyFenceStatus,
  type Fence,
  type FenceSpec,
  type FenceStatus,
  type PastFence,
  pastFence,
  type RecordedDrill,
  runsElsewhere,
  type StoredStatus,
  type WrittenConfirmation,
} from './fence.ts'
import { fullName } from './names.ts'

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
    confirmation: raw.confirmation,
    status: unpackStatus({ ...emptyFenceStatus, ...raw.status }),
  }
}

export const readFence = async (client: KubeClient, name: string, call: CallOptions = {}): Promise<Fence | undefined> =>
  client.get(paths.fence(name), call).then(fenceOf, ignoring('not-found'))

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

/**
 * Rejects with `conflict` if the Fence changed since it was read.
 *
 * @returns the Fence with the given status, even if the CRD of an earlier release has dropped a part of it
 */
export async function writeFenceStatus(client: KubeClient, fence: Fence, status: FenceStatus, call: CallOptions = {}): Promise<Fence> {
  const write = async (stored: StoredStatus, query = ''): Promise<Fence> => {
    const body = { metadata: { resourceVersion: fence.resourceVersion }, status: { overflow: null, ...stored } }
    const written = await client.patchMerge(`${paths.fence(fence.name)}/status${query}`, body, call)
    return { ...fence, resourceVersion: textAt(written, 'metadata', 'resourceVersion'), status }
  }
  const packed = packStatus(withColumns(status))
  try {
    // Without strict validation, an older CRD would silently drop the overflow.
    return await write(packed, packed.overflow === undefined ? '' : '?fieldValidation=Strict')
  } catch (error) {
    if (!isKubeError(error) || !/Unsupported value|unknown field/.test(error.message)) throw error
    return write(/Unsupported value|overflow/.test(error.message) ? forFirstCrd(status) : packed)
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

/** It needs no precondition, because nothing else writes this field. */
export async function writeDrill(client: KubeClient, name: string, drill: RecordedDrill, call: CallOptions): Promise<void> {
  await client.patchMerge(`${paths.fence(name)}/status`, { status: { drill } }, call)
}

// Converts a Fence's status to and from the form in which the API server can store it. Pure.

/** etcd accepts 1.5 MiB, including the rest of the object. */
const MAX_PLAIN_BYTES = 1_200_000
const PLAIN_ITEMS = 200
const MAX_UNPACKED_BYTES = 32_000_000

type Lists = Pick<FenceStatus, 'workloads' | 'unplaced' | 'volumeAttachments' | 'stuck'>

const slices = ({ workloads, unplaced, volumeAttachments, stuck }: Lists, from: number, to?: number): Lists => ({
  workloads: workloads.slice(from, to),
  unplaced: unplaced.slice(from, to),
  volumeAttachments: volumeAttachments.slice(from, to),
  stuck: stuck.slice(from, to),
})

/** `kubectl get fences` shows these, so they include what the coordinator has observed beside the failover. */
function withColumns(status: FenceStatus): StoredStatus {
  const { workloads, report, operator, counts } = status
  const nextStep = operator.next || (report?.next ?? '')
  if (!report?.earlyVms.length) return { ...status, nextStep }
  const listed = workloads.filter(({ kind }) => kind !== 'Pod')
  const names = new Set(listed.map(fullName))
  const early = report.earlyVms.filter((vm) => !names.has(fullName(vm)))
  const running = listed.filter(runsElsewhere).length + early.filter(({ outcome }) => outcome?.state === 'running').length
  const vms = listed.length + early.length
  const message = status.message.replace(/\d+ of \d+ VMs/, `${running} of ${vms} VMs`)
  return { ...status, nextStep, message, counts: { ...counts, vms, running } }
}

/** If the status is too large, the rest of each long list moves into `overflow`, compressed. */
function packStatus(status: StoredStatus): StoredStatus {
  if (Buffer.byteLength(JSON.stringify(status)) <= MAX_PLAIN_BYTES) return status
  const overflow = gzipSync(JSON.stringify(slices(status, PLAIN_ITEMS)), { level: 1 }).toString('base64')
  return { ...status, ...slices(status, 0, PLAIN_ITEMS), overflow }
}

function unpackStatus({ overflow, nextStep: _nextStep, ...status }: StoredStatus): FenceStatus {
  if (overflow === undefined) return status
  const rest = JSON.parse(gunzipSync(Buffer.from(overflow, 'base64'), { maxOutputLength: MAX_UNPACKED_BYTES }).toString()) as Lists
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
const forFirstCrd = (status: FenceStatus): FenceStatus => ({
  ...status,
  phase: status.phase === 'NeedsOperator' ? 'Waiting' : status.phase,
  workloads: status.workloads.map((workload) => (workload.state === 'moved' ? { ...workload, state: 'cleared' } : workload)),
})

// Hides the Fence objects of other cluster ids from an agent. They outlive an uninstallation, and the next installation numbers its epochs from 0 again. Where
// one of them has the name `fence-7`, this cluster's object is called `fence-7-` plus the start of its id. Agents may not delete Fences, so the old one stays.

class FenceNames {
  /** The names that Fences of other clusters have. */
  readonly #taken = new Set<string>()
  readonly #clusterId: () => string | undefined

  constructor(clusterId: () => string | undefined) {
    this.#clusterId = clusterId
  }

  readonly isOwn = (fence: unknown): boolean => {
    if ([undefined, textAt(fence, 'spec', 'clusterId')].includes(this.#clusterId())) return true
    this.#taken.add(nameOf(fence))
    return false
  }

  readonly ownName = (name: string): string => (this.#taken.has(name) ? `${name}-${this.#clusterId()?.slice(0, 8)}` : name)
}

/** @param clusterId undefined while no membership is known */
export function withOwnFences(client: KubeClient, clusterId: () => string | undefined): KubeClient {
  const { isOwn, ownName } = new FenceNames(clusterId)
  const isFence = (path: string): boolean => path.startsWith(`${paths.fences}/`)
  const ownPath = (path: string): string => (isFence(path) ? path.replace(/fence-[^/]+/, ownName) : path)
  return {
    ...client,
    async get(path, options) {
      const object = await client.get(ownPath(path), options)
      return isFence(path) && !isOwn(object) ? client.get(ownPath(path), options) : object
    },
    list: (path, options) =>
      client.list(
        path,
        path === paths.fences ? { ...options, project: (fence) => (isOwn(fence) ? options.project(fence) : undefined) } : options,
      ),
    create(path, body, options) {
      if (path !== paths.fences) return client.create(path, body, options)
      const fence = body as { readonly metadata: object }
      return client.create(path, { ...fence, metadata: { ...fence.metadata, name: ownName(nameOf(fence)) } }, options)
    },
    patchMerge: (path, body, options) => client.patchMerge(ownPath(path), body, options),
  }
}
