/** a1 is fenced and has missed writes, b1 and b2 are the other replicas, and a2 is the diskless writer. */
import { describe, expect, test } from 'vitest'
import { AWAY, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { isKeptGeneration, planGenerationCheck, planQuorumPolicy } from './kept-generation.ts'

describe('the writer', () => {
  function commandFor({ own = {}, options = {}, saved = {} } = {}) {
    const resource = volumeWith({ a1: {}, b1: {} }, { role: 'Primary', disk: 'Diskless', ...own })
    return planQuorumPolicy({ resource, shown: { quorum: 'off', onNoQuorum: 'suspend-io', connections: [], ...options }, saved })?.command
  }

  test('sets on-no-quorum while quorum is off', () => {
    expect(commandFor()).toEqual({ kind: 'quorum-policy', resource: 'pvc-1' })
  })

  test.each([
    ['it is set', { options: { onNoQuorum: 'io-error' } }],
    ['quorum is on', { options: { quorum: 'majority' } }],
    ['quorum is off only for a takeover', { saved: { formerQuorum: 'majority' } }],
    ['it migrates', { options: { connections: [{ allowTwoPrimaries: true }] } }],
    ['it has a disk', { own: { disk: 'UpToDate' } }],
    ['it is Secondary', { own: { role: 'Secondary' } }],
    ['it is frozen', { own: { isFrozen: true } }],
  ])('does not if %s', (_, change) => {
    expect(commandFor(change)).toBeUndefined()
  })
})

describe('a surviving replica', () => {
  const OUT = { ...AWAY, connectionState: 'StandAlone', outOfSyncKib: 8 }
  const two = { a1: OUT, a2: WRITER }

  function commandFor({ ends = { ...two, b2: {} }, own = {}, saved = {}, checked = [], fenced = 'a1', quorum = 'off', fencing } = {}) {
    const connections = [{ peer: 'a2', peerNodeId: 2, protocol: 'C', fencing: fencing ?? 'resource-and-stonith' }]
    const view = { resource: volumeWith(ends, own), shown: { quorum, connections }, saved: { awaitingResync: new Set(['a1']), ...saved } }
    return planGenerationCheck(view, new Set(checked), (peer) => peer === fenced)?.command
  }

  test.each([
    ['there is a third replica', {}],
    ['quorum is on', { ends: two, quorum: 'majority' }],
    ['freeze mode is off', { ends: two, fencing: 'dont-care' }],
  ])('reads the UUIDs for a fenced replica that has missed writes if %s', (_, change) => {
    expect(commandFor(change)).toMatchObject({ kind: 'get-gi', peer: 'a1', volume: 0 })
  })

  test.each([
    ['it is one of two in freeze mode', { ends: two }],
    ['it is one of two, and no diskless node has the volume', { ends: { a1: OUT }, quorum: 'majority' }],
    ['it is one of two, and the writer', { ends: two, quorum: 'majority', own: { role: 'Primary' } }],
    ['the replica may connect at any time', { ends: { a1: { ...OUT, connectionState: 'Connecting' }, b2: {} } }],
    ['the replica has no marks', { ends: { a1: { ...OUT, outOfSyncKib: 0 }, b2: {} } }],
    ['the replica is not fenced', { fenced: '' }],
    ['only another replica has missed writes', { saved: { awaitingResync: new Set(['b2']) } }],
    ['the replica is already accused', { saved: { accused: new Map([['a1', { need: 'full' }]]) } }],
    ['it has already read them', { checked: ['a1'] }],
    ['it is suspect', { saved: { suspicion: { kind: 'full' } } }],
    ['it is Inconsistent', { own: { disk: 'Inconsistent' } }],
  ])('does not if %s', (_, change) => {
    expect(commandFor(change)).toBeUndefined()
  })
})

test('a bitmap UUID that is zero or the current one shows a kept generation', () => {
  // From DRBD 9.3.3, in the second outage of an idle VM's replica, with each value of `on-no-quorum`.
  const outputs = [
    '49A51F37E38E3DDE:0000000000000000:B564C67D2168165C:1111111111111110',
    'ED22816722CB50F6:9D07DA6C1D3530C4:D7652EB2101B6E18:1111111111111110',
    'pvc-1: No such resource',
    '75D41B87DBD8A06C:75D41B87DBD8A06D:1111111111111110:0000000000000000:1:1:1:0:0:0:0:0:0:1:0:1:1:1',
  ]
  expect(outputs.map(isKeptGeneration)).toEqual([true, false, false, true])
})
