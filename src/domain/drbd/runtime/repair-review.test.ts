/** b1 has survived, and a1 returns from its fence with an accusation of b1. */
import { describe, expect, test } from 'vitest'
import { volumesOf } from '../../../../test/support/drbd-node.ts'
import { AWAY, type End, repairReading, type Said, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { reviewRepair } from './repair-review.ts'
import type { UpVolume } from './volume.ts'

const accusing = { repair: { accusation: 'full' } } as const

function after(said: Said, approvedOver: string) {
  const volumes = volumesOf()
  const resource = volumeWith({ a1: {}, a2: WRITER })
  const volume: UpVolume = Object.assign(volumes.named('pvc-1'), { resource })
  reviewRepair(volume, volumes, { ...repairReading('b1', resource, { said }), isApprovedOver: (peer) => peer === approvedOver })
  return volume.saved
}

test('an operator’s choice overrules the accusation, and the other replica then needs a full copy', () => {
  const { suspicion, accused } = after({ a1: accusing }, 'a1')
  expect([suspicion, accused?.get('a1')]).toMatchObject([undefined, { need: 'full', isChosen: true }])
})

test('it does not overrule a node that it was not made against', () => {
  expect([after({ a1: accusing }, ''), after({ a1: accusing, a2: accusing }, 'a1')].map(({ suspicion }) => suspicion?.kind)).toEqual([
    'full',
    'full',
  ])
})

test('after a rollback, a suspect replica is overwritten only from one that has reported itself as current', () => {
  const sourceIf = (a1: Said[string] | undefined) =>
    after({ a2: { ...accusing, isOwnUpToDate: false }, ...(a1 && { a1 }) }, '').rollbackSource
  expect([{}, { isOwnUpToDate: false }, undefined].map(sourceIf)).toEqual(['a1', 'b1', 'b1'])
})

test('a replica learns the priority of its writer while another replica is suspect', () => {
  const priorityIf = (a1: Said[string]) => {
    const volumes = volumesOf()
    const volume: UpVolume = Object.assign(volumes.named('pvc-1'), { resource: volumeWith({ a1: {}, a2: WRITER }) })
    const said = { a1, a2: { repair: { priority: 7 } } }
    reviewRepair(volume, volumes, { ...repairReading('b1', volume.resource, { said }), isApprovedOver: () => false })
    return volume.priority
  }
  expect([priorityIf({ repair: { suspicion: 'full' } }), priorityIf({})]).toEqual([7, undefined])
})

test('a peer that returns is not accused of a missing resync before the events of its connection have arrived', () => {
  const needAfter = (resyncs: number) => {
    const volumes = volumesOf()
    const volume = volumes.named('pvc-1')
    volumes.change(volume, { awaitingResync: new Set(['a1']) })
    const readings = [volumeWith({ a1: AWAY }), volumeWith({ a1: {} }, { isAheadOfEvents: true }), volumeWith({ a1: { resyncs } })]
    for (const resource of readings)
      reviewRepair(Object.assign(volume, { resource }), volumes, { ...repairReading('b1', resource), isApprovedOver: () => false })
    return volume.saved.accused?.get('a1')?.need
  }
  expect([needAfter(1), needAfter(0)]).toEqual([undefined, 'full'])
})

test('marks for an absent replica count as missed writes again three seconds after a demotion', () => {
  const isAwaitedAfter = (nowMs: number) => {
    const volumes = volumesOf()
    const volume = volumes.named('pvc-1')
    for (const [outOfSyncKib, atMs] of [
      [0, 0],
      [4, nowMs],
    ] as const) {
      const resource = volumeWith({ a1: { ...AWAY, outOfSyncKib }, a2: WRITER }, { signals: { demoted: 1, last: 1 } })
      reviewRepair(Object.assign(volume, { resource }), volumes, {
        ...repairReading('b1', resource, { nowMs: atMs }),
        isApprovedOver: () => false,
      })
    }
    return volume.saved.awaitingResync?.has('a1') === true
  }
  expect([isAwaitedAfter(2_999), isAwaitedAfter(3_000)]).toEqual([false, true])
})

describe('a fenced replica with marks for a survivor', () => {
  const marked: End = { ...AWAY, outOfSyncKib: 8 }
  const demoted: End = { ...WRITER, peerRole: 'Secondary' }
  const cut = volumeWith({ a1: AWAY, b2: WRITER })
  const afterDemotion = volumeWith({ a1: marked, b2: demoted })
  const back = (a1: End = {}, own = {}) => volumeWith({ a1, b2: demoted }, own)
  const suspicionAfter = (readings, { said = {}, saved = {} } = {}) => {
    const volumes = volumesOf()
    const volume = volumes.named('pvc-1')
    volumes.change(volume, saved)
    const isFenced = (node: string) => node !== 'a1'
    for (const resource of readings)
      reviewRepair(Object.assign(volume, { resource }), volumes, {
        ...repairReading('b1', resource, { said, isFenced }),
        isApprovedOver: () => false,
      })
    return volume.saved.suspicion?.kind
  }

  test('becomes suspect if they appeared at a demotion, and the two meet without a resync', () => {
    const returns = [back(), back(marked), back({ replicationState: 'WFBitMapT' }), back({}, { resyncs: 1 })]
    expect(returns.map((last) => suspicionAfter([cut, afterDemotion, last]))).toEqual(['full', undefined, undefined, undefined])
  })

  test('becomes suspect at the demotion of a writer with a disk, also if the marks or the event are late', () => {
    const event = { signals: { demoted: 1, last: 1 } }
    const asWriter = [volumeWith({ a1: AWAY }, { role: 'Primary', isFrozen: true }), volumeWith({ a1: marked }), volumeWith({ a1: {} })]
    const beside = (own) => [
      volumeWith({ a1: AWAY, b2: { peerRole: 'Primary' } }),
      ...[AWAY, marked, {}].map((a1) => volumeWith({ a1, b2: {} }, own)),
    ]
    expect([asWriter, beside(event), beside({})].map((readings) => suspicionAfter(readings))).toEqual(['full', 'full', undefined])
  })

  test('becomes suspect also if a reading showed them just before its own demotion, unless it was not frozen', () => {
    const readings = (isFrozen: boolean) => [
      ...[AWAY, marked].map((a1) => volumeWith({ a1 }, { role: 'Primary', isFrozen })),
      ...[marked, {}].map((a1) => volumeWith({ a1 })),
    ]
    expect([true, false].map((isFrozen) => suspicionAfter(readings(isFrozen)))).toEqual(['full', undefined])
  })

  test('is not overwritten if they appeared at the loss of the writer, just after another one was demoted', () => {
    const migrated = { signals: { demoted: 1, last: 1 } }
    const lost: End = { ...WRITER, ...AWAY, losses: 1 }
    const ends = [
      { a1: AWAY, b2: WRITER },
      { a1: AWAY, b2: lost },
      { a1: marked, b2: lost },
      { a1: {}, b2: lost },
    ]
    expect(suspicionAfter(ends.map((one) => volumeWith(one, migrated)))).toBeUndefined()
  })

  test.each([
    ['its agent did not see them appear', [afterDemotion, back()]],
    ['its agent found them beside the writer', [volumeWith({ a1: marked, b2: WRITER }), afterDemotion, back()]],
    ['some appeared while the writer ran', [cut, volumeWith({ a1: { ...marked, outOfSyncKib: 4 }, b2: WRITER }), afterDemotion, back()]],
  ])('is not overwritten if %s', (_, readings) => {
    expect(suspicionAfter(readings)).toBeUndefined()
  })

  test('is not overwritten if it was known to differ, or if the survivor is suspect', () => {
    const changes = [{ saved: { differing: new Set(['a1']) } }, { said: { a1: { repair: { suspicion: 'full' } } } }]
    expect(changes.map((change) => suspicionAfter([cut, afterDemotion, back()], change))).toEqual([undefined, undefined])
  })
})
