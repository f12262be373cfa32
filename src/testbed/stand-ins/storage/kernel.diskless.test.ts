/** A Primary without a disk, as real DRBD 9.2.18 has it: it stands still when either replica is lost, and goes on by the other one when it is told to. */
import { afterEach, expect, test } from 'vitest'
import { closeAll, frozen, open, pair, until, written } from '../../../../test/support/storage-testbed.ts'
import { parseShow } from '../../../domain/drbd/show.ts'
import { parseStatus } from '../../../domain/drbd/status.ts'
import { runCommand } from './commands.ts'

afterEach(closeAll)

test('a diskless node writes to both replicas, freezes when the other room is lost, and resyncs it after resume-io', async () => {
  const { network, a, b, diskless } = await pair({ diskless: { room: 'room-a', node: 'a2' } })
  if (!diskless) throw new Error('there is no third node')
  await until(() => expect([diskless.state().connection, diskless.state().third?.connection]).toEqual(['Connected', 'Connected']))
  const device = await open(diskless)
  await written(device, 'one')
  expect([a.resource().read(), b.resource().read()]).toEqual(['one\n', 'one\n'])
  expect((await open(b)).answer).toMatchObject({ error: 'EROFS' })

  network.cut('room-a', 'room-b')
  const hanging = device.write('two')
  await frozen(diskless)
  expect(hanging.result()).toBe('hangs')
  await a.run('disconnect', 'pvc-1', '1', '--force')
  await diskless.run('disconnect', 'pvc-1', '1', '--force')
  expect(await diskless.run('resume-io', '1000')).toBe(0)
  await until(() => expect(hanging.result()).toBe('ok'))
  await written(device, 'three')
  network.heal('room-a', 'room-b')
  await a.run('connect', 'pvc-1', '1')
  await until(() => expect(b.resource().read()).toBe('one\ntwo\nthree\n'))
})

test('a diskless node continues on the other replica after resume-io if its relay fails, and loses no write', async () => {
  const { a, b, diskless } = await pair({ diskless: { room: 'room-a', node: 'a2' } })
  if (!diskless) throw new Error('there is no third node')
  await until(() => expect(diskless.state().third?.connection).toBe('Connected'))
  const device = await open(diskless)
  await written(device, 'one')
  await a.kernel.close()
  await frozen(diskless)
  const hanging = device.write('two')
  await until(() => expect([diskless.state().connection, diskless.state().third?.connection]).toEqual(['Connecting', 'Connected']))
  expect(diskless.state().third?.disk).toBe('UpToDate')
  for (const end of [b, diskless]) await end.run('disconnect', 'pvc-1', '0', '--force')
  // Its agent has not found out yet that this replica is the newest.
  await diskless.run('resume-io', '1000')
  expect(hanging.result()).toBe('hangs')
  await b.run('net-options', 'pvc-1', '0', '--fencing=dont-care')
  await diskless.run('resume-io', '1000')
  await until(() => expect(hanging.result()).toBe('ok'))
  await written(device, 'three')
  expect([b.resource().read(), diskless.state().suspendedFencing]).toEqual(['one\ntwo\nthree\n', false])
})

test('a replica notices that the diskless node in the other room is silent', async () => {
  const { network, a, b, diskless } = await pair({ diskless: { room: 'room-b', node: 'b2' } })
  if (!diskless) throw new Error('there is no third node')
  await until(() => expect(diskless.state().third?.connection).toBe('Connected'))
  await b.kernel.close()
  await until(() => expect([a.state().third?.connection, a.state().third?.isServed]).toEqual(['Connected', true]))
  network.cut('room-a', 'room-b')
  await until(() => expect(a.state().third?.connection).not.toBe('Connected'))
})

test('each node reports the Primary and the diskless node in a form that the agent parses', async () => {
  const { a, b, diskless } = await pair({ diskless: { room: 'room-a', node: 'a2' } })
  if (!diskless) throw new Error('there is no third node')
  await until(() => expect(diskless.state().third?.connection).toBe('Connected'))
  const device = await open(diskless)
  await written(device, 'one')
  const seenBy = async ({ kernel }: typeof a) => {
    const [resource] = parseStatus((await runCommand(kernel.resources, ['status', '--json', '--verbose', '--statistics'])).stdout)
    const [shown] = parseShow((await runCommand(kernel.resources, ['show', '--json', '--show-defaults'])).stdout)
    expect(shown?.connections.map(({ peer }) => peer)).toEqual(resource?.connections.map(({ peer }) => peer))
    const peers = resource?.connections.map(({ peer, peerRole, volumes: [volume] }) => [peer, peerRole, volume?.peerDiskState])
    return { role: resource?.role, isClient: resource?.volumes[0]?.isClient, peers }
  }
  const [a1, a2, b1] = [
    ['a1', 'Secondary', 'UpToDate'],
    ['a2', 'Primary', 'Diskless'],
    ['b1', 'Secondary', 'UpToDate'],
  ]
  expect(await seenBy(diskless)).toEqual({ role: 'Primary', isClient: true, peers: [a1, b1] })
  expect(await seenBy(a)).toEqual({ role: 'Secondary', isClient: false, peers: [b1, a2] })
  await until(() => expect(b.state().third?.isWriter).toBe(true))
  expect(await seenBy(b)).toEqual({ role: 'Secondary', isClient: false, peers: [a1, a2] })
})
