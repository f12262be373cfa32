import { describe, expect, it } from 'vitest'
import { agent, fencing, first, heartbeat } from '../../../../test/support/protocol-states.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import { replyTo } from './judge-request.ts'

const replying = (kind: string) => (state: State, fields: Record<string, unknown> & { by: string }, nowMs: number) =>
  replyTo(state, { ...fields, kind }, nowMs, () => undefined)
const replyToConfirmation = replying('confirm-dead')
const replyToMaintenance = replying('maintenance')
const replyToSuspension = replying('suspend-fencing')

const LATER = 10_000
const ofRoomA = { rooms: ['a'], nodes: [], by: 'ada' }

describe("an operator's confirmation of a room", () => {
  it('is accepted without a majority if the nodes are silent, and the reply explains the effect', () => {
    expect(replyToConfirmation(agent('b1').state, ofRoomA, LATER)).toEqual({
      isAccepted: true,
      nodes: ['a1', 'a2'],
      text: 'Fencing a1, a2 on the confirmation of ada, in a forced epoch',
    })
  })

  it('is also accepted with a majority, because a brake or a grace period may prevent the fence', () => {
    const made = agent('b1')
    made.state.epoch.carriedUntilMs = LATER + 1_000
    made.state.epoch.isInstalled = true
    expect(replyToConfirmation(made.state, { rooms: [], nodes: ['a1'], by: 'ada' }, LATER)).toEqual({
      isAccepted: true,
      nodes: ['a1'],
      text: 'Fencing a1 on the confirmation of ada',
    })
  })

  it('is the proof if the room is already fenced', () => {
    const made = agent('b1', { durable: { membership: fencing(first, 'a1', 'a2') } })
    expect(replyToConfirmation(made.state, ofRoomA, LATER)).toMatchObject({
      isAccepted: true,
      text: 'the confirmation of ada is the proof of the fence of a1, a2',
    })
  })

  it.each([
    [
      'one of them was heard',
      (made: ReturnType<typeof agent>) => void made.hear('a2', heartbeat(first), LATER - 200),
      'b1 heard a2 200 ms ago: switch it off first',
    ],
    [
      'a DRBD connection is up',
      (made: ReturnType<typeof agent>) =>
        void made.give({ kind: 'storage', connected: [...first.members].slice(0, 1).map(({ node }) => node), isInSync: false }, LATER),
      'b1 has a DRBD connection to a1 that is up: switch it off first',
    ],
  ])('is rejected while %s', (_, prepare, reason) => {
    const made = agent('b1')
    prepare(made)
    expect(replyToConfirmation(made.state, ofRoomA, LATER)).toEqual({ isAccepted: false, reason })
  })

  it.each([
    [{ rooms: ['c'], nodes: [], by: 'ada' }, 'room c is not known here, only a, b'],
    [{ rooms: [], nodes: ['a9'], by: 'ada' }, 'node a9 is not a member: a1, a2, b1, b2'],
    [{ rooms: [], nodes: [], by: 'ada' }, 'no room and no node is named'],
    [{ rooms: ['b'], nodes: [], by: 'ada' }, 'b1 is alive: it answers you'],
    [{ rooms: ['a'], nodes: [], by: ' ' }, 'by is empty: say who asks for it'],
  ])('%j is rejected: %s', (confirmation, reason) => {
    expect(replyToConfirmation(agent('b1').state, confirmation, LATER)).toEqual({ isAccepted: false, reason })
  })

  it('lets a fenced node take over only as a recovery that names every unfenced node', () => {
    const { state } = agent('b1', { durable: { membership: fencing(first, 'b1', 'b2'), killedEpoch: 1 } })
    state.process.containment = { ...state.process.containment, level: 'kill', isVerified: true }
    expect(replyToConfirmation(state, ofRoomA, LATER)).toEqual({ isAccepted: false, reason: expect.stringContaining('--recover') })
    const recovery = { ...ofRoomA, isRecovery: true }
    expect(replyToConfirmation(state, { ...recovery, rooms: [], nodes: ['a1'] }, LATER)).toMatchObject({
      reason: expect.stringContaining('a2 may still run'),
    })
    expect(replyToConfirmation(state, recovery, LATER)).toMatchObject({ isAccepted: true, nodes: ['a1', 'a2'] })
  })
})

const permitted = (membership = first) => {
  const made = agent('b1', { durable: { membership } })
  made.state.epoch.carriedUntilMs = LATER + 1_000
  made.state.epoch.isInstalled = true
  return made.state
}

describe('pausing and maintenance', () => {
  it('need a local majority and the requester’s name', () => {
    expect(replyToSuspension(agent('b1').state, { isSuspended: true, by: 'ada' }, LATER)).toEqual({
      isAccepted: false,
      reason: 'b1 has no permit: there is no majority here that could choose it',
    })
    expect(replyToSuspension(permitted(), { isSuspended: true, by: '' }, LATER)).toEqual({
      isAccepted: false,
      reason: 'by is empty: say who asks for it',
    })
    expect(replyToMaintenance(permitted(fencing(first, 'b1', 'b2')), { ...ofRoomA, isOn: true }, LATER)).toMatchObject({
      isAccepted: false,
    })
  })

  it('are accepted, and the reply explains the effect', () => {
    expect(replyToSuspension(permitted(), { isSuspended: true, by: 'ada' }, LATER)).toMatchObject({
      isAccepted: true,
      text: expect.stringMatching(/Suspending fencing.*freeze mode stands still/),
    })
    expect(replyToSuspension(permitted(), { isSuspended: false, by: 'ada' }, LATER)).toMatchObject({
      isAccepted: true,
      text: 'fencing is not suspended',
    })
    expect(replyToMaintenance(permitted(), { rooms: ['a'], nodes: [], by: 'ada', isOn: true }, LATER)).toMatchObject({
      isAccepted: true,
      nodes: ['a1', 'a2'],
    })
  })

  it('of all nodes is rejected, because no voter would remain', () => {
    expect(replyToMaintenance(permitted(), { rooms: ['a', 'b'], nodes: [], by: 'ada', isOn: true }, LATER)).toEqual({
      isAccepted: false,
      reason: 'nobody would be left to vote: leave one room out',
    })
  })
})
