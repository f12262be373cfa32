/** Failures of the torture test. The model must fail on those that the agents do not prevent (docs/limits.md). */
import { expect, test } from 'vitest'
import { checkReads } from '../../src/testbed/sim/observer/repairs.ts'
import { bindPod } from '../../src/testbed/sim/world/api.ts'
import { attachUser, runMeshCommand } from '../../src/testbed/sim/world/mesh-changes.ts'
import { loseEnd } from '../../src/testbed/sim/world/mesh-losses.ts'
import {
  awaitsOutdatedReplica,
  closeMesh,
  endTo,
  hasGap,
  isReadByWriter,
  type Mesh,
  type MeshEnd,
  type MeshSide,
  meshSideOn,
  openMesh,
  signalOn,
  staysConsistent,
  writeToMesh,
} from '../../src/testbed/sim/world/mesh.ts'
import { contains } from '../../src/testbed/sim/world/writes.ts'
import { Site, type SitePlan } from '../bench/site-life/site.ts'

const HOUR_MS = 3_600_000
const [A1, A2, B1, B2] = [0, 1, 2, 3]

async function siteOf(change: Partial<SitePlan> = {}): Promise<Site> {
  const volumes = Array.from({ length: 6 }, () => ({ home: 'a2', replicas: ['a1', 'b1'] }))
  const times = { rebootMs: [5_000, 5_000], watchdogMs: 5_000, fullCopyMs: HOUR_MS } as const
  const site = new Site({ nodesOfRooms: [2, 2], paths: 2, hasReconnectRaces: true, ...times, volumes, ...change })
  await site.wait(10_000)
  return site
}

async function cutStorage(site: Site, from: string, to: string, forMs: number): Promise<void> {
  site.apply({ kind: 'cut', from, to, isOneWay: false, path: 1 })
  await site.wait(forMs)
}

function replaceDisk(site: Site, target: 'a1' | 'b1', resyncMs: number): void {
  for (const how of ['disk-fails', 'disk-replaced'] as const) site.apply({ kind: 'storage', target, how })
  const disk = meshSideOn(site.world.volumes[0] as Mesh, target === 'a1' ? A1 : B1) as MeshSide
  disk.syncedAtMs = site.world.timeline.nowMs + resyncMs
}

/** The writers resume without b1 in their old data generation, so its replicas wait for a full copy when it is back. */
async function withSuspectsOnB1(change: Partial<SitePlan> = {}, isSuspended = false): Promise<Site> {
  const site = await siteOf(change)
  site.apply({ kind: 'power-off', target: 'b1' })
  await site.wait(3_000)
  await cutStorage(site, 'a2', 'a1', 3_000)
  site.apply({ kind: 'heal' })
  await site.wait(30_000)
  if (isSuspended) site.apply({ kind: 'suspension', isSuspended })
  site.apply({ kind: 'power-on', target: 'b1' })
  await site.wait(60_000)
  return site
}

const staleReaders = ({ world }: Site): readonly string[] =>
  world.volumes.filter((volume) => volume.sides.some((side) => hasGap(side) && isReadByWriter(volume, side))).map(({ name }) => name)

test.each([
  ['keeps its writes if the marked blocks were copied', false],
  ['loses its marked writes under suspend', true],
])('if the last write of a crashed VM reached only a waiting suspect, the other replica %s', async (_, isSuspended) => {
  const site = await withSuspectsOnB1({}, isSuspended)
  await cutStorage(site, 'a2', 'a1', 500)
  site.apply({ kind: 'power-off', target: 'a2' })
  await site.wait(10_000)
  const lost = site.world.volumes.filter(({ sides, acknowledged }) => !sides.some(({ head }) => contains(head, acknowledged)))
  expect(lost.length).toBe(isSuspended ? 6 : 0)
})

test.each([
  ['a cut from its writer', { kind: 'cut', from: 'a2', to: 'a1', isOneWay: false, path: 1 }, 4_000],
  ['a power loss', { kind: 'power-off', target: 'a1' }, 40_000],
] as const)('the only sound replica misses no write after %s, because the VM waits for it', async (_, fault, forMs) => {
  const site = await withSuspectsOnB1()
  await site.wait(60_000)
  site.apply(fault)
  await site.wait(forMs)
  const down = site.harm([]).down
  for (const repair of [{ kind: 'heal' }, { kind: 'power-on', target: 'a1' }] as const) site.apply(repair)
  await site.wait(60_000)
  const damaged = site.world.volumes.filter((volume) => hasGap(meshSideOn(volume, A1) as MeshSide)).map(({ name }) => name)
  expect([damaged, site.suspects.filter((one) => one.endsWith('a1'))]).toEqual([[], []])
  expect([down, site.harm([])]).toMatchObject([6, { down: 0, violations: [] }])
})

test('a VM that has lost its only sound replica stays suspended until an operator chooses the suspect one', async () => {
  const site = await withSuspectsOnB1()
  await site.wait(60_000)
  await cutStorage(site, 'a2', 'a1', 4_000)
  site.apply({ kind: 'storage', target: 'a1', how: 'disk-fails', vm: 5 })
  await site.wait(20_000)
  const before = site.writers[5]
  const { isAccepted } = site.world.nodeByName.get('b1')?.storage?.runtime.useReplica('vm5', 'ada') ?? {}
  await site.wait(10_000)
  expect([before, isAccepted, site.writers[5]]).toEqual([undefined, true, 'a2'])
})

test('a VM reads a suspect replica just after an adjust', async () => {
  const site = await withSuspectsOnB1()
  const before = staleReaders(site)
  site.apply({ kind: 'storage', target: 'a2', how: 'adjust' })
  const during = staleReaders(site)
  await site.wait(5_000)
  expect([before, during.length > 0, staleReaders(site)]).toEqual([[], true, []])
})

test.each([
  ["does not read the one that it reaches second, even if that one's agent is late", ['b2'], []],
  ['reads old data from the one that it reaches second, if its own agent is late', ['b1'], ['vm0']],
])('after both its replicas have rebooted, a frozen VM %s', async (_, late, readers) => {
  const site = await siteOf({ hasNewHandshake: true, volumes: [{ home: 'b1', replicas: ['a2', 'b2'] }] })
  site.apply({ kind: 'power-off', target: 'b2' })
  await site.wait(3_000)
  await cutStorage(site, 'a', 'b', 3_000)
  site.apply({ kind: 'power-on', target: 'b2' })
  await site.wait(7_000)
  site.apply({ kind: 'power-off', target: 'a' })
  await site.wait(20_000)
  site.apply({ kind: 'power-on', target: 'a' })
  await cutStorage(site, 'b1', 'b2', 15_000)
  site.apply({ kind: 'heal', between: ['a', 'b2'] })
  await site.wait(2_000)
  for (const target of late) site.apply({ kind: 'storage', target, how: 'hang', forMs: 4_000 })
  site.apply({ kind: 'heal', between: ['a', 'b1'] })
  const second = meshSideOn(site.world.volumes[0] as Mesh, B2) as MeshSide
  expect(await site.waitUntil(() => second.disk === 'Outdated', 2_000)).toBe(true)
  second.missesNextWrite = true
  await site.wait(750)
  site.apply({ kind: 'storage', target: 'b1', how: 'hang', forMs: 4_000 })
  site.apply({ kind: 'heal' })
  expect(await site.waitUntil(() => hasGap(second), 3_000)).toBe(true)
  expect(staleReaders(site)).toEqual(readers)
})

test('a VM that starts as the sound replica connects does not read the suspect one, even if its agent is late', async () => {
  const site = await withSuspectsOnB1({}, true)
  site.apply({ kind: 'unfence', target: 'b1' })
  await site.wait(30_000)
  await cutStorage(site, 'b2', 'a1', 0)
  bindPod(site.world, 5, B2)
  await site.wait(15_000)
  const before = site.writers[5]
  site.apply({ kind: 'storage', target: 'b2', how: 'hang', forMs: 3_000 })
  site.apply({ kind: 'heal' })
  await site.wait(2_000)
  expect([before, site.writers[5], staleReaders(site)]).toEqual([undefined, 'b2', []])
})

test('a VM does not return to a stale replica when the one that it reads becomes suspect too', async () => {
  const site = await withSuspectsOnB1({ volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }] }, true)
  const [volume] = site.world.volumes as [Mesh]
  const a1 = meshSideOn(volume, A1) as MeshSide
  signalOn(volume, a1, endTo(a1, A2) as MeshEnd, 'raisedOwnDisk')
  await site.wait(500)
  site.apply({ kind: 'crash', target: 'a1', backMs: 500 })
  await site.wait(10_000)
  expect([site.suspects, staleReaders(site), site.writers]).toEqual([['vm0 on a1', 'vm0 on b1'], [], ['a2']])
})

test('a VM reads old data while every replica is suspect, if it had returned to the stale one', async () => {
  const site = await withSuspectsOnB1()
  await cutStorage(site, 'a2', 'a1', 750)
  // The writer reads the suspect again when it loses the other replica.
  site.apply({ kind: 'storage', target: 'a2', how: 'adjust' })
  site.apply({ kind: 'stop', target: 'a2', forMs: 1_500 })
  await site.wait(3_000)
  site.apply({ kind: 'heal' })
  await site.wait(30_000)
  const suspects = staleReaders(site).flatMap((name) => [`${name} on a1`, `${name} on b1`])
  expect(suspects).not.toEqual([])
  expect(site.suspects).toEqual(expect.arrayContaining(suspects))
})

test("a suspect replica on the VM's own node is repaired only after the VM has moved", async () => {
  const site = await withSuspectsOnB1({ fullCopyMs: 40_000 })
  site.apply({ kind: 'unfence', target: 'b1' })
  await site.wait(5_000)
  const waiting = site.world.volumes.findLast(({ sides }) => sides.some((side) => side.disk === 'UpToDate' && hasGap(side)))?.vm ?? -1
  bindPod(site.world, waiting, B1)
  await site.wait(300_000)
  const before = site.suspects
  site.apply({ kind: 'migrate', vm: waiting, to: 'a2' })
  await site.wait(60_000)
  expect([before, site.suspects]).toEqual([[`vm${waiting} on b1`], []])
})

/** No write comes between the two disks. So the first cut gives the new disk on b1 the data generation in which b2 is then left behind. */
async function withNewDiskBesideLostReplica(): Promise<Site> {
  const site = await siteOf({ volumes: [{ home: 'a2', replicas: ['a1', 'b1', 'b2'] }], fullCopyMs: 30_000 })
  replaceDisk(site, 'b1', HOUR_MS)
  await site.wait(5_000)
  await cutStorage(site, 'a1', 'b1', 3_000)
  site.apply({ kind: 'heal' })
  await site.wait(15_000)
  site.apply({ kind: 'power-off', target: 'b2' })
  await site.wait(40_000)
  return site
}

test.each([
  ['its source', 'a1'],
  ['the writer', 'a2'],
])('a new disk whose resync ends early as it reconnects to %s is copied again', async (_, peer) => {
  const site = await withNewDiskBesideLostReplica()
  const disk = meshSideOn(site.world.volumes[0] as Mesh, B1) as MeshSide
  await cutStorage(site, peer, 'b1', 3_000)
  site.apply({ kind: 'heal' })
  await site.wait(15_000)
  const early = [site.suspects, staleReaders(site)]
  await site.wait(45_000)
  expect([disk.disk, hasGap(disk), site.suspects, site.harm([]).violations]).toEqual(['UpToDate', false, [], []])
  expect(early).toEqual([['vm0 on b1'], []])
})

/** The VM writes only to a1 when it loses that replica. During the freeze, b1 catches up, and a1 gets a new disk. */
async function afterNewDiskDuringFreeze(isAgentDown: boolean): Promise<Site> {
  const site = await siteOf({ volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }], fullCopyMs: 30_000 })
  site.apply({ kind: 'power-off', target: 'b1' })
  await site.wait(60_000)
  await cutStorage(site, 'a2', 'b1', 0)
  await cutStorage(site, 'a2', 'a1', 3_000)
  site.apply({ kind: 'power-on', target: 'b1' })
  await site.wait(40_000)
  site.beginEvent()
  if (isAgentDown) site.apply({ kind: 'crash', target: 'a2', backMs: 8_000 })
  replaceDisk(site, 'a1', 30_000)
  await site.wait(3_000)
  site.apply({ kind: 'heal' })
  await site.wait(120_000)
  return site
}

test.each([
  ['is not overwritten by a suspect one that has marks', false],
  ['is overwritten by a suspect one that has marks, if repairs are suspended', true],
])('when its VM stops on newer DRBD, a sound replica %s', async (_, isSuspended) => {
  const site = await withSuspectsOnB1({ hasNewHandshake: true })
  await site.wait(20_000)
  const waiting = site.world.volumes.filter((volume) => meshSideOn(volume, B1).disk === 'UpToDate')
  site.apply({ kind: 'suspension', isSuspended })
  // DRBD keeps the marks of b1's power loss, which the model has cleared. A running agent would take new marks for missed writes.
  site.apply({ kind: 'leave', target: 'b1', backMs: 2_000 })
  await site.wait(1_000)
  for (const volume of waiting) endTo(meshSideOn(volume, B1), A1).marks = 1
  await site.wait(30_000)
  for (const volume of waiting) closeMesh(volume, A2, () => true)
  await site.wait(2_000)
  expect(waiting.map((volume) => hasGap(meshSideOn(volume, A1)))).toEqual(Array(5).fill(isSuspended))
})

test('a frozen VM is restarted if its pending write can reach only a new disk', async () => {
  const site = await afterNewDiskDuringFreeze(false)
  expect([site.writers, site.suspects, site.harm([])]).toMatchObject([['a2'], [], { violations: [], killed: 1 }])
})

test("that write is lost if the VM's agent is down", async () => {
  const site = await afterNewDiskDuringFreeze(true)
  expect(site.harm([]).violations[0]).toMatch(/^lost-write/)
})

test('a VM is restarted if a snapshot ends while it has lost its only replica, because DRBD drops its pending write', async () => {
  const site = await siteOf()
  site.apply({ kind: 'power-off', target: 'b1' })
  await site.wait(60_000)
  const before = [...site.world.copies]
  await cutStorage(site, 'a2', 'a1', 3_000)
  site.apply({ kind: 'storage', target: 'a2', how: 'snapshot', vm: 0, forMs: 1_000 })
  await site.wait(2_000)
  site.apply({ kind: 'heal' })
  await site.wait(60_000)
  const restarted = site.world.copies.filter((copy) => !before.includes(copy)).map(({ vm }) => vm)
  expect([restarted, site.harm([])]).toMatchObject([[0], { violations: [], down: 0 }])
})

test('such a VM is also killed while its other replica resyncs', async () => {
  const site = await siteOf({ volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }] })
  replaceDisk(site, 'b1', HOUR_MS)
  await site.wait(15_000)
  const [before] = site.world.copies
  await cutStorage(site, 'a2', 'a1', 0)
  await cutStorage(site, 'a2', 'b1', 3_000)
  site.apply({ kind: 'storage', target: 'a2', how: 'snapshot', vm: 0, forMs: 1_000 })
  await site.wait(2_000)
  site.apply({ kind: 'heal' })
  await site.wait(60_000)
  expect([before?.state, site.harm([]).violations]).toEqual(['dead', []])
})

test('a VM without any replica does not recover if a snapshot ends meanwhile', async () => {
  const site = await siteOf()
  await cutStorage(site, 'a', 'b1', 3_000)
  await cutStorage(site, 'a2', 'a1', 3_000)
  site.apply({ kind: 'storage', target: 'a2', how: 'snapshot', vm: 0, forMs: 1_000 })
  await site.wait(2_000)
  site.apply({ kind: 'heal' })
  await site.wait(60_000)
  expect(site.writers).toEqual([undefined, 'a2', 'a2', 'a2', 'a2', 'a2'])
})

test.each(['refuses', 'declines'])('a replica that DRBD %s after a snapshot during a cut resyncs before its hold expires', async (how) => {
  const site = await siteOf({ volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }] })
  endTo(meshSideOn(site.world.volumes[0] as Mesh, A2), B1).declinesIfBehind = how === 'declines'
  await cutStorage(site, 'a1', 'b1', 0)
  await cutStorage(site, 'a2', 'b1', 5_000)
  site.apply({ kind: 'storage', target: 'a2', how: 'snapshot', vm: 0, forMs: 1_000 })
  await site.wait(2_000)
  site.apply({ kind: 'heal' })
  await site.wait(4_000)
  const whileRefused = site.writers
  await site.wait(30_000)
  expect([whileRefused, site.writers, site.suspects, site.harm([]).violations]).toEqual([[undefined], ['a2'], [], []])
})

test('a VM gets no I/O error if DRBD thaws it again with only a replica that has just become suspect', async () => {
  const site = await siteOf({ volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }] })
  const [volume] = site.world.volumes as [Mesh]
  const [writer, b1] = [A2, B1].map((node) => meshSideOn(volume, node)) as [MeshSide, MeshSide]
  site.apply({ kind: 'power-off', target: 'a1' })
  // The model has no second thaw, so this test causes the events of the trace.
  loseEnd(volume, writer, endTo(writer, A1) as MeshEnd, { frozen: () => {} })
  signalOn(volume, b1, endTo(b1, A2) as MeshEnd, 'raisedOwnDisk')
  await site.wait(500)
  expect(site.suspects).toEqual(['vm0 on b1'])
  writer.isFrozen = false
  checkReads(site.world, volume)
  expect(site.harm([]).violations).toEqual([])
})

test.each([1, 2, 3, 4, 5, 6, 7, 8])(
  'an idle VM resumes after a short cut from both replicas during their resync (seed %i)',
  async (seed) => {
    const site = await siteOf({ seed, volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }] })
    replaceDisk(site, 'b1', HOUR_MS)
    await site.wait(10_000)
    for (const to of ['a1', 'b1']) site.apply({ kind: 'cut', from: 'a2', to, isOneWay: false, path: 1 })
    await site.wait(2_250)
    // The model's VMs are never idle. On DRBD, the start of a resync leaves a generation due until the next write.
    Object.assign(meshSideOn(site.world.volumes[0], A2), { newGeneration: 'due' })
    site.apply({ kind: 'heal' })
    await site.wait(10_000)
    expect(site.writers).toEqual(['a2'])
  },
)

test('every replica becomes suspect if a frozen VM reaches an Outdated one just as it loses the complete ones', async () => {
  const site = await siteOf({ seed: 2, fullCopyMs: 10_000, volumes: [{ home: 'b2', replicas: ['a1', 'a2', 'b1'] }] })
  const [volume] = site.world.volumes as [Mesh]
  await cutStorage(site, 'b1', 'b2', 0)
  for (const kind of ['power-off', 'power-on'] as const) site.apply({ kind, target: 'b1' })
  await site.waitUntil(() => meshSideOn(volume, B1)?.disk === 'Outdated', 30_000)
  await cutStorage(site, 'a', 'b1', 2_250)
  site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
  await site.waitUntil(() => meshSideOn(volume, B2)?.ends.every(({ connection }) => connection !== 'Connected') === true, 5_000)
  site.apply({ kind: 'heal', between: ['b1', 'b2'] })
  await site.wait(750)
  site.apply({ kind: 'heal' })
  await site.wait(300_000)
  expect(site.suspects).toEqual(['vm0 on a1', 'vm0 on a2', 'vm0 on b1'])
})

test('replicas differ in a write that was never acknowledged after a blackout during a cut', async () => {
  const site = await siteOf()
  await cutStorage(site, 'a', 'b', 3_000)
  for (const kind of ['power-off', 'power-on'] as const) for (const target of ['a2', 'a1', 'b']) site.apply({ kind, target })
  site.apply({ kind: 'heal' })
  await site.wait(120_000)
  const differing = site.world.volumes.filter(({ sides }) => sides.some(({ unsharedWrite }) => unsharedWrite === 'unmarked'))
  expect([differing.length, site.suspects]).toEqual([6, []])
  expect(site.harm([])).toMatchObject({ violations: [], down: 0 })
})

test('replicas differ in such a write if the node of a VM with a local replica reboots during a cut', async () => {
  const volumes = Array.from({ length: 6 }, () => ({ home: 'a1', replicas: ['a1', 'b2'] }))
  const site = await siteOf({ nodesOfRooms: [3, 2], volumes })
  site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
  await site.wait(3_500)
  site.apply({ kind: 'shutdown', target: 'a1', backMs: 10_000 })
  await site.wait(30_000)
  site.apply({ kind: 'heal' })
  await site.wait(40_000)
  for (const target of ['b', 'a1']) site.apply({ kind: 'unfence', target })
  await site.wait(90_000)
  const isDiffering = site.world.volumes.some(({ sides }) => sides.some(({ unsharedWrite }) => unsharedWrite === 'unmarked'))
  expect([isDiffering, site.suspects]).toEqual([true, []])
  expect(site.harm([])).toMatchObject({ violations: [], down: 0 })
})

test("a migration's target is not thawed without its source, although the other replica is fenced", async () => {
  const site = await siteOf({ volumes: [{ home: 'b2', replicas: ['a1', 'b1'] }] })
  site.apply({ kind: 'power-off', target: 'a1' })
  await site.wait(60_000)
  site.apply({ kind: 'migrate', vm: 0, to: 'b1', forMs: 40_000 })
  await site.wait(3_000)
  await cutStorage(site, 'b2', 'b1', 8_000)
  // The model does not refuse the source after that thaw, as DRBD 9.3.3 can.
  expect(meshSideOn(site.world.volumes[0] as Mesh, B1)).toMatchObject({ isPrimary: true, isFrozen: true })
  site.apply({ kind: 'heal' })
  await site.wait(60_000)
  expect([site.writers, site.harm([]).violations]).toEqual([['b1'], []])
})

/** The source loses a replica for a moment while the diskless target is cut off. */
async function afterMissedGeneration(agent: 'runs' | 'restarts' | 'starts late'): Promise<Site> {
  const site = await siteOf({ volumes: [{ home: 'b2', replicas: ['a1', 'b1'] }] })
  const [volume] = site.world.volumes as [Mesh]
  if (agent === 'starts late') site.apply({ kind: 'crash', target: 'a2', backMs: 2_500 })
  site.apply({ kind: 'migrate', vm: 0, to: 'a2', forMs: 40_000 })
  await site.wait(3_000)
  if (agent === 'restarts') site.apply({ kind: 'crash', target: 'a2', backMs: 500 })
  await site.wait(5_000)
  site.beginEvent()
  await cutStorage(site, 'a2', 'a1', 0)
  await cutStorage(site, 'a2', 'b1', 3_000)
  const source = meshSideOn(volume, B2) as MeshSide
  loseEnd(volume, source, endTo(source, A1) as MeshEnd, { frozen: () => {} })
  await site.wait(8_000)
  site.apply({ kind: 'heal' })
  await site.wait(40_000)
  return site
}

test.each(['runs', 'restarts'] as const)('a migration whose target misses a data generation is aborted if its agent %s', async (agent) => {
  const site = await afterMissedGeneration(agent)
  expect([site.writers, site.suspects, site.harm([])]).toMatchObject([['b2'], [], { violations: [], killed: 0 }])
})

test("such a migration leaves writes off both replicas if the target's agent was down when it began", async () => {
  const site = await afterMissedGeneration('starts late')
  const gaps = [A1, B1].map((node) => hasGap(meshSideOn(site.world.volumes[0] as Mesh, node) as MeshSide))
  expect([gaps, site.suspects]).toEqual([
    [true, true],
    ['vm0 on a1', 'vm0 on b1'],
  ])
  expect(site.harm([]).violations).toContainEqual(expect.stringContaining('which missed writes'))
})

test('a migration is aborted if only its source is cut off', async () => {
  const site = await siteOf({ volumes: [{ home: 'b2', replicas: ['a1', 'b1'] }] })
  site.apply({ kind: 'migrate', vm: 0, to: 'a2', forMs: 40_000 })
  await site.wait(3_000)
  site.beginEvent()
  await cutStorage(site, 'b2', 'a1', 0)
  await cutStorage(site, 'b2', 'b1', 4_000)
  const states = site.world.copies.map(({ state }) => state)
  site.apply({ kind: 'heal' })
  await site.wait(20_000)
  expect([states, site.writers, site.harm([])]).toMatchObject([['running'], ['b2'], { violations: [], killed: 0 }])
})

test.each([false, true])(
  'a migration to a node with a replica is aborted if its source stays frozen (agent crashes: %s)',
  async (crashes) => {
    const site = await siteOf({ volumes: [{ home: 'a1', replicas: ['a2', 'b1'] }] })
    // A simulated migration does not wait for a frozen source, so it must outlast this test.
    site.apply({ kind: 'migrate', vm: 0, to: 'a2', forMs: HOUR_MS })
    await site.wait(3_000)
    site.beginEvent()
    await cutStorage(site, 'a', 'b', 3_000)
    site.apply({ kind: 'heal' })
    await site.wait(5_000)
    if (crashes) site.apply({ kind: 'crash', target: 'a2', backMs: 500 })
    await site.wait(15_000)
    const during = site.writers
    // A restarted agent counts from the next report of the source.
    await site.wait(crashes ? 35_000 : 25_000)
    expect([during, site.writers, site.harm([])]).toMatchObject([[undefined], ['a1'], { violations: [], killed: 0 }])
  },
)

test('a VM that has just migrated survives a short cut before its former node has reported that', async () => {
  const site = await siteOf({ volumes: [{ home: 'b2', replicas: ['a1', 'b1'] }] })
  site.apply({ kind: 'migrate', vm: 0, to: 'a2', forMs: 2_000 })
  await site.wait(1_500)
  site.apply({ kind: 'crash', target: 'b2', backMs: 6_000 })
  await site.waitUntil(() => site.writers[0] === 'a2', 10_000)
  site.beginEvent()
  await cutStorage(site, 'a', 'b', 3_000)
  site.apply({ kind: 'heal' })
  await site.wait(20_000)
  expect([site.writers, site.harm([])]).toMatchObject([['a2'], { violations: [], killed: 0 }])
})

/** Room b is fenced in a cut, and room a then loses power. The link heals, and DRBD comes up on a2 before that node's agent. */
async function withLateAgent(agentDownMs: number): Promise<Site> {
  const site = await siteOf({ volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }] })
  site.apply({ kind: 'cut', from: 'a', to: 'b', isOneWay: false })
  await site.wait(40_000)
  for (const target of ['a1', 'a2']) site.apply({ kind: 'power-off', target })
  site.apply({ kind: 'heal' })
  site.apply({ kind: 'power-on', target: 'a2' })
  await site.waitUntil(() => meshSideOn(site.world.volumes[0] as Mesh, A2)?.isUp === true, 30_000)
  loseFirewall(site, 'a2', agentDownMs)
  return site
}

function loseFirewall(site: Site, target: 'a2' | 'b1', agentDownMs: number): void {
  site.apply({ kind: 'crash', target, backMs: agentDownMs })
  for (const end of (meshSideOn(site.world.volumes[0] as Mesh, target === 'a2' ? A2 : B1) as MeshSide).ends) end.isBlocked = false
  site.apply({ kind: 'storage', target, how: 'adjust' })
}

test('after a power loss, a VM without a boot guard or an agent does not start on the fenced replica', async () => {
  const site = await withLateAgent(30_000)
  Object.assign(site.world.nodes[A2] ?? {}, { guard: 'none' })
  await cutStorage(site, 'a1', 'b1', 3_000)
  site.apply({ kind: 'power-on', target: 'a1' })
  await site.waitUntil(() => meshSideOn(site.world.volumes[0] as Mesh, A1)?.isUp === true, 30_000)
  // In the trace, the VM started before a1's agent had promoted the newer replica.
  site.apply({ kind: 'crash', target: 'a1', backMs: 5_000 })
  await site.wait(15_000)
  const withoutAgent = site.writers
  await site.wait(25_000)
  expect([site.harm([]).violations, withoutAgent, site.writers, site.suspects]).toEqual([[], [undefined], ['a2'], []])
})

test('a VM starts on a diskless node that met the older replica first, because neither had a firewall', async () => {
  const site = await withLateAgent(2_000)
  loseFirewall(site, 'b1', 2_000)
  await site.wait(8_000)
  site.apply({ kind: 'power-on', target: 'a1' })
  await site.wait(12_000)
  const beforeReconnect = site.writers
  await site.wait(15_000)
  expect([beforeReconnect, site.writers, site.suspects, site.harm([]).violations]).toEqual([[undefined], ['a2'], [], []])
})

test('an idle VM on a resync target stays frozen if a diskless node joins it and its source during a cut', async () => {
  const site = await siteOf({ volumes: [{ home: 'a1', replicas: ['a1', 'b1'] }] })
  const [volume] = site.world.volumes as [Mesh]
  replaceDisk(site, 'a1', 60_000)
  await site.wait(3_000)
  await cutStorage(site, 'a1', 'b1', 0)
  // No simulated VM is idle, and a busy one would be killed.
  for (const side of volume.sides) side.isSuspended = true
  await site.wait(3_000)
  attachUser(volume, B2)
  await site.wait(5_000)
  for (const side of volume.sides) side.isSuspended = false
  site.apply({ kind: 'heal' })
  await site.wait(120_000)
  expect([meshSideOn(volume, B1)?.disk, site.writers]).toEqual(['Outdated', [undefined]])
})

/** One of three replicas is fenced, and returns just as the VM's node is lost. Without the API server, the VM does not restart. */
async function replicaAfterReturn(hasWrittenFirst: boolean, isJustAdjusted = true) {
  const volumes = [{ home: 'a2', replicas: ['a1', 'b1', 'b2'] }]
  const site = await siteOf({ rejoin: undefined, fullCopyMs: 10_000, volumes })
  const [volume] = site.world.volumes as [Mesh]
  const [writer, replica] = [A2, A1].map((node) => meshSideOn(volume, node)) as [MeshSide, MeshSide]
  openMesh(volume, A2)
  if (hasWrittenFirst) await site.wait(1_000)
  if (isJustAdjusted) writer.failsWithoutQuorum = false
  // No simulated VM is idle.
  writer.isSuspended = true
  site.apply({ kind: 'power-off', target: 'a1' })
  await site.wait(3_000)
  writer.isSuspended = false
  await site.wait(40_000)
  const hadGap = hasGap(replica)
  site.apply({ kind: 'cut', from: 'b', to: 'api', isOneWay: false })
  site.apply({ kind: 'power-off', target: 'a2' })
  site.apply({ kind: 'power-on', target: 'a1' })
  await site.wait(90_000)
  expect([replica.disk, site.suspects]).toEqual(['UpToDate', []])
  return { hadGap, isComplete: contains(replica.head, volume.acknowledged), copiedKib: site.harm([]).copiedKib }
}

test('a replica that was lost before the first write of a VM is repaired, although that VM is gone at its return', async () => {
  expect(await replicaAfterReturn(false)).toMatchObject({ hadGap: true, isComplete: true })
})

test.each([
  ['after the first write of a VM', true, true],
  ['before that write once its agent has set on-no-quorum', false, false],
])('a replica that was lost %s needs no full copy', async (_, hasWrittenFirst, isJustAdjusted) => {
  expect(await replicaAfterReturn(hasWrittenFirst, isJustAdjusted)).toEqual({ hadGap: false, isComplete: true, copiedKib: 0 })
})

test('a replica that was lost before the first write of a VM is checked while the takeover still waits', async () => {
  const site = new Site({
    nodesOfRooms: [2, 2],
    hasReconnectRaces: true,
    isFreezeMode: false,
    volumes: [{ home: 'a2', replicas: ['a1', 'b1', 'b2'] }],
  })
  await site.wait(10_000)
  openMesh(site.world.volumes[0] as Mesh, A2)
  site.apply({ kind: 'power-off', target: 'a1' })
  await site.waitUntil(() => site.members[A1]?.standing === 'fenced', 60_000)
  await site.wait(2_000)
  expect([site.writers, site.world.counts.get('drbd get-gi')]).toEqual([['a2'], 2])
})

test('a VM does not read a replica whose resync ended just as it was cut off, even if the agent of its source is down', async () => {
  const site = await siteOf({ volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }] })
  const [volume] = site.world.volumes as [Mesh]
  const target = meshSideOn(volume, B1) as MeshSide
  replaceDisk(site, 'b1', 60_000)
  await site.wait(5_000)
  await cutStorage(site, 'b1', 'a2', 250)
  target.syncedAtMs = 0
  await site.wait(250)
  site.apply({ kind: 'install', target: 'a1', backMs: 12_000 })
  await cutStorage(site, 'b1', 'a1', 5_000)
  expect([target.disk, hasGap(target), site.writers]).toEqual(['UpToDate', true, ['a2']])
  site.apply({ kind: 'heal' })
  await site.waitUntil(() => endTo(target, A2)?.connection === 'Connected', 10_000)
  expect(staleReaders(site)).toEqual([])
})

test.each([
  ['that replica is lost', { kind: 'power-off', target: 'a1' }],
  ['the agent of the writer restarts', { kind: 'install', target: 'a2', backMs: 1_000 }],
])('a replica that caught up during a freeze becomes suspect without the agent of the other one, even if %s', async (_, fault) => {
  const site = await siteOf({ volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }], resyncMs: [0, 0] })
  const [volume] = site.world.volumes as [Mesh]
  await cutStorage(site, 'a2', 'b1', 5_000)
  await cutStorage(site, 'a2', 'a1', 5_000)
  site.apply({ kind: 'install', target: 'a1', backMs: 60_000 })
  site.apply({ kind: 'heal' })
  await site.waitUntil(() => hasGap(meshSideOn(volume, B1) as MeshSide), 10_000)
  await site.wait(1_000)
  site.apply(fault)
  await site.wait(20_000)
  expect([site.suspects, staleReaders(site)]).toEqual([['vm0 on b1'], []])
})

test('a migration to the node of a suspect replica is aborted', async () => {
  const site = await withSuspectsOnB1()
  site.apply({ kind: 'unfence', target: 'b1' })
  await site.wait(60_000)
  site.apply({ kind: 'migrate', vm: 5, to: 'b1' })
  await site.wait(10_000)
  expect([site.writers[5], site.world.counts.get('migrations begun')]).toEqual(['a2', 1])
})

test('one of three replicas is repaired if it lacks the writes that hung at a demotion, and no node is fenced at its return', async () => {
  const site = await siteOf({ fullCopyMs: 10_000, volumes: [{ home: 'a2', replicas: ['a1', 'a2', 'b1'] }] })
  const [volume] = site.world.volumes as [Mesh]
  await cutStorage(site, 'a', 'b', 4_000)
  runMeshCommand(volume, meshSideOn(volume, A2) as MeshSide, { kind: 'secondary-force', resource: 'vm0' }, site.world.timeline.nowMs)
  await site.wait(4_000)
  expect(volume.sides.map(({ unsharedWrite }) => unsharedWrite)).toEqual(['marked', 'marked', undefined])
  site.apply({ kind: 'heal' })
  await site.wait(60_000)
  expect([site.harm([]).copiedKib > 0, site.suspects]).toEqual([true, []])
})

test.each([false, true])(
  'a resync that overwrites a write of a frozen VM is repeated in full (no agent sees the thaw: %s)',
  async (isUnseen) => {
    const site = await siteOf({ volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }], fullCopyMs: 10_000 })
    const [volume] = site.world.volumes as [Mesh]
    const target = meshSideOn(volume, B1) as MeshSide
    replaceDisk(site, 'b1', 60_000)
    await site.wait(5_000)
    await cutStorage(site, 'a2', 'a1', 500)
    await cutStorage(site, 'a2', 'b1', 250)
    // The target notices the cut first, so DRBD does not outdate the source.
    loseEnd(volume, target, endTo(target, A2) as MeshEnd, { frozen: () => {} })
    await site.wait(1_500)
    target.syncedAtMs = 0
    await site.wait(8_000)
    expect([target.disk, target.hasUndoneWrite]).toEqual(['UpToDate', true])
    if (isUnseen) {
      site.apply({ kind: 'install', target: 'a2', backMs: 1_000 })
      await site.wait(500)
      site.apply({ kind: 'heal', between: ['a2', 'b1'] })
    }
    await site.wait(isUnseen ? 3_000 : 5_000)
    site.apply({ kind: 'heal' })
    await site.wait(60_000)
    expect([hasGap(target), site.suspects, site.writers, site.harm([]).violations]).toEqual([false, [], ['a2'], []])
  },
)

test.each([
  ['reaches a connected replica', 'Connected', 'Connected', 'UpToDate', true],
  ['does not reach a replica that its writer has disconnected', 'StandAlone', 'Connected', 'UpToDate', false],
  ['does not reach a replica that has disconnected its writer', 'Connected', 'StandAlone', 'UpToDate', false],
  ['does not reach a replica whose disk has failed', 'Connected', 'Connected', 'Diskless', false],
])('a write that hangs %s', async (_, atWriter, atReplica, disk, isReached) => {
  const site = await siteOf({ volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }] })
  const [volume] = site.world.volumes as [Mesh]
  Object.assign(endTo(meshSideOn(volume, A2) as MeshSide, B1) as MeshEnd, { connection: atWriter })
  Object.assign(endTo(meshSideOn(volume, B1) as MeshSide, A2) as MeshEnd, { connection: atReplica })
  Object.assign(meshSideOn(volume, B1) as MeshSide, { disk })
  writeToMesh(volume, A2, { passes: (_from, to) => to !== A1, isLostFor: () => false, nowMs: site.world.timeline.nowMs })
  expect([A2, A1, B1].map((node) => meshSideOn(volume, node)?.hasHangingWrite)).toEqual([true, false, isReached])
})

test('a writer that has lost a resync target is suspended only when it notices the loss of the source', async () => {
  const site = await siteOf({ volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }] })
  const [volume] = site.world.volumes as [Mesh]
  const writer = meshSideOn(volume, A2) as MeshSide
  replaceDisk(site, 'b1', HOUR_MS)
  await site.wait(5_000)
  await cutStorage(site, 'a', 'b', 2_000)
  site.apply({ kind: 'power-off', target: 'a1' })
  expect([endTo(writer, A1)?.connection, awaitsOutdatedReplica(volume, writer)]).toEqual(['Connected', false])
  await site.wait(2_000)
  expect([endTo(writer, A1)?.connection, awaitsOutdatedReplica(volume, writer)]).toEqual(['Connecting', true])
})

/** The resync of b1 has just ended. */
async function afterResync(lateGenerationShare: number, during?: (site: Site) => void): Promise<Site> {
  const site = await siteOf({ volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }], fullCopyMs: 10_000 })
  site.world.lateGenerationShare = lateGenerationShare
  replaceDisk(site, 'b1', 5_000)
  await site.wait(3_000)
  during?.(site)
  await site.wait(2_500)
  expect(meshSideOn(site.world.volumes[0] as Mesh, B1)?.resyncs).toBeGreaterThan(0)
  site.world.lateGenerationShare = 0
  return site
}

const readsOff = ({ world }: Site): number => world.volumes[0].sides.flatMap(({ ends }) => ends).filter(({ isUnread }) => isUnread).length

test('a VM does not read a replica that missed a write as its resync ended', async () => {
  const site = await afterResync(1)
  await site.wait(15_000)
  const { counts } = site.world
  const staleReads = [...counts.keys()].filter((name) => name.startsWith('exception P4'))
  expect([counts.get('drbd copy-marked'), staleReads, site.suspects, readsOff(site), site.harm([]).violations]).toEqual([1, [], [], 0, []])
})

test.each(['a1', 'a2', 'b1'])('reads from a resynced replica stay off until the agent on %s is back', async (target) => {
  const site = await afterResync(0, (one) => one.apply({ kind: 'install', target, backMs: 2_500 }))
  await site.wait(10_000)
  const whileDown = readsOff(site)
  await site.waitUntil(() => site.world.nodes.every(({ state }) => state !== undefined), 100_000)
  await site.wait(10_000)
  expect([whileDown, readsOff(site), site.writers]).toEqual([1, 0, ['a2']])
})

test('a source that is lost just after its resync gets a full copy, because the writer started no generation', async () => {
  const site = await afterResync(0)
  const source = meshSideOn(site.world.volumes[0] as Mesh, A1) as MeshSide
  site.apply({ kind: 'power-off', target: 'a1' })
  await site.wait(40_000)
  const whileAway = site.writers
  site.apply({ kind: 'power-on', target: 'a1' })
  await site.wait(90_000)
  expect([whileAway, site.world.counts.get('drbd copy-all'), hasGap(source), site.suspects]).toEqual([['a2'], 1, false, []])
  expect(site.harm([]).violations).toEqual([])
})

test.each(['Outdated', 'Consistent'])('a VM waits for a source that is cut off and %s just after its resync', async (disk) => {
  const site = await afterResync(0)
  const [volume] = site.world.volumes as [Mesh]
  const source = Object.assign(meshSideOn(volume, A1), { missesOutdating: disk === 'Consistent' })
  const copiedKib = site.harm([]).copiedKib
  await cutStorage(site, 'a2', 'a1', 3_000)
  const [before, shown] = [volume.acknowledged, staysConsistent(source) ? 'Consistent' : source.disk]
  await site.wait(8_000)
  const duringCut = [shown, volume.acknowledged !== before]
  site.apply({ kind: 'heal' })
  await site.wait(20_000)
  expect([duringCut, site.writers, site.suspects, readsOff(site)]).toEqual([[disk, false], ['a2'], [], 0])
  expect(site.harm([])).toMatchObject({ violations: [], copiedKib })
})

test('an operator is called if the source that a VM waited for keeps marks for its target', async () => {
  const site = await afterResync(0)
  await cutStorage(site, 'a2', 'a1', 3_000)
  // The model clears the marks of the writer's last writes, which DRBD keeps here.
  endTo(meshSideOn(site.world.volumes[0] as Mesh, A1), B1).marks = 1
  // The source is suspect for a moment at its return, and a copy in that time would clear them.
  site.apply({ kind: 'suspension', isSuspended: true })
  await site.wait(2_000)
  site.apply({ kind: 'heal' })
  await site.wait(8_000)
  site.apply({ kind: 'suspension', isSuspended: false })
  await site.wait(15_000)
  const alarms = site.world.nodes.flatMap(({ storage }) => storage.runtime.status().alarms.map(({ kind }) => kind))
  expect([site.writers, alarms, site.harm([]).violations]).toEqual([['a2'], ['replicas-differ'], []])
})

test('a VM resumes after a long cut from a source that stayed Consistent', async () => {
  const site = await afterResync(0)
  meshSideOn(site.world.volumes[0] as Mesh, A1).missesOutdating = true
  await cutStorage(site, 'a2', 'a1', 40_000)
  const duringCut = site.writers
  site.apply({ kind: 'heal' })
  await site.wait(20_000)
  expect([duringCut, site.writers, site.suspects, site.harm([]).violations]).toEqual([[undefined], ['a2'], [], []])
})

test('a VM continues on the resync target if the source that it waited for loses power just after its return', async () => {
  const site = await afterResync(0)
  const [volume] = site.world.volumes as [Mesh]
  meshSideOn(volume, A1).missesOutdating = true
  await cutStorage(site, 'a2', 'a1', 5_000)
  const before = volume.acknowledged
  site.apply({ kind: 'heal' })
  const hasResumed = await site.waitUntil(() => volume.acknowledged !== before, 30_000)
  site.apply({ kind: 'power-off', target: 'a1' })
  await site.wait(60_000)
  expect([hasResumed, site.writers, site.suspects, site.harm([]).violations]).toEqual([true, ['a2'], [], []])
})

test.each([
  ['loses power', { kind: 'power-off', target: 'a1' }],
  ['shuts down', { kind: 'shutdown', target: 'a1', backMs: 60_000 }],
] as const)('a VM that waits for its source resumes when that node %s', async (_, fault) => {
  const site = await afterResync(0)
  const [volume] = site.world.volumes as [Mesh]
  await cutStorage(site, 'a2', 'a1', 20_000)
  const before = volume.acknowledged
  site.apply(fault)
  await site.wait(40_000)
  const hasResumed = volume.acknowledged !== before
  site.apply({ kind: 'heal' })
  site.apply({ kind: 'power-on', target: 'a1' })
  await site.wait(120_000)
  const source = meshSideOn(volume, A1) as MeshSide
  expect([hasResumed, source.head === volume.acknowledged, hasGap(source), site.suspects, site.harm([]).violations]).toEqual([
    true,
    true,
    false,
    [],
    [],
  ])
})

test('a source can shut down just after its resync without stopping the VM', async () => {
  const site = await afterResync(0)
  site.apply({ kind: 'shutdown', target: 'a1', backMs: 120_000 })
  await site.wait(15_000)
  expect([site.writers, site.harm([]).violations]).toEqual([['a2'], []])
})

test('a returning suspect that is sent the marks of its own gap does not accuse the sound replica', async () => {
  const site = await siteOf({ volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }], fullCopyMs: 10_000 })
  const suspect = meshSideOn(site.world.volumes[0] as Mesh, B1) as MeshSide
  site.apply({ kind: 'power-off', target: 'b1' })
  await site.wait(3_000)
  await cutStorage(site, 'a2', 'a1', 3_000)
  site.apply({ kind: 'heal' })
  await site.wait(30_000)
  await cutStorage(site, 'a2', 'b1', 0)
  site.apply({ kind: 'power-on', target: 'b1' })
  await site.waitUntil(() => suspect.disk === 'Outdated', 30_000)
  // The model sends no marks, so this test causes the events of the trace.
  const end = endTo(suspect, A1) as MeshEnd
  end.marks = 2
  await site.wait(5_000)
  const before = site.suspects
  site.apply({ kind: 'heal' })
  const { timeline } = site.world
  while (suspect.disk === 'Outdated' && timeline.nowMs < 120_000) await timeline.runUntil(timeline.nowMs + 5)
  end.marks = 3
  site.apply({ kind: 'storage', target: 'a1', how: 'hang', forMs: 2_000 })
  await site.wait(30_000)
  expect([before, site.suspects, hasGap(suspect), site.harm([]).violations]).toEqual([['vm0 on b1'], [], false, []])
})

test.each([
  ['gets a full copy if that one left later, as does that one', 40_000, 2],
  ['needs no copy if both left together', 0, 0],
])('a replica that is resynced before it reaches the writer, and then meets an older one, %s', async (_, apartMs, copies) => {
  const site = await siteOf({ volumes: [{ home: 'b2', replicas: ['a1', 'a2', 'b1'] }], resyncMs: [500, 500], fullCopyMs: 10_000 })
  site.world.lateGenerationShare = 0
  const volume = site.world.volumes[0] as Mesh
  const target = meshSideOn(volume, A2) as MeshSide
  site.apply({ kind: 'power-off', target: 'a2' })
  await site.wait(apartMs)
  site.apply({ kind: 'power-off', target: 'a1' })
  await site.wait(30_000)
  await cutStorage(site, 'a', 'b2', 0)
  await cutStorage(site, 'a1', 'b1', 0)
  site.apply({ kind: 'power-on', target: 'a2' })
  await site.waitUntil(() => target.resyncs > 0, 60_000)
  site.apply({ kind: 'unfence', target: 'a2' })
  await site.wait(2_000)
  site.apply({ kind: 'power-on', target: 'a1' })
  await site.waitUntil(() => endTo(target, A1)?.connection === 'Connected', 60_000)
  const hasMet = target.resyncs > 0 && endTo(target, A1)?.connection === 'Connected'
  site.apply({ kind: 'heal' })
  await site.wait(90_000)
  const hasAnyGap = volume.sides.some((side) => side.part === 'replica' && hasGap(side))
  expect([hasMet, site.world.counts.get('drbd copy-all') ?? 0]).toEqual([true, copies])
  expect([hasAnyGap, site.suspects, site.harm([]).violations]).toEqual([false, [], []])
})
