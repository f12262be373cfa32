/** What a failover does through the API server while the proof for a whole node is missing. */
import { afterEach, expect, test } from 'vitest'
import type { Proofs } from '../../../src/domain/failover/fence/proofs.ts'
import { executeStep } from '../../../src/domain/failover/executor/execute-step.ts'
import { createVm, createVolume, DEMO_NAMESPACE } from '../../../src/testbed/stand-ins/cluster/fixtures.ts'
import { read, readAll } from '../../../src/testbed/stand-ins/cluster/objects.ts'
import { createFailoverBed, eventually, type FailoverBed, roomB, testClock, testConfig } from '../../support/failover-bed.ts'

let bed: FailoverBed
afterEach(async () => bed.close())

const onlyDrbd: Proofs = {
  node: () => ({ isProved: false, reason: 'its watchdog has not fired yet', readyInMs: 40_000 }),
  workload: () => ({ isProved: true, proof: { kind: 'storage' } }),
}
const calls = () => ({ client: bed.client, config: testConfig, clock: testClock, fence: roomB, signal: new AbortController().signal })

test('a VM with a ReadWriteOnce disk restarts while a pod with an NFS volume keeps its node in service', async () => {
  bed = await createFailoverBed()
  createVolume(bed.store, { name: 'db', replicaNodes: ['a1', 'b1'], accessMode: 'ReadWriteOnce' })
  createVm(bed.store, { name: 'db', runStrategy: 'Always', replicaNodes: ['a1', 'b1'], preferredRoom: 'room-b' })
  const runsOn = (node: string): boolean => {
    const status = read(bed.store, 'virtualmachineinstances', DEMO_NAMESPACE, 'db')?.status
    return status?.phase === 'Running' && status.nodeName === node
  }
  const b1 = () => read(bed.store, 'nodes', undefined, 'b1')
  await eventually('the VM uses its disk on b1', () => runsOn('b1') && b1()?.status?.volumesInUse?.length === 1)
  const volumesInUse = b1()?.status?.volumesInUse ?? []
  const early = { kind: 'release-volumes', key: '', why: '', node: 'b1', volumes: volumesInUse } as const
  expect(await executeStep(early, calls()), 'a node that is not fenced keeps its volumes').toBe('replaced')
  bed.powerOff('room-b')
  bed.store.create('pods', {
    metadata: { name: 'backup', namespace: DEMO_NAMESPACE },
    spec: { nodeName: 'b1', containers: [{ name: 'c', image: 'c' }], volumes: [{ name: 'v', nfs: { server: 'nas', path: '/' } }] },
  })
  const failover = bed.start({ proofs: onlyDrbd })
  await eventually('the VM runs on a1', () => runsOn('a1'))
  expect(b1()?.spec?.taints?.map(({ key }) => key)).not.toContain('node.kubernetes.io/out-of-service')
  expect(readAll(bed.store, 'pods').map(({ metadata }) => metadata.name)).toContain('backup')
  failover.stop()
  await failover.done
})

test('an expired Lease is released only in the version that was observed', async () => {
  bed = await createFailoverBed()
  const lease = { namespace: 'kube-system', name: 'leader', holder: 'b1_5f', node: 'b1', released: false }
  const { metadata } = bed.store.create('leases', {
    metadata: { namespace: lease.namespace, name: lease.name },
    spec: { holderIdentity: lease.holder },
  })
  const release = async (resourceVersion = '') => executeStep({ kind: 'release-lease', key: '', why: '', lease, resourceVersion }, calls())
  expect([await release('0'), await release(metadata.resourceVersion)]).toEqual(['replaced', 'done'])
})
