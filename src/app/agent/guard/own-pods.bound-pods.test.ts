import { afterEach, expect, test } from 'vitest'
import { createFailoverBed, type FailoverBed } from '../../../../test/support/failover-bed.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { podsNotBound } from './own-pods.ts'

let bed: FailoverBed
afterEach(async () => {
  await bed.close()
})

const b1 = nodeId('b1')
const { signal } = new AbortController()
const pod = (name: string, nodeName: string, annotations: Readonly<Record<string, string>> = {}): string =>
  bed.store.create('pods', {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default', annotations },
    spec: { nodeName, containers: [{ name: 'one', image: 'one' }] },
  }).metadata.uid

test('a pod counts as bound only if the API server has it on this node', async () => {
  bed = await createFailoverBed()
  const here = pod('here', 'b1')
  const elsewhere = pod('elsewhere', 'a1')
  pod('static', 'b1', { 'kubernetes.io/config.mirror': 'hash-of-a-file' })
  expect(await podsNotBound(bed.client, b1, [here, 'hash-of-a-file'], signal)).toEqual([])
  expect(await podsNotBound(bed.client, b1, [here, elsewhere, 'deleted'], signal)).toEqual([elsewhere, 'deleted'])
})

test('the result is unknown during an API outage, even on a node without running pods', async () => {
  bed = await createFailoverBed()
  await bed.server.faults.refuse()
  await expect(podsNotBound(bed.client, b1, [], signal)).rejects.toMatchObject({ name: 'KubeError' })
  await expect(podsNotBound(bed.client, b1, ['one'], signal)).rejects.toMatchObject({ name: 'KubeError' })
})

test('a delete is detected even if only a later write reveals it', async () => {
  bed = await createFailoverBed()
  const uid = pod('ghost', 'b1')
  let pending: Promise<void> | undefined
  const client: typeof bed.client = {
    ...bed.client,
    patchMerge: async (...call) => {
      pending ??= bed.client.delete('/api/v1/namespaces/default/pods/ghost', { uid, gracePeriodSeconds: 0 })
      await pending
      return bed.client.patchMerge(...call)
    },
  }
  expect(await podsNotBound(client, b1, [uid], signal)).toEqual([uid])
  expect(JSON.stringify(await client.get('/api/v1/nodes/b1'))).not.toContain('read-barrier')
})
