/** The link returns after a fence, and before the VMs have restarted. */
import { expect, test } from 'vitest'
import { runMeshCommand } from '../../src/testbed/sim/world/mesh-changes.ts'
import { endTo, hasGap, type Mesh, type MeshSide, meshSideOn } from '../../src/testbed/sim/world/mesh.ts'
import { Site } from '../bench/site-life/site.ts'

/** Without the API server, no VM restarts. With this seed, the demotion precedes the kill, so the model keeps the writes that hung. */
async function afterFence(home: string, replicas: readonly string[]): Promise<Site> {
  const volumes = Array.from({ length: 4 }, () => ({ home, replicas }))
  const site = new Site({ seed: 3, nodesOfRooms: [2, 2], hasReconnectRaces: true, volumes })
  await site.wait(10_000)
  site.beginEvent()
  for (const from of ['a', 'b']) site.apply({ kind: 'cut', from, to: 'api', isOneWay: false })
  site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
  await site.wait(8_000)
  return site
}

const unsharedWrites = ({ world }: Site): number =>
  world.volumes.flatMap(({ sides }) => sides).filter(({ unsharedWrite }) => unsharedWrite !== undefined).length
const unmarkedWrites = ({ world }: Site): number =>
  world.volumes.flatMap(({ sides }) => sides).filter(({ unsharedWrite }) => unsharedWrite === 'unmarked').length

test.each([
  ['a diskless writer', 'b2', ['a1', 'b1']],
  ['a writer with a disk', 'b1', ['a1', 'b1']],
  ['two surviving replicas', 'b2', ['a1', 'a2', 'b1']],
  ['two fenced replicas', 'b1', ['a1', 'b1', 'b2']],
])('with %s, the writes that were in flight are undone without a full copy', async (_, home, replicas) => {
  const site = await afterFence(home, replicas)
  site.apply({ kind: 'heal', between: ['a', 'b'] })
  await site.wait(1_000)
  const before = unsharedWrites(site)
  await site.wait(20_000)
  expect([before > 0, unsharedWrites(site), site.suspects]).toEqual([true, 0, []])
  site.apply({ kind: 'heal' })
  await site.wait(60_000)
  expect(site.harm([])).toMatchObject({ violations: [], down: 0, copiedKib: 0 })
})

test.each([
  ['after', 8_000],
  ['before', 0],
])("the writes that were in flight are resynced if the writer's node is back %s the fence of a replica", async (_, afterMs) => {
  const volumes = Array.from({ length: 4 }, () => ({ home: 'b2', replicas: ['a1', 'b1'] }))
  const site = new Site({ seed: 3, nodesOfRooms: [3, 3], hasReconnectRaces: true, rebootMs: [2_000, 2_000], volumes })
  await site.wait(10_000)
  site.beginEvent()
  for (const from of ['a', 'b']) site.apply({ kind: 'cut', from, to: 'api', isOneWay: false })
  site.apply({ kind: 'power-off', target: 'a1' })
  await site.wait(12_000)
  site.apply({ kind: 'power-off', target: 'b2' })
  await site.wait(1_000 + afterMs)
  site.apply({ kind: 'power-on', target: 'b2' })
  await site.wait(20_000)
  const before = unsharedWrites(site)
  const fenced = site.members.filter(({ standing }) => standing === 'fenced').map(({ node }) => node)
  site.apply({ kind: 'power-on', target: 'a1' })
  await site.wait(40_000)
  expect([fenced, before, unmarkedWrites(site), site.suspects]).toEqual([['a1'], 4, 0, []])
  site.apply({ kind: 'heal' })
  await site.wait(60_000)
  expect(site.harm([])).toMatchObject({ violations: [], down: 0, copiedKib: 0 })
})

test('the writes that were in flight are resynced to two fenced replicas if their node shuts down before the thaw', async () => {
  const volumes = Array.from({ length: 4 }, () => ({ home: 'a1', replicas: ['a2', 'b1', 'b2'] }))
  const site = new Site({ seed: 3, nodesOfRooms: [3, 2], hasReconnectRaces: true, volumes })
  await site.wait(10_000)
  site.beginEvent()
  for (const from of ['a', 'b']) site.apply({ kind: 'cut', from, to: 'api', isOneWay: false })
  site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
  await site.wait(3_500)
  site.apply({ kind: 'shutdown', target: 'a1', backMs: 120_000 })
  await site.wait(15_000)
  const before = unsharedWrites(site)
  site.apply({ kind: 'heal', between: ['a', 'b'] })
  await site.wait(40_000)
  expect([before > 0, unmarkedWrites(site), site.suspects, site.harm([]).copiedKib]).toEqual([true, 0, [], 0])
})

test('a fenced replica stays out while it is connected to a frozen writer', async () => {
  const site = await afterFence('b2', ['a1', 'b1'])
  site.apply({ kind: 'stop', target: 'b2', forMs: 10_000 })
  site.apply({ kind: 'heal', between: ['a', 'b'] })
  await site.wait(5_000)
  expect(site.world.volumes.map((volume) => meshSideOn(volume, 0)?.disk)).toEqual(Array.from({ length: 4 }, () => 'UpToDate'))
})

test('a survivor that has rebooted still keeps a fenced replica out while that is connected to a frozen writer', async () => {
  const volumes = [{ home: 'b2', replicas: ['a1', 'b1'] }]
  const site = new Site({ nodesOfRooms: [4, 2], hasReconnectRaces: true, rebootMs: [2_000, 2_000], volumes })
  await site.wait(10_000)
  site.apply({ kind: 'leave', target: 'b2', backMs: 120_000 })
  await site.wait(2_000)
  for (const to of ['a', 'witness', 'api']) site.apply({ kind: 'cut', from: 'b', to, isOneWay: false })
  site.apply({ kind: 'cut', from: 'a', to: 'api', isOneWay: false })
  await site.wait(40_000)
  for (const kind of ['power-off', 'power-on'] as const) site.apply({ kind, target: 'a1' })
  await site.wait(10_000)
  for (const other of ['a', 'witness']) site.apply({ kind: 'heal', between: ['b1', other] })
  await site.wait(20_000)
  expect(meshSideOn(site.world.volumes[0] as Mesh, 0)?.disk).toBe('UpToDate')
  site.apply({ kind: 'heal' })
  await site.wait(90_000)
  expect(site.harm([])).toMatchObject({ violations: [], down: 0 })
})

test('a survivor that has rebooted admits a fenced replica beside a Secondary without an agent', async () => {
  const volumes = [{ home: 'a1', replicas: ['a1', 'b1'], tieBreaker: 'b2' }]
  const site = new Site({ nodesOfRooms: [4, 2], hasReconnectRaces: true, rebootMs: [2_000, 2_000], volumes })
  await site.wait(10_000)
  site.apply({ kind: 'leave', target: 'b2', backMs: 600_000 })
  await site.wait(2_000)
  for (const to of ['a', 'witness', 'api']) site.apply({ kind: 'cut', from: 'b', to, isOneWay: false })
  await site.wait(40_000)
  for (const kind of ['power-off', 'power-on'] as const) site.apply({ kind, target: 'a1' })
  await site.wait(10_000)
  site.apply({ kind: 'heal' })
  await site.wait(30_000)
  expect(endTo(meshSideOn(site.world.volumes[0] as Mesh, 0) as MeshSide, 4)?.connection).toBe('Connected')
})

test('a replica that learns of its fence after the writer does not accuse the survivor', async () => {
  const volumes = Array.from({ length: 12 }, () => ({ home: 'b2', replicas: ['a1', 'b1'] }))
  const site = new Site({ seed: 1, nodesOfRooms: [2, 2], hasReconnectRaces: true, volumes })
  await site.wait(17_000)
  // A suspended survivor starts no new data generation.
  site.apply({ kind: 'storage', target: 'a1', how: 'snapshot', forMs: 35_000 })
  site.apply({ kind: 'cut', from: 'a', to: 'api', isOneWay: false })
  for (const to of ['api', 'a', 'witness']) site.apply({ kind: 'cut', from: 'b', to, isOneWay: false })
  await site.wait(15_000)
  site.apply({ kind: 'overrun', target: 'b1', forMs: 3_000 })
  site.apply({ kind: 'heal', between: ['b2', 'a'] })
  await site.wait(3_000)
  const before = unsharedWrites(site)
  for (const to of ['a', 'witness']) site.apply({ kind: 'heal', between: ['b', to] })
  await site.wait(40_000)
  expect([before > 0, unsharedWrites(site), site.suspects]).toEqual([true, 0, []])
})

test('without a new generation, the hanging writes of a writer with a disk are undone on both fenced replicas', async () => {
  const volumes = Array.from({ length: 4 }, () => ({ home: 'b1', replicas: ['a1', 'b1', 'b2'] }))
  const site = new Site({ seed: 3, nodesOfRooms: [2, 2], hasReconnectRaces: true, volumes })
  await site.wait(10_000)
  site.apply({ kind: 'storage', target: 'a1', how: 'snapshot', forMs: 30_000 })
  for (const from of ['a', 'b']) site.apply({ kind: 'cut', from, to: 'api', isOneWay: false })
  site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
  await site.wait(8_000)
  const before = unsharedWrites(site)
  site.apply({ kind: 'heal', between: ['a', 'b'] })
  await site.wait(40_000)
  site.apply({ kind: 'heal' })
  site.apply({ kind: 'unfence', target: 'b' })
  await site.wait(40_000)
  expect([before > 0, unsharedWrites(site), site.suspects]).toEqual([true, 0, []])
})

test('a fenced replica stays out until the surviving writer is thawed', async () => {
  const volumes = [{ home: 'a2', replicas: ['a1', 'b1'] }]
  const site = new Site({ seed: 1, nodesOfRooms: [2, 2], hasReconnectRaces: true, volumes })
  await site.wait(10_000)
  const volume = site.world.volumes[0] as Mesh
  const [a1, a2, b1] = [0, 1, 2]
  site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
  while (site.members.every(({ standing }) => standing !== 'fenced')) await site.world.timeline.runUntil(site.world.timeline.nowMs + 5)
  Object.assign(site.world.nodes[a2] ?? {}, { stuckReadsUntilMs: site.world.timeline.nowMs + 4_000 })
  site.apply({ kind: 'heal' })
  const state = () => [meshSideOn(volume, a2)?.isFrozen, endTo(meshSideOn(volume, a1) as MeshSide, b1)?.connection]
  await site.wait(3_500)
  expect(state()).toEqual([true, 'StandAlone'])
  await site.wait(3_500)
  expect(state()).toEqual([false, 'Connected'])
})

test.each([
  ['a short cut of the storage network', 11_000, 3_000, { path: 1 }],
  ['a cut that begins while its last report still counts', 1_000, 5_000, { path: 1 }],
  ['a long cut of the storage network', 11_000, 15_000, { path: 1 }],
  ['a long cut of all networks', 11_000, 15_000, {}],
])('after %s, a writer without an agent reaches a fenced replica before the survivor does', async (_, afterMs, forMs, only) => {
  const volumes = Array.from({ length: 12 }, () => ({ home: 'a2', replicas: ['a1', 'b1'] }))
  const site = new Site({ seed: 2, nodesOfRooms: [2, 2], paths: 2, hasReconnectRaces: true, volumes, rejoin: undefined })
  await site.wait(10_000)
  site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
  await site.wait(40_000)
  site.apply({ kind: 'heal' })
  await site.wait(30_000)
  site.apply({ kind: 'leave', target: 'a2', backMs: 60_000 })
  await site.wait(afterMs)
  site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false, ...only })
  await site.wait(forMs)
  site.apply({ kind: 'heal' })
  await site.wait(15_000)
  const replicas = site.world.volumes.map((volume) => [0, 2].map((node) => meshSideOn(volume, node)?.disk))
  const connections = site.world.volumes.map((volume) => endTo(meshSideOn(volume, 0) as MeshSide, 2)?.connection)
  expect([site.world.nodes[1]?.state, site.members[2]?.standing]).toEqual([undefined, 'fenced'])
  expect([site.suspects, site.writers]).toEqual([[], volumes.map(() => 'a2')])
  expect([replicas, connections]).toEqual([volumes.map(() => ['UpToDate', 'UpToDate']), volumes.map(() => 'Connected')])
})

test('a fenced replica resyncs without waiting for a writer that resumed before its agent stopped', async () => {
  const site = new Site({ nodesOfRooms: [2, 2], volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }] })
  await site.wait(10_000)
  site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
  await site.wait(8_000)
  site.apply({ kind: 'leave', target: 'a2', backMs: 60_000 })
  await site.wait(12_000)
  site.apply({ kind: 'heal' })
  await site.wait(20_000)
  const { connection } = endTo(meshSideOn(site.world.volumes[0] as Mesh, 0) as MeshSide, 2) ?? {}
  expect([site.writers, connection]).toEqual([['a2'], 'Connected'])
})

test('a slow takeover starts the generation before it connects the fenced replica', async () => {
  const volumes = Array.from({ length: 4 }, () => ({ home: 'b2', replicas: ['a1', 'b1'] }))
  const site = new Site({ seed: 3, nodesOfRooms: [2, 2], hasReconnectRaces: true, volumes })
  await site.wait(10_000)
  site.beginEvent()
  for (const from of ['a', 'b']) site.apply({ kind: 'cut', from, to: 'api', isOneWay: false })
  site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
  const isCut = (volume: Mesh): boolean => endTo(meshSideOn(volume, 0) as MeshSide, 2)?.connection === 'StandAlone'
  await site.waitUntil(() => site.world.volumes.every(isCut), 8_000)
  site.apply({ kind: 'storage', target: 'a1', how: 'hang', forMs: 20_000 })
  await site.wait(5_000)
  site.apply({ kind: 'heal', between: ['a', 'b'] })
  await site.wait(1_000)
  const before = unsharedWrites(site)
  await site.wait(40_000)
  expect([before > 0, unsharedWrites(site), site.suspects]).toEqual([true, 0, []])
  expect(site.harm([])).toMatchObject({ violations: [], copiedKib: 0 })
})

test.each([
  ['is away', false],
  ['is admitted, but its storage network is down', true],
])(
  'on DRBD 9.3.5, a replica that a VM has left in its own generation overwrites nothing if that VM stops while it %s',
  async (_, isHeard) => {
    const volumes = [{ home: 'b2', replicas: ['a1', 'b1'] }]
    const site = new Site({ nodesOfRooms: [2, 3], paths: 2, hasReconnectRaces: true, hasNewHandshake: true, volumes, manualVms: [0] })
    const gaps = () => site.world.volumes.flatMap(({ sides }) => sides).filter((side) => side.part === 'replica' && hasGap(side)).length
    await site.wait(10_000)
    for (const to of ['a2', 'b', 'witness', 'api']) site.apply({ kind: 'cut', from: 'a1', to, isOneWay: false })
    site.apply({ kind: 'cut', from: 'b1', to: 'b2', isOneWay: false })
    await site.wait(2_500)
    site.apply({ kind: 'heal', between: ['b1', 'b2'] })
    await site.wait(40_000)
    if (isHeard) {
      site.apply({ kind: 'heal' })
      site.apply({ kind: 'cut', from: 'a1', to: 'b', isOneWay: false, path: 1 })
      await site.wait(30_000)
    }
    expect([gaps(), site.writers]).toEqual([1, ['b2']])
    site.apply({ kind: 'force-delete', vm: 0 })
    await site.wait(30_000)
    expect(site.writers).toEqual([undefined])
    site.apply({ kind: 'heal' })
    await site.wait(60_000)
    expect([site.harm([]).violations, gaps(), site.suspects]).toEqual([[], 0, []])
  },
)

test.each([
  ['before', true],
  ['after', false],
])('a writer that shuts down between the takeover and its thaw costs no full copy if the link returns %s that', async (_, isEarly) => {
  const site = new Site({ seed: 3, nodesOfRooms: [3, 2], hasReconnectRaces: true, volumes: [{ home: 'a1', replicas: ['a2', 'b1'] }] })
  const { timeline, nodes, volumes } = site.world
  const heal = () => ['a', 'witness'].forEach((other) => site.apply({ kind: 'heal', between: [other, 'b'] }))
  await site.wait(10_000)
  site.beginEvent()
  site.apply({ kind: 'cut', from: 'a', to: 'api', isOneWay: false })
  for (const to of ['api', 'witness', 'a']) site.apply({ kind: 'cut', from: 'b', to, isOneWay: false })
  while (!site.members.some(({ standing }) => standing === 'fenced')) await timeline.runUntil(timeline.nowMs + 5)
  nodes[0].stuckReadsUntilMs = timeline.nowMs + 4_000
  if (isEarly) heal()
  await site.wait(3_000)
  runMeshCommand(volumes[0], meshSideOn(volumes[0], 0), { kind: 'secondary-force', resource: 'vm0' }, timeline.nowMs)
  site.apply({ kind: 'shutdown', target: 'a1', backMs: 120_000 })
  await site.wait(5_000)
  heal()
  await site.wait(25_000)
  expect([site.world.counts.get('drbd new-generation'), unmarkedWrites(site), site.suspects]).toEqual([1, 0, []])
  expect(site.harm([])).toMatchObject({ violations: [], copiedKib: 0 })
})
