/** What a2 says of its replica of one volume, which was read from a kernel, and which step it takes; the peer is b1. */
import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { agent, fencing, first, lifeOf, unfencing } from '../../../../test/support/protocol-states.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { remembered } from '../../../../test/support/survivor-views.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import { NO_REPORTS } from '../../../consensus/wire/storage-report.ts'
import type { KnownDrbd } from '../adapter/drbdsetup.ts'
import type { DiskState, Connection, PeerVolume, Resource } from '../model.ts'
import type { ShownResource } from '../adapter/show.ts'
import { parseStatus } from '../adapter/status.ts'
import { nextStep } from '../plan/next-step.ts'
import { freshSnapshot } from '../adapter/snapshot.ts'
import { connectedNodes } from '../site/evidence.ts'
import { awaitedEntries, isRemovedFrom, ownEntries } from './report.ts'
import { NEW_VOLUME, type SavedVolume } from './saved-volume.ts'
import type { PlanFacts } from '../plan/views.ts'
import { type End, volumeWith } from '../../../../test/support/repair-readings.ts'

const recording = new URL('../fixtures/survivor-secondary.status-9.22.txt', import.meta.url)

function replica(change: Partial<Connection> = {}): Resource {
  const [resource] = parseStatus(readFileSync(recording, 'utf8'))
  if (resource === undefined) throw new Error('no resource in the recording')
  return { ...resource, connections: resource.connections.map((connection) => ({ ...connection, peer: 'b1', ...change })) }
}
const { name } = replica()
const known = (resource: Resource, readAtMs = 0): KnownDrbd => ({
  kind: 'known',
  readAtMs,
  resources: [resource],
  shownAtMs: 0,
  shown: [],
  usermodeHelper: 'disabled',
  problems: [],
})
const shownOf = ({ name: shown, connections }: Resource): ShownResource => ({
  name: shown,
  onSuspendedPrimaryOutdated: 'disconnect',
  quorum: 'off',
  connections: connections.map(({ peer, peerNodeId }) => ({
    peer,
    peerNodeId,
    fencing: 'resource-and-stonith',
    protocol: 'C',
    pingIntMs: 1000,
    pingTimeoutMs: 500,
    allowTwoPrimaries: false,
    rrConflict: 'retry-connect',
  })),
})
const fenced = fencing(first, 'b1', 'b2')
/** b1 stated freeze mode before its fence, and was cut off. */
const cut: SavedVolume = {
  ...NEW_VOLUME,
  memory: remembered(['b1']),
  touched: new Set(['b1']),
  stated: new Map([['b1', 0]]),
}

const entriesOf = (resource: Resource, membership: Membership, saved = NEW_VOLUME, isDone = false) =>
  ownEntries({ resource, shown: shownOf(resource), saved, isDone }, false, known(resource), membership)

describe('the report of a local replica', () => {
  test('is not empty while DRBD is still starting', () => {
    const notUp = { resource: name, peer: 'b1', isOwnUpToDate: false, isConnected: false, isPeerUpToDate: false, isCutByForce: false }
    expect(awaitedEntries(name, cut, undefined)).toMatchObject([notUp])
  })

  test('names a difference as soon as a verify has marked a block', () => {
    const isDiffering = (hasVerifyMarks, outOfSyncKib: number) =>
      entriesOf(
        volumeWith({ b1: { replicationState: 'VerifyS', outOfSyncKib } }),
        { ...first, format: 6 },
        { ...NEW_VOLUME, hasVerifyMarks },
      )[0]?.repair?.isDiffering
    expect([isDiffering(true, 4), isDiffering(true, 0), isDiffering(undefined, 4)]).toEqual([true, undefined, undefined])
  })

  test('omits freeze mode towards a peer that the local writer does not wait for', () => {
    const stated = (isFrozen: boolean) => {
      const lost = replica({ connectionState: 'StandAlone' })
      const writer = { ...lost, role: 'Primary' as const, suspended: { ...lost.suspended, fencing: isFrozen } }
      return entriesOf(writer, fenced, NEW_VOLUME, true).map(({ hasFreezeMode }) => hasFreezeMode)
    }
    expect([stated(true), stated(false)]).toEqual([[true], [false]])
  })

  test('counts a cut if the peer is fenced, stated freeze mode, and was disconnected by this agent', () => {
    const alone = replica({ connectionState: 'StandAlone' })
    expect(entriesOf(alone, fenced, cut)).toMatchObject([{ resource: name, peer: 'b1', isOwnUpToDate: true, isCutByForce: true }])
    for (const entries of [
      entriesOf(replica(), fenced, cut),
      entriesOf(alone, first, cut),
      entriesOf(alone, fenced, { ...cut, touched: new Set() }),
      entriesOf(alone, fenced, { ...cut, stated: new Map() }),
    ])
      expect(entries).toMatchObject([{ isCutByForce: false }])
  })

  test('marks it writable towards fenced peers once its plan is complete', () => {
    expect(entriesOf(replica(), fenced, cut, true)).toMatchObject([{ isUnlocked: true }])
    expect(entriesOf(replica(), fenced, cut, false)).toMatchObject([{ isUnlocked: false }])
    expect(entriesOf(replica(), first, cut, true)).toMatchObject([{ isUnlocked: false }])
  })

  test('confirms no peer whose resync is still awaited', () => {
    const isConfirmed = (awaitingResync) => entriesOf(volumeWith({ b1: {} }), first, { ...NEW_VOLUME, awaitingResync })[0]?.isPeerUpToDate
    expect([new Set(['b1']), undefined].map(isConfirmed)).toEqual([false, true])
  })

  test('includes a replica without connections', () => {
    expect(entriesOf({ ...replica(), connections: [] }, first)).toMatchObject([{ peer: '', isConnected: false }])
  })
})

test('lists the peers with a live connection', () => {
  expect(connectedNodes({ kind: 'absent', readAtMs: 0 })).toEqual([])
  expect(connectedNodes({ kind: 'unknown', reason: 'x' })).toEqual([])
  expect(connectedNodes(known(replica({ connectionState: 'Connected' })))).toEqual(['b1'])
  expect(connectedNodes(known(replica()))).toEqual([])
})

test('still lists a fenced peer whose connection was deleted, as lost, and as free only when the plan allows it', () => {
  const removed = { ...replica(), connections: [] }
  expect(entriesOf(removed, fenced, cut)).toMatchObject([{ peer: 'b1', isConnected: false, isUnlocked: false, isCutByForce: true }])
  expect(entriesOf(removed, fenced, cut, true)).toMatchObject([{ peer: 'b1', isUnlocked: true }])
  expect(entriesOf(removed, first, cut, true)).toMatchObject([{ peer: '' }])
})

test('ignores a stale reading', () => {
  const snapshot = known(replica(), 1_000)
  expect(freshSnapshot(snapshot, 100, 2_299)).toBe(snapshot)
  expect(freshSnapshot(snapshot, 100, 2_300)).toMatchObject({ kind: 'unknown' })
})

describe('the next step', () => {
  const stepOf = (
    membership: Membership,
    kept: SavedVolume,
    change: Partial<State> = {},
    { resource = replica(), reports = NO_REPORTS, ordered = new Set<string>() } = {},
  ) => {
    const state = Object.assign(agent('a2', { durable: { membership } }).state, change)
    Object.assign(state.process, { startedAtMs: -60_000 })
    const facts = {
      state,
      saved: kept,
      acked: new Map(),
      reports,
      goodReplicas: () => new Set<string>(),
      isProvedByStorage: () => false,
      isInUse: () => false,
      tried: new Set<string>(),
      ordered,
      learnedAtMs: 0,
      firstReadAtMs: -60_000,
      staleReads: 'allow',
      stalls: new Map(),
      dueBitmapUuid: () => undefined,
      nowMs: 0,
    }
    return nextStep(facts as PlanFacts, { ...known(resource), shown: [shownOf(resource)] }, resource)
  }

  // DRBD goes on giving up for a peer until it meets that one, and another replica may be the newest by then.
  test('of a fenced node discards its diverged writes only if DRBD has just reached the survivor', () => {
    const lost = fencing(first, 'a2')
    const b1 = nodeId('b1')
    const entries = [storageEntry('a2', { resource: name, isUnlocked: true, isOwnUpToDate: true })]
    const complete = new Map([[b1, { incarnation: lifeOf(b1), epoch: lost.epoch, entries, receivedAtMs: 0 }]])
    const { process } = agent('a2', { durable: { membership: lost } }).state
    process.containment = { ...process.containment, target: 'kill', level: 'kill', isVerified: true }
    const whyOf = (ordered: ReadonlySet<string>): string => {
      const resource = replica({ connectionState: 'StandAlone' })
      const step = stepOf(lost, NEW_VOLUME, { process }, { resource, reports: { ...NO_REPORTS, complete }, ordered: new Set(ordered) })
      return step.kind === 'run' ? step.why : step.kind
    }
    expect(whyOf(new Set(['b1']))).toContain('are discarded')
    expect(whyOf(new Set())).toContain('may replicate again')
  })

  test('waits until the membership is saved', () => {
    expect(stepOf(fenced, cut, { disk: { version: 9, persistedVersion: 8, failure: undefined, unsent: [] } })).toMatchObject({
      kind: 'wait',
      reason: 'the current membership is not saved yet',
    })
  })

  test('is none without a fence, and first disconnects a fenced peer', () => {
    expect(stepOf(first, NEW_VOLUME)).toEqual({ kind: 'done', outcome: 'nothing is fenced' })
    expect(stepOf(fenced, { ...cut, touched: new Set() })).toMatchObject({ kind: 'run', command: { kind: 'disconnect-force', peer: 'b1' } })
  })

  test('reconnects a connection that DRBD closed only if one of its nodes has returned', () => {
    const closed = { resource: replica({ connectionState: 'StandAlone' }) }
    const back = unfencing(fenced, 'b1')
    expect(stepOf(back, NEW_VOLUME, {}, closed)).toMatchObject({ kind: 'run', command: { kind: 'connect', peer: 'b1' } })
    expect(stepOf(unfencing(fencing(first, 'a2'), 'a2'), NEW_VOLUME, {}, closed)).toMatchObject({ command: { kind: 'connect' } })
    expect(stepOf(first, NEW_VOLUME, {}, closed)).toEqual({ kind: 'done', outcome: 'nothing is fenced' })
  })

  test('thaws a writer that lost only a tie-breaker, even while other nodes are fenced', () => {
    const [end] = replica({ connectionState: 'Connected' }).connections
    if (end === undefined) throw new Error('no connection in the recording')
    const endTo = (peer: string, change: Partial<Connection>, ofVolume: Partial<PeerVolume>): Connection => ({
      ...end,
      peer,
      ...change,
      volumes: end.volumes.map((one) => ({ ...one, ...ofVolume })),
    })
    const good = { peerDiskState: 'UpToDate', replicationState: 'Established' } as const
    const lost = endTo('a1', { connectionState: 'Connecting', peerNodeId: 7 }, { peerDiskState: 'DUnknown', isPeerClient: true })
    const frozenBeside = (peer: Connection): Resource => ({
      ...replica(),
      role: 'Primary',
      suspended: { user: false, noData: false, fencing: true, quorum: false },
      connections: [peer, lost],
    })
    const thaw = { kind: 'run', command: { kind: 'resume-io' } }
    const isolated = fencing(first, 'b2')
    expect(stepOf(first, NEW_VOLUME, {}, { resource: frozenBeside(endTo('b1', {}, good)) })).toMatchObject(thaw)
    expect(stepOf(isolated, NEW_VOLUME, {}, { resource: frozenBeside(endTo('b1', {}, good)) })).toMatchObject(thaw)
    const away = frozenBeside(endTo('b1', { connectionState: 'Connecting' }, { peerDiskState: 'DUnknown' }))
    expect(stepOf(isolated, NEW_VOLUME, {}, { resource: away })).not.toMatchObject(thaw)
    // LINSTOR took a fenced replica away: whether that one has stopped is still asked.
    const removed = { ...NEW_VOLUME, memory: remembered(['b1', 'b2']) }
    expect(stepOf(isolated, removed, {}, { resource: frozenBeside(endTo('b1', {}, good)) })).toMatchObject({ kind: 'wait' })
  })

  test('lets a volume be opened without its tie-breaker once that reports the device as closed', () => {
    const [end] = replica().connections
    if (end === undefined) throw new Error('no connection in the recording')
    const client = { ...end, peer: 'a1', peerNodeId: 7, connectionState: 'Connecting' as const }
    const tieBreaker = { ...client, volumes: client.volumes.map((one) => ({ ...one, isPeerClient: true })) }
    const resource = { ...replica(), connections: [{ ...end, connectionState: 'Connected' as const }, tieBreaker] }
    const statedBy = (isPrimary: boolean) => {
      const { incarnation, node } = first.members[0] ?? {}
      if (incarnation === undefined || node === undefined) throw new Error('no members')
      const entry = storageEntry('a2', { resource: name, isPrimary })
      return { ...NO_REPORTS, complete: new Map([[node, { incarnation, epoch: first.epoch, entries: [entry], receivedAtMs: 0 }]]) }
    }
    const unlock = { kind: 'run', command: { kind: 'unlock', peer: 'a1' } }
    expect(stepOf(first, NEW_VOLUME, {}, { resource, reports: statedBy(false) })).toMatchObject(unlock)
    expect(stepOf(first, NEW_VOLUME, {}, { resource, reports: statedBy(true) })).toMatchObject({ kind: 'done' })
    expect(stepOf(first, NEW_VOLUME, {}, { resource })).toMatchObject({ kind: 'done' })
    const withoutReplica = { ...resource, connections: [end, tieBreaker] }
    expect(stepOf(first, NEW_VOLUME, {}, { resource: withoutReplica, reports: statedBy(false) })).toMatchObject({ kind: 'done' })
  })
})

test.each([
  ['lists it as removed', 'a2', { isPeerRemoved: true }, true],
  ['is current and does not list it', 'a1', { isCurrent: true }, true],
  ['is current and lists it', 'a2', { isCurrent: true }, false],
  ['is not current and does not list it', 'a1', {}, false],
] as const)('whether a replica was removed follows from a peer that %s', (_, peer, change, isRemoved) => {
  const verdict = { isCurrent: false, survivesLoss: true, isPeerClient: false, ...change }
  expect(isRemovedFrom(nodeId('a2'), [storageEntry(peer, { verdict })])).toBe(isRemoved)
})

test('a removed peer is reported after its un-fence only if it votes, and this attached replica has taken over from it', () => {
  const isRemoved = (basis: 'connected' | number, membership = first, disk: DiskState = 'UpToDate') => {
    const saved = { ...cut, verdict: { kind: 'current', epoch: 1, bases: new Map([['b1', basis]]) } } as const
    return isRemovedFrom(nodeId('b1'), entriesOf(volumeWith({}, { disk }), { ...membership, format: 6 }, saved))
  }
  const others = [isRemoved('connected'), isRemoved(1, unfencing(fenced, 'b1')), isRemoved(1, first, 'Attaching')]
  expect([isRemoved(1), others]).toEqual([true, [false, false, false]])
})

test('a fenced peer that this node never had a connection to counts as cut only if this node is diskless', () => {
  const isCut = (isClient: boolean) => {
    const volumes = replica().volumes.map((one) => ({ ...one, isClient }))
    return entriesOf({ ...replica(), volumes, connections: [] }, fenced, { ...NEW_VOLUME, memory: remembered(['b1']) })[0]?.isCutByForce
  }
  expect([isCut(true), isCut(false)]).toEqual([true, false])
})

describe('the entry for a connected peer', () => {
  const entryOf = (resource: Resource, saved: Partial<SavedVolume> = {}, format = 6) =>
    ownEntries({ resource, shown: undefined, saved: { ...NEW_VOLUME, ...saved }, isDone: true }, true, known(resource), {
      ...first,
      format,
    })[0]

  test('asks for a resync only while the own disk is not UpToDate', () => {
    const saved = { awaitingResync: new Set(['b1']) }
    const disks = ['UpToDate', 'Consistent', 'Outdated'] as const
    expect(disks.map((disk) => entryOf(volumeWith({ b1: {} }, { disk }), saved)?.isPeerSkipped === true)).toEqual([false, true, true])
    expect(entryOf(volumeWith({ b1: {} }, { disk: 'Outdated' }))?.isPeerSkipped).not.toBe(true)
  })

  test('says that the peer has missed nothing only if it returned in time', () => {
    const hasMissedNothing = (b1: End) => entryOf(volumeWith({ b1 }, { role: 'Primary' }))?.repair?.hasMissedNothing
    expect([hasMissedNothing({}), hasMissedNothing({ signals: { returnedInTime: 1 } as never })]).toEqual([undefined, true])
  })

  test('shows no failed disk while LINSTOR is still bringing the volume up', () => {
    const unattached = (...connections: readonly Partial<Connection>[]) => {
      const { volumes, ...resource } = replica()
      const ends = connections.flatMap((change) => replica({ connectionState: 'StandAlone', ...change }).connections)
      const bare = { ...resource, volumes: volumes.map((one) => ({ ...one, diskState: 'Diskless' as const })), connections: ends }
      return entryOf(bare, { memory: remembered(['b1']) })?.isDetached
    }
    expect([unattached(), unattached({ isBeingSetUp: true }), unattached({})]).toEqual([undefined, undefined, true])
  })

  test('has the fields for repairs only in a format that can carry them', () => {
    const resource = volumeWith({ b1: {} })
    expect([entryOf(resource)?.repair, entryOf(resource, {}, 2)?.repair]).toEqual([{}, undefined])
  })
})

test('only an UpToDate replica names the writer, while it has a fenced peer and no marks for it', () => {
  const writersIn = (membership: Membership, b1: End, disk: DiskState = 'UpToDate') =>
    entriesOf(volumeWith({ b1, a1: { peerRole: 'Primary' } }, { disk }), { ...membership, format: 5 }).filter(
      ({ repair }) => repair?.isPeerPrimary,
    )
  expect(writersIn(fenced, {})).toMatchObject([{ peer: 'a1' }])
  expect([writersIn(fenced, { outOfSyncKib: 4 }), writersIn(fenced, {}, 'Diskless'), writersIn(first, {})]).toEqual([[], [], []])
})

describe('a resync target', () => {
  const entryOf = (connectionState: 'StandAlone' | 'Connecting', saved: SavedVolume, diskState: DiskState = 'Inconsistent') => {
    const resource = replica({ connectionState })
    const target = { ...resource, volumes: resource.volumes.map((one) => ({ ...one, diskState })) }
    return entriesOf(target, { ...fenced, format: 6 }, saved)[0]
  }

  test('reports its cut of a fenced peer only once its agent has closed that connection', () => {
    const entries = [
      entryOf('StandAlone', cut),
      entryOf('Connecting', cut),
      entryOf('StandAlone', NEW_VOLUME),
      entryOf('StandAlone', cut, 'UpToDate'),
    ]
    expect(entries.map((entry) => entry?.repair?.hasCut)).toEqual([true, undefined, undefined, undefined])
  })

  test('does not count a statement of freeze mode, because its loss freezes nothing', () => {
    expect([entryOf('StandAlone', cut)?.isCutByForce, entryOf('StandAlone', cut, 'UpToDate')?.isCutByForce]).toEqual([false, true])
  })
})
