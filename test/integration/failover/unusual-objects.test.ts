/** Objects that are large, are not ASCII, or use rare features of Kubernetes. */
import { createHash } from 'node:crypto'
import { expect, onTestFinished, test } from 'vitest'
import { refusalReason } from '../../../src/domain/failover/executor/rbac.ts'
import { ensureFence, readFence, writeFenceStatus } from '../../../src/domain/failover/fence/fence-object.ts'
import { emptyFenceStatus } from '../../../src/domain/failover/fence/fence.ts'
import { toleratesTaint } from '../../../src/domain/failover/fence/taints.ts'
import { planFailover } from '../../../src/domain/failover/plan/plan.ts'
import { eventObject } from '../../../src/lib/kubernetes/events.ts'
import { virtualMachineInstanceView } from '../../../src/lib/kubernetes/kubevirt.ts'
import { paths } from '../../../src/lib/kubernetes/resources.ts'
import { neighbourChecks } from '../../../src/report/preflight/neighbours.ts'
import { podOf } from '../../../src/report/preflight/read-cluster.ts'
import { createFailoverBed, roomB } from '../../support/failover-bed.ts'
import { exampleInput, exampleRecord, exampleVm } from '../../support/failover-examples.ts'
import { findingsIn } from '../../support/preflight.ts'

test('a Fence with 20,000 workloads fits into etcd and loses none', async () => {
  const bed = await createFailoverBed()
  onTestFinished(() => bed.close())
  const workloads = Array.from({ length: 20_000 }, (_, index) => ({
    ...exampleRecord(`point-of-sale-${index}`),
    uid: createHash('md5').update(String(index)).digest('hex'),
    reason: `waiting for a proof that node b${index % 100} has stopped writing to its volumes`,
  }))
  const { fence } = await ensureFence(bed.client, roomB)
  const large = await writeFenceStatus(bed.client, fence, { ...fence.status, workloads })
  expect(JSON.stringify(bed.store.get('fences', undefined, fence.name)).length).toBeLessThan(1.4 * 2 ** 20)
  expect((await readFence(bed.client, fence.name))?.status.workloads).toEqual(workloads)
  await writeFenceStatus(bed.client, large, fence.status)
  expect((await readFence(bed.client, fence.name))?.status.workloads).toEqual([])
})

test('the Fence names the quota that keeps a VM from starting', () => {
  const vmi = virtualMachineInstanceView({
    metadata: { uid: 'second', name: 'db', namespace: 'apps' },
    status: { phase: 'Pending', conditions: [{ type: 'Synchronized', status: 'False', message: 'exceeded quota: memory' }] },
  })
  const recorded = { ...emptyFenceStatus, phase: 'Acting' as const, workloads: [exampleRecord('db')] }
  const snapshot = { pods: [], vms: new Map([['apps/db', exampleVm('db')]]), vmis: new Map([['apps/db', vmi]]), recorded }
  const { status } = planFailover(
    exampleInput({
      snapshot,
      nowMs: 300_000,
      sinceMs: new Map([
        ['cleared vmi-db', 0],
        ['operator start', 0],
      ]),
    }),
  )
  expect(status.workloads[0]?.reason).toContain('exceeded quota')
  expect(status.operator.waitingFor).toContain('exceeded quota')
})

test.each(['ü', '’', '🔌'])('the note of an Event is cut to 1024 bytes between characters (%s)', (character) => {
  const subject = { apiVersion: 'v1', kind: 'Node', name: 'b1', uid: 'b1' }
  const note = { subject, type: 'Normal', reason: 'Test', action: 'Test', note: `x${character.repeat(1024)}` } as const
  const truncated = `x${character.repeat(Math.floor(1023 / Buffer.byteLength(character)))}`
  expect(eventObject(note, 'default', 'a1', '2026-01-01T00:00:00Z')).toMatchObject({ note: truncated })
})

test('the operators Gt and Lt compare numbers', () => {
  const tolerated = (operator: string) =>
    ['4', '5', '10', 'x'].filter((value) => toleratesTaint([{ key: 'k', operator, value: '5' }], { key: 'k', value, effect: 'NoSchedule' }))
  expect([tolerated('Gt'), tolerated('Lt')]).toEqual([['10'], ['4']])
})

test('the first matching toleration decides when a pod is evicted', async () => {
  const bed = await createFailoverBed()
  onTestFinished(() => bed.close())
  const tolerations = [{ operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 4 }, { operator: 'Exists' }]
  const metadata = { name: 'db', namespace: 'vms', labels: { 'kubevirt.io': 'virt-launcher' } }
  bed.store.create('pods', { metadata, spec: { nodeName: 'a1', tolerations, containers: [{ name: 'db', image: 'db' }] } })
  const { items: pods } = await bed.client.list(paths.pods, { project: podOf })
  expect(findingsIn(neighbourChecks, { pods }).map(({ reason }) => reason)).toContainEqual(expect.stringContaining('no API server for 4 s'))
})

test('a webhook that quotes RBAC is not reported as a missing rule', () => {
  const message = 'admission webhook "guard.example.com" denied the request: User "x" cannot delete resource "pods" here'
  expect(refusalReason({ code: 'forbidden', method: 'DELETE', path: '/api/v1/pods/x', message })).toBe(message)
})
