/** Leaving in order, as real DRBD 9.2.18 did it: who leaves is Outdated, who stays never freezes, and is UpToDate alone after a power loss of its own. */
import { afterEach, expect, test } from 'vitest'
import { closeAll, open, pair, until, written } from '../../../../test/support/storage-testbed.ts'

afterEach(closeAll)

test('a Secondary that leaves is outdated, and the Primary keeps writing and reopens at once after a power loss', async () => {
  const { network, a, b, reboot } = await pair()
  const device = await open(a)
  await written(device, 'one')
  expect(await b.run('disconnect', 'pvc-1', '0')).toBe(0)
  await written(device, 'two')
  expect([a.state().suspendedFencing, a.state().peerDisk, b.state().disk]).toEqual([false, 'Outdated', 'Outdated'])
  network.isolate('b1')
  await reboot(a)
  expect(a.state().disk).toBe('UpToDate')
  const again = await open(a)
  expect(again.answer).toMatchObject({ ok: true })
  await written(again, 'three')
  network.restore('b1')
  await reboot(b)
  await until(() => expect(b.state()).toMatchObject({ disk: 'UpToDate', replication: 'Established' }))
  expect(b.resource().read()).toBe('one\ntwo\nthree\n')
})

test('if the device is not open, the remaining node is promoted briefly, and can open it at once afterwards', async () => {
  const { a, b } = await pair()
  expect(await a.run('primary', 'pvc-1')).toBe(0)
  expect(await b.run('disconnect', 'pvc-1', '0')).toBe(0)
  await until(() => expect(a.state().peerDisk).toBe('Outdated'))
  expect(await a.run('secondary', 'pvc-1')).toBe(0)
  const device = await open(a)
  expect(device.answer).toMatchObject({ ok: true })
  await written(device, 'one')
  expect((await open(b)).answer).toMatchObject({ error: 'EROFS', reason: expect.stringContaining('(-2)') })
})

test('without that promotion, the remaining node is locked', async () => {
  const { a, b } = await pair()
  expect(await b.run('disconnect', 'pvc-1', '0')).toBe(0)
  await until(() => expect(a.state().connection).not.toBe('Connected'))
  expect((await open(a)).answer).toMatchObject({ error: 'EROFS' })
})
