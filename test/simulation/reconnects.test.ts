/** The order of reconnects beside a diskless writer. Each of these left a VM down or a replica behind on real DRBD. */
import { expect, test } from 'vitest'
import { copyAnew, runMeshCommand } from '../../src/testbed/sim/world/mesh-changes.ts'
import { endTo, hasGap, type Mesh, type MeshSide, meshSideOn, writeToMesh } from '../../src/testbed/sim/world/mesh.ts'
import { Site, type SitePlan } from '../bench/site-life/site.ts'

const VMS = 6
const STORAGE_PATH = 1

/** Each volume draws its own order. */
async function siteOf(change: Partial<SitePlan> = {}): Promise<Site> {
  const volumes = Array.from({ length: VMS }, () => ({ home: 'b2', replicas: ['a1', 'b1'] }))
  const times = { rebootMs: [20_000, 20_000], watchdogMs: 5_000 } as const
  const site = new Site({ seed: 1, nodesOfRooms: [2, 2], paths: 2, hasReconnectRaces: true, ...times, volumes, ...change })
  await site.wait(10_000)
  site.beginEvent()
  return site
}

function cutStorage(site: Site, from: string, others: readonly string[]): void {
  for (const to of others) site.apply({ kind: 'cut', from, to, isOneWay: false, path: STORAGE_PATH })
}

const indexOf = ({ world }: Site, name: string): number => world.nodes.findIndex((node) => node.name === name)
const countOf = ({ world }: Site, name: string): number => world.counts.get(name) ?? 0
const risesOf = ({ sides }: Mesh): number => sides.flatMap(({ ends }) => ends.filter(({ signals }) => signals.raisedOwnDisk)).length

test('a writer resumes although one replica got a new disk while it was cut off', async () => {
  const site = await siteOf()
  cutStorage(site, 'b2', ['a1', 'b1'])
  await site.wait(2_500)
  for (const volume of site.world.volumes) copyAnew(volume, indexOf(site, 'b1'), 60_000)
  await site.wait(1_000)
  site.apply({ kind: 'heal' })
  cutStorage(site, 'b2', ['a1'])
  await site.wait(1_500)
  site.apply({ kind: 'heal' })
  await site.wait(10_000)
  expect(site.harm([])).toMatchObject({ violations: [], down: 0, killed: 0 })
})

test('a writer resumes although it could first reach a replica that waits for a resync as Outdated', async () => {
  const site = await siteOf()
  cutStorage(site, 'b2', ['a1', 'b1'])
  await site.wait(2_500)
  for (const volume of site.world.volumes) {
    Object.assign(meshSideOn(volume, indexOf(site, 'b1')) ?? {}, { disk: 'Outdated', isLeftOutdated: true })
    volume.changes += 1
  }
  await site.wait(3_000)
  site.apply({ kind: 'heal' })
  cutStorage(site, 'b2', ['a1'])
  await site.wait(1_500)
  site.apply({ kind: 'heal' })
  await site.wait(15_000)
  expect(site.harm([])).toMatchObject({ violations: [], down: 0, killed: 0 })
})

test('an Outdated replica that missed a write is suspect if a third replica makes it UpToDate before any reading', async () => {
  const site = await siteOf({ volumes: [{ home: 'a2', replicas: ['a1', 'b1', 'b2'] }], fullCopyMs: 3_600_000 })
  const [volume] = site.world.volumes as readonly [Mesh]
  const a1 = meshSideOn(volume, indexOf(site, 'a1')) as MeshSide
  a1.isLeftOutdated = true
  writeToMesh(volume, indexOf(site, 'a2'), { passes: () => true, isLostFor: () => false, nowMs: site.world.timeline.nowMs })
  // The handshake erases the marks.
  for (const { ends } of volume.sides) for (const end of ends) end.marks = 0
  Object.assign(a1, { disk: 'Outdated', isLeftOutdated: false })
  expect(hasGap(a1)).toBe(true)
  await site.wait(1_500)
  expect([a1.disk, site.suspects]).toEqual(['UpToDate', ['vm0 on a1']])
})

test.each([
  ['together', 0],
  ['one after the other', 40_000],
])('a writer resumes although its agent restarts, and the nodes of both its replicas reboot %s', async (_, laterMs) => {
  // Without a witness, the writer's node cannot fence them.
  const site = await siteOf({ hasWitness: false })
  for (const target of ['a', 'b1']) site.apply({ kind: 'power-off', target })
  await site.wait(15_000)
  site.apply({ kind: 'install', target: 'b2', backMs: 200 })
  site.apply({ kind: 'power-on', target: 'a' })
  await site.wait(laterMs)
  site.apply({ kind: 'power-on', target: 'b1' })
  await site.wait(90_000)
  expect(site.world.volumes.filter(({ sides }) => sides.some(({ newGeneration }) => newGeneration === 'lost')).length).toBe(0)
  expect(site.harm([])).toMatchObject({ violations: [], down: 0 })
})

test.each([
  ['a room cut with two replicas in the other room', ['a1', 'a2', 'b1'], ['b1', 'b2'], ['a1', 'a2'], 2_200],
  ['a cut of the writer from three replicas', ['a1', 'a2', 'b1'], ['b2'], ['a1', 'a2', 'b1'], 4_000],
])('%s leaves no replica suspect, and costs no copy', async (_, replicas, near, far, cutMs) => {
  const site = await siteOf({ volumes: Array.from({ length: VMS }, () => ({ home: 'b2', replicas })) })
  for (const from of near) for (const to of far) site.apply({ kind: 'cut', from, to, isOneWay: false })
  await site.wait(cutMs)
  site.apply({ kind: 'heal' })
  await site.wait(20_000)
  expect([new Set(site.world.volumes.map(risesOf)), countOf(site, 'drbd copy-all')]).toEqual([new Set([0]), 0])
  expect(site.harm([])).toMatchObject({ violations: [], down: 0, killed: 0, copiedKib: 0 })
})

test.each([
  ['a short cut', [3_000]],
  ['a flap', [2_900, 3_800, 4_000, 2_000, 3_500]],
])('on DRBD 9.3.5, %s of the writer outdates neither of its two replicas', async (_, phasesMs) => {
  const site = await siteOf({ hasNewHandshake: true })
  for (const [phase, ms] of phasesMs.entries()) {
    if (phase % 2 === 0) cutStorage(site, 'b2', ['a1', 'b1'])
    await site.wait(ms)
    site.apply({ kind: 'heal' })
  }
  await site.wait(20_000)
  expect([new Set(site.world.volumes.map(risesOf)), site.suspects]).toEqual([new Set([0]), []])
  expect(site.harm([])).toMatchObject({ violations: [], down: 0, killed: 0, copiedKib: 0 })
})

test.each([
  ['of a suspect replica', false],
  ['of every connection, while the agent of the sound replica restarts,', true],
])('on DRBD 9.3.5, a short cut %s makes no other replica suspect', async (_, restarts) => {
  const site = await siteOf({ hasNewHandshake: true, fullCopyMs: 3_600_000 })
  const { nodes, volumes } = site.world
  for (const volume of volumes) {
    Object.assign(nodes[indexOf(site, 'a1')]?.storage?.runtime.saved(volume.name) ?? {}, { suspicion: { kind: 'full' } })
    volume.changes += 1
  }
  await site.wait(10_000)
  cutStorage(site, 'a1', ['b1', 'b2'])
  if (restarts) cutStorage(site, 'b1', ['b2'])
  if (restarts) site.apply({ kind: 'install', target: 'b1', backMs: 8_000 })
  await site.wait(3_000)
  site.apply({ kind: 'heal' })
  await site.wait(30_000)
  expect(site.suspects).toEqual(volumes.map(({ name }) => `${name} on a1`))
  expect(site.harm([])).toMatchObject({ violations: [], down: 0, killed: 0 })
})

test('no replica is outdated if a flap lets the writer reach only one of two for a moment', async () => {
  const site = await siteOf()
  cutStorage(site, 'b2', ['a1', 'b1'])
  await site.wait(3_000)
  site.apply({ kind: 'heal', between: ['b2', 'b1'] })
  await site.wait(4_000)
  cutStorage(site, 'b2', ['b1'])
  await site.wait(3_000)
  site.apply({ kind: 'heal' })
  await site.wait(5_000)
  expect([new Set(site.world.volumes.map(risesOf)), site.suspects]).toEqual([new Set([0]), []])
  expect(site.harm([])).toMatchObject({ violations: [], down: 0, killed: 0, copiedKib: 0 })
})

test('a replica that dies while the writer loses and regains another is not read before its repair', async () => {
  const site = await siteOf({ nodesOfRooms: [3, 3], volumes: [{ home: 'b2', replicas: ['a1', 'a2', 'b1'] }] })
  site.apply({ kind: 'power-off', target: 'a2' })
  cutStorage(site, 'a1', ['b1', 'b2'])
  await site.wait(4_000)
  site.apply({ kind: 'heal' })
  await site.wait(60_000)
  site.apply({ kind: 'power-on', target: 'a2' })
  await site.wait(15_000)
  // The replicas meet without the writer, so no event shows the gap.
  cutStorage(site, 'b2', ['a1', 'a2', 'b1'])
  await site.wait(12_000)
  site.apply({ kind: 'heal' })
  await site.wait(40_000)
  const gaps = site.world.volumes.flatMap(({ sides }) => sides.filter((side) => side.part === 'replica' && hasGap(side)))
  expect([gaps, site.suspects, site.harm([]).violations]).toEqual([[], [], []])
  expect([...site.world.counts.keys()].filter((name) => name.startsWith('exception'))).toEqual([])
})

test('a restarted agent continues the hold', async () => {
  const site = await siteOf()
  cutStorage(site, 'a1', ['b1', 'b2'])
  await site.wait(2_500)
  site.apply({ kind: 'install', target: 'a1', backMs: 500 })
  await site.wait(2_000)
  site.apply({ kind: 'heal' })
  cutStorage(site, 'a1', ['b2'])
  await site.wait(3_000)
  const disks = site.world.volumes.map((volume) => meshSideOn(volume, indexOf(site, 'a1'))?.disk)
  site.apply({ kind: 'heal' })
  await site.wait(10_000)
  expect([new Set(disks), new Set(site.world.volumes.map(risesOf))]).toEqual([new Set(['UpToDate']), new Set([0])])
  expect(site.harm([])).toMatchObject({ violations: [], down: 0, copiedKib: 0 })
})

test('the agents open a connection again that DRBD refused because a satellite missed a migration', async () => {
  const site = await siteOf()
  site.apply({ kind: 'cut', from: 'a1', to: 'api', isOneWay: false })
  for (let vm = 0; vm < VMS; vm++) site.apply({ kind: 'migrate', vm, to: 'a2' })
  await site.wait(250)
  for (const side of site.world.volumes.flatMap(({ sides }) => sides))
    for (const end of side.ends) if ([side.node, end.peer].includes(indexOf(site, 'a1'))) end.connection = 'Connecting'
  await site.wait(2_000)
  const isRefused = ({ sides }: Mesh): boolean => sides.some(({ ends }) => ends.some(({ connection }) => connection === 'StandAlone'))
  expect(site.world.volumes.every(isRefused)).toBe(true)
  site.apply({ kind: 'heal' })
  // An aborted migration would reconnect them too, but only after 30 s.
  await site.wait(20_000)
  expect([site.world.volumes.some(isRefused), site.harm([]).down]).toEqual([false, 0])
})

test('a writer that lost its replicas one after the other costs no full copy when both return', async () => {
  const site = await siteOf({ nodesOfRooms: [3, 3], resyncMs: [0, 0] })
  site.world.lateGenerationShare = 0
  site.apply({ kind: 'power-off', target: 'b1' })
  await site.wait(25_000)
  site.apply({ kind: 'power-off', target: 'a1' })
  await site.wait(25_000)
  for (const target of ['a1', 'b1']) site.apply({ kind: 'power-on', target })
  await site.wait(110_000)
  expect([countOf(site, 'drbd copy-all'), site.suspects, site.harm([])]).toMatchObject([0, [], { violations: [], down: 0 }])
  // Only a write that hung at the second loss can miss a replica, and no VM reads that one meanwhile.
  expect([...site.world.counts.keys()].filter((name) => name.startsWith('exception'))).toEqual([])
  expect(site.harm([]).copiedKib).toBeLessThanOrEqual(4 * VMS)
})

test('a replica is repaired if a writer with a disk passes it over after a third one has resynced it', async () => {
  const site = await siteOf({ volumes: [{ home: 'b1', replicas: ['a1', 'b1', 'b2'] }] })
  const [volume] = site.world.volumes as [Mesh]
  const [a1] = volume.sides as [MeshSide]
  const cut = async (from: string, to: string, forMs: number) => {
    cutStorage(site, from, [to])
    await site.wait(forMs)
  }
  await cut('a1', 'b1', 4_500)
  await cut('b1', 'b2', 12_000)
  await cut('a1', 'b2', 2_500)
  site.apply({ kind: 'heal', between: ['b1', 'b2'] })
  await site.wait(4_000)
  const hadGap = hasGap(a1)
  site.apply({ kind: 'heal' })
  await site.wait(180_000)
  expect([hadGap, hasGap(a1), site.suspects, site.harm([]).violations]).toEqual([true, false, [], []])
})

test('each of two suspect replicas costs one full copy, although DRBD prefers the other as its source', async () => {
  const site = await siteOf({ seed: 4, volumes: [{ home: 'b2', replicas: ['a1', 'a2', 'b1'] }] })
  for (const target of ['a1', 'a2']) site.apply({ kind: 'storage', how: 'skip', target })
  for (let step = 0; step < 40 && site.suspects.length < 2; step++) await site.wait(250)
  expect([site.world.volumes.map(risesOf), site.suspects.length]).toEqual([[2], 2])
  for (const target of ['a1', 'a2']) site.apply({ kind: 'install', target, backMs: 500 })
  await site.wait(300_000)
  expect([countOf(site, 'drbd copy-all'), site.suspects, site.harm([]).violations]).toEqual([2, [], []])
  expect(site.world.volumes.flatMap(({ sides }) => sides.flatMap(({ ends }) => ends)).some(({ isPaused }) => isPaused)).toBe(false)
})

test.each(['a1', 'a2'])(
  'beside a writer on %s, two replicas with marks only for each other need no operator or full copy',
  async (home) => {
    const site = await siteOf({ volumes: [{ home, replicas: ['a1', 'b1', 'b2'] }] })
    const volume = site.world.volumes[0] as Mesh
    const ends = volume.sides.flatMap(({ node, ends: all }) => all.filter(({ peer }) => Math.min(node, peer) === indexOf(site, 'b1')))
    for (const end of ends) end.marks = 5
    volume.changes += 1
    await site.wait(2_000)
    expect(site.suspects).toEqual(['vm0 on b1', 'vm0 on b2'])
    await site.wait(20_000)
    expect([site.suspects, countOf(site, 'drbd copy-marked'), countOf(site, 'drbd copy-all')]).toEqual([[], 1, 0])
  },
)

test.each([
  ['is repaired from the other one', ['a1'], 1, []],
  ['does not overwrite another suspect one', ['a1', 'b1'], 0, ['vm0 on a1', 'vm0 on b1']],
])('a suspect replica whose node loses its state directory %s', async (_, suspects, copies, left) => {
  const site = await siteOf({ volumes: [{ home: 'b2', replicas: ['a1', 'b1'] }] })
  site.apply({ kind: 'suspension', isSuspended: true })
  await site.wait(2_000)
  for (const target of suspects) {
    site.apply({ kind: 'storage', how: 'skip', target })
    Object.assign(meshSideOn(site.world.volumes[0] as Mesh, indexOf(site, target)) ?? {}, { missesNextWrite: true })
    await site.wait(3_000)
  }
  expect(site.suspects).toEqual(suspects.map((node) => `vm0 on ${node}`))
  site.apply({ kind: 'disk', target: 'a1', how: 'dead' })
  site.apply({ kind: 'power-on', target: 'a1' })
  site.apply({ kind: 'suspension', isSuspended: false, at: 'b2' })
  await site.wait(200_000)
  expect([countOf(site, 'drbd copy-all'), site.suspects]).toEqual([copies, left])
  expect(site.world.observer.violations.filter(({ property }) => property === 'lost-write')).toEqual([])
})

test('the marks that a resync leaves for a third replica cause no alarm and no copy, also after a restart of the agent', async () => {
  const site = await siteOf({ volumes: [{ home: 'b2', replicas: ['a1', 'a2', 'b1'] }] })
  const volume = site.world.volumes[0] as Mesh
  copyAnew(volume, indexOf(site, 'b1'), 15_000)
  await site.wait(20_000)
  site.apply({ kind: 'install', target: 'b1', backMs: 500 })
  await site.wait(30_000)
  expect(meshSideOn(volume, indexOf(site, 'b1'))?.ends.some(({ marks }) => marks > 0)).toBe(true)
  expect(site.world.nodes.flatMap(({ storage }) => [...(storage?.runtime.saved(volume.name)?.differing ?? [])])).toEqual([])
  expect([site.suspects, site.harm([])]).toMatchObject([[], { violations: [], down: 0, copiedKib: 0 }])
})

test('a frozen writer does not read a replica that DRBD has outdated meanwhile, until that is repaired', async () => {
  const site = await siteOf()
  cutStorage(site, 'b2', ['b1'])
  // As if the replicas had met first. Otherwise DRBD ends the freeze.
  site.apply({ kind: 'storage', how: 'skip', target: 'b1' })
  await site.wait(4_000)
  const outdated = site.world.volumes.flatMap((volume) => meshSideOn(volume, indexOf(site, 'b1')) ?? [])
  expect(new Set(outdated.map(({ disk }) => disk))).toEqual(new Set(['Outdated']))
  // DRBD resumes the writer at the reconnect, before any agent can act.
  const writers = site.world.volumes.flatMap((volume) => meshSideOn(volume, indexOf(site, 'b2')) ?? [])
  expect(writers.filter((side) => side.isFrozen && endTo(side, indexOf(site, 'b1'))?.isUnread)).toHaveLength(VMS)
  for (const side of outdated) side.missesNextWrite = true
  site.apply({ kind: 'heal' })
  await site.wait(20_000)
  expect([countOf(site, 'drbd copy-marked'), countOf(site, 'drbd reads-on'), site.suspects]).toEqual([VMS, VMS, []])
  expect([...site.world.counts.keys()].filter((name) => name.startsWith('exception'))).toEqual([])
})

test('two replicas that outdate each other after a short cut are repaired from the one on which the writer resumes', async () => {
  const site = await siteOf()
  cutStorage(site, 'b1', ['a1', 'b2'])
  // The hold comes too late.
  site.apply({ kind: 'install', target: 'b1', backMs: 2_500 })
  await site.wait(2_000)
  site.apply({ kind: 'heal' })
  cutStorage(site, 'b1', ['b2'])
  await site.wait(4_000)
  const isStuck = ({ sides }: Mesh): boolean => sides.every(({ part, disk }) => part !== 'replica' || disk === 'Outdated')
  expect(site.world.volumes.some(isStuck)).toBe(true)
  site.apply({ kind: 'heal' })
  await site.wait(120_000)
  expect([site.suspects, site.harm([])]).toMatchObject([[], { violations: [], down: 0, killed: 0 }])
})

test('a replica that returns from a fence and is lost again gets no full copy', async () => {
  const site = await siteOf({ nodesOfRooms: [3, 3], resyncMs: [0, 0] })
  site.world.lateGenerationShare = 0
  const isApart = ({ sides: [a1] }: Mesh): boolean => a1?.ends.some(({ connection }) => connection !== 'Connected') === true
  const loseA1 = async (): Promise<void> => {
    site.apply({ kind: 'power-off', target: 'a1' })
    await site.wait(30_000)
    site.apply({ kind: 'power-on', target: 'a1' })
    await site.wait(60_000)
  }
  await loseA1()
  let mostApart = 0
  for (let step = 0; step < 600; step++) {
    await site.wait(250)
    mostApart = Math.max(mostApart, site.world.volumes.filter(isApart).length)
  }
  expect([countOf(site, 'drbd get-gi'), mostApart]).toEqual([VMS, 1])
  await loseA1()
  expect(site.world.volumes.filter(({ needlessCopies }) => needlessCopies !== undefined).length).toBe(0)
  expect([site.suspects, site.harm([])]).toMatchObject([[], { violations: [], down: 0, copiedKib: 0 }])
})

test('while fencing is suspended, a writer resumes after a short cut although no agent hears the replica’s node', async () => {
  const site = await siteOf({ volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }] })
  site.apply({ kind: 'suspension', isSuspended: true })
  await site.wait(2_000)
  const silence = (): void => {
    for (const other of ['a1', 'a2', 'b2', 'witness'])
      for (const message of ['heartbeat', 'ack', 'storage-report', 'read', 'answer'] as const) {
        site.apply({ kind: 'filter', from: 'b1', to: other, message, lateMs: 'lost' })
        site.apply({ kind: 'filter', from: other, to: 'b1', message, lateMs: 'lost' })
      }
  }
  silence()
  await site.wait(15_000)
  cutStorage(site, 'a', ['b'])
  await site.wait(3_000)
  site.apply({ kind: 'heal', between: ['a', 'b'] })
  silence()
  await site.wait(10_000)
  expect([site.writers, site.suspects, site.harm([]).violations]).toEqual([['a2'], [], []])
})

test('a flap costs no full copy although the agent of the remote replica is down', async () => {
  const site = await siteOf({ fullCopyMs: 1_000 })
  site.apply({ kind: 'leave', target: 'a1', backMs: 2_500 })
  await site.wait(5_000)
  for (const upMs of [500, 1_250, 750]) {
    site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
    await site.wait(2_250)
    site.apply({ kind: 'heal' })
    await site.wait(upMs)
  }
  await site.wait(60_000)
  expect([site.suspects, countOf(site, 'drbd copy-all')]).toEqual([[], 0])
  expect(site.harm([])).toMatchObject({ violations: [], down: 0, killed: 0 })
})

test('a writer declines the orderly disconnect of its last replica, as on DRBD 9.3.3 and 9.3.5', async () => {
  const site = await siteOf()
  const [volume] = site.world.volumes as readonly [Mesh]
  const replicas = volume.sides.filter(({ part }) => part === 'replica')
  const command = { kind: 'disconnect', peerNodeId: indexOf(site, 'b2') }
  expect(replicas.map((side) => runMeshCommand(volume, side, command, site.world.timeline.nowMs))).toEqual([true, false])
  expect(replicas.map(({ disk }) => disk)).toEqual(['Outdated', 'UpToDate'])
})
