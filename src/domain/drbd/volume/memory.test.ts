import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { readingOf, remembered } from '../../../../test/support/survivor-views.ts'
import { distrust, isConfirmed, isSameMemory, isTrusted, type PeerMemory, type Reading, remember } from './memory.ts'
import { type Connection, connectionStates, type Resource } from '../model.ts'
import { parseStatus } from '../adapter/status.ts'
import { NEW_VOLUME } from './saved-volume.ts'
import { rebooted, restarted } from '../../../../test/support/drbd-node.ts'
import { AWAY, type End, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'

const recorded = (name: string): Resource => {
  const [resource] = parseStatus(readFileSync(join(import.meta.dirname, '../fixtures', name), 'utf8'))
  if (resource === undefined) throw new Error(`no resource in ${name}`)
  return resource
}
const withConnections = (resource: Resource, change: Partial<Connection>): Resource => ({
  ...resource,
  connections: resource.connections.map((connection) => ({ ...connection, ...change })),
})

describe('the replica memory', () => {
  test.each([
    ['a replica', 'UpToDate', 'Secondary', true],
    ['a diskless writer', 'Diskless', 'Primary', true],
    ['a diskless Secondary', 'Diskless', 'Secondary', false],
  ] as const)('of %s that is %s and %s keeps a peer whose connection was deleted: %s', (_, diskState, role, isRemembered) => {
    const healthy = recorded('healthy.status-9.22.txt')
    const volumes = healthy.volumes.map((one) => ({ ...one, diskState, isClient: diskState === 'Diskless' }))
    const before = remember(new Map(), readingOf(healthy, 5))
    expect(remember(before, readingOf({ ...healthy, role, volumes, connections: [] }, 9)).has('node-b1')).toBe(isRemembered)
  })

  test('keeps the last state of an absent peer, and updates it when the peer returns', () => {
    const healthy = recorded('healthy.status-9.22.txt')
    const good = remember(new Map(), readingOf(healthy, 5))
    expect(good.get('node-b1')).toMatchObject({ confirmation: 'confirmed', connectedAtMs: 5, lostAtMs: undefined })
    for (const connectionState of connectionStates.filter((state) => state !== 'Connected')) {
      const after = remember(good, readingOf(withConnections(healthy, { connectionState }), 9)).get('node-b1')
      expect(after, connectionState).toEqual({ ...good.get('node-b1'), lostAtMs: 9 })
    }
    const target = { ...healthy, volumes: healthy.volumes.map((one) => ({ ...one, diskState: 'Inconsistent' as const })) }
    expect(isTrusted(remember(good, readingOf(target, 11)).get('node-b1'))).toBe(false)
    expect(isTrusted(distrust(good).get('node-b1'))).toBe(false)
    // Without a vote nothing is trusted anew, and what was trusted stays so only as long as it is seen good.
    expect(isTrusted(remember(distrust(good), readingOf(healthy, 12, { mayTrust: false })).get('node-b1'))).toBe(false)
    expect(isTrusted(remember(good, readingOf(healthy, 12, { mayTrust: false })).get('node-b1'))).toBe(true)
    expect(isTrusted(remember(distrust(good), readingOf(healthy, 12)).get('node-b1'))).toBe(true)
    expect([isSameMemory(good, remember(good, readingOf(healthy, 7))), isSameMemory(good, distrust(good))]).toEqual([true, false])
  })

  test('a peer whose disk has failed confirms only a replica that has not been left behind', () => {
    const healthy = recorded('healthy.status-9.22.txt')
    const volumes = healthy.connections[0]?.volumes.map((one) => ({ ...one, peerDiskState: 'Diskless' as const })) ?? []
    const after = (change: Partial<Reading>) =>
      remember(new Map(), readingOf(withConnections(healthy, { volumes }), 5, change)).get('node-b1')?.confirmation
    expect([{}, { isCurrent: true }, { isNeverFenced: true }].map(after)).toEqual(['followed', 'confirmed', 'confirmed'])
  })

  test('a replica without a history lacks the fenced peers that its source lacks', () => {
    const after = (isCurrent: boolean) =>
      remember(new Map(), readingOf(recorded('healthy.status-9.22.txt'), 5, { isCurrent, lostBy: () => ['gone'] })).get('gone')
        ?.confirmation
    expect([after(false), after(true)]).toEqual(['none', undefined])
  })

  test('keeps a confirmation after a loss, but not after another connection that no reading saw', () => {
    const healthy = recorded('healthy.status-9.22.txt')
    const good = remember(new Map(), readingOf(healthy, 5))
    const lost = (lossesAtConnect: number) => withConnections(healthy, { connectionState: 'Connecting', losses: 6, lossesAtConnect })
    expect([0, 3].map((losses) => isConfirmed(remember(good, readingOf(lost(losses), 9)).get('node-b1')))).toEqual([true, false])
    const followed = remember(new Map(), readingOf(healthy, 5, { mayTrust: false }))
    expect([0, 3].map((losses) => remember(followed, readingOf(lost(losses), 9)).get('node-b1')?.confirmation)).toEqual([
      'followed',
      'none',
    ])
  })

  test('needs a new confirmation before the loss if a new process finds the connection up', () => {
    const healthy = recorded('healthy.status-9.22.txt')
    const saved = new Map(
      [...remember(new Map(), readingOf(healthy, 5))].map(([peer, known]) => [
        peer,
        { ...known, connectedAtMs: undefined, losses: undefined },
      ]),
    )
    const unheard = readingOf(healthy, 6, { statementOf: () => undefined })
    const lost = readingOf(withConnections(healthy, { connectionState: 'Connecting' }), 9)
    const isVouchedAfter = (...readings: readonly Reading[]) => isConfirmed(readings.reduce(remember, saved).get('node-b1'))
    expect(isVouchedAfter(unheard, unheard, lost)).toBe(false)
    expect(isVouchedAfter(unheard, readingOf(healthy, 7), unheard, lost)).toBe(true)
    expect(isVouchedAfter(lost)).toBe(true)
  })

  test.each([
    [0, true],
    [3, false],
  ])('after a reconnect, a report may be about an unseen connection that began at loss %i: confirmed is %s', (former, isVouched) => {
    const healthy = recorded('healthy.status-9.22.txt')
    const stating = (losses: number, receivedAtMs: number) => ({
      statementOf: () => ({ isConnected: true, isUpToDate: true, losses, receivedAtMs }),
    })
    const readings = [
      readingOf(healthy, 0, stating(0, 0)),
      readingOf(healthy, 6_000, stating(0, 6_000)),
      readingOf(withConnections(healthy, { connectionState: 'Connecting', losses: 3 }), 7_000, stating(0, 6_000)),
      readingOf(withConnections(healthy, { losses: 6, lossesAtConnect: 6, lossesAtFormerConnect: former }), 11_000, stating(3, 9_000)),
    ]
    expect(isConfirmed(readings.reduce(remember, new Map()).get('node-b1'))).toBe(isVouched)
  })

  describe('after a restart of the agent while the peer is away', () => {
    const healthy = recorded('healthy.status-9.22.txt')
    const away = (change: Partial<Connection> = {}) => withConnections(healthy, { connectionState: 'Connecting', losses: 1, ...change })
    const stating = (isConnected: boolean, receivedAtMs: number) => ({
      statementOf: () => ({ isConnected, isUpToDate: isConnected, receivedAtMs }),
    })
    // The counters belong to a process, and are not saved.
    const saved = new Map([
      ['node-b1', { confirmation: 'confirmed', lostAtMs: 0, connectedAtMs: undefined, hasPeerNoticed: false, isClient: false }],
    ])

    test.each([
      ['the first connection since', { losses: 1, lossesAtConnect: 1 }, true],
      ['the second, if no reading saw the first', { losses: 4, lossesAtConnect: 4, lossesAtFormerConnect: 1 }, false],
    ])('a report at once confirms %s: %j gives %s', (_, counters, isVouched) => {
      const readings = [
        readingOf(away(), 1_000, stating(false, 900)),
        readingOf(withConnections(healthy, counters), 2_000, stating(true, 1_500)),
      ]
      expect(isConfirmed(readings.reduce(remember, saved).get('node-b1'))).toBe(isVouched)
    })

    test('the saved confirmation ends with a connection that no reading saw', () => {
      const after = [away(), away({ losses: 4, lossesAtConnect: 1 })].map((resource) => remember(saved, readingOf(resource, 1_000)))
      expect(after.map((memory) => isConfirmed(memory.get('node-b1')))).toEqual([true, false])
    })
  })

  test.each([
    ['a higher loss counter', [{ losses: 4, isUpToDate: true }], true],
    ['a higher counter, and that the replica is skipped', [{ losses: 4, isUpToDate: false }], false],
    ['the counter of the lost connection', [{ losses: 1, isUpToDate: true }], false],
    ['no counter', [{ isUpToDate: true }], false],
    [
      'a counter that may be that of an unconfirmed connection in between',
      [
        { losses: 1, isUpToDate: true },
        { losses: 4, isUpToDate: true },
      ],
      false,
    ],
  ])('after a reconnect, a report with %s confirms the replica at once: $2', (_, reports, isVouched) => {
    const healthy = recorded('healthy.status-9.22.txt')
    const lost = withConnections(healthy, { connectionState: 'Connecting' })
    const stating = (report: { losses?: number; isUpToDate: boolean }, receivedAtMs: number) => ({
      statementOf: () => ({ ...report, isConnected: true, receivedAtMs }),
    })
    const before = stating({ losses: 1, isUpToDate: true }, 6_000)
    let memory = remember(remember(new Map(), readingOf(healthy, 0, before)), readingOf(healthy, 6_000, before))
    for (const report of reports)
      memory = remember(remember(memory, readingOf(lost, 7_000, before)), readingOf(healthy, 8_000, stating(report, 8_000)))
    expect(isConfirmed(memory.get('node-b1'))).toBe(isVouched)
  })

  test('discards all reports about a connection that flapped between two readings', () => {
    const healthy = recorded('healthy.status-9.22.txt')
    const good = remember(new Map(), readingOf(healthy, 5))
    const flapped = withConnections(healthy, { losses: 1 })
    const silent = { statementOf: () => undefined }
    expect(isConfirmed(remember(good, readingOf(healthy, 9, silent)).get('node-b1'))).toBe(true)
    const doubted = remember(good, readingOf(flapped, 9, silent))
    expect(doubted.get('node-b1')).toMatchObject({ confirmation: 'unconfirmed', connectedAtMs: 9 })
    const statedBefore = { statementOf: () => ({ isConnected: true, isUpToDate: true, receivedAtMs: 10 }) }
    expect(isConfirmed(remember(doubted, readingOf(flapped, 11, statedBefore)).get('node-b1'))).toBe(false)
    expect(isConfirmed(remember(doubted, readingOf(flapped, 12)).get('node-b1'))).toBe(true)
  })
})

test('a diskless peer without freeze mode counts as absent unless it was connected before the replica was lost', () => {
  const resource = volumeWith({ b1: AWAY, a2: WRITER })
  const shown = { connections: resource.connections.map(({ peer, peerNodeId }) => ({ peer, peerNodeId, fencing: 'dont-care' })) } as never
  const absentWith = (connectedAtMs: number) => {
    const client = remembered(['a2'], { isClient: true, lostAtMs: undefined, connectedAtMs, losses: 0 })
    const memory = new Map([...remembered(['b1'], { lostAtMs: 100 }), ...client])
    return remember(memory, readingOf(resource, 300, { shown })).get('b1')?.absentClients
  }
  expect([absentWith(50), absentWith(200)]).toEqual([undefined, ['a2']])
})

test('a peer has noticed the loss only once its report says so', () => {
  const hasNoticed = (isConnected: boolean) => {
    const statementOf = () => ({ isConnected, isUpToDate: true, receivedAtMs: 200 })
    return remember(remembered(['b1']), readingOf(volumeWith({ b1: AWAY }), 300, { statementOf })).get('b1')?.hasPeerNoticed
  }
  expect([hasNoticed(true), hasNoticed(false)]).toEqual([false, true])
})

test('a peer’s freeze mode is remembered only if it states it, and this node may trust its replica', () => {
  const isRemembered = (hasFreezeMode: boolean, mayTrust: boolean) => {
    const statementOf = () => ({ isConnected: true, isUpToDate: true, hasFreezeMode, receivedAtMs: Infinity })
    return remember(new Map(), readingOf(volumeWith({ b1: {} }), 0, { statementOf, mayTrust })).get('b1')?.hasPeerFreezeMode
  }
  expect([isRemembered(true, true), isRemembered(false, true), isRemembered(true, false)]).toEqual([true, undefined, undefined])
})

test('a connection that was up before this process began does not count as new', () => {
  const restored = remembered(['b1'], { lostAtMs: undefined, connectedAtMs: undefined })
  expect(remember(restored, readingOf(volumeWith({ b1: {} }), 300)).get('b1')?.connectedAtMs).toBe(-Infinity)
})

test("a connected peer's role is saved when it changes, and outlives the agent but not the boot", () => {
  const idle = remember(new Map(), readingOf(volumeWith({ a2: { ...WRITER, peerRole: 'Secondary' } }), 100, { epoch: 3 }))
  const memory = remember(idle, readingOf(volumeWith({ a2: WRITER }), 200, { epoch: 3 }))
  const roles = [restarted, rebooted].map((reopen) => reopen({ ...NEW_VOLUME, memory }).memory?.get('a2')?.primaryInEpoch)
  expect([isSameMemory(idle, memory), roles]).toEqual([false, [3, undefined]])
})

test('a confirmation outlasts a reconnect only beside one writer that has stayed connected and confirms', () => {
  const after = (writer: Partial<PeerMemory>, peer: Partial<PeerMemory> = {}, b1: End = {}) => {
    const steady = remembered(['a2'], { isClient: true, lostAtMs: undefined, connectedAtMs: 50, losses: 0, ...writer })
    const memory = new Map([...remembered(['b1'], { lostAtMs: 100, connectedAtMs: 50, ...peer }), ...steady])
    return remember(memory, readingOf(volumeWith({ b1, a2: WRITER }), 300, { statementOf: () => undefined })).get('b1')?.confirmation
  }
  const writers = [{ connectedAtMs: 200 }, { losses: -1 }, { confirmation: 'unconfirmed' } as const].map((writer) => after(writer))
  const peers = [after({}, { primaryInEpoch: 0 }), after({}, {}, { peerRole: 'Primary' })]
  expect([after({}), new Set([...writers, ...peers])]).toEqual(['confirmed', new Set(['unconfirmed'])])
})
