import { afterEach, expect, test } from 'vitest'
import { createFailoverBed, type FailoverBed } from '../../../../test/support/failover-bed.ts'
import { agent, fencing, first } from '../../../../test/support/protocol-states.ts'
import { createLog } from '../../../lib/observe/log.ts'
import { keepPodsAway } from './own-pods.ts'

let bed: FailoverBed
afterEach(async () => {
  await bed.close()
})

const taintsOfB1 = () =>
  (bed.store.get('nodes', undefined, 'b1') as { spec?: { taints?: readonly object[] } } | undefined)?.spec?.taints ?? []
const how = () => ({ client: bed.client, log: createLog('fatal', 'b1'), signal: new AbortController().signal, timeoutMs: 5_000 })

test('a node that shuts down taints itself for the coming fence, before that fence is chosen', async () => {
  bed = await createFailoverBed()
  const made = agent('b1')
  await keepPodsAway({ ...how(), state: () => made.state })
  expect(taintsOfB1()).toEqual([])
  made.give({ kind: 'leaving', isHostStopping: true }, 600)
  await keepPodsAway({ ...how(), state: () => made.state })
  expect(taintsOfB1()).toEqual([{ key: 'roomfence.io/fenced', value: '1', effect: 'NoSchedule' }])
})

test('a node that its peers have fenced does not taint itself', async () => {
  bed = await createFailoverBed()
  await keepPodsAway({ ...how(), state: () => agent('b1', { durable: { membership: fencing(first, 'b1') } }).state })
  expect(taintsOfB1()).toEqual([])
})

test('the shutdown continues during an API outage', async () => {
  bed = await createFailoverBed()
  await bed.server.faults.refuse()
  const made = agent('b1')
  made.give({ kind: 'leaving', isHostStopping: true }, 600)
  await expect(keepPodsAway({ ...how(), state: () => made.state })).resolves.toBeUndefined()
})
