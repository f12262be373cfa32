import { expect, it } from 'vitest'
import { agent, type Agent, fencing, first, heartbeat, unfencing } from '../../../test/support/protocol-states.ts'
import { nodeId } from './ids.ts'
import { type Membership, nextEpoch, withMaintenance, withStanding } from './membership.ts'
import { type NodeReturn, returnPolicy, reviewReturns, type ReturnPolicy } from './rejoin.ts'
import { agreedOf, defaultTimings } from './timings.ts'

const policy: ReturnPolicy = { nodes: 'automatic', rooms: 'manual', rejoinAfterMs: 60_000 }
const alone = fencing(first, 'b1')
const room = fencing(first, 'b1', 'b2')

/** Reviews twice a second; b1 states meanwhile what `killedAt` gives. */
function reviewed(
  made: Agent,
  untilMs: number,
  {
    killedAt,
    before = [],
    fromMs = 0,
  }: { killedAt?: (nowMs: number) => number | undefined; before?: readonly NodeReturn[]; fromMs?: number } = {},
): readonly NodeReturn[] {
  let returns = before
  const membership = made.state.durable.membership ?? first
  for (let nowMs = fromMs + 500; nowMs <= untilMs; nowMs += 500) {
    const killedEpoch = killedAt?.(nowMs)
    if (killedEpoch !== undefined) made.hear('b1', heartbeat(membership, nowMs, { killedEpoch }), nowMs)
    returns = reviewReturns(made.state, returns, policy, nowMs)
  }
  return returns
}
const survivor = (membership: Membership): Agent => agent('a1', { durable: { membership } })

it('a node that was fenced alone returns after it has been heard and contained for rejoinAfterMs', () => {
  const made = survivor(alone)
  expect(reviewed(made, 5_000)).toEqual([{ node: 'b1', lastFence: 1, waitsFor: 'agent', sinceMs: 500, wasMaintained: false }])
  const killedAt = (nowMs: number): number => (nowMs < 10_000 ? 0 : 1)
  expect(reviewed(survivor(alone), 9_000, { killedAt })).toMatchObject([{ waitsFor: 'kill', sinceMs: 500 }])
  expect(reviewed(survivor(alone), 69_500, { killedAt })).toMatchObject([{ waitsFor: 'steady', sinceMs: 10_000 }])
  expect(reviewed(survivor(alone), 70_000, { killedAt })).toMatchObject([{ waitsFor: undefined, sinceMs: 10_000 }])
  expect(reviewed(survivor(alone), 90_000, { killedAt })).toMatchObject([{ waitsFor: undefined, sinceMs: 10_000 }])
})

it('a gap in its heartbeats restarts the wait', () => {
  const killedAt = (nowMs: number): number | undefined => (nowMs > 40_000 && nowMs < 45_000 ? undefined : 1)
  expect(reviewed(survivor(alone), 100_000, { killedAt })).toMatchObject([{ waitsFor: 'steady', sinceMs: 45_000 }])
})

it('a node of a lost room waits for an operator, even if it is the last one to return', () => {
  const killedAt = (): number => 5
  expect(reviewed(survivor(room), 90_000, { killedAt })).toMatchObject([{ waitsFor: 'operator' }, { waitsFor: 'operator' }])
  expect(reviewed(survivor(fencing(alone, 'b2')), 90_000, { killedAt })).toMatchObject([{ waitsFor: 'operator' }, { waitsFor: 'operator' }])
  expect(reviewed(survivor(unfencing(room, 'b2')), 90_000, { killedAt })).toMatchObject([{ node: 'b1', waitsFor: 'operator' }])
})

it('the settings for nodes and rooms apply independently', () => {
  const made = survivor(room)
  expect(reviewReturns(made.state, [], { ...policy, rooms: 'automatic' }, 0)).toMatchObject([{ waitsFor: 'agent' }, { waitsFor: 'agent' }])
  expect(reviewReturns(survivor(alone).state, [], { ...policy, nodes: 'manual' }, 0)).toMatchObject([{ waitsFor: 'operator' }])
})

it('a new fence of the same node restarts the wait', () => {
  const before = reviewed(survivor(alone), 90_000, { killedAt: () => 9 })
  expect(before).toMatchObject([{ waitsFor: undefined }])
  const second = survivor(fencing(unfencing(alone, 'b1'), 'b1'))
  expect(reviewed(second, 90_500, { killedAt: () => 9, before, fromMs: 90_000 })).toMatchObject([{ waitsFor: 'steady', sinceMs: 90_500 }])
})

it('a node does not return during maintenance or while its agent exits', () => {
  const members = withMaintenance(alone, [nodeId('b1')], true)
  const worked = survivor({ ...alone, members })
  expect(reviewed(worked, 90_000, { killedAt: () => 9 })).toMatchObject([{ waitsFor: 'maintenance' }])
  const made = survivor(alone)
  made.hear('b1', heartbeat(alone, 1, { killedEpoch: 9, isLeaving: true }), 100)
  expect(reviewReturns(made.state, [], policy, 200)).toMatchObject([{ waitsFor: 'agent' }])
})

it('a node returns after its maintenance as soon as it is heard and contained, whatever the settings', () => {
  const worked = survivor({ ...alone, members: withMaintenance(alone, [nodeId('b1')], true) })
  const before = reviewed(worked, 5_000, { killedAt: () => 1 })
  const ended = survivor(alone)
  expect(reviewReturns(ended.state, before, policy, 5_100)).toMatchObject([{ waitsFor: 'agent' }])
  ended.hear('b1', heartbeat(alone, 1, { killedEpoch: 1 }), 5_200)
  expect(reviewReturns(ended.state, before, { ...policy, nodes: 'manual' }, 5_300)).toMatchObject([{ waitsFor: undefined }])
  expect(reviewReturns(ended.state, [], policy, 5_300)).toMatchObject([{ waitsFor: 'steady' }])
})

it('a room that consented returns automatically, but not during maintenance or while it is leaving', () => {
  const nodes = [nodeId('b1'), nodeId('b2')]
  const consented = (now: Membership): Membership =>
    nextEpoch(now, {
      members: withStanding(now, nodes, 'fenced'),
      consented: nodes,
      cause: { kind: 'fence', nodes, by: nodeId('a1'), reason: 'stopped in order' },
    })
  const killedAt = (): number => 5
  expect(reviewed(survivor(consented(first)), 90_000, { killedAt })).toMatchObject([{ waitsFor: undefined }, { waitsFor: 'agent' }])
  const worked = nextEpoch(first, {
    members: withMaintenance(first, nodes, true),
    cause: { kind: 'maintenance', nodes, isOn: true, by: 'ada' },
  })
  expect(reviewed(survivor(consented(worked)), 90_000, { killedAt })).toMatchObject([
    { waitsFor: 'maintenance' },
    { waitsFor: 'maintenance' },
  ])
  const going = survivor(consented(first))
  going.hear('b1', heartbeat(consented(first), 1, { killedEpoch: 1, isLeaving: true }), 500)
  expect(reviewReturns(going.state, [], policy, 600)).toMatchObject([{ waitsFor: 'agent' }, { waitsFor: 'agent' }])
})

it.each([
  [undefined, undefined],
  [60_000, 'steady'],
])('a node that consented skips only the default wait: with rejoinAfterMs %s it waits for %s', (rejoinAfterMs, waitsFor) => {
  const nodes = [nodeId('b1')]
  const cause = { kind: 'fence', nodes, by: nodeId('a1'), reason: 'stopped in order' } as const
  const membership = nextEpoch(first, { members: withStanding(first, nodes, 'fenced'), consented: nodes, cause })
  const made = survivor(membership)
  made.hear('b1', heartbeat(membership, 1, { killedEpoch: 1 }), 500)
  expect(reviewReturns(made.state, [], returnPolicy(policy, rejoinAfterMs), 600)).toMatchObject([{ waitsFor }])
})

it('a node that does not support the format in use waits for an upgrade', () => {
  const made = survivor({ ...alone, format: 2 })
  const setup = (most: number) => ({ kind: 'setup', formats: { least: 1, most }, times: agreedOf(defaultTimings) }) as const
  made.hear('b1', setup(1), 100)
  expect(reviewed(made, 62_000, { killedAt: () => 1 })).toMatchObject([{ waitsFor: 'version' }])
  made.hear('b1', setup(2), 62_000)
  expect(reviewed(made, 123_000, { fromMs: 62_000, killedAt: () => 1 })).toMatchObject([{ waitsFor: undefined }])
})
