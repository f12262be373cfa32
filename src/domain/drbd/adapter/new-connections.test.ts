import { expect, test } from 'vitest'
import { volumeWith } from '../../../../test/support/repair-readings.ts'
import { drbdFixture, quietView } from '../../../../test/support/survivor-views.ts'
import { planLoser } from '../plan/loser.ts'
import type { Connection, Resource } from '../model.ts'
import { NewConnections } from './new-connections.ts'
import { parseStatus } from './status.ts'

const recorded = parseStatus(drbdFixture('survivor-secondary.status-9.22'))[0] as Resource
const peers = new Set(recorded.connections.map(({ peer }) => peer))

type Reading = readonly [atMs: number, state: Connection['connectionState'] | 'no resource']

/** The resource as it is marked in the last reading. */
function markedAfter(isPeerClient: boolean, readings: readonly Reading[]): Resource | undefined {
  const withState = (one: Connection, connectionState: Connection['connectionState']): Connection => ({
    ...one,
    connectionState,
    volumes: one.volumes.map((volume) => ({ ...volume, isPeerClient })),
  })
  const connections = new NewConnections()
  const seen = readings.map(([atMs, connectionState]) =>
    connections.mark(
      connectionState === 'no resource'
        ? []
        : [{ ...recorded, connections: recorded.connections.map((one) => withState(one, connectionState)) }],
      atMs,
    ),
  )
  return seen.at(-1)?.[0]
}

/** The last step of a fenced node that has killed its workloads, and may reconnect. */
function stepWith(isPeerClient: boolean, readings: readonly Reading[]): string | undefined {
  const resource = markedAfter(isPeerClient, readings)
  return resource && planLoser({ ...quietView(resource, undefined), standing: 'killed', members: peers, confirmedSecondary: peers }).kind
}

const stepAfter = (...readings: readonly Reading[]) => stepWith(false, readings)

test('a connection that LINSTOR has just created is left to LINSTOR', () => {
  expect(stepAfter([0, 'no resource'], [1_000, 'StandAlone'], [10_999, 'StandAlone'])).toBe('wait')
})

test('it is connected if LINSTOR does not finish', () => {
  expect(stepAfter([0, 'no resource'], [1_000, 'StandAlone'], [11_000, 'StandAlone'])).toBe('run')
})

test('a connection that DRBD has closed, or that is older than the agent, is connected at once', () => {
  expect(stepAfter([0, 'no resource'], [1_000, 'Connecting'], [2_000, 'StandAlone'])).toBe('run')
  expect(stepAfter([0, 'StandAlone'])).toBe('run')
})

test('a diskless peer that has just become StandAlone may be deleted, so it is connected only a second later', () => {
  const closed: readonly Reading[] = [
    [0, 'Connecting'],
    [2_000, 'StandAlone'],
  ]
  expect([2_999, 3_000].map((atMs) => stepWith(true, [...closed, [atMs, 'StandAlone']]))).toEqual(['wait', 'run'])
})

test('so is any peer of a diskless Secondary, whose own resource may be going down', () => {
  const isLeftAlone = (role: Resource['role']) => {
    const connections = new NewConnections()
    const read = (connectionState: Connection['connectionState']) =>
      connections.mark([volumeWith({ a1: { connectionState } }, { disk: 'Diskless', role })], 0)[0]?.connections[0]?.isBeingSetUp
    return [read('Connecting'), read('StandAlone')][1]
  }
  expect([isLeftAlone('Secondary'), isLeftAlone('Primary')]).toEqual([true, undefined])
})

test('a new connection to a diskless peer is dated until it has connected', () => {
  const createdAt = (isPeerClient: boolean, ...states: readonly Reading[1][]) =>
    markedAfter(
      isPeerClient,
      states.map((state, index) => [1_000 * index, state]),
    )?.connections[0]?.createdAtMs
  expect(createdAt(true, 'no resource', 'StandAlone', 'Connecting', 'StandAlone')).toBe(1_000)
  expect(createdAt(true, 'no resource', 'Connected', 'Connecting')).toBeUndefined()
  expect(createdAt(true, 'Connecting', 'StandAlone')).toBeUndefined()
  expect(createdAt(false, 'no resource', 'Connecting')).toBeUndefined()
})
