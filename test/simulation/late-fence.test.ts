/** An outage ends while a fence waits for the witness. The first case was seen in the torture test. */
import { expect, test } from 'vitest'
import { localMs } from '../../src/testbed/sim/node/process.ts'
import { Site } from '../bench/site-life/site.ts'

const fencedOn = ({ members }: Site): string[] => members.filter(({ standing }) => standing !== 'voting').map(({ node }) => node)
const cut = (site: Site, from: string, to: string, isOneWay = false): void => site.apply({ kind: 'cut', from, to, isOneWay })
/** Exact, unlike `Site.wait`. */
const pass = async ({ world }: Site, ms: number): Promise<void> => world.timeline.runUntil(world.timeline.nowMs + ms)

test.each([3_300, 3_800, 4_250])('a node that was cut off for %i ms does not fence the other room after its return', async (forMs) => {
  const volumes = ['a1', 'a2'].map((node) => ({ home: node, replicas: [node, 'b1'] }))
  const site = new Site({ seed: 2, nodesOfRooms: [2, 2], volumes })
  await site.wait(10_000)
  // No other agent of its room can veto.
  site.apply({ kind: 'leave', target: 'b1', backMs: 30_000 })
  await site.wait(5_000)
  for (const to of ['a', 'b1', 'witness']) cut(site, 'b2', to)
  await pass(site, forMs)
  site.apply({ kind: 'heal' })
  await site.wait(10_000)
  expect(fencedOn(site)).toEqual([])
})

/** Room a is preferred, but only room b has a complete replica. */
async function whileRoomAResyncs(seed: number, exited: readonly string[] = []): Promise<Site> {
  const site = new Site({ seed, nodesOfRooms: [2, 2], volumes: [{ home: 'b1', replicas: ['a1', 'b1'] }] })
  await site.wait(10_000)
  site.apply({ kind: 'storage', target: 'a1', how: 'disk-fails' })
  await site.wait(3_000)
  site.apply({ kind: 'storage', target: 'a1', how: 'disk-replaced' })
  for (const side of site.world.volumes[0].sides) if (side.disk === 'Inconsistent') side.syncedAtMs = 3_600_000
  await site.wait(10_000)
  for (const target of exited) site.apply({ kind: 'leave', target, backMs: 600_000 })
  await site.wait(5_000)
  return site
}

test('the room with the newest data wins a cut that briefly lets only the other room be heard', async () => {
  const site = await whileRoomAResyncs(1)
  cut(site, 'a', 'b')
  await pass(site, 5_300)
  site.apply({ kind: 'heal' })
  cut(site, 'b', 'a', true)
  await pass(site, 500)
  cut(site, 'a', 'b')
  await site.wait(20_000)
  expect(fencedOn(site)).toEqual(['a1', 'a2'])
})

test.each([
  { seed: 3, pauseMs: 20_000, exited: [] },
  { seed: 4, pauseMs: 20_000, exited: [] },
  { seed: 3, pauseMs: 12_000, exited: ['a2'] },
])('the room with the newest data wins a cut that follows five short ones: %j', async ({ seed, pauseMs, exited }) => {
  const site = await whileRoomAResyncs(seed, exited)
  for (const afterMs of [pauseMs, pauseMs, pauseMs, pauseMs, 700]) {
    cut(site, 'a', 'b')
    await pass(site, 5_000)
    site.apply({ kind: 'heal' })
    await pass(site, afterMs)
  }
  const before = fencedOn(site)
  cut(site, 'a', 'b')
  await site.wait(20_000)
  expect([before, fencedOn(site)]).toEqual([[], ['a1', 'a2']])
})

test('the backoff of an outage ends when another agent fences the silent node', async () => {
  const site = new Site({ seed: 6, nodesOfRooms: [3, 2], volumes: [{ home: 'a1', replicas: ['a1', 'b1'] }] })
  const { world } = site
  await site.wait(10_000)
  // Room a still hears a3, and vetoes.
  cut(site, 'a3', 'b')
  await pass(site, 50_000)
  site.apply({ kind: 'shutdown', target: 'a3', backMs: 600_000 })
  for (let looks = 0; looks < 400 && fencedOn(site).length === 0; looks++) await pass(site, 50)
  await pass(site, 200)
  const waitsMs = world.nodes.flatMap((node) => (node.state ? [node.state.process.nextAttemptAtMs - localMs(world, node)] : []))
  expect([fencedOn(site), Math.max(...waitsMs) < 3_000]).toEqual([['a3'], true])
})
