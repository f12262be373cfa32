/** On DRBD 9.3.5, the replicas of a diskless VM keep their marks when they meet after a blackout. */
import { expect, test } from 'vitest'
import { Site } from '../bench/site-life/site.ts'

async function afterBlackout(replicas: readonly string[]) {
  const volumes = Array.from({ length: 4 }, () => ({ home: 'b2', replicas }))
  const site = new Site({ nodesOfRooms: [2, 2], hasReconnectRaces: true, hasNewHandshake: true, rebootMs: [20_000, 20_000], volumes })
  await site.wait(10_000)
  for (const kind of ['power-off', 'power-on'] as const) for (const target of ['a', 'b']) site.apply({ kind, target })
  await site.wait(35_000)
  expect(markedVolumes(site)).toBe(volumes.length)
  return site
}

const markedVolumes = ({ world }: Site) =>
  world.volumes.filter(({ sides }) => sides.some(({ ends }) => ends.some(({ marks }) => marks > 0))).length
const alarmsOf = ({ world }: Site) => world.nodes.flatMap(({ storage }) => storage?.runtime.status().alarms ?? [])

test.each([[['a1', 'b1']], [['a1', 'a2', 'b1']]])(
  'the marks of replicas on %j are copied one volume at a time, without an alarm',
  async (replicas) => {
    const site = await afterBlackout(replicas)
    for (let step = 0; step < 400; step++) {
      await site.wait(250)
      expect(alarmsOf(site)).toEqual([])
      expect(site.world.volumes.filter(({ sides }) => sides.some(({ disk }) => disk === 'Inconsistent')).length).toBeLessThan(2)
    }
    const { nodes, volumes, counts } = site.world
    expect(nodes.flatMap(({ storage }) => volumes.flatMap(({ name }) => storage?.runtime.saved(name)?.keptMarks ?? []))).toEqual([])
    expect(counts.get('drbd copy-all')).toBeUndefined()
    expect(site.harm([])).toMatchObject({ down: 0, violations: [] })
  },
)

test('agents that restart before the copy raise no alarm', async () => {
  const site = await afterBlackout(['a1', 'b1'])
  for (const target of ['a1', 'b1']) site.apply({ kind: 'leave', target, backMs: 500 })
  await site.wait(60_000)
  expect([markedVolumes(site), alarmsOf(site)]).toEqual([0, []])
})
