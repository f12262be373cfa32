/** In post-copy, the guest runs in the target pod while its instance still names the source. */
import { expect, onTestFinished, test } from 'vitest'
import { migrationManifest } from '../../../src/domain/migration/progress.ts'
import { textAt } from '../../../src/lib/kubernetes/reading.ts'
import { createVm, requestStart } from '../../../src/testbed/stand-ins/cluster/fixtures.ts'
import { createFailoverBed, eventually } from '../../support/failover-bed.ts'

test("a Manual VM is started again if its post-copy target's room is lost", async () => {
  const bed = await createFailoverBed()
  onTestFinished(async () => bed.close())
  const field = (...path: readonly string[]): string => textAt(bed.store.get('virtualmachineinstances', 'vms', 'db'), ...path)
  createVm(bed.store, { name: 'db', runStrategy: 'Manual', replicaNodes: ['a1', 'b1'], preferredRoom: 'room-a' })
  requestStart(bed.store, 'db')
  await eventually('it runs', () => field('status', 'phase') === 'Running')
  const uid = field('metadata', 'uid')
  bed.store.create('virtualmachineinstancemigrations', migrationManifest({ namespace: 'vms', name: 'db' }, undefined))
  await eventually('it migrates', () => field('status', 'migrationState', 'mode') === 'PreCopy')
  // The API server drops a status that anyone but KubeVirt writes.
  const instance = JSON.stringify(bed.store.get('virtualmachineinstances', 'vms', 'db'))
  bed.store.update('virtualmachineinstances', JSON.parse(instance.replace('PreCopy', 'PostCopy')))

  bed.powerOff('room-b')
  const { done } = bed.start()
  await eventually('the target pod is deleted', () => bed.podsOf('b1').length === 0)
  // The source cannot resume, so virt-handler ends it.
  for (const pod of bed.host('a1').runningPods()) bed.host('a1').kill(pod)
  bed.cluster.hostChanged('a1')
  expect((await done).running).toEqual(['vms/db'])
  expect([field('status', 'phase'), field('metadata', 'uid') === uid]).toEqual(['Running', false])
})
