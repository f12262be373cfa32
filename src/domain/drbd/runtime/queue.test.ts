import { expect, test } from 'vitest'
import { planFactsOf } from '../../../../test/support/drbd-node.ts'
import { fencing, first } from '../../../../test/support/protocol-states.ts'
import { recordedStatus } from '../../../../test/support/survivor-views.ts'
import { NEW_VOLUME } from '../volume/saved-volume.ts'
import { compareRanks, rankOf } from './queue.ts'

test('the unlock for a running diskless VM ranks before that for a lost VM', () => {
  const { state } = planFactsOf(fencing(first, 'b1'), NEW_VOLUME)
  const reports = { complete: new Map([['b1', { entries: [{ resource: 'lost VM', isPrimary: true }] }]]) }
  const healthy = recordedStatus('tie-breaker-1-healthy')
  const volume = (name, role, peerRole, kind = 'unlock') => {
    const resource = { ...healthy, name, role, connections: [{ ...healthy.connections[0], peer: 'a2', peerRole }] }
    return { name: `${kind} for ${name}`, rank: rankOf({ state, reports }, resource, { kind }, 0) }
  }
  const volumes = [
    volume('local VM', 'Primary', 'Secondary', 'get-gi'),
    volume('no VM', 'Secondary', 'Secondary'),
    volume('lost VM', 'Secondary', 'Secondary'),
    volume('diskless VM', 'Secondary', 'Primary'),
    volume('lost VM', 'Secondary', 'Secondary', 'disconnect-force'),
    volume('local VM', 'Primary', 'Secondary', 'resume-io'),
  ]
  const order = volumes.toSorted((a, b) => compareRanks(a.rank, b.rank)).map(({ name }) => name)
  expect(order).toEqual([
    'resume-io for local VM',
    'disconnect-force for lost VM',
    'unlock for diskless VM',
    'unlock for lost VM',
    'unlock for no VM',
    'get-gi for local VM',
  ])
})
