import { expect, test } from 'vitest'
import { agent, fencing, first } from '../../../../test/support/protocol-states.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { type Membership, nextEpoch, withMaintenance } from '../../../consensus/protocol/membership.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import type { Log } from '../../../lib/observe/log.ts'
import { createFollowLabel, type Labelled, learnOwnRoom } from './membership-source.ts'

const b1 = nodeId('b1')
const fence = fencing(first, 'b1')
const maintained = nextEpoch(fence, { members: withMaintenance(fence, [b1], true), cause: { kind: 'no-op' } })

/** Its Node has the label of room a. */
const labelled: Labelled = {
  client: { get: async () => ({ metadata: { name: 'b1', labels: { zone: 'a' } } }) } as unknown as KubeClient,
  node: b1,
  roomLabel: 'zone',
  log: { warn: () => undefined, debug: () => undefined } as unknown as Log,
}

test('a node is where all agreed that it is, and a new one where its label says', async () => {
  expect(await learnOwnRoom(agent('b1', { durable: { membership: maintained } }).state.durable, labelled)).toBe('b')
  expect(await learnOwnRoom(undefined, labelled)).toBe('a')
})

async function roomAfterLook(membership: Membership, learnedLater?: Membership) {
  const made = agent('b1', { durable: { membership } })
  let nowMs = 1_000
  const follow = createFollowLabel(labelled, { state: () => made.state, feed: (input) => void made.give(input, nowMs), nowMs: () => nowMs })
  follow()
  if (learnedLater) made.hear('a1', { kind: 'learn', membership: learnedLater }, nowMs)
  nowMs += 10_000
  follow()
  await new Promise(setImmediate)
  return made.state.self.room
}

test('a changed label counts for a node in maintenance alone', async () => {
  expect(await roomAfterLook(first)).toBe('b')
  expect(await roomAfterLook(fence)).toBe('b')
  expect(await roomAfterLook(maintained)).toBe('a')
})

test('it counts as well where the maintenance began while the node was off', async () => {
  expect(await roomAfterLook(first, maintained)).toBe('a')
})
