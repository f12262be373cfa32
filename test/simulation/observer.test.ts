/** The observer sees stalls that no agent reports. Each test stands in for a fault of the product. */
import { expect, test } from 'vitest'
import { violateFor } from '../../src/testbed/sim/observer/violations.ts'
import { meshSideOn } from '../../src/testbed/sim/world/mesh.ts'
import { Site } from '../bench/site-life/site.ts'

async function siteWithVmOn(home: string, watchdogMs: number | undefined): Promise<Site> {
  const site = new Site({ nodesOfRooms: [2, 2], volumes: [{ home, replicas: ['a1', 'b1'] }], watchdogMs, isSpread: true })
  await site.wait(10_000)
  return site
}

async function repeat(site: Site, forMs: number, act: () => void): Promise<void> {
  for (let waitedMs = 0; waitedMs < forMs; waitedMs += 250) {
    act()
    await site.wait(250)
  }
}

const sideOn = ({ world }: Site, name: string) => world.volumes[0] && meshSideOn(world.volumes[0], world.nodeByName.get(name)?.index ?? -1)

test('a short stall of the agent does not reset the clock of a paused VM', async () => {
  const site = await siteWithVmOn('a1', 5_000)
  for (let round = 0; round < 3; round++) {
    await repeat(site, 30_000, () => Object.assign(site.world.copies[0] ?? {}, { state: 'paused' }))
    site.apply({ kind: 'stop', target: 'a1', forMs: 300 })
  }
  expect(site.harm([]).violations).toEqual([expect.stringMatching(/^P7 .* on a1, which is well/)])
})

test('a VM that is bound to a diskless node and never starts is a stall', async () => {
  const site = await siteWithVmOn('a2', 5_000)
  site.world.copies.length = 0
  await repeat(site, 90_000, () => Object.assign(sideOn(site, 'a2') ?? {}, { isUp: false, upAtMs: 1e9 }))
  expect(site.harm([]).violations).toEqual([expect.stringMatching(/^P7 .* bound to a2/)])
})

test.each([30_000, undefined])('a VM that has the storage proof may not wait for another one (watchdog: %s ms)', async (watchdogMs) => {
  const site = await siteWithVmOn('b1', watchdogMs)
  // No command can unlock the survivor.
  for (const end of sideOn(site, 'a1')?.ends ?? []) Object.defineProperty(end, 'isLocked', { get: () => true, set: () => {} })
  site.apply({ kind: 'power-off', target: 'b' })
  await site.wait(20_000)
  expect(site.harm([]).violations[0]).toMatch(/^P7 /)
})

test.each([
  ['b1', 0],
  ['b2', 1],
])('a false confirmation of %s excuses only the volumes of that node', async (name, violations) => {
  const site = await siteWithVmOn('a1', 5_000)
  Object.assign(site.world.observer, { wronglyConfirmed: new Set([name]), isMistakeInForce: true })
  violateFor(site.world, 0, 'lost-write', 'a write of vm0 is lost')
  expect(site.world.observer.violations).toHaveLength(violations)
})
