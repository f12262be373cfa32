import { expect, test } from 'vitest'
import { createMetrics, describeAgent } from './metrics.ts'

test('every series names its node, including the process metrics', async () => {
  const metrics = createMetrics()
  describeAgent(metrics, { node: 'a1', room: 'room-a', version: '1.2.3', commit: '0123abcd', isDryRun: true })
  metrics.roomSurvivable.set({ room: 'room-b' }, 1)
  metrics.persistSeconds.observe(1)
  const samples = (await metrics.registry.metrics()).split('\n').filter((line) => line !== '' && !line.startsWith('#'))
  expect(samples.length).toBeGreaterThan(50)
  expect(samples.filter((line) => !line.includes('agent_node="a1"') || !line.includes('agent_room="room-a"'))).toEqual([])
  expect(samples.filter((line) => /^roomfence_(?:build_info|dry_run|room_survivable)/.test(line))).toEqual([
    'roomfence_build_info{version="1.2.3",commit="0123abcd",agent_node="a1",agent_room="room-a"} 1',
    'roomfence_dry_run{agent_node="a1",agent_room="room-a"} 1',
    'roomfence_room_survivable{room="room-b",agent_node="a1",agent_room="room-a"} 1',
  ])
})
