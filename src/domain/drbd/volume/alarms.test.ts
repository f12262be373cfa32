import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { AWAY, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { quietView } from '../../../../test/support/survivor-views.ts'
import { accusedInFull } from './accusations.ts'
import { alarmsOf } from './alarms.ts'
import type { Connection, PeerVolume, Resource } from '../model.ts'
import { repairAdvice } from './suspicion.ts'
import { parseStatus } from '../adapter/status.ts'
import { planSurvivor } from '../plan/survivor.ts'

const [frozen] = parseStatus(readFileSync(join(import.meta.dirname, '../fixtures', 'frozen-primary.status-9.22.txt'), 'utf8'))
if (frozen === undefined) throw new Error('no resource in the recording')
const kinds = (resource: Resource, ...living: readonly string[]) =>
  alarmsOf({ resource, saved: {} }, { living: new Set(living), self: 'node-a1', mayRepair: true, nowMs: 0 }).map(
    ({ kind, peer }) => `${kind} ${peer}`,
  )

const withPeer = (resource: Resource, change: Partial<Connection>, ofVolumes: Partial<PeerVolume> = {}): Resource => ({
  ...resource,
  connections: resource.connections.map((one) => ({
    ...one,
    ...change,
    volumes: one.volumes.map((volume) => ({ ...volume, ...ofVolumes })),
  })),
})

test('a frozen writer raises an alarm only while its lost peer is alive', () => {
  expect(kinds(frozen, 'node-b1')).toEqual(['path-cut node-b1'])
  expect(kinds(frozen, 'node-a2')).toEqual([])
  expect(kinds({ ...frozen, suspended: { ...frozen.suspended, fencing: false, noData: true } }, 'node-b1')).toEqual(['path-cut node-b1'])
  expect(kinds({ ...frozen, role: 'Secondary' }, 'node-b1')).toEqual([])
  expect(kinds(withPeer(frozen, {}, { isPeerClient: true }), 'node-b1')).toEqual([])
})

test('a connected replica that the writer sees as Outdated raises an alarm, and is never disconnected', () => {
  const writing = { ...frozen, suspended: { ...frozen.suspended, fencing: false } }
  const skipped = withPeer(writing, { connectionState: 'Connected' }, { peerDiskState: 'Outdated', replicationState: 'Established' })
  expect(kinds(skipped, 'node-b1')).toEqual(['replica-skipped node-b1'])
  const fenced = { ...quietView(skipped, undefined), fenced: new Set(['node-b1']) }
  expect(planSurvivor(fenced)).toMatchObject({ kind: 'blocked', nextStep: repairAdvice('node-b1') })
  const syncing = withPeer(skipped, {}, { replicationState: 'SyncSource' })
  expect(kinds(syncing, 'node-b1')).toEqual([])
  expect(planSurvivor({ ...fenced, resource: syncing })).toMatchObject({ kind: 'run', command: { kind: 'disconnect-force' } })
})

test('a suspect replica calls an operator only if every other replica is suspect too, and not while one is merely away', () => {
  const textWith = (...suspects: readonly string[]) => {
    const resource = volumeWith({ a1: AWAY, a2: WRITER, b2: {} })
    const volume = { resource, saved: { suspicion: { kind: 'full' } }, suspects: new Map(suspects.map((peer) => [peer, 'full'])) } as const
    return alarmsOf(volume, { living: new Set(), self: 'b1', mayRepair: true, nowMs: 0 })[0]?.text
  }
  expect(textWith('b2')).toContain(repairAdvice('this node'))
  expect(textWith('a1', 'b2')).toContain('an operator must choose')
})

test('an accusation that the format cannot carry names the command that allows the repair', () => {
  const volume = { resource: volumeWith({ b1: {} }), saved: { accused: accusedInFull(undefined, ['b1'], 0) } }
  const textWith = (hasOldFormat: boolean) =>
    alarmsOf(volume, { living: new Set(), self: 'a1', mayRepair: true, hasOldFormat, nowMs: 0 })[0]?.text
  expect(textWith(true)).toContain('roomfence raise-format')
  expect(textWith(false)).toContain(repairAdvice('b1'))
})

test('kept marks raise an alarm when they have waited for an hour', () => {
  const stalls = new Map([['b1', { kind: 'marked', sinceMs: 0, waitedMs: 0, losses: 0 } as const]])
  const volume = { resource: volumeWith({ b1: { outOfSyncKib: 4 } }), saved: { keptMarks: new Set(['b1']) }, stalls }
  const kindsAt = (nowMs: number) => alarmsOf(volume, { living: new Set(), self: 'a1', mayRepair: true, nowMs }).map(({ kind }) => kind)
  expect([kindsAt(3_599_999), kindsAt(3_600_000)]).toEqual([[], ['replicas-differ']])
})
