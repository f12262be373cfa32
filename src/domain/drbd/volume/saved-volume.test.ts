import { expect, test } from 'vitest'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { rebooted, restarted } from '../../../../test/support/drbd-node.ts'
import { agent } from '../../../../test/support/protocol-states.ts'
import { AWAY, type End, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { remembered } from '../../../../test/support/survivor-views.ts'
import type { Resource } from '../model.ts'
import {
  afterCommand,
  afterLostWrites,
  afterReading,
  beforeCommand,
  isInDispute,
  mayTrustReplica,
  NEW_VOLUME,
  type SavedVolume,
} from './saved-volume.ts'

test('a clean disconnect from a peer is remembered until this node reconnects or boots', () => {
  const peer = { resource: 'pvc-1', peer: 'b1', peerNodeId: 1 }
  const saved = { ...NEW_VOLUME, ...beforeCommand(NEW_VOLUME, { kind: 'disconnect', ...peer }) }
  expect(restarted(saved).left).toEqual(new Set(['b1']))
  expect(afterCommand(restarted(saved), { kind: 'connect', ...peer })?.left).toEqual(new Set())
  expect(rebooted(saved).left).toBeUndefined()
})

test('a peer that has connected again is no longer marked', () => {
  const saved = { ...NEW_VOLUME, touched: new Set(['b1']) }
  const after = (lostAtMs?: number) => ({ ...saved, ...afterReading(saved, remembered(['b1'], { lostAtMs }), () => true) }).touched.size
  expect([after(5), after()]).toEqual([1, 0])
})

test('a disk failure clears the replica’s record', () => {
  const saved: SavedVolume = { ...NEW_VOLUME, memory: remembered(['b1']), verdict: { kind: 'unknown', bases: new Map([['b1', 1]]) } }
  const after = (diskState: string, connectionState: string, isClient = false) =>
    afterLostWrites(
      saved,
      { volumes: [{ diskState, isClient }], connections: [{ peer: 'b1', connectionState }] } as unknown as Resource,
      () => true,
    )
  const { memory, verdict } = { ...saved, ...after('Diskless', 'Connecting') }
  expect([memory?.get('b1')?.confirmation, verdict]).toEqual(['none', undefined])
  // A tie-breaker, a disk that is there, and one that DRBD has not attached yet.
  const changes = [after('Diskless', 'Connected', true), after('UpToDate', 'Connected'), after('Diskless', 'StandAlone')]
  expect(changes).toEqual([undefined, undefined, undefined])
})

test('a disk that is Consistent after a boot loses its record once a writer runs beside it', () => {
  const isKept = (writer: End, lostAtMs: number, mayWrite = true) => {
    const saved = { ...NEW_VOLUME, memory: remembered(['a1'], { lostAtMs }) }
    return afterLostWrites(saved, volumeWith({ a1: AWAY, a2: writer }, { disk: 'Consistent' }), () => mayWrite) === undefined
  }
  expect(isKept(WRITER, -Infinity, false)).toBe(true)
  // The last is the moment after the loss of a migration's other Primary.
  expect([isKept(WRITER, -Infinity), isKept({ ...WRITER, peerRole: 'Secondary' }, -Infinity), isKept(WRITER, 5)]).toEqual([
    false,
    true,
    true,
  ])
})

test('a node that consents to its fence does not trust its replicas, although it still votes', () => {
  const a1 = agent('a1')
  const { state } = a1
  expect(mayTrustReplica(state, true)).toBe(true)
  a1.give({ kind: 'leaving', isHostStopping: true }, 1)
  expect(state.epoch.own?.standing).toBe('voting')
  expect(mayTrustReplica(state, true)).toBe(false)
})

test('a replica is in dispute while it is suspect or differs from another', () => {
  const changes = [{}, { suspicion: { kind: 'full' } }, { differing: new Set(['b1']) }]
  const disputes = changes.map((change) => isInDispute({ ...NEW_VOLUME, ...change } as SavedVolume, volumeWith({ b1: {} }), () => []))
  expect(disputes).toEqual([false, true, true])
})

test('the marks of a peer dispute a replica only if the two are in sync, and that peer is Secondary', () => {
  const disputes = (resource: Resource, isPrimary = false) =>
    isInDispute(NEW_VOLUME, resource, () => [storageEntry('b2', { isPrimary, repair: { hasMarks: true } })])
  const inSync = volumeWith({ b1: {} })
  const others = [disputes(inSync, true), disputes(volumeWith({ b1: AWAY })), disputes(volumeWith({ b1: {} }, { disk: 'Outdated' }))]
  expect([disputes(inSync), others]).toEqual([true, [false, false, false]])
})

test('a replica that differed is not in dispute while it is cut off from a current one', () => {
  const disputes = (b1: End) => isInDispute({ ...NEW_VOLUME, differing: new Set(['b1']) }, volumeWith({ b1 }), () => [storageEntry('a1')])
  expect([disputes({}), disputes(AWAY)]).toEqual([true, false])
})

test('a difference that a peer knows of is no dispute while this replica is cut off from a current one', () => {
  const reportOf = (peer: string) => [storageEntry('a1', peer === 'a2' ? { repair: { isDiffering: true } } : {})]
  const disputes = (b1: End) => isInDispute(NEW_VOLUME, volumeWith({ a2: {}, b1 }), reportOf)
  expect([disputes({}), disputes(AWAY)]).toEqual([true, false])
})
