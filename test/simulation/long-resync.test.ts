/** A resync of a real volume takes hours. Each test keeps some running, and adds one ordinary fault. */
import { describe, expect, test } from 'vitest'
import type { VolumePlan } from '../../src/testbed/sim/schedule/schedule.ts'
import { bindPod } from '../../src/testbed/sim/world/api.ts'
import { endTo, isStalled, hasGap, type Mesh, type MeshSide, meshSideOn } from '../../src/testbed/sim/world/mesh.ts'
import { runMeshCommand } from '../../src/testbed/sim/world/mesh-changes.ts'
import { outOfStep } from '../../src/testbed/sim/world/volumes.ts'
import { writesIn } from '../../src/testbed/sim/world/writes.ts'
import { Site, type SitePlan } from '../bench/site-life/site.ts'

const HOUR_MS = 3_600_000
const STORAGE_PATH = 1

async function siteOf(volumes: readonly VolumePlan[], change: Partial<SitePlan> = {}): Promise<Site> {
  const times = { rebootMs: [20_000, 20_000], watchdogMs: 5_000, fullCopyMs: HOUR_MS } as const
  const site = new Site({ seed: 1, nodesOfRooms: [2, 2], isSpread: true, ...times, volumes, ...change })
  await site.wait(10_000)
  return site
}

function prolongResyncs(volumes: readonly Mesh[]): void {
  for (const side of volumes.flatMap(({ sides }) => sides)) if (side.disk === 'Inconsistent') side.syncedAtMs = HOUR_MS
}

async function replaceDisk(site: Site, target: string): Promise<void> {
  site.apply({ kind: 'storage', target, how: 'disk-fails' })
  await site.wait(3_000)
  site.apply({ kind: 'storage', target, how: 'disk-replaced' })
  prolongResyncs(site.world.volumes)
  await site.wait(20_000)
}

/** Cuts a node or a room off for two seconds. The replicas that a writer lost are Outdated, as if nothing had held them, and miss its next write. */
async function cutAndMiss(site: Site, from: string, others: readonly string[]): Promise<void> {
  for (const to of others) site.apply({ kind: 'cut', from, to, isOneWay: false })
  await site.wait(2_250)
  for (const volume of site.world.volumes) {
    const { sides } = volume
    const writer = sides.find(({ isPrimary }) => isPrimary)
    const lost = sides.filter(({ node }) => writer !== undefined && endTo(writer, node)?.connection === 'Connecting')
    for (const side of lost) Object.assign(side, { disk: 'Outdated', missesNextWrite: true })
    volume.changes += 1
  }
  await site.wait(250)
  site.apply({ kind: 'heal' })
}

const countOf = ({ world }: Site, name: string): number => world.counts.get(name) ?? 0
const inRoom = (room: string): unknown => expect.stringMatching(`^${room}`)

test('no write is lost if both replicas miss one within a second', async () => {
  const site = await siteOf([{ home: 'a2', replicas: ['a1', 'b1'] }], { fullCopyMs: 2_000 })
  await cutAndMiss(site, 'b1', ['a1', 'a2', 'b2'])
  await site.wait(500)
  await cutAndMiss(site, 'a1', ['b1', 'a2', 'b2'])
  await site.wait(30_000)
  const { sides, acknowledged } = site.world.volumes[0] as Mesh
  const stored = new Set(sides.flatMap(({ head }) => [...writesIn(head)]))
  expect([acknowledged && stored.has(acknowledged), [...writesIn(sides[0]?.claim)].filter((write) => !stored.has(write))]).toEqual([
    true,
    [],
  ])
})

test.each(['a', 'b'])('a short cut costs only the missed blocks, so room %s may be lost a minute later', async (room) => {
  const site = await siteOf(['a2', 'b2'].map((home) => ({ home, replicas: ['a1', 'b1'] })))
  await cutAndMiss(site, 'a', ['b'])
  await site.wait(60_000)
  expect([countOf(site, 'drbd copy-marked'), countOf(site, 'drbd copy-all'), site.suspects]).toEqual([2, 0, []])
  site.apply({ kind: 'power-off', target: room })
  await site.wait(60_000)
  expect(site.harm([])).toMatchObject({ violations: [], down: 0 })
})

test('a write that hangs after a short cut is released by a copy of the marks, and reaches both replicas', async () => {
  const site = await siteOf([{ home: 'a2', replicas: ['a1', 'b1'] }])
  const { sides } = site.world.volumes[0] as Mesh
  for (const side of sides) side.holdsNextWrite = true
  await cutAndMiss(site, 'a', ['b'])
  await site.wait(15_000)
  expect([countOf(site, 'drbd copy-marked'), countOf(site, 'drbd copy-all'), site.suspects, sides.slice(0, 2).filter(hasGap)]).toEqual([
    1,
    0,
    [],
    [],
  ])
  expect(site.harm([])).toMatchObject({ violations: [], down: 0 })
})

test('no disk rises and nothing is copied after short cuts, in whichever order DRBD would reconnect', async () => {
  const volumes = Array.from({ length: 6 }, () => ({ home: 'a2', replicas: ['a1', 'b1'] }))
  const site = await siteOf(volumes, { hasReconnectRaces: true })
  for (let left = 3; left > 0; left--) {
    site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
    await site.wait(2_250)
    site.apply({ kind: 'heal' })
    await site.wait(15_000)
  }
  const rises = site.world.volumes.flatMap(({ sides }) => sides.flatMap(({ ends }) => ends.filter(({ signals }) => signals.raisedOwnDisk)))
  expect([rises.length, site.harm([])]).toMatchObject([0, { violations: [], down: 0, copiedKib: 0 }])
})

test('a VM restarts from the source of a resync whose target is lost with its room', async () => {
  const site = await siteOf([{ home: 'b2', replicas: ['a1', 'b1'] }])
  await replaceDisk(site, 'b1')
  site.apply({ kind: 'power-off', target: 'b' })
  await site.wait(90_000)
  expect([site.writers, site.harm([]).violations]).toEqual([[inRoom('a')], []])
})

test('VMs restart without a watchdog, also on the target, if only their own node is lost during a resync', async () => {
  const volumes = [0, 1].map(() => ({ home: 'b2', replicas: ['a1', 'b1'] }))
  const site = await siteOf(volumes, { watchdogMs: undefined })
  await replaceDisk(site, 'a1')
  site.apply({ kind: 'power-off', target: 'b2' })
  await site.wait(30_000)
  expect([site.isResyncing, site.writers, site.harm([]).violations]).toEqual([true, ['a1', 'a2'], []])
})

describe('a preferred room that has returned, and still resyncs one volume on each node', () => {
  async function returned(): Promise<Site> {
    const volumes = [0, 1, 0, 1].map((one) => (one === 0 ? { home: 'a2', replicas: ['a1', 'b1'] } : { home: 'a1', replicas: ['a2', 'b2'] }))
    const site = await siteOf(volumes, { preferredRoom: 'b' })
    site.apply({ kind: 'power-off', target: 'b' })
    await site.wait(20_000)
    site.apply({ kind: 'power-on', target: 'b' })
    for (let waitedMs = 0; waitedMs < 35_000; waitedMs += 250) {
      await site.wait(250)
      prolongResyncs(site.world.volumes.slice(0, 2))
    }
    site.apply({ kind: 'unfence', target: 'b', isChecked: true })
    await site.wait(80_000)
    expect([site.isResyncing, new Set(site.members.map(({ standing }) => standing))]).toEqual([true, new Set(['voting'])])
    return site
  }

  test('restarts the other VMs when the other room is lost', async () => {
    const site = await returned()
    site.apply({ kind: 'power-off', target: 'a' })
    await site.wait(90_000)
    expect([site.writers, site.harm([]).violations]).toEqual([[undefined, undefined, inRoom('b'), inRoom('b')], []])
  })

  test('has no storage proof for a writer that its resync target does not freeze', async () => {
    const site = await returned()
    for (const to of ['b', 'witness']) site.apply({ kind: 'cut', from: 'a', to, isOneWay: false })
    await site.wait(60_000)
    expect([site.writers.slice(2), site.harm([]).violations]).toEqual([[inRoom('b'), inRoom('b')], []])
  })

  test('loses a link cut', async () => {
    const site = await returned()
    site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
    await site.wait(90_000)
    expect([site.writers, site.harm([]).violations]).toEqual([['a2', 'a1', 'a2', 'a1'], []])
  })
})

describe('with three replicas, a VM on a resync target', () => {
  test('starts after the loss of the other room', async () => {
    const site = await siteOf(['a1', 'b2'].map((home) => ({ home, replicas: ['a1', 'a2', 'b1'] })))
    await replaceDisk(site, 'a2')
    site.apply({ kind: 'power-off', target: 'b' })
    await site.wait(90_000)
    expect([site.writers, site.isResyncing]).toEqual([['a1', 'a2'], true])
  })

  test('is paused while it misses an unfenced replica, because DRBD lets it write on', async () => {
    const site = await siteOf([{ home: 'a2', replicas: ['a1', 'a2', 'b1'] }], { paths: 2 })
    await replaceDisk(site, 'a2')
    site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false, path: 1 })
    await site.wait(4_000)
    expect(site.world.copies.map(({ state }) => state)).toEqual(['paused'])
  })
})

test('a disk that is replaced while its VM is frozen is copied again, because DRBD skips the pending write', async () => {
  const site = await siteOf([{ home: 'a2', replicas: ['a1', 'b1', 'b2'] }], { paths: 2, hasReconnectRaces: true, fullCopyMs: 40_000 })
  for (const to of ['a', 'b1']) site.apply({ kind: 'cut', from: 'b2', to, isOneWay: false, path: STORAGE_PATH })
  await site.wait(3_000)
  for (const how of ['disk-fails', 'disk-replaced'] as const) site.apply({ kind: 'storage', target: 'b1', how })
  const incomplete = () =>
    site.world.volumes[0]?.sides.filter((side) => side.part === 'replica' && (hasGap(side) || side.isCutShort)).length
  const before = incomplete()
  await site.wait(500)
  site.apply({ kind: 'heal' })
  await site.wait(180_000)
  expect([before, incomplete(), site.suspects, site.harm([]).violations]).toEqual([1, 0, [], []])
})

test('the model omits no write from the copy to a new disk if its node has rebooted since the old disk failed', async () => {
  const site = await siteOf([{ home: 'a2', replicas: ['a1', 'b1', 'b2'] }], { paths: 2, hasReconnectRaces: true })
  for (const to of ['a', 'b1']) site.apply({ kind: 'cut', from: 'b2', to, isOneWay: false, path: STORAGE_PATH })
  await site.wait(3_000)
  site.apply({ kind: 'storage', target: 'b1', how: 'disk-fails' })
  const disk = site.world.volumes[0]?.sides.find(({ node }) => node === 2)
  const wasPending = disk?.hasPendingWrite
  site.apply({ kind: 'power-off', target: 'b1' })
  site.apply({ kind: 'storage', target: 'b1', how: 'disk-replaced' })
  expect([wasPending, disk?.disk, disk?.isCutShort]).toEqual([true, 'Inconsistent', false])
})

test('a suspicion ends with the full copy although a VM has started on its target, beside a third replica', async () => {
  const site = await siteOf([{ home: 'a2', replicas: ['a1', 'b1', 'b2'] }], { hasReconnectRaces: true, fullCopyMs: 60_000 })
  await cutAndMiss(site, 'b1', ['a', 'b2'])
  for (let waitedMs = 0; site.suspects.length === 0 && waitedMs < 10_000; waitedMs += 250) await site.wait(250)
  site.apply({ kind: 'install', target: 'b1', backMs: 500 })
  await site.wait(30_000)
  const before = site.suspects
  bindPod(site.world, 0, 2)
  await site.wait(120_000)
  expect([before, site.writers, site.suspects, site.harm([]).violations]).toEqual([['vm0 on b1'], ['b1'], [], []])
})

test('a resync continues from another source if the first one pauses it and keeps its turn', async () => {
  const site = await siteOf([{ home: 'b2', replicas: ['a1', 'a2', 'b1'] }], { hasReconnectRaces: true })
  await replaceDisk(site, 'b1')
  const [volume] = site.world.volumes as [Mesh]
  const [a1, a2, b1] = volume.sides as [MeshSide, MeshSide, MeshSide]
  runMeshCommand(volume, a1, { kind: 'pause-resync', resource: volume.name, peer: 'b1', peerNodeId: b1.node, volumes: [0] }, 0)
  await site.wait(5_000)
  const blocked = b1.resyncsFrom
  await site.wait(10_000)
  expect([blocked, b1.resyncsFrom, site.suspects]).toEqual([undefined, a2.node, []])
  expect(site.harm([])).toMatchObject({ violations: [], down: 0, copiedKib: 0 })
})

test.each([
  ['its source defers every request', { home: 'b2', replicas: ['a1', 'b1'] }, false],
  ['its source defers every request, and runs the VM', { home: 'a1', replicas: ['a1', 'b1'] }, false],
  ['a paused source holds empty blocks', { home: 'b2', replicas: ['a1', 'a2', 'b1'] }, true],
])('a resync continues within a minute if %s', async (_, placement, isPaused) => {
  const site = await siteOf([placement], { hasReconnectRaces: true, hasNewHandshake: true })
  await replaceDisk(site, 'b1')
  const b1 = meshSideOn(site.world.volumes[0] as Mesh, 2) as MeshSide
  Object.assign(endTo(b1, 0), { stallsResync: true, isPaused })
  await site.wait(15_000)
  const wasStalled = isStalled(b1)
  await site.wait(45_000)
  expect([wasStalled, isStalled(b1), b1.resyncsFrom, site.suspects]).toEqual([true, false, isPaused ? 1 : 0, []])
  expect(site.harm([])).toMatchObject({ violations: [], down: 0, copiedKib: 0 })
})

test.each(['runs', 'is down'])('a half-finished copy whose agent %s at a cut keeps an idle writer out', async (agent) => {
  const site = await siteOf([{ home: 'b2', replicas: ['a1', 'b1'] }], { paths: 2, hasReconnectRaces: true })
  await replaceDisk(site, 'a1')
  // A suspended writer starts no new data generation.
  site.apply({ kind: 'storage', target: 'b2', how: 'snapshot', forMs: 12_000 })
  if (agent === 'is down') site.apply({ kind: 'crash', target: 'a1', backMs: 2_500 })
  site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false, path: STORAGE_PATH })
  await site.wait(3_000)
  site.apply({ kind: 'heal', between: ['a1', 'b2'] })
  await site.wait(5_000)
  const target = meshSideOn(site.world.volumes[0] as Mesh, 0) as MeshSide
  const whileApart = target.disk
  site.apply({ kind: 'heal' })
  await site.wait(20_000)
  expect([whileApart, target.ends.map(({ connection }) => connection), site.suspects]).toEqual([
    'Inconsistent',
    ['Connected', 'Connected'],
    [],
  ])
})

test('a short cut does not outdate a complete replica that is connected to a resync target', async () => {
  const volumes = Array.from({ length: 6 }, () => ({ home: 'b2', replicas: ['a1', 'a2', 'b1'] }))
  const site = await siteOf(volumes, { hasReconnectRaces: true })
  await replaceDisk(site, 'a1')
  site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
  await site.wait(2_500)
  site.apply({ kind: 'heal' })
  const outdated = new Set<Mesh>()
  for (let waitedMs = 0; waitedMs < 20_000; waitedMs += 500) {
    await site.wait(500)
    for (const volume of site.world.volumes) if (volume.sides.some(({ disk }) => disk === 'Outdated')) outdated.add(volume)
  }
  expect([outdated.size, countOf(site, 'drbd copy-all'), site.suspects]).toEqual([0, 0, []])
  expect(site.harm([])).toMatchObject({ violations: [], down: 0 })
})

describe.each([
  ['two', ['a1', 'b1']],
  ['three', ['a1', 'a2', 'b1']],
])('with %s replicas, the source of a resync stays Consistent after the loss of its writer', (_, replicas) => {
  async function resyncingSite(): Promise<Site> {
    const site = await siteOf([{ home: 'b2', replicas }], { hasReconnectRaces: true, paths: 2 })
    await replaceDisk(site, 'a1')
    site.beginEvent()
    return site
  }

  test('but the VM restarts when its node loses power', async () => {
    const site = await resyncingSite()
    site.apply({ kind: 'power-off', target: 'b2' })
    await site.wait(70_000)
    expect([countOf(site, 'drbd copy-all'), site.suspects, site.harm([])]).toMatchObject([0, [], { violations: [], down: 0 }])
  })

  test('but the VM restarts although the agent of the source missed that loss', async () => {
    const site = await resyncingSite()
    site.apply({ kind: 'install', target: 'b1', backMs: 4_000 })
    await site.wait(1_000)
    site.apply({ kind: 'power-off', target: 'b2' })
    await site.wait(70_000)
    expect(site.harm([])).toMatchObject({ violations: [], down: 0 })
  })

  test('but the VM resumes after a short cut', async () => {
    const site = await resyncingSite()
    for (const to of replicas) site.apply({ kind: 'cut', from: 'b2', to, isOneWay: false, path: STORAGE_PATH })
    await site.wait(3_000)
    site.apply({ kind: 'heal' })
    await site.wait(15_000)
    expect([countOf(site, 'drbd copy-all'), site.harm([])]).toMatchObject([0, { violations: [], down: 0, killed: 0 }])
  })
})

describe('a room that returns with two of three replicas', () => {
  const [A1, A2, B1, B2] = [0, 1, 2, 3]
  async function returningSite(vms: number): Promise<Site> {
    const volumes = Array.from({ length: vms }, () => ({ home: 'a2', replicas: ['a1', 'b1', 'b2'] }))
    const site = await siteOf(volumes, {
      paths: 2,
      hasReconnectRaces: true,
      isSpread: false,
      resyncMs: [10_000, 10_000],
      fullCopyMs: 10_000,
    })
    site.apply({ kind: 'power-off', target: 'b' })
    await site.wait(30_000)
    site.apply({ kind: 'power-on', target: 'b' })
    return site
  }

  test('resyncs neither from the other before that one has caught up', async () => {
    const site = await returningSite(24)
    site.world.lateGenerationShare = 0
    const ends = site.world.volumes.flatMap(({ sides }) => sides.flatMap((side) => side.ends))
    let oldSources = 0
    for (let waitedMs = 0; waitedMs < 50_000; waitedMs += 250) {
      await site.wait(250)
      oldSources += ends.filter(({ isOldSource }) => isOldSource).length
    }
    expect([oldSources, site.isResyncing, site.harm([])]).toMatchObject([0, false, { violations: [], down: 0, copiedKib: 0 }])
  })

  test.each([
    ['before the writer, and the resync from the survivor continues', [B1, A2], 0],
    ['after the writer, and gets a full copy, as does the replica that then resyncs from it', [A2, B1], 2],
  ])('has a target that an operator has paused meet the older replica %s', async (_, order, copies) => {
    const site = await returningSite(1)
    const [volume] = site.world.volumes as [Mesh]
    const target = meshSideOn(volume, B2) as MeshSide
    const cut = (from: string, to: string) => site.apply({ kind: 'cut', from, to, isOneWay: false, path: STORAGE_PATH })
    const command = { resource: volume.name, peer: 'a1', peerNodeId: A1, volumes: [0] }
    cut('a', 'b1')
    for (const peer of ['a2', 'b1']) cut('b2', peer)
    await site.waitUntil(() => target.disk === 'Inconsistent', 60_000)
    runMeshCommand(volume, target, { kind: 'pause-resync', ...command }, 0)
    for (const peer of order) {
      site.apply({ kind: 'heal', between: ['b2', site.world.nodes[peer]?.name ?? ''] })
      await site.wait(4_000)
    }
    runMeshCommand(volume, target, { kind: 'resume-resync', ...command }, 0)
    site.apply({ kind: 'heal' })
    await site.wait(70_000)
    const hasAnyGap = volume.sides.some((side) => side.part === 'replica' && hasGap(side))
    expect([site.isResyncing, site.suspects, hasAnyGap, countOf(site, 'drbd copy-all')]).toEqual([false, [], false, copies])
  })
})

describe('a room that is lost while one of its two replicas resyncs from the other', () => {
  const CUT = { kind: 'cut', from: 'a', to: 'b', isOneWay: false } as const
  async function resyncingSite(): Promise<Site> {
    const volumes = Array.from({ length: 6 }, (_, vm) => ({ home: vm % 2 === 0 ? 'a2' : 'b2', replicas: ['a1', 'b1', 'b2'] }))
    const site = await siteOf(volumes, { hasReconnectRaces: true, storage: { volumes, hasQuorum: false, upMs: [0, 3_000] } })
    site.world.lateGenerationShare = 0
    await replaceDisk(site, 'b1')
    return site
  }
  const halfCopies = ({ world }: Site): number =>
    world.volumes.flatMap(({ sides }) => sides.filter(({ signals }) => signals.resyncCutShort !== undefined)).length

  test('leaves no VM down, although the target has not confirmed the surviving replica', async () => {
    const site = await resyncingSite()
    site.apply({ kind: 'power-off', target: 'b' })
    await site.wait(70_000)
    expect(site.harm([])).toMatchObject({ violations: [], down: 0 })
  })

  test.each([
    ['a link cut that ends before the proof', 25_000, CUT, { kind: 'heal' }],
    ['a longer link cut', 70_000, CUT, { kind: 'heal' }],
    ['a power loss', 70_000, { kind: 'power-off', target: 'b' }, { kind: 'power-on', target: 'b' }],
  ] as const)('continues that resync after %s', async (_, forMs, fault, repair) => {
    const site = await resyncingSite()
    site.apply(fault)
    await site.wait(forMs)
    site.apply(repair)
    await site.wait(45_000)
    const apart = site.world.volumes
      .flatMap(({ sides }) => sides.flatMap(({ ends }) => ends))
      .filter((end) => end.connection !== 'Connected')
    expect([halfCopies(site), countOf(site, 'drbd copy-all'), site.suspects, apart]).toEqual([0, 0, [], []])
    expect(site.harm([])).toMatchObject({ violations: [], down: 0 })
  })

  test('gets a full copy if the target has met the survivor first all the same', async () => {
    const site = await resyncingSite()
    site.apply(CUT)
    await site.wait(70_000)
    site.apply({ kind: 'stop', target: 'a1', forMs: 1_500 })
    site.apply({ kind: 'heal' })
    const [a1, b1] = ['a1', 'b1'].map((name) => site.world.nodes.findIndex((node) => node.name === name)) as [number, number]
    for (const end of site.world.volumes.flatMap((volume) => endTo(meshSideOn(volume, a1) as MeshSide, b1) ?? []))
      Object.assign(end, { connection: 'Connecting', isBlocked: false })
    await site.wait(60_000)
    expect(halfCopies(site)).toBeGreaterThan(0)
    expect([site.suspects.length, site.harm([])]).toMatchObject([halfCopies(site), { violations: [], down: 0 }])
  })
})

test('a VM on a resync target is restarted after a short cut, because DRBD would drop its pending write', async () => {
  const site = await siteOf([
    { home: 'a1', replicas: ['a1', 'b1'] },
    { home: 'a1', replicas: ['a2', 'b2'] },
  ])
  await replaceDisk(site, 'a1')
  site.beginEvent()
  site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
  await site.wait(2_500)
  site.apply({ kind: 'heal' })
  await site.wait(15_000)
  expect(site.harm([])).toMatchObject({ violations: [], down: 0, killed: 1 })
})

test('the source of a migration continues when the diskless target is lost just after its attach', async () => {
  const site = await siteOf([{ home: 'a2', replicas: ['a1', 'b1'] }])
  await site.wait(5_000)
  site.apply({ kind: 'migrate', vm: 0, to: 'b2' })
  await site.wait(500)
  site.apply({ kind: 'power-off', target: 'b' })
  await site.wait(90_000)
  expect(site.writers).toEqual([inRoom('a')])
})

test('a resync that DRBD aborts during a migration continues with the adjust at its end', async () => {
  const site = await siteOf([{ home: 'a2', replicas: ['a1', 'b1'] }], { hasReconnectRaces: true })
  await replaceDisk(site, 'b1')
  const target = site.world.volumes[0]?.sides.find(({ disk }) => disk === 'Inconsistent')
  const losses = () => target?.ends.reduce((sum, end) => sum + end.losses, 0) ?? 0
  const before = losses()
  site.apply({ kind: 'migrate', vm: 0, to: 'b2' })
  await site.wait(30_000)
  expect([site.writers, losses() > before, target?.resyncsFrom, site.harm([]).violations]).toEqual([['b2'], true, 0, []])
})

test('a VM restarts if its room is lost while it migrates within that room', async () => {
  const site = await siteOf([{ home: 'b2', replicas: ['a1', 'b1'] }])
  site.apply({ kind: 'migrate', vm: 0, to: 'b1' })
  await site.wait(500)
  site.apply({ kind: 'power-off', target: 'b' })
  await site.wait(30_000)
  expect([site.writers, site.harm([]).violations]).toEqual([[inRoom('a')], []])
})

test('a blackout leaves no suspicion if a VM starts before its two other replicas have met', async () => {
  const volumes = Array.from({ length: 24 }, () => ({ home: 'a1', replicas: ['a1', 'a2', 'b1'] }))
  const storage = { volumes, hasQuorum: false, upMs: [0, 5_000] } as const
  const site = await siteOf(volumes, { nodesOfRooms: [2, 1], hasReconnectRaces: true, storage })
  for (const kind of ['power-off', 'power-on'] as const) for (const target of ['a', 'b']) site.apply({ kind, target })
  await site.wait(40_000)
  expect([site.suspects, site.harm([])]).toMatchObject([[], { violations: [], down: 0, copiedKib: 0 }])
})

test('the source of a migration writes again after a short cut that leaves its connection half open', async () => {
  const volumes = Array.from({ length: 4 }, () => ({ home: 'b1', replicas: ['a1', 'b1'] }))
  const site = await siteOf(volumes, { seed: 2, hasReconnectRaces: true, pingMs: 100 })
  const halfOpen = () => site.world.volumes.flatMap(({ sides }) => sides.flatMap(({ ends }) => ends.filter((end) => end.isHalfOpen)))
  // The target's agent does not abort a migration that began while it was down.
  site.apply({ kind: 'crash', target: 'a2', backMs: 2_000 })
  for (const vm of volumes.keys()) site.apply({ kind: 'migrate', vm, to: 'a2', forMs: 7_000 })
  await site.wait(4_000)
  site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
  await site.wait(500)
  site.apply({ kind: 'heal' })
  await site.wait(5_000)
  expect(halfOpen()).not.toEqual([])
  await site.wait(15_000)
  expect([halfOpen(), site.harm([])]).toMatchObject([[], { violations: [], down: 0 }])
})

test('nothing is copied if the agents were upgraded while a replica was away, and one of them misses its resync', async () => {
  const volumes = [0, 1, 2].map(() => ({ home: 'a3', replicas: ['a1', 'a2', 'b1'] }))
  const site = await siteOf(volumes, { nodesOfRooms: [3, 1], resyncMs: [300, 1_000] })
  site.apply({ kind: 'power-off', target: 'b' })
  await site.wait(15_000)
  for (const target of ['a1', 'a2', 'a3']) {
    site.apply({ kind: 'install', target, backMs: 1_000 })
    await site.wait(6_000)
  }
  site.apply({ kind: 'power-on', target: 'b' })
  await site.wait(19_000)
  site.apply({ kind: 'storage', target: 'a2', how: 'hang', forMs: 4_000 })
  await site.wait(45_000)
  expect([countOf(site, 'drbd copy-all'), site.suspects, site.isResyncing]).toEqual([0, [], false])
})

test('a diskless VM starts after a shutdown of all its nodes, although one replica then resyncs for an hour', async () => {
  const site = await siteOf([{ home: 'b2', replicas: ['a1', 'b1'] }], { resyncMs: [HOUR_MS, HOUR_MS] })
  for (const [target, backMs] of Object.entries({ a1: 60_000, b1: 120_000, b2: 60_000 })) {
    site.apply({ kind: 'shutdown', target, backMs })
    await site.wait(6_000)
  }
  await site.wait(260_000)
  expect([site.isResyncing, site.harm([])]).toMatchObject([true, { violations: [], down: 0 }])
})

test('a VM starts on one of two targets whose source was promoted after a blackout, while a dead node is still in the volume', async () => {
  const site = await siteOf([{ home: 'a2', replicas: ['a1', 'a2', 'b1', 'b2'] }], { hasReconnectRaces: true })
  for (const target of ['a2', 'b1']) await replaceDisk(site, target)
  site.apply({ kind: 'power-off', target: 'b2' })
  await site.wait(40_000)
  const taken = () => site.world.counts.get('drbd take') ?? 0
  const before = taken()
  for (const kind of ['power-off', 'power-on'] as const) for (const target of ['a', 'b1']) site.apply({ kind, target })
  await site.wait(90_000)
  expect([taken() - before, site.writers, site.harm([]).violations]).toEqual([1, ['a2'], []])
})

test('a copy of marked blocks is not disturbed long after its source was promoted', async () => {
  const site = await siteOf([{ home: 'a2', replicas: ['a1', 'b1', 'b2'] }], { hasReconnectRaces: true })
  site.apply({ kind: 'power-off', target: 'b2' })
  await site.wait(40_000)
  for (const kind of ['power-off', 'power-on'] as const) for (const target of ['a', 'b1']) site.apply({ kind, target })
  await site.wait(90_000)
  Object.assign(site.world.volumes[0]?.sides[1] ?? {}, { missesNextWrite: true })
  await site.wait(30_000)
  const counts = ['take', 'copy-marked', 'copy-all'].map((command) => Math.sign(site.world.counts.get(`drbd ${command}`) ?? 0))
  expect([counts, site.suspects]).toEqual([[1, 1, 0], []])
})

test('a VM continues if a node is lost just after its replica has reconnected to the other one', async () => {
  const site = await siteOf([{ home: 'a2', replicas: ['a1', 'b1'] }], { paths: 2 })
  const [mesh] = site.world.volumes as [Mesh]
  const end = () => endTo(meshSideOn(mesh, 0) as MeshSide, 2)
  site.apply({ kind: 'cut', from: 'a1', to: 'b1', isOneWay: false })
  await site.wait(2_500)
  site.apply({ kind: 'heal' })
  while (end()?.connection !== 'Connected') await site.world.timeline.runUntil(site.world.timeline.nowMs + 1)
  site.apply({ kind: 'power-off', target: 'b' })
  await site.wait(60_000)
  expect([end()?.losses, site.harm([])]).toMatchObject([2, { violations: [], down: 0 }])
})

test('two replicas that return together are resynced one after the other', async () => {
  const site = await siteOf([{ home: 'a2', replicas: ['a1', 'b1', 'b2'] }], { resyncMs: [20_000, 20_000] })
  const volume = site.world.volumes[0] as Mesh
  site.apply({ kind: 'power-off', target: 'b' })
  await site.wait(30_000)
  site.apply({ kind: 'power-on', target: 'b' })
  const targets = new Set<string>()
  for (let step = 0; step < 400; step++) {
    await site.wait(250)
    targets.add(volume.sides.flatMap(({ node, resyncsFrom }) => (resyncsFrom === undefined ? [] : site.world.nodes[node]?.name)).join())
  }
  expect([...targets].filter((names) => names !== '').toSorted()).toEqual(['b1', 'b2'])
  expect([outOfStep(volume), volume.sides.flatMap(({ ends }) => ends).filter(({ isPaused }) => isPaused)]).toEqual([undefined, []])
})
