/** Whom DRBD was told to connect, and for how long that counts. */
import { expect, test } from 'vitest'
import { Connects } from './connects.ts'

test('a connect counts as ordered until a disconnect, and as attempted only briefly', () => {
  const connects = new Connects()
  const b1 = { resource: 'pvc-1', peer: 'b1', peerNodeId: 1 }
  connects.note({ kind: 'connect', ...b1 }, 0)
  connects.note({ kind: 'unlock', ...b1 }, 0)
  expect([connects.ordered('pvc-1'), connects.tried('pvc-1', 4_000), connects.tried('pvc-1', 6_000)]).toEqual([
    new Set(['b1']),
    new Set(['b1']),
    new Set(),
  ])
  for (const kind of ['disconnect', 'disconnect-force'] as const) {
    connects.note({ kind: 'connect', ...b1 }, 0)
    connects.note({ kind, ...b1 }, 0)
    expect(connects.ordered('pvc-1')).toEqual(new Set())
  }
  expect(connects.ordered('pvc-2')).toEqual(new Set())
})
