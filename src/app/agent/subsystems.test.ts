import { afterEach, expect, test, vi } from 'vitest'
import { testEnv } from '../../../test/support/env.ts'
import { createFailoverBed, eventually, type FailoverBed } from '../../../test/support/failover-bed.ts'
import { epoch, nodeId } from '../../consensus/protocol/ids.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { KubeError } from '../../lib/kubernetes/errors.ts'
import { createPowerEvents } from './subsystems.ts'

let bed: FailoverBed | undefined
afterEach(async () => {
  vi.useRealTimers()
  await bed?.close()
  bed = undefined
})

const ordersIn = (name: string): unknown =>
  (bed?.store.get('fences', undefined, name)?.['status'] as { readonly powerOrders?: unknown } | undefined)?.powerOrders

test('records a power-off order in the Fence before it is sent, or as soon as the Fence exists', async () => {
  const { client, store } = await createFailoverBed().then((made) => (bed = made))
  const writerOf = (node: string) => createPowerEvents(testEnv({ client, configuration: { node } }))
  const createFence = (id: number) =>
    store.create('fences', { metadata: { name: `fence-${id}` }, spec: { epoch: id, clusterId: 'test', nodes: ['b1'] } })
  createFence(7)
  for (const agent of ['a1', 'a2']) await writerOf(agent)(nodeId('b1'), epoch(7), 'the BMC of b1 is asked')
  expect(ordersIn('fence-7')).toEqual({ b1: { a1: expect.any(String) as string, a2: expect.any(String) as string } })
  // The order does not wait for the Fence.
  await writerOf('a1')(nodeId('b1'), epoch(8), 'the BMC of b1 is asked')
  createFence(8)
  await eventually('it is written later', () => ordersIn('fence-8'))
})

test('backs off while the Fence does not exist', async () => {
  vi.useFakeTimers()
  let asked = 0
  const patchMerge = async (): Promise<never> => {
    asked += 1
    throw new KubeError('not-found', 'no such Fence', { method: 'PATCH', path: '', status: 404, reason: 'NotFound' })
  }
  const written = createPowerEvents(testEnv({ client: { patchMerge } as unknown as KubeClient }))(
    nodeId('b1'),
    epoch(7),
    'the BMC of b1 is asked',
  )
  await vi.advanceTimersByTimeAsync(120_000)
  await written
  expect(asked).toBeGreaterThan(5)
  expect(asked).toBeLessThan(30)
})
