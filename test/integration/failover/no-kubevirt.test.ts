/** A cluster without KubeVirt: a control plane of its own. */
import { describe, expect } from 'vitest'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import { isApiError } from '../../support/api-client.ts'
import { LOST_ROOM, SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import { createDeployment, createStatefulSet } from './harness/objects.ts'

async function setup(cluster: Cluster): Promise<ObservedFailover & { readonly result: FailoverResult }> {
  await createStatefulSet(cluster.api, cluster.namespace, { name: 'db', room: LOST_ROOM, accessMode: 'ReadWriteOnce' })
  await createDeployment(cluster.api, cluster.namespace, { name: 'web', room: LOST_ROOM })
  await cluster.podsRun('db', LOST_ROOM)
  await cluster.podsRun('web', LOST_ROOM)
  cluster.withoutEviction()
  await cluster.powerOff()
  return cluster.failedOver()
}

describe('a cluster without KubeVirt', () => {
  const test = sharedCluster('no-kubevirt', setup, 'without-kubevirt')

  test('kubevirt-not-installed: other workloads restart, and the Fence finishes', async ({
    observed: { result, events, committed },
    cluster,
  }) => {
    const missing = await cluster.api.list('/apis/kubevirt.io/v1/virtualmachines').catch((error: unknown) => isApiError(error, 404))
    expect(missing).toBe(true)
    expect(result).toMatchObject({ outcome: 'finished', failed: [], blocked: [] })
    expect(events.filter(({ kind }) => kind === 'api-unavailable' || kind === 'step-failed')).toEqual([])
    await cluster.podsRun('db', SURVIVING_ROOM)
    await cluster.podsRun('web', SURVIVING_ROOM)
    expect((await cluster.fence(committed.id)).status?.phase).toBe('Finished')
  })
})
