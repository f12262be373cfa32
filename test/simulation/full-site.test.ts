/** Single events at a site with diskless VMs and the recommended settings. */
import { expect, test } from 'vitest'
import { Site } from '../bench/site-life/site.ts'

test.each([
  [200_000, 0],
  [300_000, 3],
])('an outage of %i ms resets %i nodes that have NFS pods but no VM', async (outageMs, resets) => {
  // a1 and b1 have replicas, and b2 has no volume at all.
  const site = new Site({ nodesOfRooms: [2, 2], volumes: [{ home: 'a2', replicas: ['a1', 'b1'] }], array: { homes: ['a1', 'b1', 'b2'] } })
  await site.wait(15_000)
  site.beginEvent()
  for (const from of ['a', 'b']) for (const to of ['a', 'b', 'witness', 'api']) site.apply({ kind: 'cut', from, to, isOneWay: false })
  await site.wait(outageMs)
  expect(site.harm([])).toMatchObject({ resets, violations: [] })
})
