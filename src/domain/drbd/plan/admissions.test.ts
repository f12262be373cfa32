import { expect, test } from 'vitest'
import { snapshotOf } from '../../../../test/support/drbd-node.ts'
import { AWAY, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { keptPeers, nextAdmissions, type RestartFacts } from './admissions.ts'

const returned = volumeWith({ b1: {}, a2: WRITER })
const ADMITTED = new Map([['b1', 0]])

/** On a1, long after its start. The agent of the fenced b1 is silent. */
function keptWith({ resource = returned, ...change }: Partial<RestartFacts>): readonly string[] {
  const [shown] = snapshotOf(resource).shown
  const facts = { self: 'a1', fenced: new Set(['b1']), admissions: ADMITTED, isHeard: () => false, runsForMs: 60_000 }
  return keptPeers({ ...facts, resource, shown, ...change })
}

test('an admitted peer stays connected while its agent is silent', () => {
  expect([keptWith({}), keptWith({ resource: volumeWith({ b1: {} }, { role: 'Primary' }) })]).toEqual([['b1'], ['b1']])
})

test('a new agent waits five seconds for the reports', () => {
  const after = (runsForMs: number) => keptWith({ admissions: undefined, isHeard: () => true, runsForMs })
  expect([after(4_999), after(5_000)]).toEqual([['b1'], []])
})

const [options] = snapshotOf(returned).shown
const migrating = { ...options, connections: options.connections.map((one) => ({ ...one, allowTwoPrimaries: true })) }

test.each([
  ['it was never admitted', { admissions: undefined }],
  ['its reports decide', { isHeard: () => true }],
  ['it has reconnected since', { resource: volumeWith({ b1: { losses: 1 }, a2: WRITER }) }],
  ['it is Primary', { resource: volumeWith({ b1: { peerRole: 'Primary' }, a2: WRITER }) }],
  ['the volume is unused', { resource: volumeWith({ b1: {} }) }],
  ['the writer is fenced', { fenced: new Set(['b1', 'a2']) }],
  ['this writer is fenced', { resource: volumeWith({ b1: {} }, { role: 'Primary' }), fenced: new Set(['a1', 'b1']) }],
  ['two Primaries are allowed', { shown: migrating }],
  ['the options are unknown', { shown: undefined }],
])('a peer is not kept if %s', (_, change) => {
  expect(keptWith(change)).toEqual([])
})

test('an admission begins with the reports, and ends with its connection or its fence', () => {
  const next = (before, resource, { isFenced = true, isAdmissible = false } = {}) =>
    nextAdmissions(
      before,
      resource,
      (peer) => isFenced && peer === 'b1',
      () => isAdmissible,
    )
  expect([next(undefined, returned, { isAdmissible: true }), next(ADMITTED, returned)]).toEqual([ADMITTED, ADMITTED])
  expect([
    next(undefined, returned),
    next(ADMITTED, volumeWith({ b1: AWAY }), { isAdmissible: true }),
    next(ADMITTED, volumeWith({ b1: { losses: 1 } })),
    next(ADMITTED, returned, { isFenced: false }),
  ]).toEqual([undefined, undefined, undefined, undefined])
})
