/** When the node with an instance votes again, and who waits for it. */
import { expect, test } from 'vitest'
import { agent, fencing, first, heartbeat, unfencing } from '../../../../test/support/protocol-states.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { type Membership, nextEpoch, withMaintenance } from '../../../consensus/protocol/membership.ts'
import type { DatastoreStatement } from '../../../consensus/wire/statements.ts'
import type { InstanceReading } from '../instance.ts'
import { newMemory } from '../takeover.ts'
import { type VoteFacts, voteWait, waitsForInstanceNode } from './voting.ts'

const [a1, b1] = [nodeId('a1'), nodeId('b1')]
const AT_MS = 100_000
/** Room b is back, and has no vote yet. */
const back = unfencing(fencing(first, 'b1', 'b2'), 'b1', 'b2')
const standby: InstanceReading = {
  role: 'standby',
  position: 900,
  followedTo: undefined,
  isLocked: false,
  isFollowing: true,
  weakness: '',
  isWaiting: true,
  isReleased: false,
  isClosed: false,
  hasOldSessions: false,
  newestAgoMs: undefined,
  otherTools: [],
}
const stated = (change: Partial<DatastoreStatement> = {}): VoteFacts['heard'] => ({
  statement: {
    kind: 'datastore',
    sequence: 1,
    epoch: back.epoch,
    role: 'primary',
    vouchesFor: 'b1',
    position: 1_000,
    confirmed: 900,
    wentOnFor: 1,
    isLast: false,
    isOpen: true,
    isSecured: false,
    answers: 0,
    ...change,
  },
  atMs: AT_MS - 1_000,
})
const wait = (change: Partial<VoteFacts> = {}): string | undefined =>
  voteWait({
    membership: back,
    self: b1,
    other: a1,
    reading: standby,
    heard: stated(),
    stored: newMemory(0),
    excusedFence: undefined,
    nowMs: AT_MS,
    ...change,
  })

test('a returning standby may vote only once its primary confirms that it has every write', () => {
  expect(wait()).toBeUndefined()
  expect(wait({ heard: stated({ vouchesFor: null }) })).toContain('has not yet confirmed')
  expect(wait({ heard: stated({ epoch: first.epoch }) })).toContain('has not yet confirmed')
  expect(wait({ heard: undefined })).toContain('a1 does not report a datastore primary')
  expect(wait({ heard: stated({ role: 'unknown' }) })).toContain('a1 does not report a datastore primary')
  expect(wait({ nowMs: AT_MS + 20_000 })).toContain('a1 does not report a datastore primary')
  expect(wait({ reading: undefined })).toContain('does not answer')
})

test('with asynchronous replication, a standby may vote once it follows closely', () => {
  const asynchronous = { ...standby, isWaiting: false }
  const heard = stated({ vouchesFor: null })
  expect(wait({ reading: asynchronous, heard })).toBeUndefined()
  expect(wait({ reading: asynchronous, heard: stated({ vouchesFor: null, confirmed: 0 }) })).toContain('has not yet confirmed')
  expect(wait({ reading: asynchronous, heard: stated({ vouchesFor: null, position: 2 ** 30 }) })).toContain('has not yet confirmed')
  // A copy of an instance that went on alone waits for nobody either, until it is told to.
  expect(wait({ reading: { ...asynchronous, isReleased: true }, heard })).toContain('has not yet confirmed')
})

test('a primary may vote unless the other instance has taken over', () => {
  const primary: InstanceReading = { ...standby, role: 'primary', isFollowing: false }
  expect(wait({ reading: primary })).toContain('is outdated')
  expect(wait({ reading: primary, heard: undefined })).toContain('has not reported')
  expect(wait({ reading: primary, heard: stated({ role: 'standby', wentOnFor: 0 }) })).toBeUndefined()
  expect(wait({ reading: { ...primary, followedTo: 900 }, heard: undefined })).toBeUndefined()
})

test('a node does not wait if it already votes, an operator excused it, or the other instance is out', () => {
  const behind = { heard: stated({ vouchesFor: null }) }
  expect(wait({ ...behind, membership: first })).toBeUndefined()
  expect(wait({ ...behind, excusedFence: 1 })).toBeUndefined()
  expect(wait({ ...behind, membership: fencing(unfencing(fencing(back, 'b1'), 'b1'), 'b2'), excusedFence: 1 })).toBeDefined()
  expect(wait({ ...behind, membership: fencing(back, 'a1') })).toBeUndefined()
  const maintained = nextEpoch(back, { members: withMaintenance(back, [a1], true), cause: { kind: 'no-op' } })
  expect(wait({ ...behind, membership: maintained })).toBeUndefined()
})

test('in a room without a vote, the other nodes wait for the node with the instance', () => {
  const waits = (membership: Membership, isInSync: boolean | undefined): boolean => {
    const made = agent('b2', { durable: { membership } })
    if (isInSync !== undefined) made.hear('b1', heartbeat(membership, 1, { isInSync }), AT_MS - 100)
    return waitsForInstanceNode(made.state, ['a1', 'b1'], AT_MS)
  }
  expect(waits(back, false)).toBe(true)
  expect(waits(back, undefined)).toBe(true)
  expect(waits(back, true)).toBe(false)
  expect(waits(unfencing(fencing(first, 'b1', 'b2'), 'b2'), true)).toBe(true)
  const maintained = nextEpoch(back, { members: withMaintenance(back, [b1], true), cause: { kind: 'no-op' } })
  expect(waits(maintained, false)).toBe(false)
  // With both instances in one room each would wait for the other one for ever.
  expect(waitsForInstanceNode(agent('b2', { durable: { membership: back } }).state, ['b1', 'b2'], AT_MS)).toBe(false)
  // The room votes already: with or without it.
  expect(waits(unfencing(fencing(first, 'b1'), 'b1'), false)).toBe(false)
})
