import { expect, test } from 'vitest'
import { recordedStatus, remembered } from '../../../../test/support/survivor-views.ts'
import { type FrozenWriter, frozenWriter, type WriterReading } from './frozen-writers.ts'
import type { Resource } from '../model.ts'

const lost = recordedStatus('lost-peer')
const peers = lost.connections.map(({ peer }) => peer)
const primary = (suspended: Partial<Resource['suspended']>): Resource => ({
  ...lost,
  role: 'Primary',
  suspended: { user: false, fencing: false, noData: false, quorum: false, ...suspended },
})
const shownWith = (fencing: string) =>
  ({
    name: lost.name,
    connections: lost.connections.map(({ peer, peerNodeId }) => ({ peer, peerNodeId, fencing, protocol: 'C' })),
  }) as never
const after = (before: FrozenWriter | undefined, resource: Resource, change: Partial<WriterReading> = {}) =>
  frozenWriter(before, {
    resource,
    shown: shownWith('resource-and-stonith'),
    usermodeHelper: 'disabled',
    memory: remembered(peers),
    mayContinueWithout: () => false,
    ...change,
  })
const frozen = { peers, isPaused: false }
const paused = { peers, isPaused: true }
const justConnected = { memory: remembered(peers, { lostAtMs: undefined }) }

test('a frozen writer that no snapshot touches is not paused', () => {
  expect(after(undefined, primary({ fencing: true }))).toEqual(frozen)
})

test('a frozen writer is paused as soon as a snapshot suspends it, and stays paused after the snapshot', () => {
  expect(after(frozen, primary({ fencing: true, user: true }))).toEqual(paused)
  expect(after(paused, primary({}))).toEqual(paused)
})

test('the pause lasts if DRBD clears the suspension of the snapshot, or freezes the writer again', () => {
  expect(after(paused, primary({ fencing: true }))).toEqual(paused)
})

test('a reading from during the loss pauses no writer', () => {
  expect(after(undefined, { ...primary({}), mayBeFrozen: true }, justConnected)).toEqual(frozen)
})

test('a writer is paused if its freeze and a foreign thaw both fell between two readings', () => {
  expect(after(undefined, primary({}), justConnected)).toEqual(paused)
})

test.each(['Failed', 'Diskless', 'Attaching', 'Negotiating', 'Inconsistent', 'Outdated'] as const)(
  'a writer whose disk is %s is paused when it loses a replica',
  (diskState) => {
    const thawed = { ...primary({}), volumes: lost.volumes.map((volume) => ({ ...volume, diskState })) }
    expect(after(undefined, thawed, justConnected)).toEqual(paused)
  },
)

test('the pause outlasts a deleted connection and options that cannot be read', () => {
  expect(after(paused, { ...primary({}), connections: [] })).toEqual(paused)
  expect(after(paused, primary({}), { shown: undefined })).toEqual(paused)
})

test('the pause ends when the peer returns, or when the agent may continue without it', () => {
  const connections = lost.connections.map((one) => ({ ...one, connectionState: 'Connected' as const }))
  expect(after(paused, { ...primary({}), connections })).toBeUndefined()
  expect(after(paused, primary({}), { mayContinueWithout: () => true })).toBeUndefined()
})

test('a writer that was never frozen is not paused', () => {
  expect(after(undefined, primary({}))).toBeUndefined()
  expect(after(undefined, primary({}), { ...justConnected, shown: shownWith('dont-care') })).toBeUndefined()
  expect(after(undefined, primary({}), { ...justConnected, usermodeHelper: '/sbin/drbdadm' })).toBeUndefined()
})

test('a Secondary is never a frozen writer', () => {
  expect(after(undefined, { ...primary({}), role: 'Secondary' }, justConnected)).toBeUndefined()
})
