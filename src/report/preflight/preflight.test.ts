import { afterEach, expect, test } from 'vitest'
import { createFailoverBed } from '../../../test/support/failover-bed.ts'
import { preflight } from './preflight.ts'

const endings: (() => Promise<void>)[] = []
afterEach(async () => {
  for (const end of endings.splice(0)) await end()
})

test('reads a cluster by its API server alone, and counts its pods where it may', async () => {
  const bed = await createFailoverBed()
  endings.push(async () => bed.close())
  // Larger than any node, and bound to one all the same.
  bed.store.create('pods', {
    metadata: { name: 'giant', namespace: 'default' },
    spec: { nodeName: 'b1', containers: [{ name: 'c', image: 'x', resources: { requests: { memory: '900Ti' } } }] },
  })
  const found = async (isCounting: boolean) =>
    (await preflight(bed.client, 'topology.kubernetes.io/zone', isCounting)).flatMap(({ findings }) => findings.map(({ reason }) => reason))
  expect(await found(true)).toEqual([
    'unknown: the cluster does not show where etcd runs',
    'unknown: the cluster does not show where the API server runs',
    'without room-b, 1 pods find no node: default/giant',
  ])
  expect(await found(false)).toEqual(['pods were not counted'])
})
