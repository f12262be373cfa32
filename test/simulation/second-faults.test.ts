/** A second fault strikes while a volume has only one complete replica, or one complete room. */
import { expect, test } from 'vitest'
import { bindPod } from '../../src/testbed/sim/world/api.ts'
import { acceptAsItIs, copyAnew } from '../../src/testbed/sim/world/mesh-changes.ts'
import { closeMesh, hasGap, type Mesh, type MeshSide, meshSideOn } from '../../src/testbed/sim/world/mesh.ts'
import { lacksDataOf } from '../../src/testbed/sim/world/writes.ts'
import { Site, type SitePlan } from '../bench/site-life/site.ts'

const HOUR_MS = 3_600_000

async function siteWith(volumes: SitePlan['volumes'], change: Partial<SitePlan> = {}): Promise<Site> {
  const site = new Site({ nodesOfRooms: [2, 2], hasReconnectRaces: true, rebootMs: [5_000, 5_000], watchdogMs: 5_000, volumes, ...change })
  await site.wait(10_000)
  site.beginEvent()
  return site
}

const gapsOf = ({ world }: Site): readonly number[] =>
  world.volumes.flatMap(({ sides }) => sides.filter((side) => side.part === 'replica' && hasGap(side)).map(({ node }) => node))

async function power(site: Site, kind: 'power-on' | 'power-off', target: string, thenMs: number): Promise<void> {
  site.apply({ kind, target })
  await site.wait(thenMs)
}

test.each([
  ['before DRBD has saved its marks', 3_000, 1],
  ['at the same time', 0, 0],
  ['a few seconds later', 6_000, 0],
])('no write stays off the absent replica if the last one loses its writer, and loses power %s', async (_, laterMs, fullCopies) => {
  const site = await siteWith([{ home: 'a2', replicas: ['a1', 'b1'] }])
  await power(site, 'power-off', 'b1', 30_000)
  await power(site, 'power-off', 'a2', laterMs)
  await power(site, 'power-off', 'a1', 1_000)
  await power(site, 'power-on', 'a', 30_000)
  await power(site, 'power-on', 'b1', 10_000)
  site.apply({ kind: 'unfence', target: 'a', isChecked: true })
  await site.wait(120_000)
  expect([gapsOf(site), site.suspects, site.world.counts.get('drbd copy-all') ?? 0]).toEqual([[], [], fullCopies])
  expect(site.harm([])).toMatchObject({ violations: [], down: 0 })
})

test.each([
  ['a busy VM loses its last writes on the absent replica, which the observer reports', false, [2]],
  ['a VM that had stopped writing loses none', true, []],
])('if the agent of the last replica is down from the loss of the writer until a power loss, %s', async (_, isIdle, gaps) => {
  const site = await siteWith([{ home: 'a2', replicas: ['a1', 'b1'] }])
  await power(site, 'power-off', 'b1', 30_000)
  if (isIdle) for (const side of site.world.volumes[0]?.sides ?? []) side.isSuspended = side.isPrimary
  await site.wait(500)
  site.apply({ kind: 'crash', target: 'a1', backMs: HOUR_MS })
  await power(site, 'power-off', 'a2', 3_000)
  await power(site, 'power-off', 'a1', 1_000)
  await power(site, 'power-on', 'a', 30_000)
  await power(site, 'power-on', 'b1', 10_000)
  site.apply({ kind: 'unfence', target: 'a', isChecked: true })
  await site.wait(120_000)
  const reported = gaps.map(() => 'lost-write: vm0: the replica on b1 lacks a write, and no agent reports that')
  expect([gapsOf(site), site.suspects, [...new Set(site.harm([]).violations)]]).toEqual([gaps, [], reported])
})

test.each([
  ['confirmed if it has just closed the volume', true],
  ['unconfirmed if it has the volume open', false],
])('when the node of a VM stops, its last writes are %s', async (_, isClosed) => {
  const site = await siteWith([{ home: 'a2', replicas: ['a1', 'b1'] }])
  const mesh = site.world.volumes[0] as Mesh
  if (isClosed) closeMesh(mesh, 1)
  site.apply({ kind: 'power-off', target: 'a2' })
  expect(meshSideOn(mesh, 0)?.ends.some(({ awaitsPeerAck }) => awaitsPeerAck)).toBe(!isClosed)
})

test('the last writes of a VM stay unconfirmed while it is frozen for another replica', async () => {
  const site = await siteWith([{ home: 'a2', replicas: ['a1', 'b1', 'b2'] }], { paths: 2 })
  await power(site, 'power-off', 'b2', 40_000)
  site.apply({ kind: 'cut', from: 'a2', to: 'b1', isOneWay: false, path: 1 })
  await site.wait(3_000)
  const source = meshSideOn(site.world.volumes[0] as Mesh, 0) as MeshSide
  expect(source.ends.filter(({ awaitsPeerAck }) => awaitsPeerAck).map(({ peer }) => peer)).toEqual([1])
})

test('the observer reports replicas that still differ after an operator has accepted the one with a gap', async () => {
  const site = await siteWith([{ home: 'a2', replicas: ['a1', 'b1'] }])
  const mesh = site.world.volumes[0] as Mesh
  const chosen = meshSideOn(mesh, 2) as MeshSide
  chosen.head = chosen.head?.before
  await site.wait(1_000)
  acceptAsItIs(mesh, chosen)
  await site.wait(25_000)
  expect(site.harm([]).violations).toEqual(['lost-write: vm0: the replica on b1 lacks a write, and no agent reports that'])
})

test('the observer does not count a new data generation as a write', () => {
  const first = { depth: 1, before: undefined }
  const next = { depth: 2, before: first }
  expect([lacksDataOf(first, next), lacksDataOf(first, { ...next, isEmpty: true })]).toEqual([true, false])
})

test.each<[string, readonly string[], boolean]>([
  ['without freeze mode', ['a1', 'b1'], false],
  ['with three replicas', ['a1', 'a3', 'b1'], true],
])('%s, a replica is repaired if a power loss has erased the marks of its sources', async (_, replicas, isFreezeMode) => {
  const site = await siteWith([{ home: 'a2', replicas }], { nodesOfRooms: [3, 2], isFreezeMode })
  await power(site, 'power-off', 'b1', isFreezeMode ? 30_000 : 3_000)
  await power(site, 'power-off', 'a2', 3_000)
  await power(site, 'power-off', 'a', 1_000)
  await power(site, 'power-on', 'a', 30_000)
  await power(site, 'power-on', 'b1', 10_000)
  for (const target of ['a', 'b']) site.apply({ kind: 'unfence', target, isChecked: true })
  await site.wait(120_000)
  expect([gapsOf(site), site.suspects, site.world.counts.get('drbd copy-all')]).toEqual([[], [], 1])
  expect(site.harm([])).toMatchObject({ violations: [], down: 0 })
})

test('without freeze mode, a blackout after the loss of the network makes no replica suspect', async () => {
  const site = await siteWith([{ home: 'a2', replicas: ['a1', 'b1'] }], { isFreezeMode: false, watchdogMs: 30_000 })
  site.apply({ kind: 'cut', from: 'a1', to: 'b1', isOneWay: false })
  await site.wait(1_500)
  const nodes = ['a1', 'a2', 'b1', 'b2']
  for (const from of nodes)
    for (const to of [...nodes, 'witness', 'api']) if (from !== to) site.apply({ kind: 'cut', from, to, isOneWay: false })
  await site.wait(10_000)
  for (const target of ['a', 'b']) await power(site, 'power-off', target, 500)
  site.apply({ kind: 'heal' })
  for (const target of ['a', 'b']) site.apply({ kind: 'power-on', target })
  await site.wait(60_000)
  expect([site.suspects, site.world.counts.get('drbd copy-all')]).toEqual([[], undefined])
})

/** The writer on a2 stays in the old data generation. */
async function resumeWithoutB1(site: Site): Promise<void> {
  await power(site, 'power-off', 'b1', 3_000)
  site.apply({ kind: 'cut', from: 'a2', to: 'a1', isOneWay: false, path: 1 })
  await site.wait(3_000)
  site.apply({ kind: 'heal' })
  await site.wait(30_000)
}

test('a former writer does not accuse a repaired replica again when the VM returns to it', async () => {
  const site = await siteWith(
    [
      { home: 'a2', replicas: ['a1', 'b1'] },
      { home: 'b2', replicas: ['a2', 'b2'] },
    ],
    { paths: 2 },
  )
  await resumeWithoutB1(site)
  site.apply({ kind: 'migrate', vm: 0, to: 'b2' })
  await site.wait(20_000)
  await power(site, 'power-on', 'b1', 60_000)
  site.apply({ kind: 'migrate', vm: 0, to: 'a2' })
  await site.wait(30_000)
  expect([site.writers, gapsOf(site), site.world.counts.get('drbd copy-all')]).toEqual([['a2', 'b2'], [], 1])
})

test('VMs that restart beside suspect replicas read no old data while those wait for their copy', async () => {
  const volumes = Array.from({ length: 3 }, () => ({ home: 'a2', replicas: ['b1', 'a1'] }))
  const site = await siteWith(volumes, { paths: 2, fullCopyMs: HOUR_MS })
  await resumeWithoutB1(site)
  await power(site, 'power-on', 'b1', 200_000)
  const disksOnB1 = () => site.world.volumes.map((volume) => meshSideOn(volume, 2)?.disk ?? '').toSorted()
  expect([site.suspects.length, disksOnB1()]).toEqual([3, ['Inconsistent', 'UpToDate', 'UpToDate']])
  for (const { vm } of site.world.vms) bindPod(site.world, vm, 2)
  await site.wait(10_000)
  const exceptions = [...site.world.counts.keys()].filter((name) => name.startsWith('exception'))
  expect([site.writers, exceptions, site.harm([]).violations]).toEqual([['b1', 'b1', 'b1'], [], []])
})

test('a replica whose resync ends while the writer is cut off gets the write that hung', async () => {
  const site = await siteWith(
    Array.from({ length: 4 }, () => ({ home: 'b2', replicas: ['a1', 'a2', 'b1'] })),
    { paths: 2 },
  )
  for (const volume of site.world.volumes) copyAnew(volume, 2, site.world.timeline.nowMs + 12_500)
  await site.wait(10_000)
  for (const to of ['a1', 'a2', 'b1']) site.apply({ kind: 'cut', from: 'b2', to, isOneWay: false, path: 1 })
  await site.wait(9_000)
  site.apply({ kind: 'heal' })
  await site.wait(60_000)
  expect([gapsOf(site), site.suspects, site.harm([])]).toMatchObject([[], [], { violations: [], down: 0 }])
})

test('a replica that stays Consistent beside a writer gets the marked blocks, while the third one is still away', async () => {
  const site = await siteWith([{ home: 'a1', replicas: ['a1', 'a2', 'b1'] }])
  await power(site, 'power-off', 'b', 20_000)
  const volume = site.world.volumes[0] as Mesh
  const replica = Object.assign(meshSideOn(volume, 1) ?? {}, { disk: 'Consistent' })
  volume.changes += 1
  await site.wait(15_000)
  expect([replica.disk, hasGap(replica as MeshSide), site.suspects, site.world.counts.get('drbd copy-all')]).toEqual([
    'UpToDate',
    false,
    [],
    undefined,
  ])
})

test('a VM starts on a resync target whose source was promoted after a reboot', async () => {
  const site = await siteWith([{ home: 'a2', replicas: ['a1', 'a2', 'b1'] }])
  await power(site, 'power-off', 'b', 20_000)
  copyAnew(site.world.volumes[0] as Mesh, 1, HOUR_MS)
  await site.wait(10_000)
  await power(site, 'power-off', 'a', 1_000)
  await power(site, 'power-on', 'a', 60_000)
  expect([site.writers, site.harm([]).violations]).toEqual([['a2'], []])
})

test('a VM runs again after both its working replicas were fenced together, beside a failed disk', async () => {
  const site = await siteWith([{ home: 'b2', replicas: ['a2', 'b1', 'b2'] }])
  site.apply({ kind: 'storage', target: 'a2', how: 'disk-fails' })
  for (const isSuspended of [true, false]) {
    site.apply({ kind: 'suspension', isSuspended })
    await site.wait(5_000)
  }
  for (const to of ['a', 'witness']) site.apply({ kind: 'cut', from: 'b', to, isOneWay: false })
  await site.wait(30_000)
  site.apply({ kind: 'heal' })
  site.apply({ kind: 'unfence', target: 'b', isChecked: true })
  await site.wait(120_000)
  expect(site.harm([])).toMatchObject({ violations: [], down: 0 })
})

test('a fenced replica is not overwritten if a surviving writer has written only to it', async () => {
  const volumes = [{ home: 'a2', replicas: ['a1', 'b1'] }]
  const storage = { volumes, hasQuorum: false, upMs: [0, 0], fencing: 'between-rooms' } as const
  const site = await siteWith(volumes, { paths: 2, rebootMs: [15_000, 15_000], watchdogMs: 30_000, storage })
  for (const [from, to] of [
    ['a', 'b'],
    ['a1', 'a2'],
  ] as const)
    site.apply({ kind: 'cut', from, to, isOneWay: false, path: 1 })
  await site.wait(3_000)
  site.apply({ kind: 'crash', target: 'a2', backMs: 4_000 })
  site.apply({ kind: 'heal', between: ['a2', 'b1'] })
  await site.wait(3_000)
  await power(site, 'power-off', 'a2', 500)
  for (const to of ['a', 'witness', 'api']) site.apply({ kind: 'cut', from: 'b', to, isOneWay: false })
  await site.wait(4_000)
  site.apply({ kind: 'heal' })
  await site.wait(15_000)
  expect([site.suspects, site.world.counts.get('drbd copy-all')]).toEqual([['vm0 on a1'], undefined])
  for (const target of ['b1', 'b2']) site.apply({ kind: 'unfence', target })
  await site.wait(120_000)
  expect([site.suspects, site.world.counts.get('drbd copy-all'), site.harm([]).violations]).toEqual([[], 1, []])
})
