import { describe, expect, test } from 'vitest'
import { AWAY, type End, repairReading, type Said, volumeWith } from '../../../../test/support/repair-readings.ts'
import { keptAfter } from '../../../../test/support/drbd-node.ts'
import { remembered } from '../../../../test/support/survivor-views.ts'
import { beforeCommand } from './saved-volume.ts'
import { lateReplicas, type Mirrors, nextMirrors, unseenCompletions } from './old-generation.ts'

/** The replicas that the diskless writer a2 has left out after these readings. The last one is not frozen. */
function leftOut(...readings: readonly Readonly<Record<string, End>>[]): readonly string[] {
  let mirrors: Mirrors | undefined
  return readings.flatMap((ends, index) => {
    const isFrozen = index < readings.length - 1 && Object.values(ends).includes(AWAY)
    const next = nextMirrors(mirrors, repairReading('a2', volumeWith(ends, { role: 'Primary', disk: 'Diskless', isFrozen })), undefined)
    mirrors = next.mirrors
    return next.leftOut
  })
}

const [both, none, onlyA1] = [
  { a1: {}, b1: {} },
  { a1: AWAY, b1: AWAY },
  { a1: {}, b1: AWAY },
]

test('a writer that has lost all replicas leaves out those that are absent when it resumes', () => {
  expect([leftOut(both, none, onlyA1), leftOut(both, none, onlyA1, both)]).toEqual([['b1'], []])
})

test('a writer that has kept a replica starts a new generation, so DRBD resyncs the other', () => {
  expect(leftOut(both, onlyA1, onlyA1)).toEqual([])
})

test('a third replica that caught up during a freeze is left out, even if it has fallen behind again by the thaw', () => {
  const leftOutAfter = (b2: End, own: { hasFrozenRequests?: true } = { hasFrozenRequests: true }) => {
    const writer = (ends: Readonly<Record<string, End>>, change = {}) => volumeWith(ends, { role: 'Primary', disk: 'Diskless', ...change })
    const frozen = (end: End) => repairReading('a2', writer({ a1: {}, b1: AWAY, b2: end }, { isFrozen: true, ...own }))
    const mirrors = [b2, AWAY].reduce<Mirrors | undefined>((before, end) => nextMirrors(before, frozen(end), undefined).mirrors, {
      peers: ['a1', 'b1'],
      hasLostAll: false,
    })
    const thawed = repairReading('a2', writer({ a1: {}, b1: { losses: 1 }, b2: AWAY }))
    return nextMirrors(mirrors, thawed, writer({ ...both, b2: AWAY })).leftOut
  }
  expect([leftOutAfter({}), leftOutAfter({ peerDiskState: 'Inconsistent' }), leftOutAfter({}, {})]).toEqual([['b2'], [], []])
})

test('a third replica that was Outdated when the freeze began is left out, because it got no pending write', () => {
  const writer = (ends: Readonly<Record<string, End>>) => volumeWith(ends, { role: 'Primary', disk: 'Diskless' })
  const leftOutAfter = (b2: End, b1: End = { losses: 1 }) => {
    const thawed = repairReading('a2', writer({ a1: {}, b1, b2: b1 }))
    const writing = writer({ ...both, b2 })
    const { mirrors } = nextMirrors({ peers: ['a1', 'b1', 'b2'], hasLostAll: false }, repairReading('a2', writing), undefined)
    return nextMirrors(mirrors, thawed, writing).leftOut
  }
  const outdated = { peerDiskState: 'Outdated' } as const
  expect([leftOutAfter(outdated), leftOutAfter({}), leftOutAfter(outdated, {})]).toEqual([['b2'], [], []])
})

test('that replica is not left out if it is the only one that has returned, and a target that may resync from it is', () => {
  const writer = (ends: Readonly<Record<string, End>>) => volumeWith(ends, { role: 'Primary', disk: 'Diskless' })
  const back = { losses: 1, lossesAtConnect: 1 }
  const leftOutAfter = (skipped: readonly string[], thawed: Readonly<Record<string, End>>) =>
    nextMirrors({ peers: ['a1', 'b1', 'b2'], skipped, hasLostAll: true }, repairReading('a2', writer(thawed)), writer({ ...both, b2: {} }))
      .leftOut
  expect(leftOutAfter(['b2'], { ...none, b2: back })).toEqual(['a1', 'b1'])
  expect(leftOutAfter(['b1', 'b2'], { a1: back, b1: { ...back, peerDiskState: 'Inconsistent' }, b2: back })).toEqual(['b2', 'b1'])
})

test('a restarted agent also leaves that replica out', () => {
  const thawed = repairReading('a2', volumeWith({ ...both, b2: {} }, { role: 'Primary', disk: 'Diskless' }))
  expect(nextMirrors({ peers: ['a1', 'b1', 'b2'], skipped: ['b2'], hasLostAll: true }, thawed, undefined).leftOut).toEqual(['b2'])
})

describe('a writer that has lost the only replica that it reads', () => {
  const mirrors = { peers: ['a1', 'b1'], hasLostAll: false }
  const writer = (ends: Readonly<Record<string, End>>, noData = false) =>
    volumeWith(ends, { role: 'Primary', disk: 'Diskless', suspended: { user: false, fencing: false, quorum: false, noData } })

  test('leaves it out if it resumes without it', () => {
    const waiting = nextMirrors(mirrors, repairReading('a2', writer(onlyA1, true)), undefined).mirrors
    const after = (ends: Readonly<Record<string, End>>) => nextMirrors(waiting, repairReading('a2', writer(ends)), undefined)
    expect([after(onlyA1).leftOut, after(both).leftOut, after(both).mirrors?.hadNoData]).toEqual([['b1'], [], undefined])
    expect(after({ a1: {}, b1: { peerDiskState: 'Diskless' } }).leftOut).toEqual(['b1'])
  })

  test('saves that accusation before its agent resumes it', () => {
    const memory = new Map([...remembered(['a1'], { lostAtMs: undefined }), ...remembered(['b1'], { lostAtMs: 0 })])
    const accused = (hadNoData?: true) => {
      const saved = { ...keptAfter(writer(both)), memory, mirrors: { ...mirrors, hadNoData } }
      return [...(beforeCommand(saved, { kind: 'resume-io', resource: 'pvc-1', minor: 1_000 })?.accused?.keys() ?? [])]
    }
    expect([accused(true), accused()]).toEqual([['b1'], []])
  })

  test.each<[string, { b1?: Said[string]; isAwaited?: boolean; noData?: boolean; ends?: Record<string, End> }, boolean]>([
    ['keeps the other turned off while it waits', {}, true],
    ['reads the other if the lost one is fenced or suspect', { isAwaited: false }, false],
    ['reads the other if the lost one is incomplete', { b1: { repair: { isIncomplete: true } } }, false],
    ['reads the other if the lost disk has failed', { b1: { isDetached: true } }, false],
    ['reads the other once the lost one is back', { ends: both }, false],
    ['reads the other once it has data', { noData: false }, false],
  ])('%s', (_, { b1 = {}, isAwaited = true, noData = true, ends = onlyA1 }, isOff) => {
    const resource = writer(ends, noData)
    const { reportOf } = repairReading('a2', resource, { said: { a1: {}, b1 } })
    expect(lateReplicas({ mirrors, unread: new Set(['a1']) }, resource, reportOf, undefined, () => isAwaited).has('a1')).toBe(isOff)
  })
})

test('a reading that may have missed the freeze does not show that the writer continued without a replica', () => {
  const peersIf = (mayBeFrozen) => {
    const writer = volumeWith(onlyA1, { role: 'Primary', disk: 'Diskless', mayBeFrozen })
    return nextMirrors({ peers: ['a1', 'b1'], hasLostAll: false }, repairReading('a2', writer), undefined).mirrors?.peers
  }
  expect([true, undefined].map(peersIf)).toEqual([['a1', 'b1'], ['a1']])
})

test('a writer with three replicas leaves out an absent one if it has regained another', () => {
  const writer = (ends: Readonly<Record<string, End>>) =>
    volumeWith({ a1: {}, b1: {}, b2: {}, ...ends }, { role: 'Primary', disk: 'Diskless' })
  const after = (b1: End) =>
    nextMirrors({ peers: ['a1', 'b1', 'b2'], hasLostAll: false }, repairReading('a2', writer({ b1, b2: AWAY })), writer({})).leftOut
  expect([after({ losses: 1 }), after({}), after(AWAY)]).toEqual([['b2'], [], []])
})

test('so is one that it had left behind, if that has caught up meanwhile', () => {
  const writer = (b1: End) => volumeWith({ a1: {}, b1, b2: AWAY }, { role: 'Primary', disk: 'Diskless' })
  const after = (b2: Said[string], isFenced = false) => {
    const reading = repairReading('a2', writer({ losses: 1 }), { said: { b2 }, isFenced: () => isFenced })
    return nextMirrors({ peers: ['a1', 'b1'], hasLostAll: false }, reading, writer({})).leftOut
  }
  expect([after({}), after({ isOwnUpToDate: false }), after({}, true)]).toEqual([['b2'], [], []])
  expect(after({ peer: 'a1', isPeerUpToDate: true }, true)).toEqual(['b2'])
})

test('a replica that was Consistent just before its loss is left out too', () => {
  expect(leftOut(both, { a1: {}, b1: { peerDiskState: 'Consistent' } }, none, onlyA1)).toEqual(['b1'])
})

test.each([false, true])('a lost Outdated replica is late if the writer reads a sound one (it had lost all: %s)', (hasLostAll) => {
  const isLate = (ends: Readonly<Record<string, End>>, b1: Said[string], isFrozen = true, unread = new Set<string>(), a1 = {}) => {
    const writer = volumeWith(ends, { role: 'Primary', disk: 'Diskless', isFrozen })
    return lateReplicas(
      { mirrors: { peers: ['a1', 'b1'], hasLostAll }, unread },
      writer,
      repairReading('a2', writer, { said: { a1, b1 } }).reportOf,
    ).has('b1')
  }
  const outdated = { isOwnUpToDate: false }
  expect(isLate(onlyA1, outdated, true, new Set(), { isOwnUpToDate: false })).toBe(false)
  expect([isLate(onlyA1, outdated), isLate(onlyA1, outdated, true, new Set(['a1']))]).toEqual([true, false])
  expect([isLate(onlyA1, {}), isLate(onlyA1, { ...outdated, repair: { isUnready: true } })]).toEqual([false, false])
  expect([isLate(none, outdated), isLate(both, outdated)]).toEqual([false, false])
  const alone = { ...outdated, isConnected: false }
  expect([isLate(onlyA1, alone), isLate(onlyA1, alone, false), isLate(onlyA1, outdated, false)]).toEqual([true, false, true])
})

describe('a replica that the writer had not been writing to', () => {
  const frozen = { peers: ['a1'], hasLostAll: true }
  const writing = volumeWith(both, { role: 'Primary', disk: 'Diskless' })
  const connected = { b1: { peer: 'a1', isConnected: true } }
  const resumed = nextMirrors(frozen, repairReading('a2', writing, { said: connected, nowMs: 1_000 }), undefined).mirrors
  const isLate = (mirrors: Mirrors | undefined, said: Said) =>
    lateReplicas({ mirrors }, writing, repairReading('b1', writing, { said }).reportOf).has('b1')
  const stateAt = (nowMs: number, said: Said, resource = writing) => {
    const next = nextMirrors(resumed, repairReading('b1', resource, { said, nowMs }), writing)
    return next.leftOut.includes('b1') ? 'accused' : isLate(next.mirrors, said) ? 'late' : 'read'
  }
  const marked = { a1: { repair: { hasMarks: true } } } as const

  test('is late during the freeze, if it is alive and has a disk', () => {
    expect([isLate(frozen, { b1: {} }), isLate(frozen, {}), isLate(frozen, { b1: { isDetached: true } })]).toEqual([true, false, false])
  })

  test('stays late until the other replica reports no mark, three seconds after the thaw', () => {
    const states = [stateAt(3_999, { a1: {} }), stateAt(4_000, {}), stateAt(4_000, marked), stateAt(4_000, { a1: {} })]
    expect(states).toEqual(['late', 'late', 'late', 'read'])
  })

  test('is accused if the other replica is lost first, stays silent, or shows marks that no suspicion follows', () => {
    const frozenAgain = volumeWith({ a1: AWAY, b1: {} }, { role: 'Primary', disk: 'Diskless', isFrozen: true })
    const states = [stateAt(2_000, { a1: {} }, frozenAgain), stateAt(14_001, {}), stateAt(14_001, marked)]
    expect(states).toEqual(['accused', 'accused', 'accused'])
    expect(stateAt(2_000, { a1: {} }, volumeWith(both, { disk: 'Diskless' }))).toBe('accused')
    expect(stateAt(14_001, { ...marked, b1: { repair: { suspicion: 'marks' } } })).not.toBe('accused')
  })
})

test('a resync target is not read again until its source reports no mark, three seconds after the thaw', () => {
  const writing = volumeWith({ a1: {}, b1: { peerDiskState: 'Inconsistent' } }, { role: 'Primary', disk: 'Diskless' })
  const { mirrors } = nextMirrors({ peers: ['a1'], hasLostAll: true }, repairReading('a2', writing, { nowMs: 1_000 }), undefined)
  const isLate = (said: Said, nowMs = 4_000) =>
    lateReplicas({ mirrors, unread: new Set(['b1']) }, writing, repairReading('b1', writing, { said, nowMs }).reportOf).has('b1')
  const marked = { a1: { repair: { hasMarks: true } } } as const
  expect([isLate({ a1: {} }, 3_999), isLate({}), isLate(marked), isLate({ a1: {} })]).toEqual([true, true, true, false])
})

test('a running writer reads a replica only once the other reports no mark, three seconds after its resync', () => {
  const isLate = (b1: End, nowMs: number, a1 = {}) => {
    const writer = volumeWith({ a1: {}, b1 }, { role: 'Primary', disk: 'Diskless' })
    const { mirrors } = nextMirrors({ peers: ['a1'], hasLostAll: false }, repairReading('a2', writer, { nowMs: 1_000 }), undefined)
    const { reportOf } = repairReading('b1', writer, { said: { a1, b1: {} }, nowMs })
    return lateReplicas({ mirrors, unread: new Set(nowMs > 1_000 ? ['b1'] : []) }, writer, reportOf).has('b1')
  }
  expect([isLate(AWAY, 1_000), isLate({ peerDiskState: 'Inconsistent' }, 1_000)]).toEqual([true, true])
  expect([isLate({}, 3_999), isLate({}, 4_000, { repair: { hasMarks: true } }), isLate({}, 4_000)]).toEqual([true, true, false])
})

describe('a frozen writer that has regained one of its replicas', () => {
  const isLate = (b1: End, nowMs: number, { a1 = {}, unread = [] as string[], hasLostAll = true } = {}) => {
    const writer = volumeWith({ a1: {}, b1 }, { role: 'Primary', disk: 'Diskless', isFrozen: true })
    const { reportOf } = repairReading('b1', writer, { said: { a1, b1: {} }, nowMs })
    const saved = { mirrors: { peers: ['a1', 'b1'], hasLostAll }, memory: remembered(['b1'], { lostAtMs: 0 }), unread: new Set(unread) }
    return lateReplicas(saved, writer, reportOf).has('b1')
  }

  test('stops reading the other one if the first has reported a connection to it since the cut', () => {
    expect([isLate(AWAY, 2_001), isLate(AWAY, 2_000), isLate(AWAY, 2_001, { a1: { isConnected: false } })]).toEqual([true, false, false])
    expect(isLate(AWAY, 2_001, { hasLostAll: false })).toBe(false)
  })

  test('does not read it again between its reconnect and the thaw', () => {
    expect([isLate({}, 2_001, { unread: ['b1'] }), isLate({}, 2_001)]).toEqual([true, false])
  })
})

test('a running writer keeps reading a resync target whose agent uses an older format', () => {
  const writer = volumeWith({ a1: {}, b1: { peerDiskState: 'Inconsistent' } }, { role: 'Primary', disk: 'Diskless' })
  const { reportOf } = repairReading('a2', writer, { said: { b1: { repair: undefined } } })
  const isLate = (hasLostAll) => lateReplicas({ mirrors: { peers: ['a1'], hasLostAll } }, writer, reportOf).has('b1')
  expect([false, true].map(isLate)).toEqual([false, true])
})

test('a running writer keeps reading a resync target if the loss of the source would fail its requests', () => {
  const writer = volumeWith({ a1: {}, b1: { peerDiskState: 'Inconsistent' } }, { role: 'Primary', disk: 'Diskless' })
  const { reportOf } = repairReading('a2', writer, { said: { b1: {} } })
  const isLate = (onNoDataAccessible, peers = ['a1']) =>
    lateReplicas({ mirrors: { peers, hasLostAll: false } }, writer, reportOf, { onNoDataAccessible }).has('b1')
  expect([isLate('io-error'), isLate('suspend-io'), isLate('io-error', ['a1', 'b2'])]).toEqual([false, true, true])
})

test('a writer does not wait for a resynced replica once the disk of its source has failed', () => {
  const isLate = (a1: End, hasLostAll = false) => {
    const writer = volumeWith({ a1, b1: {} }, { role: 'Primary', disk: 'Diskless' })
    const { reportOf } = repairReading('a2', writer, { said: { b1: {} } })
    return lateReplicas({ mirrors: { peers: ['a1'], hasLostAll } }, writer, reportOf).has('b1')
  }
  expect([isLate({ peerDiskState: 'Diskless' }), isLate(AWAY), isLate({ peerDiskState: 'Diskless' }, true)]).toEqual([false, true, true])
})

test('a running writer accuses an unfenced resync target that reports an UpToDate disk after its loss', () => {
  const accused = (b1: Said[string], { lostAtMs = -1, isFenced = false, isFrozen = false } = {}) => {
    const writer = volumeWith({ a1: {}, b1: { ...AWAY, peerDiskState: 'Inconsistent' } }, { role: 'Primary', disk: 'Diskless', isFrozen })
    return unseenCompletions(repairReading('a2', writer, { said: { b1 }, isFenced: () => isFenced }), new Map([['b1', { lostAtMs }]]))
  }
  expect(accused({})).toEqual(['b1'])
  const others = [{ lostAtMs: 1 }, { isFenced: true }, { isFrozen: true }].map((change) => accused({}, change))
  expect([accused({ isOwnUpToDate: false }), ...others]).toEqual([[], [], [], []])
})

test('so does a writer that is about to resume without a fenced replica, because the target may return before the next reading', () => {
  const accused = (a1: End, fenced: string, isOwnUpToDate = true) => {
    const ends = { a1, b1: AWAY, b2: { ...AWAY, peerDiskState: 'Inconsistent' } } as const
    const writer = volumeWith(ends, { role: 'Primary', disk: 'Diskless', isFrozen: true })
    const reading = repairReading('a2', writer, { said: { a1: { isOwnUpToDate }, b2: {} }, isFenced: (peer) => peer === fenced })
    return unseenCompletions(reading, new Map([['b2', { lostAtMs: -1 }]]))
  }
  expect([accused({}, 'b1'), accused({}, 'nobody'), accused(AWAY, 'b1'), accused({}, 'b1', false)]).toEqual([['b2'], [], [], []])
})

test('a replica that caught up during the freeze is left out if it is one of three, or reports no connection to the other', () => {
  const after = (others: Readonly<Record<string, End>>, isConnected: boolean) => {
    const writer = volumeWith({ ...others, b1: {} }, { role: 'Primary', disk: 'Diskless' })
    const reading = repairReading('a2', writer, { said: { b1: { peer: 'a1', isConnected } } })
    return nextMirrors({ peers: Object.keys(others), hasLostAll: true }, reading, undefined).leftOut
  }
  expect([after({ a1: {}, b2: {} }, true), after({ a1: {} }, false), after({ a1: {} }, true)]).toEqual([['b1'], ['b1'], []])
})

test('a resync target is left out together with a replica that caught up during the freeze', () => {
  const after = (peers: readonly string[]) => {
    const writer = volumeWith({ a1: {}, b1: {}, b2: { peerDiskState: 'Inconsistent' } }, { role: 'Primary', disk: 'Diskless' })
    return nextMirrors({ peers, hasLostAll: true }, repairReading('a2', writer), undefined).leftOut
  }
  expect([after(['a1']), after(['a1', 'b1'])]).toEqual([['b1', 'b2'], []])
})

test('the only replica on which a writer resumes is left out only if the former one may have been connected in between', () => {
  const writer = (ends) => volumeWith(ends, { role: 'Primary', disk: 'Diskless' })
  const isLeftOut = (lossesAtConnect, lastWriting) => {
    const resumed = writer({ a1: AWAY, b1: {} })
    Object.assign(resumed.connections[0], { lossesAtConnect })
    const reading = repairReading('a2', resumed, { said: { b1: { peer: 'a1', isConnected: false } } })
    return nextMirrors({ peers: ['a1'], hasLostAll: true }, reading, lastWriting).leftOut.includes('b1')
  }
  expect([isLeftOut(undefined, writer(onlyA1)), isLeftOut(3, writer(onlyA1)), isLeftOut(undefined, undefined)]).toEqual([false, true, true])
})

describe('a resync target that a frozen writer has lost with its source', () => {
  const TARGET: End = { ...AWAY, peerDiskState: 'Inconsistent' }
  const RESYNCING = { peer: 'a1', isConnected: true, isOwnUpToDate: false }
  const writer = (ends: Readonly<Record<string, End>>, own = {}) => volumeWith(ends, { role: 'Primary', disk: 'Diskless', ...own })
  const isAccused = (b1: Said[string], { lostAtMs = 0, nowMs = 2_001, hasFrozenRequests = true, a1 = {} } = {}): boolean => {
    const memory = new Map(Object.entries({ a1: { lostAtMs: 0 }, b1: { lostAtMs } }))
    const frozen = writer({ a1: AWAY, b1: TARGET }, { isFrozen: true, hasFrozenRequests })
    const first = nextMirrors({ peers: ['a1'], hasLostAll: false }, repairReading('a2', frozen, { said: { b1 }, nowMs }), undefined, memory)
    const silent = nextMirrors(first.mirrors, repairReading('a2', frozen, { nowMs }), undefined, memory)
    const resumed = repairReading('a2', writer({ a1, b1: {} }), { said: { b1: { peer: 'a1', isConnected: true } }, nowMs })
    expect([...first.leftOut, ...silent.leftOut]).toEqual([])
    return nextMirrors(silent.mirrors, resumed, undefined, memory).leftOut.includes('b1')
  }

  test('is accused at the thaw if its resync went on or ended', () => {
    expect([isAccused(RESYNCING), isAccused({ isOwnUpToDate: true }, { nowMs: 1 })]).toEqual([true, true])
  })

  test.each([
    ['the cut also stopped its resync', { ...RESYNCING, isConnected: false }, {}],
    ['it may not have noticed that cut yet', RESYNCING, { nowMs: 2_000 }],
    ['it was lost before that cut', RESYNCING, { lostAtMs: -2_001 }],
    ['no write hangs', RESYNCING, { hasFrozenRequests: false }],
    ['the writer resumes on it alone', RESYNCING, { a1: AWAY }],
  ])('is not accused if %s', (_, b1, change) => {
    expect(isAccused(b1, change)).toBe(false)
  })
})
