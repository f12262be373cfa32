import { afterEach, expect, test } from 'vitest'
import { createFailoverBed, type FailoverBed } from '../../../../test/support/failover-bed.ts'
import { createLog } from '../../../lib/observe/log.ts'
import { reportReset } from './reset.ts'

let bed: FailoverBed
afterEach(async () => {
  await bed.close()
})

test('a reset becomes one Event on its Node, once an API server answers, however often the agent starts', async () => {
  bed = await createFailoverBed()
  const { client, server, store } = bed
  await server.faults.refuse()
  const options = {
    client,
    configuration: { node: 'b1' },
    isoTime: () => '2026-01-01T00:01:00.000Z',
    sleep: () => server.faults.accept(),
    signal: new AbortController().signal,
    log: createLog('fatal', 'b1'),
  }
  const reset = { cause: 'pause', reason: 'pause was not verified', at: '2026-01-01T00:00:00.000Z', bootId: 'boot-1' }
  for (const _ of [1, 2]) await reportReset(reset, options)
  const events = store.list('events', 'default').filter(({ metadata }) => metadata.name.includes('reset'))
  expect(events).toHaveLength(1)
  expect(JSON.stringify(events)).toContain('roomfence reset this node at 2026-01-01T00:00:00.000Z: pause was not verified')
})
