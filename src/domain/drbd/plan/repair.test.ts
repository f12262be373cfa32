import { describe, expect, test, vi } from 'vitest'
import { snapshotOf } from '../../../../test/support/drbd-node.ts'
import { AWAY, type End, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import { commandLine } from '../commands.ts'
import type { Resource } from '../model.ts'
import { planCopy, planOwnReads, planReads, planResume, type RepairView } from './repair.ts'

function shownOf(resource: Resource, unread: readonly string[] = [], quorum = 'off') {
  const [shown] = snapshotOf(resource).shown
  return (
    shown && { ...shown, quorum, connections: shown.connections.map((one) => ({ ...one, allowRemoteRead: !unread.includes(one.peer) })) }
  )
}

const viewOf = (self: string, resource: Resource, change: Partial<RepairView>): RepairView => ({
  resource,
  shown: shownOf(resource),
  self,
  suspects: new Map([['b1', 'full']]),
  reportOf: () => undefined,
  currentReplicas: () => new Set(['a1']),
  mayCopyInFull: () => true,
  lastCopy: undefined,
  awaitsWriter: false,
  isJustBack: () => false,
  mayThawAgain: false,
  unread: new Set(),
  paused: new Set(),
  late: new Set(),
  ...change,
})

describe('a1 repairs the suspect replica on b1', () => {
  const reporting =
    (repair: StorageEntry['repair'], hasWriter = true) =>
    () => [storageEntry('a1', { repair }), storageEntry('a2', { repair, isConnected: hasWriter })]
  const copy = (suspicion: 'marks' | 'full', b1: End, change: Partial<RepairView> = {}) => {
    const step = planCopy(viewOf('a1', volumeWith({ b1, a2: WRITER }), { reportOf: reporting({ suspicion }), ...change }))
    return step && commandLine(step.command).join(' ')
  }

  test('with the marked blocks if they cover the fault, once there are any', () => {
    expect([copy('marks', { outOfSyncKib: 4 }), copy('marks', {})]).toEqual(['invalidate-remote pvc-1 1 0 --reset-bitmap=no', undefined])
  })

  test('but not during a migration, in which DRBD would abort the copy', () => {
    const resources = [volumeWith({ b1: {}, a2: WRITER, b2: WRITER }), volumeWith({ b1: {}, a2: WRITER }, { role: 'Primary' })]
    const reportOf = () => ['a1', 'a2', 'b2'].map((peer) => storageEntry(peer, { repair: { suspicion: 'full' } }))
    expect(resources.map((resource) => copy('full', {}, { resource, reportOf }))).toEqual([undefined, undefined])
    expect(copy('full', {}, { reportOf })).toBe('invalidate-remote pvc-1 1 0')
  })

  test('with the marked blocks also if the writer reports a hanging write, which has no mark yet', () => {
    const reportOf = (node: string) =>
      node === 'a2' ? [storageEntry('b1', { repair: { hasMarks: true } })] : reporting({ suspicion: 'marks' })()
    const migrating = volumeWith({ b1: {}, a2: WRITER }, { role: 'Primary' })
    for (const change of [{ reportOf }, { reportOf, resource: migrating }])
      expect(copy('marks', {}, change)).toBe('invalidate-remote pvc-1 1 0 --reset-bitmap=no')
  })

  test('with a full copy if it needs one, although blocks are marked', () => {
    expect(copy('full', { outOfSyncKib: 4 })).toBe('invalidate-remote pvc-1 1 0')
  })

  test('with the marked blocks while its full copy waits for its turn', () => {
    const waiting = { mayCopyInFull: () => false }
    const copies = [waiting, { ...waiting, lastCopy: { kind: 'copy-marked', peer: 'b1' } } as const].map((change) =>
      copy('full', { outOfSyncKib: 4 }, change),
    )
    expect(copies).toEqual(['invalidate-remote pvc-1 1 0 --reset-bitmap=no', undefined])
  })

  test('also if only the waiting replica has marks, because newer DRBD would copy those from it', () => {
    const waiting = (hasMarks?: true) => ({ mayCopyInFull: () => false, reportOf: reporting({ suspicion: 'full', hasMarks }) })
    expect([copy('full', {}, waiting(true)), copy('full', {}, waiting())]).toEqual([
      'invalidate-remote pvc-1 1 0 --reset-bitmap=no',
      undefined,
    ])
  })

  test('but not if that replica doubts a1, or the agent of the writer is silent', () => {
    const repair = { suspicion: 'full', hasMarks: true } as const
    const doubting = () => [storageEntry('a1', { repair, isPeerUpToDate: false }), storageEntry('a2', { repair })]
    const withoutWriter = (node: string) => (node === 'a2' ? undefined : reporting(repair)())
    const copies = [doubting, withoutWriter].map((reportOf) => copy('full', {}, { mayCopyInFull: () => false, reportOf }))
    expect(copies).toEqual([undefined, undefined])
  })

  test('but not with those of a waiting replica that is Outdated, or that has an earlier source', () => {
    const waiting = { mayCopyInFull: () => false }
    const reportOf = () => ['a0', 'a1', 'a2'].map((peer) => storageEntry(peer, { repair: { suspicion: 'full' } }))
    const second = { ...waiting, reportOf, currentReplicas: () => new Set(['a0', 'a1']) }
    expect(copy('full', { outOfSyncKib: 4, peerDiskState: 'Outdated' }, waiting)).toBeUndefined()
    expect(copy('full', { outOfSyncKib: 4 }, second)).toBeUndefined()
  })

  test('in full only after the marked blocks of a second suspect', () => {
    const reportOf = reporting({ suspicion: 'full' })
    const copies = [4, 0].map((outOfSyncKib) =>
      copy('full', {}, { reportOf, resource: volumeWith({ b1: {}, b2: { outOfSyncKib }, a2: WRITER }) }),
    )
    expect(copies).toEqual(['invalidate-remote pvc-1 3 0 --reset-bitmap=no', 'invalidate-remote pvc-1 1 0'])
  })

  test('otherwise with a full copy, even just after a copy of the marks', () => {
    expect(copy('full', {}, { lastCopy: { kind: 'copy-marked', peer: 'b1' } })).toBe('invalidate-remote pvc-1 1 0')
  })

  test('also if b1 has stayed Inconsistent after a resync', () => {
    const reportOf = reporting({ suspicion: 'full', isIncomplete: true })
    const states = ['Established', 'SyncSource'] as const
    const copies = states.map((replicationState) => copy('full', { peerDiskState: 'Inconsistent', replicationState }, { reportOf }))
    expect(copies).toEqual(['invalidate-remote pvc-1 1 0', undefined])
  })

  test('in full only once a third replica has reconnected to b1, unless that takes long or its agent is silent', () => {
    const mayCopyInFull = vi.fn(() => true)
    const copies = (isConnected: boolean, isJustBack: boolean, b2 = [storageEntry('b1')]) => {
      const b1 = [...reporting({ suspicion: 'full' })(), storageEntry('b2', { isConnected })]
      return copy('full', {}, { reportOf: (node) => (node === 'b2' ? b2 : b1), isJustBack: () => isJustBack, mayCopyInFull }) !== undefined
    }
    expect([copies(false, true), copies(true, true), copies(false, false), copies(false, true, [])]).toEqual([false, true, true, true])
    // It keeps its turn while it waits.
    expect(mayCopyInFull).toHaveBeenCalledTimes(4)
  })

  test.each<[string, End, Partial<RepairView>]>([
    ['a1 is not current, as when it is suspect too', {}, { currentReplicas: () => new Set() }],
    ['the agent of b1 does not ask for it', {}, { reportOf: reporting({}) }],
    ['b1 accuses a1', {}, { reportOf: reporting({ suspicion: 'full', accusation: 'marks' }) }],
    ['another full copy runs on either node', {}, { mayCopyInFull: () => false }],
    ['the copy was just ordered', {}, { lastCopy: { kind: 'copy-all', peer: 'b1' } }],
    ['a copy to a third replica was just ordered', {}, { lastCopy: { kind: 'copy-all', peer: 'b2' } }],
    [
      'a third replica resyncs',
      {},
      { resource: volumeWith({ b1: {}, b2: { peerDiskState: 'Inconsistent', replicationState: 'SyncSource' }, a2: WRITER }) },
    ],
    ['a resync to a third replica begins', {}, { resource: volumeWith({ b1: {}, b2: { replicationState: 'WFBitMapS' }, a2: WRITER }) }],
    ['a resync runs', {}, { reportOf: reporting({ suspicion: 'full', isIncomplete: true }) }],
    ['the writer does not reach b1', {}, { reportOf: reporting({ suspicion: 'full' }, false) }],
    ['a1 has lost the writer', {}, { awaitsWriter: true }],
    ['b1 is in use', { peerRole: 'Primary' }, {}],
    ['b1 is not connected', AWAY, {}],
  ])('but not while %s', (_, b1, change) => {
    expect(copy('full', b1, change)).toBeUndefined()
  })
})

describe('the diskless writer', () => {
  const writer = (a1: End = {}, isFrozen = false) => volumeWith({ a1, b1: {} }, { role: 'Primary', disk: 'Diskless', isFrozen })
  const reads = (resource: Resource, change: Partial<RepairView> = {}, isAboutToThaw = false) =>
    planReads(viewOf('a2', resource, change), isAboutToThaw)?.command.kind
  const isOff = { unread: new Set(['b1']), shown: shownOf(writer(), ['b1']) }

  test('stops reading a suspect replica, also after LINSTOR has reset the option', () => {
    expect([reads(writer()), reads(writer(), isOff), reads(writer(), { unread: isOff.unread })]).toEqual([
      'reads-off',
      undefined,
      'reads-off',
    ])
  })

  test('keeps reading it with quorum on, and if every replica is suspect', () => {
    const suspects = new Map(['a1', 'b1'].map((peer) => [peer, 'full'] as const))
    expect([reads(writer(), { shown: shownOf(writer(), [], 'majority') }), reads(writer(), { suspects })]).toEqual([undefined, undefined])
  })

  test('reads a repaired replica again before it stops reading the other', () => {
    const swapped = { ...isOff, suspects: new Map([['a1', 'full']] as const), reportOf: () => [storageEntry('a2')] }
    expect(planReads(viewOf('a2', writer(), swapped), false)?.command).toMatchObject({ kind: 'reads-on', peer: 'b1' })
  })

  test('reads it again only when its own agent reports it as repaired', () => {
    const reporting = (ends: readonly StorageEntry[] | undefined) =>
      reads(writer(), { ...isOff, suspects: new Map(), reportOf: () => ends })
    const reports = [undefined, [storageEntry('a2', { isOwnUpToDate: false })], [storageEntry('a2')]]
    expect(reports.map(reporting)).toEqual([undefined, undefined, 'reads-on'])
  })

  test.each(['marks', 'full'] as const)(
    'does not read it again if the other replica is suspect (%s), until a mark shows or it is chosen',
    (need) => {
      const suspects = new Map([
        ['a1', need],
        ['b1', 'full'],
      ] as const)
      const readsIf = (repair: object) => reads(writer(), { ...isOff, suspects, reportOf: () => [storageEntry('a1', { repair })] })
      expect([readsIf({}), readsIf({ hasMarks: true }), readsIf({ isChosen: true })]).toEqual([undefined, 'reads-on', 'reads-on'])
    },
  )

  test('stops reading a late replica while it is frozen, unless that will be its only one', () => {
    const [frozen, late] = [writer(AWAY, true), { suspects: new Map(), late: new Set(['b1']), mirrors: ['a1'] }]
    const withQuorum = { ...late, shown: shownOf(frozen, [], 'majority') }
    expect([reads(frozen, late), reads(frozen, late, true), reads(frozen, withQuorum)]).toEqual(['reads-off', undefined, undefined])
  })

  test('stops reading a suspect replica while it waits for another, because DRBD resumes it without the agent', () => {
    const frozen = writer(AWAY, true)
    expect([reads(frozen, { mirrors: ['a1'] }), reads(frozen, { mirrors: ['b1'] })]).toEqual(['reads-off', undefined])
  })

  test('keeps reading its last replica just after a loss, because DRBD may thaw it again', () => {
    const justLost = { mirrors: ['a1'], mayThawAgain: true }
    const bothAway = volumeWith({ a1: AWAY, b1: AWAY }, { role: 'Primary', disk: 'Diskless', isFrozen: true })
    expect([reads(writer(AWAY, true), justLost), reads(bothAway, justLost)]).toEqual([undefined, 'reads-off'])
    // The agent has saved a command that the adapter then refused.
    expect(reads(writer(AWAY, true), { ...justLost, unread: new Set(['b1']) })).toBeUndefined()
  })

  test.each<[string, Partial<StorageEntry>, string | undefined]>([
    ['Inconsistent', { repair: { isUnready: true, isIncomplete: true } }, 'reads-on'],
    ['without a disk', { repair: { isUnready: true }, isDetached: true }, 'reads-on'],
    ['Outdated', { repair: {} }, 'reads-on'],
    ['Consistent', { repair: { isUnready: true } }, undefined],
  ])('judges by the report of a lost replica that is %s whether it needs the suspect', (_, a1, command) => {
    const reportOf = (peer: string) => (peer === 'a1' ? [storageEntry('a2', { isOwnUpToDate: false, ...a1 })] : undefined)
    const late = { suspects: new Map(), late: new Set(['b1']), mirrors: ['a1'], reportOf }
    const frozen = writer(AWAY, true)
    expect([reads(frozen, { ...isOff, reportOf }), reads(frozen, late)]).toEqual([command, command ? undefined : 'reads-off'])
  })

  test.each([true, false])('does not need the suspect for an Outdated replica while it lacks data (frozen: %s)', (isFrozen) => {
    const frozen = writer(AWAY, isFrozen)
    const reportOf = (peer: string) => (peer === 'a1' ? [storageEntry('a2', { isOwnUpToDate: false, repair: {} })] : undefined)
    expect(reads({ ...frozen, suspended: { ...frozen.suspended, noData: true } }, { ...isOff, reportOf })).toBeUndefined()
  })

  test('does not read it again after a reading that may have missed its suspension, unless it is about to thaw', () => {
    const resource = { ...writer(AWAY), mayBeFrozen: true } as const
    const reportOf = (peer: string) => (peer === 'a1' ? [storageEntry('a2', { isOwnUpToDate: false, repair: {} })] : undefined)
    const view = viewOf('a2', resource, { ...isOff, reportOf })
    expect([false, true].map((isAboutToThaw) => planReads(view, isAboutToThaw)?.command.kind)).toEqual([undefined, 'reads-on'])
  })

  test.each([
    ['is silent', undefined],
    ['last reported an UpToDate disk', [storageEntry('a2', { isOwnUpToDate: true })]],
  ])('does not count on a replica that it has continued without, and that %s', (_, report) => {
    const reportOf = (peer: string) => (peer === 'a1' ? report : undefined)
    const readsAfter = (mirrors: readonly string[]) => reads(writer(AWAY, true), { ...isOff, mirrors, reportOf })
    expect([readsAfter(['a1', 'b1']), readsAfter(['b1'])]).toEqual([undefined, 'reads-on'])
  })

  test('does not read it again because the options could not be read', () => {
    expect(reads(writer(), { ...isOff, shown: undefined })).toBeUndefined()
  })

  test('reads it again before it runs without any other replica', () => {
    const frozen = writer(AWAY, true)
    expect([reads(frozen, isOff), reads(frozen, isOff, true), reads(writer(AWAY), isOff)]).toEqual([undefined, 'reads-on', 'reads-on'])
  })
})

describe('the replicas on b1 and b2 are both suspect', () => {
  const suspects = new Map([
    ['b1', 'full'],
    ['b2', 'full'],
  ] as const)

  test('a1 orders the full copy only once b1 has paused resyncs with b2', () => {
    const copy = (b2: Partial<StorageEntry>) => {
      const ends = [storageEntry('a1', { repair: { suspicion: 'full' } }), storageEntry('b2', b2)]
      const reportOf = (peer: string) => (peer === 'b1' ? ends : undefined)
      return planCopy(viewOf('a1', volumeWith({ b1: {}, b2: {} }), { suspects, reportOf }))?.command.kind
    }
    expect([copy({}), copy({ repair: { isPaused: true } }), copy({ isConnected: false })]).toEqual([undefined, 'copy-all', 'copy-all'])
  })
})

describe('a suspect replica', () => {
  const lineOf = (
    state: Parameters<typeof planOwnReads>[1],
    { isSet = false, prefersRemote = false, role = 'Secondary', suspect = '', need = 'full', isHeard = true, third = {} } = {},
  ) => {
    const resource = { ...volumeWith({ a1: {}, a2: WRITER, ...third }), role } as Resource
    const shown = { ...shownOf(resource), prefersRemote } as RepairView['shown']
    const reportOf = () => (isHeard ? [storageEntry('b1', { isOwnUpToDate: true })] : undefined)
    const step = planOwnReads(viewOf('b1', resource, { shown, reportOf, suspects: new Map([[suspect, need as never]]) }), state, isSet)
    return step && commandLine(step.command).at(-1)
  }
  const [remote, local] = ['--read-balancing=prefer-remote', '--read-balancing=prefer-local']
  const set = { isSet: true, prefersRemote: true }

  test('reads from its peers if it needs a full copy or is in use, and again after an adjust', () => {
    expect([lineOf('full'), lineOf('marks', { role: 'Primary' }), lineOf('copying', { isSet: true })]).toEqual([remote, remote, remote])
    expect([lineOf('marks'), lineOf('full', set)]).toEqual([undefined, undefined])
  })

  test('reads its own disk again after the repair, or if the other replica is suspect too', () => {
    expect([lineOf(undefined, set), lineOf('full', { ...set, suspect: 'a1' })]).toEqual([local, local])
  })

  test('changes nothing for a missing report, or for a suspicion of the other replica that marks cover', () => {
    const cases = [{ isHeard: false }, { ...set, isHeard: false }, { ...set, suspect: 'a1', need: 'marks' }]
    expect(cases.map((one) => lineOf('full', one))).toEqual([undefined, undefined, undefined])
  })

  test('does not read from a third replica that is worse than itself', () => {
    expect(lineOf('marks', { role: 'Primary', third: { b2: {} }, suspect: 'b2' })).toBeUndefined()
  })

  test('reads from the others if the worse third replica is away', () => {
    expect(lineOf('marks', { role: 'Primary', third: { b2: AWAY }, suspect: 'b2' })).toBe(remote)
  })

  test("keeps an operator's setting of prefer-remote", () => {
    expect([lineOf('full', { prefersRemote: true }), lineOf(undefined, { prefersRemote: true })]).toEqual([undefined, undefined])
  })
})

test('a diskless node stops reading a suspect replica before it is promoted, but not while LINSTOR changes it', () => {
  const commandWith = (b1: End) => planReads(viewOf('a2', volumeWith({ a1: {}, b1 }, { disk: 'Diskless' }), {}), false)?.command.kind
  expect([commandWith({}), commandWith({ ...AWAY, isBeingSetUp: true })]).toEqual(['reads-off', undefined])
})

test('a diskless Secondary does not return to a suspect replica while the other one is away', () => {
  const resource = volumeWith({ a1: AWAY, b1: {} }, { disk: 'Diskless' })
  expect(planReads(viewOf('a2', resource, { shown: shownOf(resource, ['b1']), unread: new Set(['b1']) }), false)).toBeUndefined()
})

test('a diskless Secondary stops reading a suspect replica while freeze mode makes it wait for a sound one', () => {
  const commandWith = (a1: End, { isOwnUpToDate = true, fencing = 'resource-and-stonith', suspects = ['b1'] } = {}) => {
    const resource = volumeWith({ a1, b1: {} }, { disk: 'Diskless' })
    const shown = shownOf(resource)
    const view = viewOf('a2', resource, {
      shown: { ...shown, connections: shown.connections.map((one) => (one.peer === 'a1' ? { ...one, fencing } : one)) },
      suspects: new Map(suspects.map((peer) => [peer, 'full'])),
      reportOf: (peer) => [storageEntry('a2', { isOwnUpToDate: peer === 'a1' && isOwnUpToDate })],
    })
    return planReads(view, false)?.command.kind
  }
  expect(commandWith(AWAY)).toBe('reads-off')
  const mayOpenWithoutIt = [commandWith({ ...AWAY, peerDiskState: 'Outdated' }), commandWith(AWAY, { fencing: 'dont-care' })]
  const isNotSound = [commandWith(AWAY, { isOwnUpToDate: false }), commandWith(AWAY, { suspects: ['a1', 'b1'] })]
  expect([...mayOpenWithoutIt, ...isNotSound]).toEqual([undefined, undefined, undefined, undefined])
})

test('a node with a disk stops reading a suspect peer only if it avoids its own UpToDate disk', () => {
  const commandOf = (disk, prefersRemote) => {
    const resource = volumeWith({ a1: {}, b1: {} }, { role: 'Primary', disk })
    return planReads(viewOf('a2', resource, { shown: { ...shownOf(resource), prefersRemote } }), false)?.command.kind
  }
  expect([commandOf('UpToDate', true), commandOf('UpToDate', false), commandOf('Inconsistent', true)]).toEqual([
    'reads-off',
    undefined,
    undefined,
  ])
})

test('a suspect replica does not read the other suspect again because the options could not be read', () => {
  const resource = volumeWith({ a1: {}, b1: {} }, { role: 'Primary', disk: 'UpToDate' })
  expect(planReads(viewOf('a2', resource, { shown: undefined, unread: new Set(['b1']) }), false)).toBeUndefined()
})

test('a suspect replica reads the other suspect again when its own repair begins', () => {
  const resource = volumeWith({ a1: { replicationState: 'SyncTarget' }, b1: {} }, { disk: 'Inconsistent' })
  const view = viewOf('a2', resource, { shown: shownOf(resource, ['b1']), unread: new Set(['b1']) })
  expect(planReads(view, false)?.command.kind).toBe('reads-on')
})

describe('a diskless writer that is suspended for lack of data', () => {
  const SUSPENDED = { user: false, noData: true, fencing: false, quorum: false }
  const writer = (own = {}) => volumeWith({ a1: AWAY, b1: {} }, { role: 'Primary', disk: 'Diskless', suspended: SUSPENDED, ...own })
  const resume = (resource: Resource, change: Partial<RepairView> = {}) =>
    planResume(viewOf('a2', resource, { suspects: new Map(), reportOf: () => [storageEntry('a2')], ...change }))?.command

  test('resumes once it reads a replica that is not suspect', () => {
    expect(resume(writer())).toEqual({ kind: 'resume-io', resource: 'pvc-1', minor: 1000 })
  })

  test.each([
    ['that replica is suspect', writer(), { suspects: new Map([['b1', 'full']]) }],
    ['its pending writes were sent only to another one', writer(), { late: new Set(['b1']) }],
    ['its agent is silent', writer(), { reportOf: () => undefined }],
    ['reads are still off', writer(), { shown: shownOf(writer(), ['b1']) }],
    ['it is also frozen', writer({ suspended: { ...SUSPENDED, fencing: true } }), {}],
    ['a snapshot has suspended it', writer({ suspended: { ...SUSPENDED, user: true } }), {}],
    ['it lacks quorum', writer({ suspended: { ...SUSPENDED, quorum: true } }), {}],
    ['it lost a peer during the reading', writer({ mayBeFrozen: true }), {}],
    ['it has a disk', writer({ disk: 'Inconsistent' }), {}],
  ])('stays suspended if %s', (_, resource, change) => {
    expect(resume(resource, change)).toBeUndefined()
  })
})

describe('kept marks', () => {
  const MARKED = { outOfSyncKib: 4 }
  const reporting =
    (self: string, change: Partial<StorageEntry> = {}) =>
    () => [storageEntry(self, { repair: { hasMarks: true }, ...change }), storageEntry('a2')]
  const copies = (self: string, peer: string, change: Partial<RepairView> = {}) =>
    planCopy(
      viewOf(self, volumeWith({ [peer]: MARKED, a2: WRITER }), {
        suspects: new Map(),
        keptMarks: new Set([peer]),
        reportOf: (node) => (node === peer ? reporting(self)() : []),
        currentReplicas: () => new Set(['a1', 'b1']),
        mayCopyKeptMarks: () => true,
        ...change,
      }),
    )?.command.kind

  test('are copied by the first replica by name, or by the only one that has them', () => {
    expect([copies('a1', 'b1'), copies('b1', 'a1')]).toEqual(['copy-marked', undefined])
    expect(copies('b1', 'a1', { reportOf: reporting('b1', { repair: {} }) })).toBe('copy-marked')
  })

  test('are copied by a Primary, and never to one', () => {
    expect(copies('b1', 'a1', { resource: volumeWith({ a1: MARKED }, { role: 'Primary' }) })).toBe('copy-marked')
    expect(copies('a1', 'b1', { resource: volumeWith({ b1: { ...MARKED, peerRole: 'Primary' } }) })).toBeUndefined()
  })

  test.each([
    ['this replica is not current', { currentReplicas: () => new Set(['b1']) }],
    ['the other replica is not current', { currentReplicas: () => new Set(['a1']) }],
    ['the other agent has not confirmed this replica', { reportOf: reporting('a1', { isPeerUpToDate: false }) }],
    ['a replica is suspect', { suspects: new Map([['b2', 'full']]) }],
    ['the writer has just connected', { isJustBack: (peer) => peer === 'a2' }],
    ['the other replica does not reach the writer', { reportOf: () => [storageEntry('a1')] }],
    ['a node is away, which may be a frozen writer', { resource: volumeWith({ b1: MARKED, a2: { ...WRITER, ...AWAY } }) }],
    ['the agent of the writer is silent', { reportOf: (node) => (node === 'b1' ? reporting('a1')() : undefined) }],
    ['a migration may be prepared', { shown: undefined }],
    ['a copy was just ordered', { lastCopy: { kind: 'copy-marked', peer: 'b2' } }],
    ['it is the turn of another volume', { mayCopyKeptMarks: () => false }],
  ])('are not copied while %s', (_, change) => {
    expect(copies('a1', 'b1', change)).toBeUndefined()
  })
})
