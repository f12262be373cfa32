/** What a failover does through the API server while the proof for a whole node is missing. */
import { expect } from 'vitest'
import type { Proofs } from '../../../src/domain/failover/fence/proofs.ts'
import { executeStep } from '../../../src/domain/failover/executor/execute-step.ts'
import { read, readAll } from '../../../src/testbed/stand-ins/cluster/objects.ts'
import { roomB, testClock, testConfig } from '../../support/failover-bed.ts'
import { SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, test } from './harness/cluster.ts'
import { runVms } from './harness/objects.ts'

const onlyDrbd: Proofs = {
  node: () => ({ isProved: false, reason: 'its watchdog has not fired yet', readyInMs: 40_000 }),
  workload: () => ({ isProved: true, proof: { kind: 'storage' } }),
}
const calls = ({ client }: Cluster) => ({
  client,
  config: testConfig,
  clock: testClock,
  fence: roomB,
  signal: new AbortController().signal,
})

test('a VM with a ReadWriteOnce disk restarts while a pod with an NFS volume keeps its node in service', async ({ cluster }) => {
  await runVms(cluster, { name: 'db', disk: 'ReadWriteOnce' })
  const b1 = () => read(cluster.standIns.store, 'nodes', undefined, 'b1')
  await cluster.until('the VM uses its disk on b1', () => b1()?.status?.volumesInUse?.length === 1)
  const volumesInUse = b1()?.status?.volumesInUse ?? []
  const early = { kind: 'release-volumes', key: '', why: '', node: 'b1', volumes: volumesInUse } as const
  expect(await executeStep(early, calls(cluster)), 'a node that is not fenced keeps its volumes').toBe('replaced')
  await cluster.powerOff()
  cluster.standIns.store.create('pods', {
    metadata: { name: 'backup', namespace: 'vms' },
    spec: { nodeName: 'b1', containers: [{ name: 'c', image: 'c' }], volumes: [{ name: 'v', nfs: { server: 'nas', path: '/' } }] },
  })
  cluster.failover({ proofs: onlyDrbd })
  await cluster.vmiRuns('db', SURVIVING_ROOM)
  expect(b1()?.spec?.taints?.map(({ key }) => key)).not.toContain('node.kubernetes.io/out-of-service')
  expect(readAll(cluster.standIns.store, 'pods').map(({ metadata }) => metadata.name)).toContain('backup')
})

test('an expired Lease is released only in the version that was observed', async ({ cluster }) => {
  const lease = { namespace: 'kube-system', name: 'leader', holder: 'b1_5f', node: 'b1', released: false }
  const { metadata } = cluster.standIns.store.create('leases', {
    metadata: { namespace: lease.namespace, name: lease.name },
    spec: { holderIdentity: lease.holder },
  })
  const release = async (resourceVersion = '') =>
    executeStep({ kind: 'release-lease', key: '', why: '', lease, resourceVersion }, calls(cluster))
  expect([await release('0'), await release(metadata.resourceVersion)]).toEqual(['replaced', 'done'])
})
