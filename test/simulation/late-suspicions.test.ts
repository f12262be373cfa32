/** a1 misses a write just before or after a short resync to b1, while the agents stall. a2 has the third replica. */
import { expect, test } from 'vitest'
import { runMeshCommand } from '../../src/testbed/sim/world/mesh-changes.ts'
import {
  endTo,
  hasGap,
  type Mesh,
  type MeshEnd,
  type MeshSide,
  meshSideOn,
  signalOn,
  writeToMesh,
} from '../../src/testbed/sim/world/mesh.ts'
import { Site } from '../bench/site-life/site.ts'

async function outcome(sign: 'rise' | 'mark', when: 'before' | 'after') {
  const volumes = [{ home: 'b2', replicas: ['a1', 'a2', 'b1'] }]
  const site = new Site({ seed: 1, nodesOfRooms: [2, 2], paths: 2, watchdogMs: 30_000, fullCopyMs: 3_000, resyncMs: [0, 0], volumes })
  await site.wait(10_000)
  const { timeline } = site.world
  const mesh = site.world.volumes[0] as Mesh
  const [source, third, target, writer] = [0, 1, 2, 3].map((node) => meshSideOn(mesh, node)) as [MeshSide, MeshSide, MeshSide, MeshSide]
  for (const { node } of [source, third, writer]) runMeshCommand(mesh, target, { kind: 'disconnect', peerNodeId: node }, timeline.nowMs)
  await site.wait(3_000)

  for (const node of ['a1', 'a2']) site.apply({ kind: 'stop', target: node, forMs: 800 })
  for (const end of target.ends) end.connection = 'Connecting'
  mesh.changes += 1
  if (when === 'after') await site.wait(750)
  if (sign === 'rise') signalOn(mesh, source, endTo(source, writer.node) as MeshEnd, 'raisedOwnDisk')
  source.missesNextWrite = true
  writeToMesh(mesh, writer.node, { passes: () => true, isLostFor: () => false, nowMs: timeline.nowMs })
  expect([hasGap(source), target.disk === 'UpToDate']).toEqual([true, when === 'after'])

  const suspected = new Set<string>()
  for (let waitedMs = 0; waitedMs < 60_000; waitedMs += 250) {
    await site.wait(250)
    for (const suspect of site.suspects) suspected.add(suspect)
  }
  expect([hasGap(source), site.suspects]).toEqual([false, []])
  return { wasSuspect: suspected.has('vm0 on b1'), hasGap: hasGap(target), violations: [...new Set(site.harm([]).violations)] }
}

test('the target is repaired if its resync began after the disk of the source rose', async () => {
  expect(await outcome('rise', 'before')).toEqual({ wasSuspect: true, hasGap: false, violations: [] })
})

test('the target is not suspect if its resync began before that', async () => {
  expect(await outcome('rise', 'after')).toEqual({ wasSuspect: false, hasGap: false, violations: [] })
})

test('the target keeps the gap if only a mark on the third replica shows it (docs/limits.md)', async () => {
  const violations = ['lost-write: vm0: the replica on b1 lacks a write, and no agent reports that']
  expect(await outcome('mark', 'before')).toEqual({ wasSuspect: false, hasGap: true, violations })
})
