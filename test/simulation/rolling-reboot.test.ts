/** Reboots every node in turn, as a tool does that continues when a host is up, and measures the stalls of the VMs on the other nodes. */
import { expect, test } from 'vitest'
import { rebootAnswer } from '../../src/report/conditions/reboot.ts'
import { applyFault } from '../../src/testbed/sim/faults/faults.ts'
import { localMs } from '../../src/testbed/sim/node/process.ts'
import { createWorld } from '../../src/testbed/sim/run/make-world.ts'
import { findScenario } from '../../src/testbed/sim/run/scenarios.ts'
import type { VolumePlan } from '../../src/testbed/sim/schedule/schedule.ts'
import { isLive, isWriting } from '../../src/testbed/sim/world/copies.ts'
import type { SimNode, World } from '../../src/testbed/sim/world/world.ts'

const LOOK_EVERY_MS = 500
/** Some resyncs end before the quarantine does, and some long after it. */
const RESYNC_MS = [10_000, 90_000] as const

/** Each pair of nodes mirrors a volume. From 2+2 on, one VM also runs on a node that has no replica. */
function worldOf(size: number): World {
  const volumes: VolumePlan[] = Array.from({ length: size }, (_, index) => {
    const replicas = [`a${index + 1}`, `b${index + 1}`]
    return { home: replicas[index % 2] ?? '', replicas }
  })
  if (size > 1) volumes.push({ home: `b${size}`, replicas: ['a1', 'b1'] })
  const { schedule } = findScenario('node-rebooted-in-order').at(-1) ?? expect.fail('no such scenario')
  const storage = { volumes, hasQuorum: false, upMs: [2_000, 8_000] as const }
  const options = { ...schedule.options, nodesOfRooms: [size, size], vms: volumes.length, isFreezeMode: true, storage, resyncMs: RESYNC_MS }
  return createWorld({ ...schedule, planned: [], options }, false)
}

function isAllowed(world: World, node: SimNode): boolean {
  const { state, storage, name } = node
  if (!state || !storage) return false
  return rebootAnswer({ state, nowMs: localMs(world, node), reported: storage.runtime.reported, own: storage.runtime.facts()?.own }, name)
    .isAllowed
}

/** @returns the longest stall of a VM whose node was not being rebooted */
async function rebootAll(world: World, mayGo: (node: SimNode) => boolean): Promise<number> {
  const { timeline } = world
  let maxMs = 0
  const until = async (what: string, isDone: () => boolean, rebooting?: SimNode): Promise<void> => {
    const untilMs = timeline.nowMs + 600_000
    while (!isDone()) {
      if (timeline.nowMs > untilMs) expect.fail(`waited ten minutes until ${what}`)
      await timeline.runUntil(timeline.nowMs + LOOK_EVERY_MS)
      for (const { node, wroteAtMs, sinceMs } of world.copies.filter(isLive))
        if (node !== rebooting?.index) maxMs = Math.max(maxMs, timeline.nowMs - Math.max(wroteAtMs, sinceMs))
    }
  }
  await timeline.runUntil(15_000)
  // The two replicas of a volume follow each other, which is the worst order.
  for (const node of world.nodes.toSorted((a, b) => a.name.slice(1).localeCompare(b.name.slice(1)))) {
    await until(`${node.name} may go`, () => mayGo(node))
    applyFault(world, { kind: 'shutdown', target: node.name, backMs: 20_000 }, undefined)
    await until(`${node.name} is down`, () => !node.state, node)
    await until(`${node.name} is up`, () => node.state !== undefined, node)
  }
  return maxMs
}

test.each([1, 2, 3, 4, 5])(
  'with %i nodes per room, a rolling reboot that waits for check-reboot stalls no other VM for 5 s',
  async (size) => {
    const world = worldOf(size)
    expect(await rebootAll(world, (node) => isAllowed(world, node))).toBeLessThanOrEqual(5_000)
    expect(world.observer.violations).toEqual([])
    expect(world.copies.filter((copy) => isWriting(copy, world.timeline.nowMs))).toHaveLength(world.volumes.length)
  },
)

test('the same reboot without the gate stalls a VM on an unaffected node', async () => {
  expect(await rebootAll(worldOf(2), () => true)).toBeGreaterThan(5_000)
})
