/** A cluster without KubeVirt: a control plane of its own. */
import { expect } from 'vitest'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import { isApiError } from '../../support/api-client.ts'
import type { Bed, ObservedFailover } from './bed.ts'
import { scene } from './lines.ts'
import { createDeployment, createStatefulSet } from './line-objects.ts'
import { DEAD_ROOM, LIVING_ROOM } from './world.ts'

async function perform(bed: Bed): Promise<ObservedFailover & { readonly result: FailoverResult }> {
  await createStatefulSet(bed.api, bed.namespace, { name: 'db', room: DEAD_ROOM, accessMode: 'ReadWriteOnce' })
  await createDeployment(bed.api, bed.namespace, { name: 'web', room: DEAD_ROOM })
  await bed.podsRun('db', DEAD_ROOM)
  await bed.podsRun('web', DEAD_ROOM)
  bed.withoutEviction()
  await bed.powerOff()
  return bed.failedOver()
}

export const withoutKubeVirt = scene({
  name: 'no-kubevirt',
  cluster: 'without-kubevirt',
  perform,
  lines: [
    {
      id: 'kubevirt-not-installed',
      claim: 'a cluster without KubeVirt is served all the same: its other workloads come back, and the fence finishes',
      check: async ({ result, events, committed }, bed) => {
        const missing = await bed.api.list('/apis/kubevirt.io/v1/virtualmachines').catch((error: unknown) => isApiError(error, 404))
        expect(missing).toBe(true)
        expect(result).toMatchObject({ outcome: 'finished', failed: [], blocked: [] })
        expect(events.filter(({ kind }) => kind === 'api-unavailable' || kind === 'step-failed')).toEqual([])
        await bed.podsRun('db', LIVING_ROOM)
        await bed.podsRun('web', LIVING_ROOM)
        expect((await bed.fence(committed.id)).status?.phase).toBe('Finished')
      },
    },
  ],
})
