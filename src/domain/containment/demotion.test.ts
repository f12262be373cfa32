import { expect, test, vi } from 'vitest'
import { Demotion } from './demotion.ts'

test('after a verified demotion, DRBD is read again only when a Primary appears', async () => {
  const resources = [{ name: 'pvc-1', role: 'Secondary', connections: [] }]
  const snapshot = () => ({ kind: 'known', resources })
  const refresh = vi.fn(async () => snapshot())
  const demotion = new Demotion({ snapshot, refresh, execute: async () => ({ message: 'refused', snapshot: snapshot() }) } as never)
  expect([await demotion.run(), await demotion.run(), refresh.mock.calls.length]).toEqual([[], [], 1])
  resources.push({ name: 'pvc-2', role: 'Primary', connections: [] })
  expect(await demotion.run()).toMatchObject([{ reason: expect.stringContaining('pvc-2 is Primary') }])
})
