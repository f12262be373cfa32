/** One example for each rule. The simulator runs them together, under random faults. */
import { expect, test } from 'vitest'
import { fencing, first, unfencing } from '../../../test/support/protocol-states.ts'
import { type Epoch, nodeId } from '../../consensus/protocol/ids.ts'
import type { Membership } from '../../consensus/protocol/membership.ts'
import type { DatastoreStatement } from '../../consensus/wire/statements.ts'
import type { Action, InstanceReading } from './instance.ts'
import { answeredAtMs, datastoreStatement, isWithdrawn, lockedSince, noteSent } from './statements.ts'
import { countedOnUntilMs, isSecured, isNewest, type StoredDatastore, newMemory, takeoverStep, type TakeoverFacts } from './takeover.ts'

const [a1, b1] = [nodeId('a1'), nodeId('b1')]
const AT_MS = 100_000
const standby: InstanceReading = {
  role: 'standby',
  position: 900,
  followedTo: undefined,
  isLocked: false,
  isFollowing: false,
  weakness: '',
  isWaiting: false,
  isReleased: false,
  isClosed: false,
  hasOldSessions: false,
  newestAgoMs: 5_000,
  otherTools: [],
}
const primary: InstanceReading = { ...standby, role: 'primary', isWaiting: true }
const stated = (change: Partial<DatastoreStatement> = {}) => ({
  statement: {
    kind: 'datastore' as const,
    sequence: 1,
    epoch: first.epoch,
    role: 'primary' as const,
    vouchesFor: 'b1',
    position: 950,
    confirmed: 900,
    wentOnFor: 0,
    isLast: false,
    isOpen: true,
    isSecured: false,
    answers: 0,
    ...change,
  },
  atMs: AT_MS - 4_000,
})

/** b1 has the standby, and a1 with the primary was lost four seconds ago. */
const lost: TakeoverFacts = {
  membership: fencing(first, 'a1', 'a2'),
  self: b1,
  other: a1,
  reading: standby,
  heard: stated(),
  otherAliveAtMs: AT_MS - 3_500,
  isOtherOff: false,
  isContained: false,
  isStarting: false,
  lastAction: undefined,
  stored: newMemory(0),
  mayGiveUpMs: 0,
  isWithdrawn: false,
  answeredAtMs: -Infinity,
  otherStopsAtMs: Infinity,
  nowMs: AT_MS,
}
/** A speaker that secures nothing, and has heard nothing. */
const silent = { isSecuring: false, heard: undefined }
const epochBefore = ({ epoch }: Membership): Epoch => (epoch - 1) as Epoch
const step = (change: Partial<TakeoverFacts> = {}) => takeoverStep({ ...lost, ...change })
const stored = (change: Partial<StoredDatastore>): StoredDatastore => ({ ...newMemory(0), ...change })

test('a standby that its primary vouched for is promoted and released, and each step is on disk before the next', () => {
  expect(step()).toMatchObject({ kind: 'settled', fence: 1 })
  const settled = stored({ settledFence: 1 })
  expect(step({ stored: settled })).toMatchObject({ kind: 'act', action: 'promote' })
  expect(step({ stored: settled, reading: primary })).toMatchObject({ kind: 'act', action: 'release' })
  const alone = { ...primary, isWaiting: false }
  expect(step({ stored: settled, reading: alone })).toEqual({ kind: 'released', fence: 1 })
  // Once is enough: whoever locks it by hand under the same fence is not overruled.
  expect(step({ stored: { ...settled, releasedFence: 1 }, reading: primary })).toEqual({ kind: 'none' })
})

test('an instance that took over is reopened after a restart, although the old primary still runs', () => {
  const alone = {
    stored: stored({ settledFence: 1, releasedFence: 1 }),
    reading: { ...primary, isWaiting: false, isReleased: true, isClosed: true },
  }
  expect(step(alone)).toMatchObject({ kind: 'act', action: 'open' })
  const old = { ...alone, heard: stated({ epoch: lost.membership.epoch, wentOnFor: 2 }) }
  expect(step(old)).toMatchObject({ action: 'close' })
  expect(step({ ...old, lastAction: 'close' })).toMatchObject({ kind: 'wait' })
})

test('no action is taken without a committed fence, even if a node is silent', () => {
  expect(step({ membership: first })).toEqual({ kind: 'none' })
  expect(step({ membership: fencing(first, 'a2') })).toEqual({ kind: 'none' })
})

test.each<[string, Partial<TakeoverFacts>]>([
  ['a1 has not reported', { heard: undefined }],
  ['did not show a primary', { heard: stated({ role: 'unknown' }) }],
  ['did not confirm that the local instance has every write', { heard: stated({ vouchesFor: null }) }],
  ['kept running for more than 10 s', { otherAliveAtMs: AT_MS + 6_001 }],
  ['lacks 50 bytes', { reading: { ...standby, position: 850 } }],
  ['older than the last fence of this node', { membership: fencing(unfencing(fencing(first, 'b1'), 'b1'), 'a1'), heard: stated() }],
])('without a valid statement, the takeover waits for an operator: %s', (why, change) => {
  const waiting = step(change)
  expect(waiting).toMatchObject({ kind: 'wait' })
  expect(waiting.kind === 'wait' && waiting.reason).toContain(why)
  expect(waiting.kind === 'wait' && waiting.next).toContain('roomfence confirm-dead --node a1')
})

test('an operator’s approval names the lost writes, and counts only while the other node is known to be off', () => {
  const unknown = { heard: stated({ vouchesFor: null }) }
  expect(step(unknown)).toMatchObject({ reason: expect.stringContaining('loses 1.5 s of writes, 50 bytes of log or more') })
  const approved = { ...unknown, stored: stored({ approvedFence: 1 }) }
  expect(step(approved)).toMatchObject({ kind: 'wait' })
  expect(step({ ...approved, isOtherOff: true })).toMatchObject({ kind: 'act', action: 'promote' })
})

test('a primary whose standby was lost is released, if it was followed since its own last fence', () => {
  const followed = { reading: primary, heard: undefined, stored: stored({ newestEpoch: 0 }) }
  expect(step(followed)).toMatchObject({ kind: 'settled' })
  expect(step({ ...followed, stored: newMemory(0) })).toMatchObject({ reason: expect.stringContaining('never seen to replicate') })
  const wasFenced = fencing(unfencing(fencing(first, 'b1'), 'b1'), 'a1')
  const paused = { ...primary, isClosed: true }
  expect(step({ ...followed, reading: paused, membership: wasFenced })).toMatchObject({
    reason: expect.stringContaining('fenced in epoch 1'),
  })
  expect(step({ ...followed, heard: stated() })).toMatchObject({ reason: expect.stringContaining('is also a primary') })
})

test('a primary does not serve data from before the fence of its node', () => {
  const alone = { reading: primary, heard: undefined, stored: stored({ newestEpoch: 0 }) }
  const back = unfencing(fencing(first, 'b1'), 'b1')
  expect(step({ ...alone, membership: fencing(back, 'a1') })).toMatchObject({ action: 'pause', isPermitNeeded: false })
  expect(step({ ...alone, membership: back, isContained: true, isStarting: true })).toMatchObject({ action: 'pause' })
})

test('roomfence does not promote if another tool would', () => {
  expect(step({ reading: { ...standby, otherTools: ['patroni'] } })).toMatchObject({ reason: expect.stringContaining('two primaries') })
})

test('an instance is closed after the other one takes over, and reopens only when it is the newest again', () => {
  const back = { membership: fencing(first, 'b1'), isContained: true, reading: primary, stored: stored({ newestEpoch: 0 }) }
  const wentOn = stated({ epoch: fencing(first, 'b1').epoch, wentOnFor: 1 })
  expect(step({ ...back, heard: stated() })).toEqual({ kind: 'none' })
  expect(step({ ...back, heard: wentOn })).toMatchObject({ action: 'close' })
  const closed = { ...back, lastAction: 'close' as const, reading: { ...primary, isClosed: true } }
  expect(step({ ...closed, lastAction: 'pause', heard: wentOn })).toMatchObject({ action: 'close' })
  expect(step({ ...closed, heard: wentOn })).toMatchObject({ kind: 'wait', next: expect.stringContaining('standby') })
  const membership = unfencing(back.membership, 'b1')
  expect(step({ ...closed, membership, isContained: false, heard: stated({ epoch: membership.epoch }) })).toMatchObject({ action: 'open' })
  expect(isNewest({ ...lost, ...closed, membership, heard: stated({ epoch: membership.epoch, wentOnFor: 1 }) })).toBe(false)
})

test('a node that also lost its state, and whose instance does not answer, does not declare the primary outdated', () => {
  const membership = unfencing(fencing(first, 'b1'), 'b1')
  const { epoch } = membership
  const speaker = { membership, self: a1, other: b1, lastAction: undefined, stored: newMemory(epoch), sequence: 1, ...silent }
  const quiet = { statement: datastoreStatement(undefined, undefined, speaker), atMs: AT_MS - 1_000 }
  const here = { membership, reading: primary, heard: quiet, stored: newMemory(epoch) }
  expect(step(here)).toEqual({ kind: 'none' })
  expect(isNewest({ ...lost, ...here })).toBe(false)
  // Who remembers its fence, and was not seen to have every write since, may have been left behind. But the other one may be lost as well.
  const closed = { ...here, stored: stored({ newestEpoch: 0 }), reading: { ...primary, isClosed: true } }
  expect(step({ ...closed, reading: primary })).toMatchObject({ action: 'close' })
  expect(step({ ...closed, lastAction: 'close' })).toMatchObject({ next: expect.stringContaining('start the instance on a1 first') })
  // Both take writes: one of them went on.
  const other = { statement: datastoreStatement(primary, undefined, speaker), atMs: AT_MS - 1_000 }
  expect(step({ ...here, heard: other })).toMatchObject({ action: 'close' })
})

test('without a permit, a primary serves only while the other instance is known not to have taken over', () => {
  const alone = { membership: first, reading: primary, isContained: true, stored: stored({ newestEpoch: 0 }) }
  const long = { statement: stated().statement, atMs: AT_MS - 5_001 }
  const followed = { ...primary, followedTo: 900 }
  expect(step({ ...alone, heard: long })).toMatchObject({ action: 'pause', isPermitNeeded: false })
  expect(step({ ...alone, heard: undefined })).toMatchObject({ action: 'pause' })
  expect(step({ ...alone, heard: long, reading: followed })).toEqual({ kind: 'none' })
  expect(step({ ...alone, heard: stated({ role: 'standby' }) })).toEqual({ kind: 'none' })
  expect(step({ ...alone, heard: long, reading: standby })).toEqual({ kind: 'none' })
  // After a blackout the other agents need this API server before they can start, and be heard.
  expect(step({ ...alone, heard: undefined, isStarting: true })).toEqual({ kind: 'none' })
  // But who boots into its own fence knows that the other room goes on.
  const fenced = fencing(first, 'b1')
  expect(step({ ...alone, membership: fenced, heard: undefined, isStarting: true })).toMatchObject({ action: 'pause' })

  const closed = { ...alone, reading: { ...primary, isClosed: true } }
  expect(step({ ...closed, heard: long })).toEqual({ kind: 'none' })
  expect(step({ ...closed, heard: stated({ role: 'standby' }) })).toMatchObject({ action: 'open', isPermitNeeded: false })
  expect(step({ ...closed, heard: stated({ role: 'standby', epoch: epochBefore(first) }) })).toEqual({ kind: 'none' })
  const closedAndFollowed = { ...closed, heard: long, reading: { ...followed, isClosed: true } }
  expect(step({ ...closedAndFollowed, lastAction: 'pause' })).toMatchObject({ action: 'open' })
  for (const lastAction of ['close', undefined] as const) expect(step({ ...closedAndFollowed, lastAction })).toEqual({ kind: 'none' })
})

test('a primary that took over keeps serving without a permit while the other node is fenced', () => {
  const membership = fencing(first, 'a1')
  const alone = { membership, reading: primary, isContained: true, heard: undefined }
  expect(step({ ...alone, stored: stored({ settledFence: 1, releasedFence: 1 }) })).toEqual({ kind: 'none' })
  expect(step({ ...alone, stored: stored({ settledFence: 1 }) })).toMatchObject({ action: 'pause' })
  const since = { ...alone, membership: unfencing(membership, 'a1') }
  expect(step({ ...since, stored: stored({ settledFence: 1, releasedFence: 1 }) })).toMatchObject({ action: 'pause' })
})

test('the instance of a fenced node serves until the other one follows it, and then hands over with every write', () => {
  const membership = fencing(first, 'a1')
  const { epoch } = membership
  const leaving = { membership, self: a1, other: b1, isContained: true, heard: stated({ role: 'standby', epoch }), stored: newMemory(0) }
  const statementOn = (reading: InstanceReading, lastAction: Action | undefined = 'close') => {
    const speaker = { ...leaving, lastAction, sequence: 1, ...silent }
    return datastoreStatement(reading, lockedSince(undefined, reading, speaker), speaker)
  }
  const followed = { ...primary, isWaiting: false, followedTo: 900, position: 950 }
  expect(step({ ...leaving, reading: { ...followed, followedTo: undefined } })).toEqual({ kind: 'none' })
  expect(step({ ...leaving, heard: stated({ role: 'standby' }), reading: followed })).toEqual({ kind: 'none' })
  expect(step({ ...leaving, reading: followed })).toMatchObject({ action: 'close', isPermitNeeded: false })
  const closed = { ...followed, isClosed: true }
  const atOnce = { ...closed, followedTo: 950 }
  expect(step({ ...leaving, reading: { ...closed, hasOldSessions: true }, lastAction: 'close' })).toMatchObject({ action: 'close' })
  expect(statementOn({ ...atOnce, hasOldSessions: true })).toMatchObject({ vouchesFor: null, isLast: false })
  expect(step({ ...leaving, reading: closed, lastAction: 'pause' })).toMatchObject({ action: 'close' })
  // An earlier life of the agent may have vouched.
  expect(step({ ...leaving, reading: { ...closed, followedTo: undefined } })).toMatchObject({ action: 'close' })
  expect(statementOn(atOnce, 'pause')).toMatchObject({ vouchesFor: null, isLast: false })
  expect(step({ ...leaving, lastAction: 'close', reading: closed })).toEqual({ kind: 'none' })
  // It may have vouched: nothing is written here any more, though the other one is away for a moment.
  expect(step({ ...leaving, lastAction: 'close', reading: { ...closed, followedTo: undefined } })).toEqual({ kind: 'none' })

  expect(statementOn(followed)).toMatchObject({ vouchesFor: null, isLast: false })
  expect(statementOn(closed)).toMatchObject({ vouchesFor: null, isLast: true })
  const last = statementOn({ ...closed, followedTo: 950 })
  expect(last).toMatchObject({ vouchesFor: 'b1', isLast: true })

  const hearing = (statement: DatastoreStatement, now = membership) =>
    step({ membership: now, heard: { statement, atMs: AT_MS - 1_000 }, reading: { ...standby, position: 950 } })
  expect(hearing(statementOn(followed))).toEqual({ kind: 'none' })
  expect(hearing(statementOn(closed))).toMatchObject({ kind: 'wait' })
  expect(hearing(last)).toMatchObject({ kind: 'settled' })
  // It may have written again between the two.
  const later = fencing(unfencing(membership, 'a1'), 'a1')
  expect(hearing(last, later)).toMatchObject({ reason: expect.stringContaining('for an earlier fence') })
})

test('writes wait for the standby again once its room has returned and caught up', () => {
  const together = { membership: first, reading: { ...primary, isWaiting: false, isReleased: true, followedTo: 800 } }
  expect(step(together)).toMatchObject({ action: 'lock' })
  expect(step({ ...together, reading: { ...together.reading, position: 2 ** 30 } })).toEqual({ kind: 'none' })
  expect(step({ membership: first, reading: { ...standby, isReleased: true } })).toMatchObject({ action: 'lock' })
})

test('a primary vouches for its standby once the standby has all writes that were acknowledged without it', () => {
  const speaker = { membership: first, self: a1, other: b1, lastAction: undefined, stored: newMemory(0), sequence: 1, ...silent }
  const needing = { ...primary, isLocked: true, followedTo: 900, position: 1_000 }
  const since = lockedSince(undefined, needing, speaker)
  expect(datastoreStatement(needing, since, speaker)).toMatchObject({ vouchesFor: null, confirmed: 900 })
  const later = { ...needing, followedTo: 1_000, position: 1_100 }
  expect(datastoreStatement(later, lockedSince(since, later, speaker), speaker)).toMatchObject({ vouchesFor: 'b1', confirmed: 1_000 })
  expect(lockedSince(since, { ...later, isLocked: false }, speaker)).toBeUndefined()
  expect(datastoreStatement(undefined, undefined, speaker)).toMatchObject({ role: 'unknown', vouchesFor: null })
})

test('a node reports a takeover for every fence in which it may have taken over', () => {
  const speaker = {
    membership: fencing(first, 'a1'),
    self: b1,
    other: a1,
    lastAction: undefined,
    stored: newMemory(0),
    sequence: 1,
    ...silent,
  }
  expect(datastoreStatement(primary, undefined, speaker).wentOnFor).toBe(0)
  expect(datastoreStatement(primary, undefined, { ...speaker, stored: stored({ settledFence: 1 }) }).wentOnFor).toBe(1)
  // Its memory was lost meanwhile.
  expect(datastoreStatement(primary, undefined, { ...speaker, stored: newMemory(5) }).wentOnFor).toBe(1)
  expect(datastoreStatement(standby, undefined, { ...speaker, stored: newMemory(5) }).wentOnFor).toBe(0)
})

test('an asynchronous standby takes over once its secured primary has certainly stopped, within the allowed data loss', () => {
  const behind = { heard: stated({ vouchesFor: null, isSecured: true }), mayGiveUpMs: 2_000, otherStopsAtMs: AT_MS }
  expect(step(behind)).toMatchObject({ kind: 'settled', isGivingUp: true, why: expect.stringContaining('a loss of 1.5 s of writes') })
  expect(step({ ...behind, otherStopsAtMs: AT_MS + 1 })).toEqual({ kind: 'none' })
  const forOperator: Partial<TakeoverFacts>[] = [
    { otherStopsAtMs: Infinity },
    { mayGiveUpMs: 1_499 },
    { heard: stated({ vouchesFor: null }) },
    { reading: { ...standby, newestAgoMs: undefined } },
    { reading: { ...standby, isFollowing: true } },
    { otherAliveAtMs: AT_MS + 6_001 },
  ]
  for (const change of forOperator) expect(step({ ...behind, ...change }), JSON.stringify(change)).toMatchObject({ kind: 'wait' })
})

test('a secured primary without a permit serves only while the other node answers', () => {
  const heard = stated({ role: 'standby' })
  const base = { membership: first, reading: { ...primary, followedTo: 900 }, isContained: true, isStarting: true, heard, mayGiveUpMs: 1 }
  const answered = { ...base, answeredAtMs: AT_MS - 5_000 }
  const silentNow = { ...base, answeredAtMs: AT_MS - 5_001 }
  expect(step(answered)).toEqual({ kind: 'none' })
  expect(step(silentNow)).toMatchObject({ action: 'pause', isPermitNeeded: false })
  const closed = { ...primary, isClosed: true }
  expect(step({ ...answered, reading: closed })).toMatchObject({ action: 'open' })
  expect(step({ ...answered, reading: closed, heard: stated({ role: 'standby', epoch: epochBefore(first) }) })).toEqual({ kind: 'none' })
  expect(step({ ...silentNow, reading: closed })).toEqual({ kind: 'none' })
  expect(step({ ...silentNow, reading: { ...closed, hasOldSessions: true } })).toMatchObject({ action: 'pause' })

  const secured = (change: Partial<TakeoverFacts>) => isSecured({ ...lost, ...change })
  expect([secured(answered), secured(silentNow)]).toEqual([true, false])
  expect([secured({ reading: closed }), secured({ reading: { ...closed, hasOldSessions: true } }), secured({ reading: standby })]).toEqual([
    true,
    false,
    true,
  ])
})

test('an answered statement counts from when it was sent, and only within the same process', () => {
  const sent = new Map()
  for (let sequence = 1; sequence <= 40; sequence++) noteSent(sent, { sequence, vouchesFor: null }, sequence * 1_000)
  const answering = (answers: number) => answeredAtMs(sent, stated({ answers }))
  expect([answering(40), answering(8), answering(0), answeredAtMs(sent, undefined)]).toEqual([40_000, -Infinity, -Infinity, -Infinity])
  expect(countedOnUntilMs(undefined, 0)).toBe(Infinity)
  expect(countedOnUntilMs(stated(), 0)).toBe(AT_MS + 1_000)
})

test('an operator’s release waits until the other node knows that the primary no longer vouches for it', () => {
  const asked = { ...newMemory(0), releaseAskedIn: first.epoch }
  const both: TakeoverFacts = { ...lost, membership: first, self: a1, other: b1, heard: stated({ role: 'standby' }), stored: asked }
  const waiting = { ...primary, followedTo: 900, isLocked: true }
  expect(takeoverStep({ ...both, reading: waiting })).toEqual({ kind: 'none' })
  expect(takeoverStep({ ...both, reading: waiting, isWithdrawn: true })).toMatchObject({ action: 'release' })
  const released = { ...waiting, isWaiting: false, isLocked: false, isReleased: true }
  expect(takeoverStep({ ...both, reading: released, isWithdrawn: true })).toEqual({ kind: 'none' })
  expect(takeoverStep({ ...both, reading: released, stored: newMemory(0) })).toMatchObject({ action: 'lock' })
  const pair = { membership: first, self: a1, other: b1, lastAction: undefined }
  expect([
    lockedSince(undefined, waiting, { ...pair, stored: asked }),
    lockedSince(undefined, waiting, { ...pair, stored: newMemory(0) }),
  ]).toEqual([undefined, waiting.position])
  // Whoever was fenced since then waits for the others again.
  const back = unfencing(fencing(first, 'a1', 'a2'), 'a1', 'a2')
  expect(lockedSince(undefined, waiting, { ...pair, membership: back, stored: asked })).toBe(waiting.position)
})

test('a statement is withdrawn once the other node answers one that vouches for no standby, and no other is in flight', () => {
  const sent = new Map()
  const heardOf = (answers: number) => stated({ answers })
  for (const [sequence, vouchesFor] of [
    [1, null],
    [2, 'b1'],
    [3, null],
    [4, null],
  ] as const)
    noteSent(sent, { sequence, vouchesFor }, sequence * 1_000)
  expect([0, 1, 2, 3, 4].map((answers) => isWithdrawn(sent, heardOf(answers)))).toEqual([false, false, false, true, true])
  expect(isWithdrawn(sent, undefined)).toBe(false)
})
