/** The events of one reconnect with a short resync, and a reading that overlaps them. */
import { expect, test } from 'vitest'
import { AWAY, volumeWith } from '../../../../test/support/repair-readings.ts'
import type { Resource } from '../model.ts'
import { Counters, withCounters } from './counters.ts'
import { parseEvent } from './events2.ts'

const UNCOUNTED = { resyncs: undefined, losses: undefined }
const [away, connected] = [AWAY, {}].map((end) => volumeWith({ b1: { ...end, ...UNCOUNTED } }, { resyncs: undefined }))
const PEER = `name:${away.name} peer-node-id:${away.connections[0]?.peerNodeId}`
const LOSS = [`change connection ${PEER} connection:Connecting`]
const RESYNC = [
  `change connection ${PEER} connection:Connected`,
  `change peer-device ${PEER} volume:0 peer-disk:Inconsistent`,
  `change device name:${away.name} volume:0 disk:Inconsistent`,
]

function read(resource: Resource, before: readonly string[], during: readonly string[], isFollowed = true) {
  const counters = new Counters()
  for (const line of before) counters.count(parseEvent(line))
  const earlier = counters.copy()
  for (const line of during) counters.count(parseEvent(line))
  const { resyncs, connections, isAheadOfEvents } = withCounters(resource, earlier, counters, isFollowed)
  return [resyncs, connections[0]?.resyncs, isAheadOfEvents]
}

test('a resync during a reading counts if that reading shows its peer', () => {
  expect(read(connected, LOSS, RESYNC)).toEqual([1, 1, undefined])
})

test('a reading from before the connection leaves the resync to the next one', () => {
  expect(read(away, LOSS, RESYNC)).toEqual([undefined, undefined, undefined])
  expect(read(connected, [...LOSS, ...RESYNC], [])).toEqual([1, 1, undefined])
})

test('a connection that no event has announced is ahead of the events, while events2 runs', () => {
  expect([read(connected, LOSS, [])[2], read(connected, LOSS, [], false)[2]]).toEqual([true, undefined])
})

test('a connection that is lost during the reading is not ahead of the events', () => {
  expect(read(connected, [...LOSS, ...RESYNC], LOSS)).toEqual([1, 1, undefined])
})

test('a reading does not wait for events after some were lost', () => {
  const isAhead = (...counts: readonly number[]) => read(connected, [...LOSS, ...counts.map((count) => `- skipped ${count}`)], [])[2]
  expect([isAhead(3), isAhead(1, -2, 1)]).toEqual([undefined, true])
})

test('a Primary that shows a loss from after the start of the reading may be frozen', () => {
  const mayBeFrozen = (before, own = {}, isFollowed = true) => {
    const counters = new Counters()
    for (const line of before) counters.count(parseEvent(line))
    return withCounters({ ...away, role: 'Primary', ...own }, counters, counters, isFollowed).mayBeFrozen
  }
  const { connections } = volumeWith({ b1: { ...AWAY, connectionState: 'Connected' } })
  expect([mayBeFrozen([]), mayBeFrozen([...LOSS, ...RESYNC]), mayBeFrozen([], { connections })]).toEqual([true, true, true])
  expect([mayBeFrozen(LOSS), mayBeFrozen([], { role: 'Secondary' }), mayBeFrozen([], {}, false)]).toEqual([undefined, undefined, undefined])
})

test('a connection that shows as up may have flapped if it was lost during the reading', () => {
  const mayHaveFlapped = (resource: Resource, during: readonly string[]) => {
    const counters = new Counters()
    for (const line of during) counters.count(parseEvent(line))
    return withCounters(resource, new Counters(), counters, true).connections[0]?.mayHaveFlapped
  }
  expect([mayHaveFlapped(connected, LOSS), mayHaveFlapped(connected, []), mayHaveFlapped(away, LOSS)]).toEqual([true, undefined, undefined])
})

test('only a network failure of a connection that was up is a cut', () => {
  const isCut = (state: string, before: readonly string[] = []) => {
    const counters = new Counters()
    for (const line of before) counters.count(parseEvent(line))
    return counters.isCut(parseEvent(`change connection ${PEER} connection:${state}`))
  }
  expect([isCut('NetworkFailure'), isCut('Timeout', [...LOSS, ...RESYNC])]).toEqual([true, true])
  expect([isCut('NetworkFailure', LOSS), isCut('BrokenPipe'), isCut('Disconnecting')]).toEqual([false, false, false])
})
