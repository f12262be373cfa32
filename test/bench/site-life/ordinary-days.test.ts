import { expect, test } from 'vitest'
import { days } from './days.ts'
import { runDay } from './ordinary-days.ts'

test.each(Object.keys(days))('with 2+2 nodes, no VM is harmed by: %s', async (event) => {
  const harm = await runDay(event, 0)
  expect(harm).toMatchObject({ down: 0, killed: 0, resets: 0, operatorActions: 0, violations: [] })
  // A node that loses its network stalls the VMs that have a replica on it, until it is fenced.
  expect(harm?.otherDownMs).toBeLessThanOrEqual(event.startsWith('a node ') ? 40_000 : 5_000)
})

test('during a long switch restart, outnumbered nodes say why they fence nobody', async () => {
  const log: string[] = []
  expect(await runDay('switch restart, the witness stays reachable', 4, (line) => log.push(line))).toMatchObject({ violations: [] })
  expect(log.join('\n')).toContain('the witness still hears more of the cluster than a1 does')
})
