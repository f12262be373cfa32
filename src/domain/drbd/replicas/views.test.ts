import { expect, test } from 'vitest'
import { agent, fencing, first, heartbeat, lifeOf, unfencing } from '../../../../test/support/protocol-states.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { NO_REPORTS, withPage } from '../../../consensus/wire/storage-report.ts'
import { NO_REPLICAS } from './stored-replicas.ts'
import { connectionView } from './views.ts'

test.each([
  [1, false],
  [3, true],
])('a node that epoch 3 fenced and that killed in epoch %i may reconnect: %s', (killedEpoch, isAllowed) => {
  const membership = fencing(unfencing(fencing(first, 'b1'), 'b1'), 'b1')
  const made = agent('a1', { durable: { membership } })
  made.hear('b1', heartbeat(membership, 1, { killedEpoch }), 0)
  const node = nodeId('b1')
  const page = { kind: 'storage-report', epoch: membership.epoch, sequence: 1, page: 0, pages: 1, entries: [] } as const
  const reports = withPage(NO_REPORTS, { node, incarnation: lifeOf(node), life: 'one' }, page, 0)
  const facts = { state: made.state, kept: NO_REPLICAS, reports, tried: () => new Set(), nowMs: 0 }
  const resource = { name: 'pvc-1', volumes: [{ diskState: 'UpToDate', isClient: false }], connections: [] }
  expect(connectionView(facts as never, membership, resource as never).rejoining.has(node)).toBe(isAllowed)
})
