/** Room b is fenced. a1 has the only current replica, and loses the diskless writer on a2, and then its power. */
import { expect, test } from 'vitest'
import { hasGap, type Mesh } from '../../src/testbed/sim/world/mesh.ts'
import { Site, type SitePlan } from '../bench/site-life/site.ts'

async function siteWithoutRoomB(plan: Partial<SitePlan> = {}) {
  const volumes = [{ home: 'a2', replicas: ['a1', 'b1'] }]
  const site = new Site({ nodesOfRooms: [4, 2], hasReconnectRaces: true, fullCopyMs: 3_000, resyncMs: [0, 0], volumes, ...plan })
  await site.wait(10_000)
  site.apply({ kind: 'power-off', target: 'b' })
  await site.wait(60_000)
  expect(site.writers).toEqual(['a2'])
  return site
}

async function bringBack(site: Site) {
  for (const target of ['a', 'b']) site.apply({ kind: 'power-on', target })
  await site.wait(120_000)
  site.apply({ kind: 'unfence', target: 'b', isChecked: true })
  await site.wait(120_000)
}

const gapsOf = (site: Site) => (site.world.volumes[0] as Mesh).sides.filter((side) => side.part === 'replica').map(hasGap)

test('an agent that was restarting when DRBD lost the writer saves the marks', async () => {
  const site = await siteWithoutRoomB()
  site.apply({ kind: 'leave', target: 'a1', backMs: 1_000 })
  site.apply({ kind: 'cut', from: 'a2', to: 'a1', isOneWay: false })
  await site.wait(15_000)
  site.apply({ kind: 'power-off', target: 'a' })
  site.apply({ kind: 'heal' })
  await bringBack(site)
  expect(gapsOf(site)).toEqual([false, false])
  expect(site.harm([])).toMatchObject({ down: 0, copiedKib: 0, violations: [] })
})

test('an accusation waits for a format that can carry it, and the replica is then repaired', async () => {
  const site = await siteWithoutRoomB({ newestFormat: 2 })
  site.apply({ kind: 'power-off', target: 'a2' })
  await site.wait(2_500)
  site.apply({ kind: 'power-off', target: 'a' })
  await bringBack(site)
  expect(gapsOf(site)).toEqual([false, true])

  for (const { name } of site.world.nodes) {
    site.apply({ kind: 'install', target: name, newestFormat: 6, backMs: 100 })
    await site.wait(10_000)
  }
  site.apply({ kind: 'raise-format' })
  await site.wait(120_000)
  expect(gapsOf(site)).toEqual([false, false])
  expect(site.members.filter(({ standing }) => standing !== 'voting')).toEqual([])
  expect(site.harm([])).toMatchObject({ down: 0, violations: [] })
})
