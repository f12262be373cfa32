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

test('a node whose host stops has the taint of the fence to come, before anybody has chosen that', async () => {
  bed = await createFailoverBed()
  const made = agent('b1')
  await keepPodsAway({ ...how(), state: () => made.state })
  expect(taintsOfB1()).toEqual([])
  made.give({ kind: 'leaving', isHostStopping: true }, 600)
  await keepPodsAway({ ...how(), state: () => made.state })
  expect(taintsOfB1()).toEqual([{ key: 'roomfence.io/fenced', value: '1', effect: 'NoSchedule' }])
})

test('a node that others fenced leaves that to them', async () => {
  bed = await createFailoverBed()
  await keepPodsAway({ ...how(), state: () => agent('b1', { durable: { membership: fencing(first, 'b1') } }).state })
  expect(taintsOfB1()).toEqual([])
})

test('while the API server is away the node goes all the same', async () => {
  bed = await createFailoverBed()
  await bed.server.faults.refuse()
  const made = agent('b1')
  made.give({ kind: 'leaving', isHostStopping: true }, 600)
  await expect(keepPodsAway({ ...how(), state: () => made.state })).resolves.toBeUndefined()
})
