/** Two connected replicas that DRBD leaves out of sync for good. */
import { describe, expect, test } from 'vitest'
import { rebootAnswer } from '../../src/report/conditions/reboot.ts'
import { localMs } from '../../src/testbed/sim/node/process.ts'
import { copyAnew } from '../../src/testbed/sim/world/mesh-changes.ts'
import { loseEnd } from '../../src/testbed/sim/world/mesh-losses.ts'
import { closeMesh, endTo, hasGap, type Mesh, type MeshEnd, type MeshSide, meshSideOn, signalOn } from '../../src/testbed/sim/world/mesh.ts'
import type { SimNode } from '../../src/testbed/sim/world/world.ts'
import { Site, type SitePlan } from '../bench/site-life/site.ts'

async function siteWithVmOn(home: string, replicas = ['a1', 'b1'], change: Partial<SitePlan> = {}): Promise<Site> {
  const site = new Site({ seed: 1, nodesOfRooms: [2, 2], watchdogMs: 5_000, volumes: [{ home, replicas }], ...change })
  await site.wait(15_000)
  site.beginEvent()
  return site
}

const nodeOf = ({ world }: Site, name: string): SimNode => world.nodeByName.get(name) as SimNode

function endOf(site: Site, from: string, to: string): readonly [Mesh, MeshSide, MeshEnd] {
  const mesh = site.world.volumes[0] as Mesh
  const side = meshSideOn(mesh, nodeOf(site, from).index) as MeshSide
  mesh.changes += 1
  return [mesh, side, endTo(side, nodeOf(site, to).index) as MeshEnd]
}

const alarmsOf = ({ world }: Site): readonly string[] =>
  world.nodes.flatMap(({ storage }) => storage?.runtime.status().alarms.map(({ kind }) => kind) ?? [])

function mayReboot(site: Site, name: string): boolean | undefined {
  const node = nodeOf(site, name)
  const { state, storage } = node
  if (!state || !storage) return undefined
  const { reported, facts } = storage.runtime
  return rebootAnswer({ state, nowMs: localMs(site.world, node), reported, own: facts()?.own }, name).isAllowed
}

describe('after a resync that DRBD prepared and never began', () => {
  async function stranded(home: string): Promise<Site> {
    const site = await siteWithVmOn(home)
    endOf(site, 'b1', 'a1')[2].isStranded = true
    await site.wait(5_000)
    return site
  }

  test('the VM restarts if its room is lost half a minute later', async () => {
    const site = await stranded('b2')
    await site.wait(25_000)
    site.apply({ kind: 'power-off', target: 'b' })
    await site.wait(40_000)
    expect([site.writers[0]?.[0], site.harm([]).violations]).toEqual(['a', []])
  })

  test.each(['a1', 'b1'])('a VM on the replica %s stalls for one reconnect', async (home) => {
    const site = await stranded(home)
    await site.wait(25_000)
    expect([endOf(site, 'b1', 'a1')[2].isStranded, site.writers, site.suspects]).toEqual([false, [home], []])
    expect(site.harm([])).toMatchObject({ killed: 0, violations: [], otherDownMs: expect.toSatisfy((ms) => ms < 3_000) })
  })

  test('a VM on a replica still gets its reconnect if a flap has interrupted an earlier stall', async () => {
    const site = await siteWithVmOn('a1')
    const [, , end] = endOf(site, 'a1', 'b1')
    endOf(site, 'a1', 'b1')[2].isStranded = true
    await site.wait(2_000)
    for (const ends of [endOf(site, 'a1', 'b1'), endOf(site, 'b1', 'a1')]) loseEnd(...ends, { frozen: () => undefined })
    // No agent may see the replicas in sync between the two stalls.
    for (let waitedMs = 0; end.connection !== 'Connected' && waitedMs < 5_000; waitedMs++) await site.wait(1)
    endOf(site, 'a1', 'b1')[2].isStranded = true
    await site.wait(25_000)
    expect([end.isStranded, site.writers, alarmsOf(site)]).toEqual([false, ['a1'], []])
  })

  test('a reboot is refused until the agents have reconnected the replicas, and then stops no VM', async () => {
    const site = await stranded('a2')
    const before = mayReboot(site, 'b1')
    await site.wait(25_000)
    expect([before, mayReboot(site, 'b1')]).toEqual([false, true])
    site.apply({ kind: 'shutdown', target: 'b1', backMs: 300_000 })
    await site.wait(40_000)
    expect([site.writers, site.harm([]).killed]).toEqual([['a2'], 0])
  })
})

describe('a replica that DRBD leaves Outdated, although it reaches the diskless writer', () => {
  const leaveOutdated = (site: Site) => Object.assign(endOf(site, 'a1', 'b1')[1], { disk: 'Outdated', isLeftOutdated: true })

  test('is repaired with the marked blocks', async () => {
    const site = await siteWithVmOn('a2')
    const side = leaveOutdated(site)
    await site.wait(20_000)
    expect([side.disk, site.suspects, site.world.counts.get('drbd copy-all'), site.harm([]).violations]).toEqual([
      'UpToDate',
      [],
      undefined,
      [],
    ])
  })

  test('becomes suspect if a reconnect makes it UpToDate while its agent is down', async () => {
    const site = await siteWithVmOn('a2')
    site.apply({ kind: 'install', target: 'a1', backMs: 2_000 })
    await site.wait(1_000)
    const side = leaveOutdated(site)
    await site.wait(3_000)
    const [mesh, writer] = endOf(site, 'a2', 'a1')
    writer.isSuspended = true
    await site.wait(4_000)
    for (const [from, to] of [
      ['a1', 'b1'],
      ['b1', 'a1'],
    ] as const)
      loseEnd(...endOf(site, from, to), { frozen: () => undefined })
    // The rise itself is no evidence if the writer has closed the volume.
    closeMesh(mesh, writer.node)
    await site.wait(30_000)
    expect([site.world.counts.get('drbd copy-all'), hasGap(side)]).toEqual([1, false])
  })
})

describe('a running resync', () => {
  async function resyncUntil(endsAtMs: number) {
    const site = await siteWithVmOn('a2')
    const [mesh, side, end] = endOf(site, 'b1', 'a1')
    copyAnew(mesh, side.node, endsAtMs)
    const after = (ms: number) => site.wait(ms).then(() => ({ reconnects: end.losses, alarms: alarmsOf(site) }))
    return { site, side, after }
  }

  test('that copies nothing gets a reconnect, and then an alarm until it makes progress', async () => {
    const { site, side, after } = await resyncUntil(Infinity)
    expect(await after(640_000)).toEqual({ reconnects: 1, alarms: [] })
    expect(await after(660_000)).toEqual({ reconnects: 2, alarms: ['resync-stuck'] })
    side.syncedAtMs = site.world.timeline.nowMs + 3_600_000
    expect(await after(25_000)).toEqual({ reconnects: 2, alarms: [] })
    expect(site.harm([])).toMatchObject({ violations: [], down: 0 })
  })

  test('that is only slow gets neither', async () => {
    const { after } = await resyncUntil(3_600_000)
    expect(await after(640_000)).toEqual({ reconnects: 0, alarms: [] })
  })
})

test('the marks that a second source keeps for the new disk of a VM raise no alarm', async () => {
  const site = await siteWithVmOn('a1', ['a1', 'a2', 'b1'], { hasReconnectRaces: true })
  copyAnew(site.world.volumes[0] as Mesh, nodeOf(site, 'a1').index, site.world.timeline.nowMs + 10_000)
  await site.wait(40_000)
  expect([endOf(site, 'b1', 'a1')[2].marks, alarmsOf(site), site.suspects]).toEqual([1, [], []])
})

async function afterVerify(): Promise<Site> {
  const site = await siteWithVmOn('b2')
  for (const [mesh, side, end] of [endOf(site, 'a1', 'b1'), endOf(site, 'b1', 'a1')]) {
    signalOn(mesh, side, end, 'verified')
    end.marks = 16
  }
  await site.wait(20_000)
  return site
}

test('blocks that a verify found to differ raise an alarm, until an operator chooses a replica', async () => {
  const site = await afterVerify()
  expect([alarmsOf(site), site.harm([]).copiedKib]).toEqual([['replicas-differ', 'replicas-differ'], 0])
  expect(nodeOf(site, 'a1').storage?.runtime.useReplica('vm0', 'ada').isAccepted).toBe(true)
  await site.wait(20_000)
  expect([alarmsOf(site), site.world.counts.get('drbd copy-all'), site.harm([]).violations]).toEqual([[], 1, []])
})

test('an operator can choose a third replica if DRBD has left marks between the other two', async () => {
  const site = await siteWithVmOn('a2', ['a1', 'b1', 'b2'])
  const choose = () => nodeOf(site, 'a1').storage?.runtime.useReplica('vm0', 'ada').isAccepted
  const before = choose()
  const [mesh, side, end] = endOf(site, 'b1', 'b2')
  signalOn(mesh, side, end, 'verified')
  end.marks = 16
  await site.wait(20_000)
  expect([before, alarmsOf(site), choose()]).toEqual([false, ['replicas-differ'], true])
  await site.wait(40_000)
  expect([alarmsOf(site), site.world.counts.get('drbd copy-all'), site.harm([]).violations]).toEqual([[], 2, []])
})

test('an operator can choose a replica if only its peer knows of a difference whose marks are erased', async () => {
  const site = await siteWithVmOn('b2')
  const [mesh, side, end] = endOf(site, 'b1', 'a1')
  signalOn(mesh, side, end, 'verified')
  end.marks = 16
  await site.wait(20_000)
  endOf(site, 'b1', 'a1')[2].marks = 0
  await site.wait(10_000)
  expect([alarmsOf(site), nodeOf(site, 'a1').storage?.runtime.useReplica('vm0', 'ada').isAccepted]).toEqual([['replicas-differ'], true])
  await site.wait(20_000)
  expect([alarmsOf(site), site.world.counts.get('drbd copy-all'), site.harm([]).violations]).toEqual([[], 1, []])
})

test('if an operator chooses both of two replicas that differ, the next choice decides', async () => {
  const site = await afterVerify()
  const choose = (name: string) => nodeOf(site, name).storage?.runtime.useReplica('vm0', 'ada')
  for (const name of ['a1', 'b1']) choose(name)
  await site.wait(10_000)
  expect([site.suspects, site.harm([]).copiedKib]).toEqual([['vm0 on a1', 'vm0 on b1'], 0])
  choose('b1')
  await site.wait(20_000)
  expect([alarmsOf(site), site.world.counts.get('drbd copy-all'), site.harm([]).violations]).toEqual([[], 1, []])
})

test.each([
  ['Outdated', 'frozen', 'Connected'],
  ['Outdated', 'running', 'StandAlone'],
  ['Inconsistent', 'frozen', 'Connected'],
  ['UpToDate', 'frozen', 'StandAlone'],
] as const)('a refused connection of an %s replica with marks to a %s writer is %s later', async (disk, writer, connection) => {
  const site = await siteWithVmOn('b1')
  const [mesh, side, end] = endOf(site, 'a1', 'b1')
  endOf(site, 'b1', 'a1')[2].isPeerOutdated = writer === 'running'
  for (const ends of [endOf(site, 'a1', 'b1'), endOf(site, 'b1', 'a1')]) loseEnd(...ends, { frozen: () => undefined })
  Object.assign(end, { connection: 'StandAlone', marks: 16 })
  side.disk = disk
  mesh.changes += 1
  await site.wait(15_000)
  expect(end.connection).toBe(connection)
})

test.each([
  [['a1', 'b1'], 'Connected'],
  [['a1', 'b1', 'b2'], 'StandAlone'],
])('of the replicas %s, a resync target with a refused connection to a Secondary is %s later', async (replicas, connection) => {
  const site = await siteWithVmOn('a2', replicas)
  const [mesh, side, end] = endOf(site, 'a1', 'b1')
  Object.assign(side, { disk: 'Inconsistent', syncedAtMs: Infinity })
  for (const ends of [endOf(site, 'a1', 'b1'), endOf(site, 'b1', 'a1')]) loseEnd(...ends, { frozen: () => undefined })
  Object.assign(end, { connection: 'StandAlone', marks: 16 })
  mesh.changes += 1
  await site.wait(20_000)
  expect(end.connection).toBe(connection)
})
