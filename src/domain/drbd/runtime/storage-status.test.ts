import { expect, test } from 'vitest'
import { keptAfter, snapshotOf } from '../../../../test/support/drbd-node.ts'
import { recordedStatus } from '../../../../test/support/survivor-views.ts'
import type { DrbdSnapshot } from '../drbdsetup.ts'
import type { FreezeJudgement } from '../freeze-mode.ts'
import { NO_REPLICAS } from '../replicas/stored-replicas.ts'
import { storageStatus } from './storage-status.ts'

const resource = {
  name: 'pvc-1',
  role: 'Primary',
  volumes: [],
  connections: [],
  suspended: { fencing: false, quorum: false, noData: false },
}
const snapshot = { kind: 'known', resources: [resource], problems: [] } as unknown as DrbdSnapshot
const inFreezeMode: FreezeJudgement = { resource: 'pvc-1', isConfigured: true, isOn: true, reasons: [], warnings: [] }

test('a dry run warns of each volume that would freeze for a lost peer', () => {
  const warnings = (isOn: boolean, isDryRun: boolean) =>
    storageStatus(snapshot, [{ ...inFreezeMode, isOn }], [], [], NO_REPLICAS, isDryRun).volumes.flatMap((volume) => volume.warnings)
  expect(warnings(true, true)).toEqual([expect.stringContaining('dry run: roomfence will not thaw it')])
  expect([...warnings(true, false), ...warnings(false, true)]).toEqual([])
})

test('a replica is unconfirmed by a peer that has not connected yet', () => {
  const alone = recordedStatus('lost-peer')
  expect(storageStatus(snapshotOf(alone), [], [], [], NO_REPLICAS, false).volumes).toMatchObject([{ unconfirmedBy: ['b1'] }])
})

test('a confirmation from before a restart of the agent does not count', () => {
  const idle = { ...recordedStatus('tie-breaker-1-healthy'), role: 'Secondary' as const }
  const known = keptAfter(idle).memory.get(idle.name) ?? new Map()
  const inherited = new Map([...known].map(([peer, one]) => [peer, peer === 'b1' ? { ...one, confirmation: 'restored' as const } : one]))
  const unconfirmed = (peers: typeof known) =>
    storageStatus(snapshotOf(idle), [], [], [], { ...NO_REPLICAS, memory: new Map([[idle.name, peers]]) }, false).volumes[0]?.unconfirmedBy
  expect([unconfirmed(known), unconfirmed(inherited)]).toEqual([[], ['b1']])
})

test('a tie-breaker has no replica to confirm', () => {
  const idle = recordedStatus('tiebreaker-idle.b2')
  expect(storageStatus(snapshotOf(idle), [], [], [], keptAfter(idle), false).volumes).toMatchObject([{ unconfirmedBy: [] }])
})
