/** What a1 keeps of its replica while b1 is fenced, and what an operator may decide about it. */
import { expect, test } from 'vitest'
import { fileOf, savedIn } from '../../../../test/support/drbd-node.ts'
import { agent, fencing, first, unfencing } from '../../../../test/support/protocol-states.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { remembered } from '../../../../test/support/survivor-views.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import type { Resource } from '../model.ts'
import { CURRENT, type Verdict } from './verdict.ts'
import { approve, approvedBy, basesOf, lastAcks, nextSavedVerdict, type VerdictEvent } from './saved-verdicts.ts'
import { NEW_VOLUME, type SavedVerdict } from './saved-volume.ts'

const replicaWith = (peer: string): Resource =>
  ({
    name: 'pvc-1',
    volumes: [{ volume: 0, diskState: 'UpToDate', isClient: false }],
    connections: [{ peer, connectionState: 'StandAlone', volumes: [] }],
  }) as unknown as Resource
const fence = fencing({ ...first, format: 5 }, 'b1')
const both = fencing(fence, 'a1')
const a1 = nodeId('a1')
const mirror = { peer: 'a2', connectionState: 'Connected', volumes: [{ peerDiskState: 'UpToDate', replicationState: 'Established' }] }
const withMirror = { ...replicaWith('b1'), connections: [...replicaWith('b1').connections, mirror] } as Resource
const waiting: Verdict = { kind: 'unknown', doubt: { kind: 'wait', reason: '' } }
const blocked: Verdict = { kind: 'unknown', doubt: { kind: 'blocked', reason: '', nextStep: '' } }
const after = (saved: SavedVerdict | undefined, change: Partial<VerdictEvent> = {}) =>
  nextSavedVerdict(saved, {
    resource: withMirror,
    memory: remembered(['a2', 'b1']),
    membership: fence,
    self: a1,
    verdict: CURRENT,
    isTakenOver: false,
    reportOf: () => [],
    ...change,
  })
const names = (saved: SavedVerdict | undefined, membership = fence) =>
  Object.fromEntries(Object.entries(basesOf(saved, membership, a1)).map(([basis, peers]) => [basis, [...peers].toSorted()]))
const takenOver = after(undefined, { isTakenOver: true })

test('a complete takeover is saved with the fence, but not on a fenced node', () => {
  expect(names(takenOver)).toEqual({ settled: ['b1'], covered: ['a2', 'b1'], dependent: ['b1'] })
  expect(after(undefined, { isTakenOver: true, membership: both })).toBeUndefined()
  expect(after(takenOver, { isTakenOver: true })).toBe(takenOver)
})

test('after a fence of this node, only the takeover still counts', () => {
  expect(names(takenOver, unfencing(both, 'a1'))).toEqual({ settled: ['b1'], covered: [], dependent: ['b1'] })
})

test('a takeover does not count for a later fence of the same peer', () => {
  expect(names(takenOver, fencing(unfencing(fence, 'b1'), 'b1'))['settled']).toEqual([])
})

test('a resync ends the verdict with its takeovers, also on a fenced node', () => {
  const resource = { ...withMirror, volumes: [{ diskState: 'Inconsistent' }] } as unknown as Resource
  expect(after(takenOver, { resource, membership: both })).toEqual({ kind: 'behind', bases: new Map() })
})

test('a replica is saved as current only in format 5, and after the reports of its peers', () => {
  expect(after(undefined)).toMatchObject({ kind: 'current' })
  expect(after(undefined, { reportOf: () => undefined })).toBeUndefined()
  expect(after(undefined, { membership: { ...fence, format: 4 } })).toBeUndefined()
})

test('a verdict outlasts a wait, but not a doubt that needs an operator', () => {
  expect(after(takenOver, { verdict: waiting })).toBe(takenOver)
  expect(names(after(takenOver, { verdict: blocked }))).toEqual({ settled: ['b1'], covered: [], dependent: ['b1'] })
})

test('a replica inherits a takeover only from a current source that has completed it and confirmed this replica', () => {
  const source = (isCurrent: boolean, isUnlocked: boolean) => () => [
    storageEntry('b1', { isUnlocked, verdict: { isCurrent, survivesLoss: true, isPeerClient: false } }),
  ]
  const inherited = (change: Partial<VerdictEvent>) => names(after(undefined, { verdict: blocked, ...change }))['settled']
  expect(inherited({ reportOf: source(true, true) })).toEqual(['b1'])
  expect(inherited({ reportOf: source(false, true) })).toEqual([])
  expect(inherited({ reportOf: source(true, false) })).toEqual([])
  for (const confirmation of ['unconfirmed', 'restored', 'followed'] as const)
    expect(inherited({ reportOf: source(true, true), memory: remembered(['a2'], { confirmation }) })).toEqual([])
})

test('a version without verdicts finds the takeover, and what it writes back gains no trust', () => {
  const saved = fileOf({ ...NEW_VOLUME, verdict: takenOver }) as object
  expect(saved).toMatchObject({ settled: { 'pvc-1': { b1: fence.epoch } } })
  const converted = savedIn({ ...saved, verdicts: undefined }).verdict
  expect(converted).toEqual({ kind: 'unknown', bases: new Map([['b1', fence.epoch]]) })
})

test('an operator may give up a peer that maps to no node, for as long as the current fences last', () => {
  const approval = (membership: typeof first) => approve(replicaWith('storage-b1'), remembered(['storage-b1']), membership, 'ada')
  const answer = approval(fence)
  expect(answer).toMatchObject({ isApproved: true })
  if (!answer.isApproved) return
  expect([approvedBy(answer.approval, fence), approvedBy(answer.approval, first)]).toEqual(['ada', undefined])
  expect(approval(first)).toMatchObject({ isApproved: false })
})

test('the last ack that was saved for an earlier fence does not count for the current one', () => {
  const membership = fencing(unfencing(fence, 'b1'), 'b1')
  const { state } = agent('a1', { durable: { membership }, nowMs: 9_000 })
  const keptFor = (epoch: number) => lastAcks(new Map([['b1', { fence: epoch, atMs: 100 }]]), state, membership).get('b1')
  expect(keptFor(membership.epoch)).toEqual({ atMs: 100, isWhole: true })
  expect(keptFor(fence.epoch)).toEqual({ atMs: 9_000, isWhole: false })
})

test('a verdict becomes current only after each connected member has reported', () => {
  const kindWith = (peer: string) => {
    const resource = { ...withMirror, connections: [{ ...mirror, peer }] } as Resource
    return after(undefined, { resource, memory: remembered([peer]), reportOf: () => undefined })?.kind
  }
  expect(kindWith('a2')).not.toBe('current')
  expect(kindWith('no-member')).toBe('current')
})
