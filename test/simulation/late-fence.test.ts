/** An outage ends while a fence waits for the witness. Seen in the torture test. */
import { expect, test } from 'vitest'
import { Site } from '../bench/site-life/site.ts'

test.each([3_300, 3_800])('a node that was cut off for %i ms does not fence the other room after its return', async (forMs) => {
  const volumes = ['a1', 'a2'].map((node) => ({ home: node, replicas: [node, 'b1'] }))
  const site = new Site({ nodesOfRooms: [2, 2], volumes })
  await site.wait(10_000)
  // No other agent of its room can veto.
  site.apply({ kind: 'leave', target: 'b1', backMs: 30_000 })
  await site.wait(5_000)
  for (const to of ['a', 'b1', 'witness']) site.apply({ kind: 'cut', from: 'b2', to, isOneWay: false })
  await site.wait(forMs)
  site.apply({ kind: 'heal' })
  await site.wait(10_000)
  expect(site.members.filter(({ standing }) => standing !== 'voting').map(({ node }) => node)).toEqual([])
})
