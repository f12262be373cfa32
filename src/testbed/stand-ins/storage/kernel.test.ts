/** The DRBD stand-in, two kernels over the faulty link, does what the recordings of real DRBD show. */
import { connect } from 'node:net'
import { afterEach, describe, expect, test } from 'vitest'
import { closeAll, closers, type End, frozen, open, pair, until, written } from '../../../../test/support/storage-testbed.ts'
import { parseShow } from '../../../domain/drbd/adapter/show.ts'
import { parseStatus } from '../../../domain/drbd/adapter/status.ts'
import { runCommand } from './commands.ts'

afterEach(closeAll)

describe('freeze mode', () => {
  test('an acknowledged write is on both replicas', async () => {
    const { a, b } = await pair()
    const device = await open(a)
    await written(device, 'one')
    expect([a.resource().read(), b.resource().read()]).toEqual(['one\n', 'one\n'])
    expect([a.state().role, b.state().peerRole]).toEqual(['Primary', 'Primary'])
    expect((await open(b)).answer).toEqual({ error: 'EROFS', reason: 'Multiple primaries not allowed by config (-1)' })
    device.close()
    await until(() => expect(a.state().role).toBe('Secondary'))
  })

  test('a cut freezes the Primary, and the heal thaws it and completes its write', async () => {
    const { network, a, b } = await pair()
    const device = await open(a)
    await written(device, 'one')
    network.cut('room-a', 'room-b')
    const hanging = device.write('two')
    await frozen(a)
    const held = device.write('three')
    expect([hanging.result(), held.result(), b.resource().read()]).toEqual(['hangs', 'hangs', 'one\n'])
    expect(a.resource().read()).toBe('one\ntwo\n')
    network.heal('room-a', 'room-b')
    await until(() => expect([hanging.result(), held.result()]).toEqual(['ok', 'ok']))
    await until(() => expect(b.resource().read()).toBe('one\ntwo\nthree\n'))
    expect(a.state()).toMatchObject({ suspendedFencing: false, disk: 'UpToDate', role: 'Primary' })
  })

  test('an idle Primary also freezes, in the same event that reports the lost connection', async () => {
    const { network, a } = await pair()
    await open(a)
    const seen: string[] = []
    const socket = connect(a.socket)
    closers.push(() => socket.destroy())
    socket.setEncoding('utf8').on('data', (chunk) =>
      seen.push(
        ...String(chunk)
          .split('\n')
          .filter((line) => line !== ''),
      ),
    )
    socket.write(`${JSON.stringify({ type: 'events', argv: [] })}\n`)
    await until(() => expect(seen).toContain('exists -'))
    network.cut('room-a', 'room-b')
    await frozen(a)
    await until(() => expect(seen.some((line) => line.includes('connection:Connecting'))).toBe(true))
    const start = seen.indexOf('exists -') + 1
    expect(seen[start]).toBe('change resource name:pvc-1 suspended:fencing may_promote:no promotion_score:10101')
    expect(seen[start + 1]).toBe('change connection name:pvc-1 peer-node-id:1 conn-name:b1 connection:NetworkFailure role:Unknown')
  })

  test('a Secondary with an unknown peer cannot be promoted until it is unlocked, despite may_promote', async () => {
    const { network, a, b } = await pair()
    const device = await open(a)
    await written(device, 'one')
    network.cut('room-a', 'room-b')
    await until(() => expect(b.state().connection).toBe('Connecting'))
    expect((await open(b)).answer).toMatchObject({ error: 'EROFS', reason: expect.stringContaining('(-7)') })
    expect(await b.run('primary', 'pvc-1')).toBe(11)
    expect(await b.run('resume-io', '1000')).toBe(0)
    expect((await open(b)).answer).toMatchObject({ error: 'EROFS' })
    expect(await b.run('net-options', 'pvc-1', '0', '--fencing=dont-care')).toBe(0)
    const winner = await open(b)
    expect(winner.answer).toEqual({ ok: true, disk: 'UpToDate' })
    await written(winner, 'two')
  })

  test('a forced disconnect keeps the Secondary UpToDate and freezes the Primary, and a plain one only outdates the Secondary', async () => {
    const forced = await pair()
    const device = await open(forced.a)
    await written(device, 'one')
    expect(await forced.b.run('disconnect', 'pvc-1', '0', '--force')).toBe(0)
    expect(forced.b.state()).toMatchObject({ connection: 'StandAlone', disk: 'UpToDate' })
    await frozen(forced.a)

    const plain = await pair()
    const other = await open(plain.a)
    await written(other, 'one')
    expect(await plain.b.run('disconnect', 'pvc-1', '0')).toBe(0)
    expect(plain.b.state()).toMatchObject({ connection: 'StandAlone', disk: 'Outdated' })
    await written(other, 'two')
    expect(plain.a.state()).toMatchObject({ suspendedFencing: false, peerDisk: 'Outdated' })
  })

  test('resume-io thaws a frozen Primary that won, and its peer returns as a sync target', async () => {
    const { network, a, b } = await pair()
    const device = await open(a)
    await written(device, 'one')
    network.cut('room-a', 'room-b')
    const hanging = device.write('two')
    await frozen(a)
    expect(await a.run('disconnect', 'pvc-1', '1', '--force')).toBe(0)
    expect(await a.run('resume-io', '1000')).toBe(0)
    await until(() => expect(hanging.result()).toBe('ok'))
    await written(device, 'three')
    await until(() => expect(b.state().connection).toBe('Connecting'))
    network.heal('room-a', 'room-b')
    expect(await a.run('connect', 'pvc-1', '1')).toBe(0)
    await until(() => expect(b.state()).toMatchObject({ disk: 'UpToDate', replication: 'Established' }))
    expect(b.resource().read()).toBe('one\ntwo\nthree\n')
  })

  test('a loser that is demoted before the reconnect gets I/O errors, loses nothing acknowledged, and is overwritten', async () => {
    const { network, a, b } = await pair()
    const device = await open(a)
    await written(device, 'one')
    network.cut('room-a', 'room-b')
    const hanging = device.write('unacknowledged')
    await frozen(a)
    await b.run('disconnect', 'pvc-1', '0', '--force')
    await b.run('net-options', 'pvc-1', '0', '--fencing=dont-care')
    const winner = await open(b)
    await written(winner, 'two')
    expect(await a.run('secondary', 'pvc-1')).toBe(11)
    expect(await a.run('secondary', 'pvc-1', '--force')).toBe(0)
    await until(() => expect(hanging.result()).toBe('EIO'))
    expect(a.state()).toMatchObject({ role: 'Secondary', suspendedFencing: true, forceIoFailures: true })
    device.close()
    await until(() => expect(a.state().forceIoFailures).toBe(false))
    network.heal('room-a', 'room-b')
    await b.run('connect', 'pvc-1', '0')
    await until(() => expect(a.state()).toMatchObject({ disk: 'UpToDate', suspendedFencing: false, replication: 'Established' }))
    expect(a.resource().read()).toBe('one\ntwo\n')
    await written(winner, 'three')
    expect(a.resource().read()).toBe('one\ntwo\nthree\n')
  })

  test('a frozen Primary is demoted and overwritten by a winner that wrote, and with default policies both stay StandAlone', async () => {
    for (const policies of ['force', 'default'] as const) {
      const { network, a, b } = await pair(
        policies === 'force' ? { onSuspendedPrimaryOutdated: 'force-secondary' } : { rrConflict: 'disconnect' },
      )
      const device = await open(a)
      await written(device, 'one')
      network.cut('room-a', 'room-b')
      const hanging = device.write('unacknowledged')
      await frozen(a)
      await until(() => expect(b.state().connection).toBe('Connecting'))
      await b.run('net-options', 'pvc-1', '0', '--fencing=dont-care')
      await written(await open(b), 'two')
      network.heal('room-a', 'room-b')
      await until(() => expect(hanging.result()).toBe('EIO'))
      if (policies === 'force') {
        await until(() => expect(a.state()).toMatchObject({ role: 'Secondary', disk: 'UpToDate' }))
        expect(a.resource().read()).toBe('one\ntwo\n')
      } else {
        await until(() => expect([a.state().connection, b.state().connection]).toEqual(['StandAlone', 'StandAlone']))
        expect(a.state()).toMatchObject({ role: 'Primary', disk: 'Outdated', suspendedFencing: false })
      }
    }
  })

  test('a frozen Primary that meets a newer generation without writes acknowledges its pending write, and then loses it', async () => {
    const { network, a, b } = await pair()
    const device = await open(a)
    await written(device, 'one')
    network.cut('room-a', 'room-b')
    const hanging = device.write('acknowledged and erased')
    await frozen(a)
    await until(() => expect(b.state().connection).toBe('Connecting'))
    await b.run('net-options', 'pvc-1', '0', '--fencing=dont-care')
    await b.run('primary', 'pvc-1')
    await b.run('resume-io', '1000')
    await b.run('secondary', 'pvc-1')
    network.heal('room-a', 'room-b')
    await until(() => expect(hanging.result()).toBe('ok'))
    await until(() => expect(a.state()).toMatchObject({ disk: 'UpToDate', replication: 'Established' }))
    expect([a.resource().read(), b.resource().read()]).toEqual(['one\n', 'one\n'])
    await written(device, 'two')
    expect(b.resource().read()).toBe('one\ntwo\n')
  })

  test('a node that booted without its peer reports Consistent and stays locked', async () => {
    const { network, a, reboot } = await pair()
    const device = await open(a)
    await written(device, 'one')
    network.isolate('a1')
    await reboot(a)
    expect(a.state()).toMatchObject({ disk: 'Consistent', role: 'Secondary', connection: 'Connecting' })
    expect((await open(a)).answer).toMatchObject({ error: 'EROFS' })
    network.restore('a1')
    await until(() => expect(a.state()).toMatchObject({ disk: 'UpToDate', connection: 'Connected' }))
  })

  test('a survivor that lost power while unlocked reports UpToDate once, but is still locked', async () => {
    const { network, a, b, reboot } = await pair()
    network.isolate('b1')
    await until(() => expect(a.state().connection).toBe('Connecting'))
    await a.run('net-options', 'pvc-1', '1', '--fencing=dont-care')
    await written(await open(a), 'one')
    await reboot(a)
    expect(a.state()).toMatchObject({ disk: 'UpToDate', fencing: 'resource-and-stonith' })
    expect((await open(a)).answer).toMatchObject({ error: 'EROFS', reason: expect.stringContaining('(-7)') })
    await reboot(a)
    expect(a.state().disk).toBe('Consistent')
    await a.run('net-options', 'pvc-1', '1', '--fencing=dont-care')
    expect((await open(a)).answer).toMatchObject({ ok: true })
    expect(b.resource().read()).toBe('')
  })

  test('a Secondary that outdates itself after a forced disconnect cannot be promoted', async () => {
    const { b } = await pair()
    await b.run('disconnect', 'pvc-1', '0', '--force')
    expect(await b.run('outdate', '1000')).toBe(0)
    await b.run('net-options', 'pvc-1', '0', '--fencing=dont-care')
    expect((await open(b)).answer).toMatchObject({ error: 'EROFS', reason: expect.stringContaining('(-2)') })
    expect(await b.run('primary', 'pvc-1')).toBe(17)
  })
})

describe('without freeze mode', () => {
  test('a Primary that loses its peer continues alone, and the peer returns as a sync target', async () => {
    const { network, a, b } = await pair({ freeze: false })
    const device = await open(a)
    await written(device, 'one')
    network.cut('room-a', 'room-b')
    await written(device, 'two')
    await written(device, 'three')
    expect(a.state().outOfSyncWrites).toBe(2)
    network.heal('room-a', 'room-b')
    await until(() => expect(b.resource().read()).toBe('one\ntwo\nthree\n'))
    await until(() => expect(a.state().outOfSyncWrites).toBe(0))
  })

  test('both sides can be promoted during a cut, and stay StandAlone if both wrote', async () => {
    const { network, a, b } = await pair({ freeze: false })
    const left = await open(a)
    await written(left, 'one')
    network.cut('room-a', 'room-b')
    await written(left, 'left')
    await until(() => expect(b.state().connection).toBe('Connecting'))
    const right = await open(b)
    expect(right.answer).toMatchObject({ ok: true })
    await written(right, 'right')
    network.heal('room-a', 'room-b')
    await until(() => expect([a.state().connection, b.state().connection]).toEqual(['StandAlone', 'StandAlone']))
    expect([a.resource().read(), b.resource().read()]).toEqual(['one\nleft\n', 'one\nright\n'])
  })

  test('a stale node that booted alone reports UpToDate until it reconnects to the survivor', async () => {
    const { network, a, b, reboot } = await pair({ freeze: false })
    const device = await open(b)
    network.isolate('a1')
    await written(device, 'one')
    await reboot(a)
    expect(a.state().disk).toBe('UpToDate')
    network.restore('a1')
    await until(() => expect(a.resource().read()).toBe('one\n'))
  })
})

describe('drbdsetup', () => {
  test('exit codes match the recordings', async () => {
    const { a } = await pair()
    expect(await a.run('status', 'nosuch', '--json')).toBe(10)
    expect(await a.run('status', '--json')).toBe(0)
    expect(await a.run('secondary', 'nosuch')).toBe(10)
    expect(await a.run('connect', 'pvc-1', '1')).toBe(10)
    expect(await a.run('resume-io', '77')).toBe(10)
    expect(await a.run('frobnicate', 'pvc-1')).toBe(20)
    await open(a)
    const refusal = await runCommand(a.kernel.resources, ['secondary', 'pvc-1'])
    expect(refusal.code).toBe(11)
    expect(refusal.stderr).toContain('pvc-1: State change failed: (-12) Device is held open by someone')
    const shown = JSON.parse((await runCommand(a.kernel.resources, ['show', '--json'])).stdout) as { connections: { net: unknown }[] }[]
    expect(shown[0]?.connections[0]?.net).toMatchObject({ protocol: 'C', fencing: 'resource-and-stonith', _name: 'b1' })
  })
})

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
  const second = await open(a)
  expect(second.answer).toMatchObject({ ok: true })
  await written(second, 'three')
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

/** A small generator of pseudo-random numbers below 1, the same for the same seed. */
function dice(seed: number): () => number {
  let state = seed
  return () => {
    state = (state * 1_103_515_245 + 12_345) % 2_147_483_648
    return state / 2_147_483_648
  }
}

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** Writes numbered records one after the other as a VM does; `stop` ends it after the last answer that came. */
async function startWriter(at: End, name: string, acknowledged: string[]): Promise<{ stop: () => void }> {
  const device = await open(at)
  expect(device.answer).toMatchObject({ ok: true })
  const end = new AbortController()
  void (async () => {
    for (let number = 1; !end.signal.aborted; number++) {
      const line = `${name} ${number}`
      const write = device.write(line)
      while (!end.signal.aborted && write.result() === 'hangs') await sleep(1)
      if (write.result() === 'ok') acknowledged.push(line)
      if (write.result() === 'EIO') return
    }
  })()
  return {
    stop: () => {
      end.abort()
      device.close()
    },
  }
}

const isTogether = ({ connection, disk, replication }: ReturnType<End['state']>): boolean =>
  connection === 'Connected' && disk === 'UpToDate' && replication === 'Established'

test.each([1, 2, 3])('a flapping link loses no acknowledged record, and leaves two equal replicas (seed %i)', async (seed) => {
  const { network, a, b } = await pair({ pingIntMs: 40, pingTimeoutMs: 40, connectIntMs: 20, resyncMs: 5 })
  const roll = dice(seed)
  const acknowledged: string[] = []
  const writer = await startWriter(a, 'vm', acknowledged)
  for (let round = 0; round < 12; round++) {
    const kind = roll()
    if (kind < 0.5) network.cut('room-a', 'room-b')
    else if (kind < 0.7) network.cut('room-a', 'room-b', { direction: 'forward' })
    else if (kind < 0.9) network.cut('room-b', 'room-a', { direction: 'forward' })
    else network.setFaults('room-a', 'room-b', { delayMs: 20, lossPercent: 30 })
    await sleep(roll() * 200)
    network.healAll()
    await sleep(roll() * 100)
  }
  await until(() => expect([isTogether(a.state()), isTogether(b.state())]).toEqual([true, true]))
  const before = acknowledged.length
  await until(() => expect(acknowledged.length).toBeGreaterThan(before))
  writer.stop()
  await until(() => expect([a.state().role, a.state().pendingWrites]).toEqual(['Secondary', 0]))
  await until(() => expect(b.resource().read()).toBe(a.resource().read()))
  const present = new Set(b.resource().read().split('\n'))
  expect(acknowledged.filter((line) => !present.has(line))).toEqual([])
})

test.each([4, 5])('alternating takeovers that follow the rules lose no acknowledged record (seed %i)', async (seed) => {
  const { network, a, b, reboot } = await pair({ pingIntMs: 40, pingTimeoutMs: 40, connectIntMs: 20, resyncMs: 5 })
  const roll = dice(seed)
  const acknowledged: string[] = []
  let [primary, secondary] = [a, b]
  let writer = await startWriter(primary, 'copy-0', acknowledged)
  for (let round = 1; round <= 5; round++) {
    await sleep(20 + roll() * 60)
    const loserReboots = roll() < 0.5
    if (roll() < 0.5) network.cut('room-a', 'room-b')
    // By the survivor, on a healthy network or a cut one.
    expect(await secondary.run('disconnect', 'pvc-1', String(secondary.resource().config.peer.nodeId), '--force')).toBe(0)
    expect(secondary.state()).toMatchObject({ disk: 'UpToDate', connection: 'StandAlone' })
    await secondary.run('net-options', 'pvc-1', String(secondary.resource().config.peer.nodeId), '--fencing=dont-care')
    const successor = await startWriter(secondary, `copy-${round}`, acknowledged)
    await sleep(roll() * 60)
    // The loser: demoted or rebooted, then and only then the way back.
    if (loserReboots) await reboot(primary)
    else await primary.run('secondary', '--force', 'pvc-1')
    writer.stop()
    network.healAll()
    await secondary.run('connect', 'pvc-1', String(secondary.resource().config.peer.nodeId))
    await until(() => expect([isTogether(a.state()), isTogether(b.state())]).toEqual([true, true]))
    await secondary.run('net-options', 'pvc-1', String(secondary.resource().config.peer.nodeId), '--fencing=resource-and-stonith')
    ;[primary, secondary] = [secondary, primary]
    writer = successor
  }
  writer.stop()
  await until(() => expect(primary.state().role).toBe('Secondary'))
  await until(() => expect(b.resource().read()).toBe(a.resource().read()))
  const present = new Set(b.resource().read().split('\n'))
  expect(acknowledged.filter((line) => !present.has(line))).toEqual([])
  expect(new Set(acknowledged.map((line) => line.split(' ')[0])).size).toBe(6)
})
