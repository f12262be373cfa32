import { expect, it } from 'vitest'
import { fencing, first } from '../../../../test/support/protocol-states.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { lastReplicas, type ReplicaReport } from './last-replicas.ts'

const lastOn = (nodes: readonly string[], reports: Readonly<Record<string, readonly ReplicaReport[]>>, now = first): readonly string[] =>
  lastReplicas(now, nodes.map(nodeId), (node) => reports[node])

it('a last replica is one that no remaining node has in sync', () => {
  const [good, behind] = [storageEntry('b1'), storageEntry('b1', { isPeerUpToDate: false })]
  expect(lastOn(['a1'], { a1: [good] })).toEqual([])
  expect(lastOn(['a1'], { a1: [behind] })).toEqual(['pvc-1'])
  expect(lastOn(['a1'], { a1: [storageEntry('b1', { isConnected: false })] })).toEqual(['pvc-1'])
  expect(lastOn(['a1', 'b1'], { a1: [good] })).toEqual(['pvc-1'])
  expect(lastOn(['a2'], { a1: [behind] })).toEqual([])
})

it('the peer’s report is used if the leaving node reports nothing', () => {
  expect(lastOn(['b1'], { a1: [storageEntry('b1', { isOwnUpToDate: false })] })).toEqual(['pvc-1'])
})

it('a replica on a fenced node does not count', () => {
  expect(lastOn(['a1'], { a1: [storageEntry('b1')] }, fencing(first, 'b1'))).toEqual(['pvc-1'])
})

it.each([
  [true, []],
  [false, ['pvc-1']],
])('a disconnected replica counts only if the writer is frozen: %s', (isFrozen, last) => {
  const apart = { isConnected: false, isPeerUpToDate: false }
  const reports = { a1: [storageEntry('b1', apart)], b1: [storageEntry('a1', { ...apart, isPrimary: true, isFrozen })] }
  expect(lastOn(['b1'], reports)).toEqual(last)
})
