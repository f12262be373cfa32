import { expect, test } from 'vitest'
import { healthy } from '../../../../test/support/known.ts'
import { agent, fencing, first, heartbeat, unfencing } from '../../../../test/support/protocol-states.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { nextEpoch, withMaintenance } from '../../../consensus/protocol/membership.ts'
import { createMetrics } from '../../../lib/observe/metrics.ts'
import { readinessOf, showAgent, statusOf } from './status.ts'

test('an agent that waits for genesis is ready, and says so', () => {
  const { isReady, text } = readinessOf(agent('a1', { isDiskEmpty: true }).state, 0)
  expect(isReady).toBe(true)
  expect(text).toContain('roomfence init')
})

test('a node without a permit is not ready, which stops a bad rollout', () => {
  const made = agent('a1')
  made.give({ kind: 'tick' }, 100)
  expect(readinessOf(made.state, 100)).toMatchObject({ isReady: false, text: expect.stringContaining('missing are a2, b1, b2') })
  made.state.epoch.carriedUntilMs = 5_000
  expect(readinessOf(made.state, 100)).toEqual({ isReady: true, text: 'ok' })
})

test('in dry run, a node without a permit does not claim that it has paused anything', () => {
  expect(readinessOf(agent('a1', { isDryRun: true }).state, 100).text).toContain('would be paused if it were armed')
})

test('a fenced node is ready once its kill is verified, so a rollout continues while a room is down', () => {
  const made = agent('b1', { durable: { membership: fencing(first, 'b1', 'b2') } })
  made.give({ kind: 'tick' }, 100)
  expect(readinessOf(made.state, 100).isReady).toBe(false)
  made.give({ kind: 'contained', level: 'kill', isVerified: true }, 200)
  expect(readinessOf(made.state, 200).isReady).toBe(true)
})

test('a room that runs without a vote is reported with the nodes that are missing', () => {
  const shell = {
    operatorNeeds: [],
    paths: [],
    conditions: [],
    underWay: [],
    returns: [],
    isArmed: false,
    blindness: undefined,
    api: {},
    storage: { volumes: [] },
    configured: {},
  } as unknown as Parameters<typeof statusOf>[0]
  const status = (membership: typeof first): unknown =>
    statusOf({ ...shell, state: agent('a1', { durable: { membership } }).state, nowMs: 0 })
  expect(status(first)).toMatchObject({ roomsWithoutVote: [] })
  expect(status(unfencing(fencing(first, 'b1', 'b2'), 'b1'))).toMatchObject({
    roomsWithoutVote: [
      'room b votes again when 2 of its 2 nodes are back and in sync; fenced are b2: put a node that will not return into maintenance',
    ],
  })
})

test('counts the volumes without a current replica in each room that is not fenced', async () => {
  const volume = (role: string, ...currentPeers: readonly string[]) => ({ role, currentPeers, resource: 'pvc', reasons: [], warnings: [] })
  const volumes = [
    volume('Primary', 'b1'),
    volume('Primary', 'a2'),
    volume('Primary'),
    volume('Secondary'),
    { role: 'Primary', reasons: [] },
    { ...volume('Primary', 'b2'), lacksCurrentDisk: true },
  ]
  const shown = async (membership: typeof first): Promise<unknown> => {
    const metrics = createMetrics()
    const { state } = agent('a1', { durable: { membership } })
    showAgent(metrics, { ...healthy().known, state, storage: { volumes, alarms: [] } as never })
    return (await metrics.volumesWithoutReplica.get()).values.map(({ labels, value }) => [labels.room, value])
  }
  expect(await shown(first)).toEqual([
    ['a', 1],
    ['b', 2],
  ])
  // The node that had it is fenced, and its room is not.
  expect(await shown(fencing(first, 'b1'))).toEqual([
    ['a', 1],
    ['b', 3],
  ])
  expect(await shown(fencing(first, 'b1', 'b2'))).toEqual([['a', 1]])
})

test('a removed node counts neither as fenced nor as in maintenance', async () => {
  const fence = fencing(first, 'b1', 'b2')
  const membership = nextEpoch(fence, { members: withMaintenance(fence, [nodeId('b1')], true), cause: { kind: 'no-op' } })
  const made = agent('a1', { durable: { membership } })
  const metrics = createMetrics()
  const shown = async (): Promise<readonly number[]> => {
    showAgent(metrics, { ...healthy().known, state: made.state, nowMs: 1_000 })
    return Promise.all([metrics.fencedNodes, metrics.nodesInMaintenance].map(async (gauge) => (await gauge.get()).values[0]?.value ?? -1))
  }
  expect(await shown()).toEqual([1, 0])
  made.hear('b1', heartbeat(membership), 900)
  expect(await shown()).toEqual([1, 1])
})
