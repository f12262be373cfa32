import { expect, it } from 'vitest'
import type { Connection } from '../../../domain/drbd/model.ts'
import { createWorld } from '../run/make-world.ts'
import { generate } from '../schedule/generate.ts'
import { attachUser } from '../world/mesh-changes.ts'
import { endTo, type Mesh, type MeshEnd, type MeshSide, meshSideOn } from '../world/mesh.ts'
import type { SimNode } from '../world/world.ts'
import { eventsSoFar, readDrbd } from './drbd-reading.ts'

/** The agent of a replica's node, after its first reading. */
function reader() {
  const schedule = generate(1, 'hostile')
  const world = createWorld({ ...schedule, options: { ...schedule.options, nodesOfRooms: [2, 2] }, strikes: [] }, false)
  const mesh = world.volumes[0] as Mesh
  const side = mesh.sides[0] as MeshSide
  const node = world.nodes[side.node] as SimNode
  const earlier = eventsSoFar(world, node)
  const read = (peer: number, nowMs: number): Connection | undefined => {
    const snapshot = readDrbd(world, node, { kind: 'unknown', reason: '' }, nowMs, earlier)
    return snapshot.kind === 'known' ? snapshot.resources[0]?.connections.find(({ peerNodeId }) => peerNodeId === peer) : undefined
  }
  read(0, 0)
  return { mesh, side, read, unused: world.nodes.findIndex(({ index }) => !meshSideOn(mesh, index)) }
}

it('marks a diskless peer that LINSTOR has just added, or may be removing', () => {
  const { mesh, side, read, unused } = reader()
  attachUser(mesh, unused)
  expect(read(unused, 100)?.createdAtMs).toBe(100)
  ;(endTo(side, unused) as MeshEnd).connection = 'StandAlone'
  expect(read(unused, 200)?.isBeingSetUp).toBe(true)
  expect(read(unused, 5_000)?.isBeingSetUp).toBeUndefined()
})

it('shows a connection that began and ended between two readings', () => {
  const { side, read } = reader()
  const end = side.ends[0] as MeshEnd
  end.losses = 1
  expect(read(end.peer, 100)?.lossesAtFormerConnect).toBeUndefined()
  end.losses = 2
  expect(read(end.peer, 200)).toMatchObject({ lossesAtConnect: 2, lossesAtFormerConnect: 1 })
})

it('shows marks for the target of a running resync, even if the model has counted no write for it', () => {
  const { mesh, side, read } = reader()
  const target = mesh.sides.find((one) => one !== side && one.part === 'replica') as MeshSide
  const marked = (nowMs: number) => read(target.node, nowMs)?.volumes[0]?.outOfSyncKib
  expect(marked(100)).toBe(0)
  Object.assign(target, { disk: 'Inconsistent', resyncsFrom: side.node })
  expect(marked(200)).toBe(4)
})
