import { expect, onTestFinished, test } from 'vitest'
import { createFailoverBed, eventually } from '../../../../test/support/failover-bed.ts'
import { exampleRecord } from '../../../../test/support/failover-examples.ts'
import { lostFence } from '../../../../test/support/lost-vms.ts'
import { KubeError } from '../../../lib/kubernetes/errors.ts'
import { textAt } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { createVm, DEMO_NAMESPACE } from '../../../testbed/stand-ins/cluster/fixtures.ts'
import { emptyFenceStatus, type FenceStatus, type VmRecord } from './fence.ts'
import { readFence, readFences, withOwnFences, writeFenceStatus } from './fence-object.ts'
import { mergeStatus } from './merge-records.ts'

test('a failover finishes although a Fence of an earlier installation has its name', async () => {
  const bed = await createFailoverBed()
  onTestFinished(async () => bed.close())
  createVm(bed.store, { name: 'shop', runStrategy: 'Always', replicaNodes: ['a1', 'b1'], preferredRoom: 'room-b' })
  const status = (field: string): string => textAt(bed.store.get('virtualmachineinstances', DEMO_NAMESPACE, 'shop'), 'status', field)
  await eventually('the VM runs', () => status('phase') === 'Running')
  const spec = { epoch: 7, clusterId: 'earlier', nodes: ['b2'], rooms: ['room-b'], reason: 'a drill', dryRun: false }
  const old = await bed.client.create(paths.fences, { apiVersion: 'roomfence.io/v1', kind: 'Fence', metadata: { name: 'fence-7' }, spec })
  bed.powerOff('room-b')

  expect(await bed.start({ client: withOwnFences(bed.client, () => 'test') }).done).toMatchObject({ outcome: 'finished' })
  expect(status('nodeName')).toMatch(/^a/)
  expect(await bed.client.get(paths.fence('fence-7'))).toEqual(old)
  const ofAnotherAgent = withOwnFences(bed.client, () => 'test')
  expect(await readFence(ofAnotherAgent, 'fence-7')).toMatchObject({ name: 'fence-7-test', status: { phase: 'Finished' } })
  expect((await readFences(ofAnotherAgent, {})).map(({ name }) => name)).toEqual(['fence-7-test'])
})

test.each([
  ['stays packed if the CRD lacks only a newer field', 'status.report', true],
  ['is not packed if the CRD lacks the overflow', 'status.overflow', false],
])('a large status %s', async (_, field, isPacked) => {
  const fence = lostFence(Array.from({ length: 1_300 }, () => ({ reason: 'x'.repeat(1_000) })))
  const written: string[] = []
  const patchMerge = async (path: string, body: unknown) => {
    const call = { method: 'PATCH', path, status: 400, reason: 'BadRequest' }
    if (path.endsWith('Strict')) throw new KubeError('invalid', `strict decoding error: unknown field "${field}"`, call)
    return written.push(textAt(body, 'status', 'overflow'))
  }
  await writeFenceStatus({ patchMerge } as never, fence, fence.status)
  expect(written.map((overflow) => overflow !== '')).toEqual([isPacked])
})

test('a merge keeps the first facts, a final state, and what either agent has done', () => {
  const statusOf = (record: Partial<VmRecord>): FenceStatus => ({ ...emptyFenceStatus, workloads: [exampleRecord('db', record)] })
  const merged = (stored: Partial<VmRecord>, ours: Partial<VmRecord>) => mergeStatus(statusOf(stored), statusOf(ours)).workloads
  const done = { state: 'running', newNode: 'a1', replacedBy: 'other', startAsked: true, outcome: { state: 'running' } } as const
  expect(merged({ proof: '' }, { ...done, phaseBefore: 'Failed' })).toEqual([exampleRecord('db', done)])
  expect(merged(done, { state: 'failed', reason: 'late' })).toEqual([exampleRecord('db', done)])
})

test('the columns of kubectl count the VMs that stopped before the fence, and give the step for a VM that is down', async () => {
  const fence = lostFence([{ state: 'running' }])
  const earlyVms = [{ ...exampleRecord('web'), outcome: { state: 'running' } as const }, exampleRecord('cad')]
  const message = '1 of 1 VMs run elsewhere; 0 stuck'
  const written: unknown[] = []
  const client = { patchMerge: async (_path: string, body: unknown) => written.push(body) } as never
  await writeFenceStatus(client, fence, { ...fence.status, message, report: { down: 1, next: 'free capacity', earlyVms, stalls: [] } })
  expect(written).toMatchObject([{ status: { counts: { vms: 3, running: 2 }, nextStep: 'free capacity' } }])
  expect(textAt(written[0], 'status', 'message')).toBe('2 of 3 VMs run elsewhere; 0 stuck')
})
