/** Room b has returned from a fence, and its link fails again before its nodes vote. Each volume draws its own order of reconnects. */
import { expect, test } from 'vitest'
import { loseEnd } from '../../src/testbed/sim/world/mesh-losses.ts'
import { endTo, meshSideOn } from '../../src/testbed/sim/world/mesh.ts'
import { Site } from '../bench/site-life/site.ts'

const CUT = { kind: 'cut', from: 'a', to: 'b', isOneWay: false } as const
const STORAGE_PATH = 1

/** The replicas are in sync again, and room b is still fenced. */
async function returnedSite(): Promise<Site> {
  const volumes = Array.from({ length: 24 }, () => ({ home: 'a2', replicas: ['a1', 'b1'] }))
  const site = new Site({ nodesOfRooms: [2, 2], paths: 2, hasReconnectRaces: true, volumes })
  site.world.lateGenerationShare = 0
  await site.wait(10_000)
  site.apply(CUT)
  await site.wait(10_000)
  site.apply({ kind: 'heal' })
  await site.wait(20_000)
  return site
}

/** The link returns just as DRBD notices the cut. */
async function dropLink(site: Site): Promise<void> {
  site.apply(CUT)
  while (!site.world.volumes.some(({ sides }) => sides.some(({ isFrozen }) => isFrozen))) await site.wait(250)
  site.apply({ kind: 'heal' })
}

async function unfence(site: Site): Promise<void> {
  site.apply({ kind: 'unfence', target: 'b' })
  await site.wait(1_500)
}

test.each(['fenced', 'observing'])('a short cut outdates no replica while the room is %s', async (standing) => {
  const site = await returnedSite()
  if (standing === 'observing') await unfence(site)
  await dropLink(site)
  expect(site.members.find(({ node }) => node === 'b1')?.standing).toBe(standing)
  await site.wait(20_000)
  expect([site.isResyncing, site.suspects]).toEqual([false, []])
  expect(site.harm([])).toMatchObject({ violations: [], down: 0, copiedKib: 0 })
})

test.each([
  ['has seen that', 0],
  ['has only an older reading', 6_000],
])('a replica that was lost before its un-fence does not wait for the writer, if its agent %s', async (_, hangMs) => {
  const site = await returnedSite()
  if (hangMs > 0) site.apply({ kind: 'storage', how: 'hang', target: 'b1', forMs: hangMs })
  site.apply({ ...CUT, path: STORAGE_PATH })
  await site.wait(5_000)
  await unfence(site)
  await site.wait(2_500)
  site.apply({ kind: 'heal' })
  await site.wait(15_000)
  const connections = site.world.volumes.flatMap(({ sides }) => sides.flatMap(({ ends }) => ends.map(({ connection }) => connection)))
  expect(new Set(connections)).toEqual(new Set(['Connected']))
  expect(site.harm([])).toMatchObject({ violations: [], down: 0 })
})

const lossesOf = ({ world }: Site): number =>
  world.volumes.flatMap(({ sides }) => sides.flatMap(({ ends }) => ends)).reduce((sum, { losses }) => sum + losses, 0)

test('a rolling restart of the agents and a new epoch close no connection to the returned room', async () => {
  const site = await returnedSite()
  const before = lossesOf(site)
  // A survivor's watchdog resets its node after 30 s.
  for (const [target, backMs] of [
    ['a2', 2_000],
    ['b1', 15_000],
    ['a1', 15_000],
  ] as const) {
    site.apply({ kind: 'crash', target, backMs })
    await site.wait(25_000)
  }
  site.apply({ kind: 'unfence', target: 'b2' })
  await site.wait(10_000)
  expect(site.world.nodes.filter(({ state }) => state === undefined)).toEqual([])
  expect(site.members.map(({ standing }) => standing === 'fenced')).toEqual([false, false, true, false])
  expect([lossesOf(site) - before, site.harm([]).violations]).toEqual([0, []])
})

test('a VM fails over after a short cut has made a returned replica without an agent the only source', async () => {
  const site = await returnedSite()
  site.apply({ kind: 'install', target: 'b1', backMs: 600_000 })
  await site.wait(20_000)
  site.apply({ kind: 'cut', from: 'a1', to: 'a2', isOneWay: false, path: STORAGE_PATH })
  await site.wait(4_000)
  site.apply({ kind: 'heal' })
  await site.wait(15_000)
  site.apply({ kind: 'power-off', target: 'a2' })
  await site.wait(40_000)
  expect(site.harm(['a2'])).toMatchObject({ violations: [], down: 0 })
})

test('a maintenance closes no connection to the replicas of that room', async () => {
  const volumes = [
    ['a1', 'b1'],
    ['a1', 'b2'],
    ['a1', 'b1', 'b2'],
  ].map((replicas) => ({ home: 'a2', replicas }))
  const site = new Site({ nodesOfRooms: [2, 2], paths: 2, hasReconnectRaces: true, volumes })
  await site.wait(10_000)
  // The writer learns of the fence before it has the survivor's next report.
  site.apply({ kind: 'degrade', from: 'a1', to: 'a2', loss: 0, delayMs: 200, jitterMs: 0, duplicate: 0 })
  for (const isOn of [true, false]) {
    for (const target of ['b1', 'b2']) site.apply({ kind: 'maintenance', target, isOn })
    await site.wait(40_000)
    expect(site.members.map(({ standing }) => standing === 'fenced')).toEqual([false, false, isOn, isOn])
  }
  expect([lossesOf(site), site.harm([]).violations]).toEqual([0, []])
})

test('a diskless writer reopens a connection that DRBD has closed during a maintenance', async () => {
  const site = new Site({ nodesOfRooms: [2, 2], paths: 2, volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }] })
  await site.wait(10_000)
  for (const target of ['b1', 'b2']) site.apply({ kind: 'maintenance', target, isOn: true })
  await site.wait(20_000)
  const [mesh, { nodeByName }] = [site.world.volumes[0], site.world]
  const writer = meshSideOn(mesh, nodeByName.get('a2').index)
  const end = endTo(writer, nodeByName.get('b1').index)
  loseEnd(mesh, writer, end, { frozen: () => undefined })
  end.connection = 'StandAlone'
  mesh.changes += 1
  await site.wait(20_000)
  expect([end.connection, site.harm([])]).toMatchObject(['Connected', { down: 0, violations: [] }])
})
