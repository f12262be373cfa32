/** Shared and single-node volumes of a lost room, and an attachment that a foreign finalizer keeps. */
import { describe, expect } from 'vitest'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import { createClaim } from '../../e2e/cluster/objects/volumes.ts'
import { LOST_ROOM, SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import { createStatefulSet, createVm } from './harness/objects.ts'
import type { AnyObject } from './harness/recording.ts'

interface Attachment {
  readonly name: string
  readonly node: string
  readonly claim: string
  readonly accessModes: readonly string[]
  readonly blocks: boolean
  readonly isLate: boolean
  readonly reason: string
}

interface Status {
  readonly phase: string
  readonly stuck: readonly string[]
  readonly volumeAttachments: readonly Attachment[]
}

interface Observed extends ObservedFailover {
  readonly result: FailoverResult
  /** The attachments in every status that was written. */
  readonly seen: ReadonlyMap<string, Attachment>
  readonly late: Status
  /** Whether a pod with the kept volume ran elsewhere while it was attached. */
  readonly hasRunWhileRetained: boolean
  readonly lateEvents: readonly (AnyObject & { note?: string })[]
  readonly end: Status
  readonly deletedByUs: readonly string[]
  /** DRBD resources that proof and data gate were asked about. */
  readonly asked: { readonly proofs: ReadonlySet<string>; readonly gate: ReadonlySet<string> }
}

const ATTACHMENTS_PATH = '/apis/storage.k8s.io/v1/volumeattachments'
const KEEPER = 'example.com/keeps'

/** Leaves a released volume that still names a recreated claim, and that sorts last. */
async function leaveReleasedVolume(cluster: Cluster): Promise<void> {
  const { api, namespace } = cluster
  await createClaim(api, { namespace, name: 'renewed', volume: 'renewed-before', accessMode: 'ReadWriteMany' })
  const isIn = (phase: string) => async (): Promise<boolean> =>
    (await api.get<{ status?: { phase?: string } }>('/api/v1/persistentvolumes/pv-renewed-before')).status?.phase === phase
  await cluster.until('the first volume is bound', isIn('Bound'))
  await api.remove(`/api/v1/namespaces/${namespace}/persistentvolumeclaims/renewed`)
  await cluster.until('the first volume is released', isIn('Released'))
}

async function setup(cluster: Cluster): Promise<Observed> {
  const { api, namespace } = cluster
  await leaveReleasedVolume(cluster)
  await createVm(api, namespace, { name: 'renewed', room: LOST_ROOM })
  await createStatefulSet(api, namespace, { name: 'kept', room: LOST_ROOM, accessMode: 'ReadWriteOnce' })
  await createVm(api, namespace, { name: 'shared', room: LOST_ROOM })
  for (const name of ['shared', 'renewed']) await cluster.vmiRuns(name, LOST_ROOM)
  await cluster.podsRun('kept', LOST_ROOM)
  const attached = await cluster.until('both volumes are attached', async () => {
    const all = await api.list<AnyObject & { spec: { source: { persistentVolumeName?: string } } }>(ATTACHMENTS_PATH)
    const of = (volume: string) => all.find(({ spec }) => spec.source.persistentVolumeName === volume)
    const retained = of('pv-disk-kept-0')
    return retained !== undefined && of('pv-shared') !== undefined ? retained : undefined
  })
  const retainedPath = `${ATTACHMENTS_PATH}/${attached.metadata.name}`
  await api.patch(retainedPath, { metadata: { finalizers: [...(attached.metadata.finalizers ?? []), KEEPER] } })
  const release = async (): Promise<void> => {
    const { metadata } = await api.get(retainedPath)
    await api.patch(retainedPath, { metadata: { finalizers: (metadata.finalizers ?? []).filter((name) => name !== KEEPER) } })
  }
  cluster.onEnd(async () => release().catch(() => undefined))
  await cluster.powerOff()
  const seen = new Map<string, Attachment>()
  const asked = { proofs: new Set<string>(), gate: new Set<string>() }
  const started = cluster.failover({
    config: { volumeAttachmentDeadlineMs: 2_500 },
    proofs: {
      node: () => ({ isProved: true, proof: { kind: 'human', by: 'ada' } }),
      workload: (_, resources) => {
        for (const resource of resources) asked.proofs.add(resource)
        return { isProved: true, proof: { kind: 'storage' } }
      },
    },
    dataGate: (volumes) => {
      for (const { handle } of volumes) asked.gate.add(handle)
      return { isOpen: true }
    },
  })
  const statusNow = async (): Promise<Status> => {
    const status = (await cluster.fence(started.committed.id)).status as unknown as Partial<Status> | undefined
    for (const one of status?.volumeAttachments ?? []) seen.set(one.claim, one)
    return { phase: '', stuck: [], volumeAttachments: [], ...status }
  }
  await cluster.until('the Fence lists both attachments', async () => {
    await statusNow()
    return seen.has(`${namespace}/shared`) && seen.has(`${namespace}/disk-kept-0`)
  })
  for (const name of ['shared', 'renewed']) await cluster.vmiRuns(name, SURVIVING_ROOM)
  const late = await cluster.until('the fence waits for the kept attachment alone', async () => {
    const status = await statusNow()
    return /^(?:Waiting|NeedsOperator)$/.test(status.phase) && status.volumeAttachments.length === 1 ? status : undefined
  })
  const hasRunWhileRetained = (await cluster.podsOf('kept', SURVIVING_ROOM)).length > 0
  const lateEvents = await cluster.until('it is reported', async () => {
    const all = await api.list<AnyObject & { reason?: string; note?: string }>('/apis/events.k8s.io/v1/namespaces/default/events')
    const ours = all.filter(({ reason }) => reason === 'VolumeAttachmentStuck')
    return ours.length > 0 ? ours : undefined
  })
  await release()
  const result = await cluster.ended(started)
  await cluster.podsRun('kept', SURVIVING_ROOM)
  await cluster.log.settled()
  const deletedByUs = started.writes.filter(({ path }) => path.startsWith(ATTACHMENTS_PATH)).map(({ path }) => path)
  return {
    ...started,
    result,
    seen,
    late,
    hasRunWhileRetained: hasRunWhileRetained,
    lateEvents,
    end: await statusNow(),
    deletedByUs,
    asked,
  }
}

describe('the volumes of a lost room', () => {
  const test = sharedCluster('volumes', setup)

  test('attachments-watched-until-gone: the failover finishes only when all attachments are gone, and detaches none itself', ({
    observed: { seen, late, end, result, deletedByUs },
    cluster,
  }) => {
    expect([...seen.keys()]).toEqual(expect.arrayContaining([`${cluster.namespace}/disk-kept-0`, `${cluster.namespace}/shared`]))
    expect(late.phase).toMatch(/^(?:Waiting|NeedsOperator)$/)
    expect(result.outcome).toBe('finished')
    expect(end).toMatchObject({ phase: 'Finished', volumeAttachments: [], stuck: [] })
    expect(deletedByUs).toEqual([])
  })

  test('attachment-past-its-deadline-is-reported: a late attachment is reported with its finalizers', ({
    observed: { late, events, lateEvents, seen },
    cluster,
  }) => {
    const [retained] = late.volumeAttachments
    expect(retained).toMatchObject({ claim: `${cluster.namespace}/disk-kept-0`, isLate: true })
    expect(retained?.reason).toContain(KEEPER)
    expect(late.stuck.filter((text) => text.includes(retained?.name ?? '?') && text.includes(KEEPER))).toHaveLength(1)
    expect(events.filter((event) => event.kind === 'volume-attachment-stuck').map(({ volumeAttachment }) => volumeAttachment)).toEqual([
      retained?.name,
    ])
    expect(lateEvents.some(({ note = '' }) => note.includes(retained?.name ?? '?') && note.includes(KEEPER))).toBe(true)
    expect(seen.get(`${cluster.namespace}/shared`)?.isLate).toBe(false)
  })

  test('access-modes-distinguished: only a ReadWriteOnce attachment blocks its new pod', ({
    observed: { seen, hasRunWhileRetained, late },
    cluster,
  }) => {
    expect(seen.get(`${cluster.namespace}/disk-kept-0`)).toMatchObject({ accessModes: ['ReadWriteOnce'], blocks: true })
    expect(seen.get(`${cluster.namespace}/shared`)).toMatchObject({ accessModes: ['ReadWriteMany'], blocks: false })
    expect(hasRunWhileRetained).toBe(false)
    expect(late.stuck[0]).toMatch(/ReadWriteOnce: no other node can attach the volume/)
  })

  test('claim-made-again: the proof and the data gate use the current volume of a recreated claim', ({ observed: { asked } }) => {
    for (const resources of [asked.proofs, asked.gate]) {
      expect(resources).toContain('vol-renewed')
      expect(resources).not.toContain('vol-renewed-before')
    }
  })
})
