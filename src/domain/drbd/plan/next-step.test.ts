import { describe, expect, test } from 'vitest'
import { keptAfter, planFactsOf, planned, snapshotOf } from '../../../../test/support/drbd-node.ts'
import { agent, fencing, first, heartbeat } from '../../../../test/support/protocol-states.ts'
import { recordedStatus, remembered } from '../../../../test/support/survivor-views.ts'
import { memberOf } from '../../../consensus/protocol/membership.ts'
import { NO_REPORTS, type StorageEntry, withPage } from '../../../consensus/wire/storage-report.ts'
import type { Resource } from '../model.ts'
import { Volume } from '../runtime/volume.ts'
import { CUT_SPREAD_MS } from '../times.ts'
import { blockedConnections, nextStep } from './next-step.ts'
import { holdOf } from './views.ts'
import { withoutStaleMarks } from '../volume/stale-marks.ts'
import { FULL } from '../volume/suspicion.ts'
import { ownEntries } from '../volume/report.ts'
import { beforeCommand } from '../volume/saved-volume.ts'
import { AWAY, type End, volumeWith, WRITER } from '../../../../test/support/repair-readings.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'

/** a1 and b1 have replicas, and b2 is the tie-breaker. */
const secondary = recordedStatus('tie-breaker-1-healthy')
const writer: Resource = {
  ...secondary,
  role: 'Primary',
  connections: secondary.connections.map((one) => ({ ...one, peerRole: 'Secondary' })),
}
const kept = keptAfter(writer)

describe('a peer that shuts down', () => {
  const facts = planFactsOf(fencing(first, 'b1'), kept, 'b1')

  test('gets five seconds after its fence to disconnect by itself', () => {
    expect(planned(facts, writer, 'b2')).toBe('done')
    expect(planned({ ...facts, learnedAtMs: facts.nowMs - 5_000 }, writer)).toBe('disconnect vm-03 1 --force')
  })

  test('gets no time if it is still Primary, or has not killed its workloads', () => {
    expect(planned(facts, secondary)).toBe('disconnect vm-03 1 --force')
    expect(planned(planFactsOf(fencing(first, 'b1'), kept), writer)).toBe('disconnect vm-03 1 --force')
  })

  test('is unlocked first if it has no disk, and locked again only if it stays', () => {
    const fence = fencing(first, 'b2')
    expect(planned({ ...planFactsOf(fence, kept, 'b2'), learnedAtMs: 0 }, writer)).toBe('net-options vm-03 2 --fencing=dont-care')
    const after = { ...kept, ...beforeCommand(kept, { kind: 'unlock', resource: 'vm-03', peer: 'b2', peerNodeId: 2 }) }
    const unused = { ...writer, role: 'Secondary' as const }
    expect(planned(planFactsOf(fence, after, 'b2'), unused, 'b2')).toBe('done')
    expect(planned(planFactsOf(first, after), unused, 'b2')).toBe('net-options vm-03 2 --fencing=resource-and-stonith')
  })
})

test('turning auto-promote on does not wait for a failing command that turns reads on', () => {
  const facts = planFactsOf(first, { ...kept, unread: new Set(['b1']), isPromoteOff: true })
  const stepAfter = (failed) =>
    planned({ ...facts, failed }, { ...writer, role: 'Secondary' })
      .split(' ')
      .at(-1)
  expect([undefined, 'reads-on', 'promote-on'].map(stepAfter)).toEqual([
    '--allow-remote-read=yes',
    '--auto-promote=yes',
    '--allow-remote-read=yes',
  ])
})

test('turning auto-promote on waits for reads to be turned off again after an adjust', () => {
  const facts = planFactsOf(first, { ...kept, unread: new Set(['b1']), isPromoteOff: true })
  const client = volumeWith({ b1: {}, b2: {} }, { disk: 'Diskless' })
  const known = snapshotOf(client)
  const shown = known.shown.map((one) => ({ ...one, connections: one.connections.map((end) => ({ ...end, allowRemoteRead: true })) }))
  const step = nextStep({ ...facts, shown: shown[0], failed: 'reads-on' }, { ...known, shown, readAtMs: facts.nowMs }, client)
  expect(step).toMatchObject({ kind: 'run', command: { kind: 'reads-off', peer: 'b1' } })
})

test.each(['a2', 'b1'])('a copy waits for the next reading if an event shows a cut from %s', (node) => {
  const source = volumeWith({ b1: {}, a2: WRITER })
  const entries = ['a1', 'a2'].map((peer) =>
    storageEntry(peer, { resource: source.name, isConnected: true, repair: { suspicion: 'full' } }),
  )
  const report = { kind: 'storage-report', epoch: first.epoch, sequence: 1, page: 0, pages: 1, entries } as const
  const known = snapshotOf(source)
  const facts = {
    ...planFactsOf(first, keptAfter(source)),
    reports: withPage(NO_REPORTS, { ...memberOf(first, 'b1'), life: '1' }, report, 60_000),
    currentReplicas: () => new Set(['a1']),
    copies: { mayCopyInFull: () => true, lastCopy: undefined },
  }
  const commandAfterCut = (atMs: number) =>
    nextStep(facts, { ...known, readAtMs: 1_000, cutAtMs: new Map([[node, atMs]]) }, source).command?.kind
  expect([999, 1_000].map(commandAfterCut)).toEqual(['copy-all', undefined])
})

test('a writer keeps reading a suspect replica if an event shows the loss of the other before a reading does', () => {
  const facts = planFactsOf(first, { ...kept, unread: new Set(['b1']) })
  const isTurnedOff = (role, atMs) => {
    const client = volumeWith({ b1: {}, b2: {} }, { role, disk: 'Diskless' })
    const known = snapshotOf(client)
    const shown = known.shown.map((one) => ({ ...one, connections: one.connections.map((end) => ({ ...end, allowRemoteRead: true })) }))
    const snapshot = { ...known, shown, readAtMs: 1_000, cutAtMs: new Map([['b2', atMs]]) }
    return nextStep({ ...facts, shown: shown[0] }, snapshot, client).command?.kind === 'reads-off'
  }
  expect([isTurnedOff('Primary', 1_001), isTurnedOff('Primary', 999), isTurnedOff('Secondary', 1_001)]).toEqual([false, true, true])
})

test('turning auto-promote on and another command take turns while either fails', () => {
  const unlocked = beforeCommand(kept, { kind: 'unlock', resource: 'vm-03', peer: 'b2', peerNodeId: 2 })
  const facts = planFactsOf(first, { ...kept, ...unlocked, isPromoteOff: true })
  const stepAfter = (failed) => planned({ ...facts, failed }, { ...writer, role: 'Secondary' }, 'b2').split(' ')[0]
  expect([undefined, 'relock', 'promote-on'].map(stepAfter)).toEqual(['resource-options', 'resource-options', 'net-options'])
})

const connections = writer.connections.map((one) => (one.peer === 'b2' ? { ...one, connectionState: 'Connecting' as const } : one))
const frozen = { ...writer, connections, suspended: { ...writer.suspended, fencing: true } }

test('a writer that lost its tie-breaker is thawed only after the replica has outlasted a ping timeout', () => {
  const facts = planFactsOf(first, keptAfter(writer, frozen))
  expect([2_900, 3_000].map((nowMs) => planned({ ...facts, nowMs }, frozen))).toEqual(['wait', 'resume-io 1002'])
  expect(planned(planFactsOf(first, kept), frozen)).toBe('wait')
})

test('a writer is not thawed if an event shows the loss of its replica before a reading does', () => {
  const facts = { ...planFactsOf(first, keptAfter(writer, frozen)), nowMs: 10_000 }
  const kindAfter = (atMs: number) =>
    nextStep(facts, { ...snapshotOf(frozen), readAtMs: 9_900, cutAtMs: new Map([['b1', atMs]]) }, frozen).kind
  expect([kindAfter(9_950), kindAfter(9_899)]).toEqual(['wait', 'run'])
})

test('an agent that starts after the loss of the tie-breaker waits a ping timeout from its first reading', () => {
  const facts = { ...planFactsOf(first, keptAfter(frozen)), firstReadAtMs: 5_000 }
  expect([6_900, 7_000].map((nowMs) => planned({ ...facts, nowMs }, frozen))).toEqual(['wait', 'resume-io 1002'])
})

describe('fenced peers that have returned and killed their workloads', () => {
  function factsWith(back: readonly string[], resource: Resource) {
    const membership = fencing(first, ...back)
    const made = agent('a1', { durable: { membership }, nowMs: 2_000 })
    let reports = NO_REPORTS
    for (const { node, incarnation } of membership.members.filter((one) => back.includes(one.node))) {
      made.hear(node, heartbeat(membership, 1, { killedEpoch: 1 }), 2_000)
      const report = { kind: 'storage-report', epoch: membership.epoch, sequence: 1, page: 0, pages: 1, entries: [] } as const
      reports = withPage(reports, { node, incarnation, life: '1' }, report, 2_000)
    }
    const marked = { ...keptAfter(writer, resource), touched: new Set(['b1', 'b2']) }
    return { ...planFactsOf(membership, marked), state: made.state, reports, ordered: new Set(back), nowMs: 2_000 }
  }

  test('see the volume as free while a refused replica is connected again, although the tie-breaker is connected already', () => {
    const ends = writer.connections.map((one) => (one.peer === 'b1' ? { ...one, connectionState: 'StandAlone' as const } : one))
    const refused = { ...writer, connections: ends }
    expect(nextStep(factsWith(['b1', 'b2'], refused), snapshotOf(refused), refused)).toMatchObject({
      command: { kind: 'connect', peer: 'b1' },
      isFree: true,
    })
  })

  test('are paused before they connect if another replica has returned first, unless a command has failed', () => {
    const resource = volumeWith({ b1: { ...AWAY, connectionState: 'StandAlone' }, b2: AWAY })
    const both = { ...factsWith(['b1', 'b2'], resource), ordered: new Set(['b2']) }
    const stepOf = (change) => planned({ ...both, ...change }, resource, 'b1', 'b2').split(' ')[0]
    expect([{}, { ordered: new Set() }, { failed: 'pause-resync' }].map(stepOf)).toEqual(['pause-sync', 'connect', 'connect'])
  })

  test('are connected before a replica that DRBD has refused is tried again', () => {
    const closed: End = { ...AWAY, connectionState: 'StandAlone' }
    const resource = volumeWith({ b1: closed, b2: closed })
    const { saved, reports } = factsWith([], resource)
    const facts = { ...planFactsOf(first, saved), reports, ordered: new Set(['b1']) }
    const { command } = nextStep(facts, snapshotOf(resource), resource)
    expect(command).toMatchObject({ kind: 'connect', peer: 'b2' })
  })

  test('are not paused for a replica that is overdue or refused', () => {
    const pausedWith = (b2: End, tried: readonly string[]) => {
      const resource = volumeWith({ b1: { ...AWAY, connectionState: 'StandAlone' }, b2 })
      const { saved, reports } = factsWith([], resource)
      const facts = { ...planFactsOf(first, { ...saved, unlocked: saved.touched }), reports }
      const step = nextStep({ ...facts, ordered: new Set(['b2']), tried: new Set(tried) }, snapshotOf(resource), resource)
      return step.command.kind === 'pause-resync' && step.command.peer
    }
    const refused: End = { ...AWAY, connectionState: 'StandAlone' }
    expect([pausedWith(AWAY, ['b2']), pausedWith(AWAY, []), pausedWith(refused, ['b2'])]).toEqual(['b1', 'b2', 'b2'])
  })

  test('are also paused after their un-fence, for as long as their connections are unlocked', () => {
    const resource = volumeWith({ b1: { ...AWAY, connectionState: 'StandAlone' }, b2: AWAY })
    const { saved, reports } = factsWith([], resource)
    const stepOf = (unlocked: readonly string[]) => {
      const facts = { ...planFactsOf(first, { ...saved, unlocked: new Set(unlocked) }), reports, ordered: new Set(['b2']) }
      return planned(facts, resource, 'b1', 'b2').split(' ')[0]
    }
    expect([stepOf(['b1', 'b2']), stepOf([])]).toEqual(['pause-sync', 'connect'])
  })

  test('also see it as free while an unfenced tie-breaker is absent', () => {
    const ends = frozen.connections.map((one) => (one.peer === 'b1' ? { ...one, connectionState: 'StandAlone' as const } : one))
    const refused = { ...writer, connections: ends }
    expect(nextStep(factsWith(['b1'], refused), snapshotOf(refused), refused)).toMatchObject({ kind: 'run', isFree: true })
  })

  test('stay connected at the start of an epoch, unless this node would read from one that it has not admitted', () => {
    const facts = { ...factsWith(['b1'], writer), reports: NO_REPORTS, ordered: new Set<string>(), learnedAtMs: 2_000 }
    const diskless: Resource = { ...writer, volumes: writer.volumes.map((one) => ({ ...one, diskState: 'Diskless', isClient: true })) }
    expect(planned(facts, writer)).not.toMatch(/^disconnect/)
    expect(planned(facts, diskless)).toBe('disconnect vm-03 1 --force')
  })

  describe('are kept out again if they are lost beside a writer on another node', () => {
    function isBlocked(b1: End, lostAtMs: number | undefined, { isFrozen = false, hasConnected = true } = {}): boolean {
      const resource = volumeWith({ b1, a2: WRITER })
      const facts = factsWith(['b1'], resource)
      const membership = fencing(first, 'b1')
      const entries = [storageEntry('b1', { resource: resource.name, isPrimary: true, isFrozen })]
      const report = { kind: 'storage-report', epoch: membership.epoch, sequence: 1, page: 0, pages: 1, entries } as const
      const reports = withPage(facts.reports, { ...memberOf(membership, 'a2'), life: '1' }, report, 2_000)
      const connectedAtMs = -20_000
      const memory = new Map([
        ...remembered(['b1'], { lostAtMs, connectedAtMs }),
        ...remembered(['a2'], { lostAtMs: undefined, connectedAtMs }),
      ])
      const verdict = { kind: 'current', epoch: membership.epoch, bases: new Map() } as const
      const saved = { ...facts.saved, memory, verdict, stated: new Map([['b1', first.epoch]]) }
      const snapshot = { ...snapshotOf(resource), cutAtMs: new Map([['b1', lostAtMs ?? 2_000]]) }
      const later = { ...facts, saved, reports, learnedAtMs: -60_000, hasConnected: () => hasConnected }
      return blockedConnections(later, membership, snapshot, resource).some(({ peer }) => peer === 'b1')
    }

    test('until the writer has had the time to notice the cut', () => {
      expect([isBlocked(AWAY, 1), isBlocked(AWAY, 0)]).toEqual([true, false])
    })

    test('while the writer is frozen, for at most ten seconds', () => {
      expect([-7_999, -8_000].map((lostAtMs) => isBlocked(AWAY, lostAtMs, { isFrozen: true }))).toEqual([true, false])
    })

    test('before a reading has shown the loss', () => {
      expect(isBlocked({}, undefined)).toBe(true)
    })

    test('but not while the connection that was just ordered comes up', () => {
      expect(isBlocked(AWAY, 1, { hasConnected: false })).toBe(false)
    })
  })

  test('delay the thaw by a ping timeout if they are lost again', () => {
    const facts = factsWith(['b2'], frozen)
    expect([2_900, 3_000].map((nowMs) => planned({ ...facts, nowMs }, frozen))).toEqual(['wait', 'resume-io 1002'])
  })
})

test('a device that was promoted for a leaving peer is demoted when its pod ends, and never before a thaw', () => {
  const volume = new Volume('vm-03', kept)
  const facts = planFactsOf(first, { ...keptAfter(writer, frozen), isTaken: true })
  const plan = (resource: Resource, hasPod: boolean, nowMs: number) =>
    planned({ ...facts, isInUse: () => hasPod || volume.mayBeOpen(resource, nowMs) }, resource, 'b2')
  expect(plan(frozen, true, 0)).toBe('resume-io 1002')
  volume.noteRelease(true, 0)
  expect(plan(writer, true, 600_000)).toBe('done')
  expect(plan(frozen, false, 600_000)).toBe('resume-io 1002')
  expect(plan(writer, false, 600_000)).toBe('secondary vm-03')
})

describe('the report', () => {
  const reportOf = (resource: Resource, format: number, ...unlocked: readonly string[]) => {
    const snapshot = snapshotOf(resource, ...unlocked)
    return ownEntries({ resource, shown: snapshot.shown[0], saved: kept, isDone: true }, false, snapshot, { ...first, format })
  }

  test('states freeze mode per connection', () => {
    expect(reportOf(recordedStatus('tiebreaker-idle.b2'), 3, 'b1')).toMatchObject([
      { peer: 'a1', hasFreezeMode: true },
      { peer: 'b1', hasFreezeMode: false },
    ])
  })

  test('flags a disk that did not attach, once every agent understands the flag', () => {
    expect([2, 3].map((format) => reportOf(recordedStatus('attach-failed.b1'), format)?.[0]?.isDetached)).toEqual([undefined, true])
  })
})

test('a takeover thaws its writer only after the other replica has outlasted a ping timeout', () => {
  const healthy = volumeWith({ b1: {}, a2: {}, b2: { ...WRITER, peerRole: 'Secondary' } }, { role: 'Primary' })
  const ends = { b1: { ...AWAY, connectionState: 'StandAlone' }, a2: {}, b2: { ...AWAY, isPeerClient: true } } as const
  const cut = volumeWith(ends, { role: 'Primary', isFrozen: true })
  const saved = { ...keptAfter(healthy, cut), touched: new Set(['b1']), stated: new Map([['b1', 0]]) }
  const facts = planFactsOf(fencing(first, 'b1'), saved)
  expect([2_900, 60_000].map((nowMs) => planned({ ...facts, nowMs }, cut))).toEqual(['wait', 'resume-io 1000'])
})

test('a Primary is demoted by force once its pods are killed, and not before', () => {
  const stranded = { ...volumeWith({ b1: AWAY }, { role: 'Primary', disk: 'Inconsistent' }), hasStrandedRequests: true as const }
  const facts = planFactsOf(first, keptAfter(stranded))
  expect([planned({ ...facts, isKilled: true }, stranded), planned(facts, stranded)]).toEqual([
    `secondary --force ${stranded.name}`,
    expect.not.stringContaining('secondary'),
  ])
})

describe('after the first failed connection to a node, and before a reading has shown the others', () => {
  const blocked = (resource: Resource, cut: readonly string[], { readAtMs = 0, connectedAtMs = -Infinity, hasAgent = true } = {}) => {
    const memory = new Map([
      ...remembered(['b1', 'a2'], { lostAtMs: undefined }),
      ...remembered(['b2'], { lostAtMs: undefined, connectedAtMs, primaryInEpoch: first.epoch }),
    ])
    const snapshot = { ...snapshotOf(resource), readAtMs, cutAtMs: new Map(cut.map((node) => [node, 500])) }
    const facts = { ...planFactsOf(first, { ...kept, memory }), shown: snapshot.shown[0], hasFirewall: true }
    const { node, incarnation } = memberOf(first, 'b1')
    const report = { kind: 'storage-report', epoch: first.epoch, sequence: 1, page: 0, pages: 1, entries: [] } as const
    const reports = hasAgent ? withPage(NO_REPORTS, { node, incarnation, life: '1' }, report, facts.nowMs) : NO_REPORTS
    return blockedConnections({ ...facts, reports }, first, snapshot, resource).map(({ peer }) => peer)
  }
  const ofTwo = volumeWith({ b1: {}, b2: WRITER })

  test('the firewall holds the other replica if the writer is cut off too', () => {
    expect([blocked(ofTwo, ['b1', 'b2']), blocked(ofTwo, ['b1']), blocked(ofTwo, [])]).toEqual([['b1'], [], []])
  })

  test('it holds a replica without an agent although the writer is still connected here', () => {
    expect(blocked(ofTwo, ['b1'], { hasAgent: false })).toEqual(['b1'])
  })

  test('it also holds the writer beside a third replica', () => {
    expect(blocked(volumeWith({ a2: {}, b1: {}, b2: WRITER }), ['b1', 'b2'])).toEqual(['b1', 'b2'])
  })

  test('it holds nothing once the writer has reconnected, or its connection has outlasted the cut', () => {
    const later = [{ connectedAtMs: 600 }, { readAtMs: 500 + CUT_SPREAD_MS }, { readAtMs: 499 + CUT_SPREAD_MS }]
    expect(later.map((times) => blocked(ofTwo, ['b1', 'b2'], times))).toEqual([[], [], ['b1']])
  })
})

test('the firewall and the plan of a suspect replica hold the same peers if its marks are stale', () => {
  const reading = volumeWith({ b1: { ...AWAY, outOfSyncKib: 8 }, b2: { ...WRITER, ...AWAY } })
  const memory = new Map([...remembered(['b1'], { lostAtMs: 0 }), ...remembered(['b2'], { lostAtMs: 0, primaryInEpoch: first.epoch })])
  const saved = { ...kept, memory, suspicion: FULL, staleMarks: new Map([['b1', 8]]) }
  const snapshot = snapshotOf(reading)
  const facts = { ...planFactsOf(first, saved), shown: snapshot.shown[0], hasFirewall: true, version: '9.3.5' }
  const blocked = blockedConnections(facts, first, snapshot, reading).map(({ peer }) => peer)
  const held = [...holdOf(facts, first, withoutStaleMarks(reading, saved.staleMarks))].toSorted()
  expect({ blocked, held }).toEqual({ blocked: ['b1', 'b2'], held: ['b1', 'b2'] })
})

describe('a diskless node whose agent does not report the volume', () => {
  const apart = volumeWith({ b1: AWAY, b2: { ...WRITER, ...AWAY } })
  const ownFence = fencing(first, 'a1')

  function factsWith(membership, end?: Partial<StorageEntry>, reporter = 'b2') {
    const facts = planFactsOf(membership, kept)
    const { node, incarnation } = memberOf(membership, reporter)
    const entries = end ? [storageEntry('a1', { ...end, resource: apart.name })] : []
    const report = { kind: 'storage-report', epoch: membership.epoch, sequence: 1, page: 0, pages: 1, entries } as const
    return { ...facts, reports: withPage(NO_REPORTS, { node, incarnation, life: '1' }, report, facts.nowMs) }
  }
  const blocked = (facts, resource = apart) =>
    blockedConnections(facts, facts.state.durable.membership, snapshotOf(resource), resource).map(({ peer }) => peer)

  test('is kept out by a fenced replica until that report, which must show the volume as up', () => {
    const ends = [undefined, { isClient: false }, { isClient: true }]
    expect(ends.map((end) => blocked(factsWith(ownFence, end)))).toEqual([['b2'], ['b2'], []])
  })

  test('is not kept out while another node reports it as Primary', () => {
    const repair = { isPeerPrimary: true } as const
    const ends = [{ peer: 'b2', repair }, { peer: 'b2' }, { peer: 'a2', repair }]
    expect(ends.map((end) => blocked(factsWith(ownFence, end, 'b1')))).toEqual([[], ['b2'], ['b2']])
  })

  test('is not kept out by an unfenced replica without a permit, which would otherwise meet the other replica first', () => {
    expect(blocked(factsWith(first))).toEqual([])
  })

  test('is kept out until DRBD has compared the replicas, which takes a working disk', () => {
    const ends: End[] = [{}, { peerDiskState: 'Diskless' }]
    expect(ends.map((b1) => blocked(factsWith(ownFence), volumeWith({ b1, b2: { ...WRITER, ...AWAY } })))).toEqual([[], ['b2']])
  })

  test('is not kept out by a disk that DRBD would not read, or if it is no member', () => {
    const rebooted = volumeWith({ b1: AWAY, b2: { ...WRITER, ...AWAY } }, { disk: 'Consistent' })
    const outsider = volumeWith({ b1: AWAY, tiebreaker: { ...WRITER, ...AWAY } })
    expect([rebooted, outsider].map((one) => blocked(factsWith(ownFence), one))).toEqual([[], []])
  })

  test('is disconnected by a fenced replica if it has connected anyway, unless it is Primary', () => {
    const stepOf = (b2: End) => planned(factsWith(ownFence), volumeWith({ b1: AWAY, b2: { ...WRITER, ...b2 } }))
    expect([stepOf({ peerRole: 'Secondary' }), stepOf({}), stepOf(AWAY)]).toEqual(['disconnect pvc-1 3 --force', 'done', 'done'])
  })
})
