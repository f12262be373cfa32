/** Whether a survivor's replica is the newest there is: by what is remembered and by the fence, not by the connections of the moment. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { quietView, readingOf, remembered } from '../../../../test/support/survivor-views.ts'
import { isConfirmed, type PeerStatement, remember, type ReplicaMemory } from './memory.ts'
import type { Connection, Resource } from '../model.ts'
import { parseShow } from '../adapter/show.ts'
import { parseStatus } from '../adapter/status.ts'
import type { SurvivorView } from '../plan/survivor-view.ts'
import { doubtAboutData, planSurvivor } from '../plan/survivor.ts'
import { AWAY, volumeWith } from '../../../../test/support/repair-readings.ts'
import { judgeReplica, survivesLossOf } from './verdict.ts'

const printed = (name: string): string => readFileSync(join(import.meta.dirname, '../fixtures', `${name}.txt`), 'utf8')
function made(name: string): Resource {
  const [resource] = parseStatus(printed(`${name}.status`))
  if (resource === undefined) throw new Error(`no resource in ${name}`)
  return resource
}

/** Two replicas, a1 and b1; b1 is fenced, cut off, and proved to have stopped. */
const lostPeer = made('lost-peer')
const members: ReadonlySet<string> = new Set(['a1', 'a2', 'b1'])
const b1: ReadonlySet<string> = new Set(['b1'])
const fenced: Partial<SurvivorView> = {
  members,
  fenced: b1,
  provedStopped: b1,
  lastAcks: new Map([['b1', { atMs: 0, isWhole: true }]]),
  memory: remembered(b1),
}
const unlocked = (resource: Resource): SurvivorView['shown'] => ({
  name: resource.name,
  onSuspendedPrimaryOutdated: undefined,
  quorum: 'off',
  connections: resource.connections.map(({ peer, peerNodeId }) => ({
    peer,
    peerNodeId,
    fencing: 'dont-care',
    protocol: 'C',
    pingIntMs: 1_000,
    pingTimeoutMs: 500,
    allowTwoPrimaries: false,
    rrConflict: undefined,
  })),
})
const stepOf = (resource: Resource, change: Partial<SurvivorView> = {}) =>
  planSurvivor({ ...quietView(resource, unlocked(resource)), ...fenced, ...change })

describe('a replica that was not UpToDate when the lost peer was last connected', () => {
  const memory = remembered(b1, { confirmation: 'none' })

  test.each(['lost-peer', 'lost-peer-removed', 'lost-peer-replaced'])('is in doubt: %s', (name) => {
    expect(stepOf(made(name))).toMatchObject({ kind: 'done' })
    expect(stepOf(made(name), { memory })).toMatchObject({ kind: 'blocked', reason: expect.stringMatching(/may be stale/) })
  })

  test('is still used on an operator’s request', () => {
    expect(stepOf(lostPeer, { memory, approvedBy: 'ada' }).kind).toBe('done')
  })
})

describe('an absent peer that maps to no node', () => {
  const named = { ...lostPeer, connections: lostPeer.connections.map((one) => ({ ...one, peer: 'b1.example.org' })) }

  test('blocks the takeover, even after its connection was deleted', () => {
    const memory = remembered(['b1.example.org'])
    for (const resource of [named, { ...named, connections: [] }])
      expect(stepOf(resource, { memory })).toMatchObject({ kind: 'blocked', nextStep: expect.stringMatching(/drbd\.peerNames/) })
  })

  test('is ignored while it is connected, or if it is diskless', () => {
    const connected: Connection[] = named.connections.map((one) => ({ ...one, connectionState: 'Connected' }))
    expect(stepOf({ ...named, connections: connected }, { memory: new Map() }).kind).toBe('done')
    const clients = named.connections.map((one) => ({ ...one, volumes: one.volumes.map((volume) => ({ ...volume, isPeerClient: true })) }))
    expect(stepOf({ ...named, connections: clients }, { memory: new Map() }).kind).toBe('done')
  })
})

describe('the writer’s report of a replica', () => {
  test('puts the replica in doubt if it does not say UpToDate', () => {
    const step = stepOf(lostPeer, { memory: remembered(b1, { confirmation: 'unconfirmed' }) })
    expect(step).toMatchObject({ kind: 'blocked', reason: expect.stringMatching(/^b1 has not confirmed/) })
  })

  const connected = { ...lostPeer, connections: lostPeer.connections.map((one) => ({ ...one, connectionState: 'Connected' as const })) }
  const after = (memory: ReplicaMemory, resource: Resource, readAtMs: number, statement: PeerStatement | undefined): ReplicaMemory =>
    remember(memory, readingOf(resource, readAtMs, { statementOf: () => statement }))
  const good = (receivedAtMs: number): PeerStatement => ({ isConnected: true, isUpToDate: true, receivedAtMs })
  const isVouched = (memory: ReplicaMemory): boolean => isConfirmed(memory.get('b1'))

  test('counts only for the current connection', () => {
    const well = after(after(new Map(), connected, 0, undefined), connected, 6_000, good(6_000))
    expect(isVouched(well)).toBe(true)
    const cut = after(well, lostPeer, 10_000, good(9_900))
    expect(isVouched(cut)).toBe(true)
    // b1 read its state before the cut, and its report came late.
    const back = after(cut, connected, 12_000, good(11_900))
    expect(isVouched(back)).toBe(false)
    expect(isVouched(after(back, connected, 13_000, good(13_000)))).toBe(false)
    expect(isVouched(after(back, connected, 17_000, good(17_000)))).toBe(true)
  })

  test('counts at once if the peer had reported the loss of the previous connection', () => {
    const well = after(after(new Map(), connected, 0, undefined), connected, 6_000, good(6_000))
    const noticed = after(after(well, lostPeer, 10_000, undefined), lostPeer, 11_000, { ...good(10_500), isConnected: false })
    const back = after(noticed, connected, 12_000, { ...good(12_000), isUpToDate: false })
    expect(isVouched(back)).toBe(false)
    expect(isVouched(after(back, connected, 12_100, good(12_100)))).toBe(true)
    expect(isVouched(after(back, connected, 12_100, { ...good(12_100), isUpToDate: false }))).toBe(false)
  })

  test('is kept until the peer itself reports that its replica is gone', () => {
    const removed = { ...connected, connections: [] }
    const well = after(new Map(), connected, 0, undefined)
    expect(after(well, removed, 1, undefined).has('b1')).toBe(true)
    expect(remember(well, readingOf(removed, 1, { hasGivenUp: () => true })).has('b1')).toBe(false)
  })
})

describe('the age of a loss without freeze mode', () => {
  const lostAt = (lostAtMs: number, change: Partial<SurvivorView> = {}) =>
    stepOf(lostPeer, { memory: remembered(b1, { lostAtMs }), lastAcks: new Map([['b1', { atMs: 600_000, isWhole: true }]]), ...change })

  test('a peer that was acked more than ten seconds after its connection was lost may have written alone', () => {
    expect(lostAt(590_000).kind).toBe('done')
    expect(lostAt(589_999)).toMatchObject({ kind: 'blocked', reason: expect.stringMatching(/^b1 ran on for 10 s/) })
    expect(lostAt(-Infinity)).toMatchObject({ kind: 'blocked', reason: expect.stringMatching(/for an unknown time/) })
  })

  test('a peer in freeze mode did not write alone', () => {
    expect(lostAt(0, { statedFreezeMode: b1 }).kind).toBe('done')
  })

  test('a peer did not write alone if it consented to its fence before the loss, and reported its replica as behind', () => {
    const reportedBehindAtMs = new Map([['b1', 590_000]])
    const since = (atMs: number) => ({ consentedSinceMs: () => atMs })
    expect(lostAt(560_000, { reportedBehindAtMs, ...since(560_000) }).kind).toBe('done')
    expect(lostAt(560_000, { reportedBehindAtMs, ...since(560_001) }).kind).toBe('blocked')
    expect(lostAt(560_000, since(560_000)).kind).toBe('blocked')
    const memory = remembered(['b1'], { lostAtMs: 560_000, absentClients: ['b2'] })
    expect(lostAt(560_000, { memory, reportedBehindAtMs, ...since(0) }).kind).toBe('blocked')
    // Its consent says nothing about a third replica that is away.
    const third = lostPeer.connections.map((one) => ({ ...one, peer: 'b2', peerNodeId: 2 }))
    const resource = { ...lostPeer, connections: [...lostPeer.connections, ...third] }
    expect(
      lostAt(560_000, { resource, fenced: new Set(['b1', 'b2']), settled: new Set(['b2']), reportedBehindAtMs, ...since(0) }).kind,
    ).toBe('blocked')
  })

  test('a peer did not write alone if both ends knew it to be Outdated until its last ten seconds', () => {
    const connections = lostPeer.connections.map((one) => ({
      ...one,
      volumes: one.volumes.map((volume) => ({ ...volume, peerDiskState: 'Outdated' as const })),
    }))
    const resource = { ...lostPeer, connections }
    const reportedBehindAtMs = new Map([['b1', 590_000]])
    expect(lostAt(560_000, { resource, reportedBehindAtMs }).kind).toBe('done')
    expect(lostAt(560_000, { resource }).kind).toBe('blocked')
    expect(lostAt(560_000, { reportedBehindAtMs }).kind).toBe('blocked')
    expect(lostAt(560_000, { resource, reportedBehindAtMs: new Map([['b1', 589_999]]) }).kind).toBe('blocked')
    // After a longer time, an operator may have forced it to be Primary, and it may have rebooted since.
    expect(lostAt(559_999, { resource, reportedBehindAtMs }).kind).toBe('blocked')
    // It may have been resynced from a third replica that is away.
    const third = connections.map((one) => ({ ...one, peer: 'a2', peerNodeId: 2 }))
    expect(lostAt(560_000, { resource: { ...resource, connections: [...connections, ...third] }, reportedBehindAtMs }).kind).toBe('blocked')
  })

  test.each([
    ['Outdated', 'done'],
    ['DUnknown', 'blocked'],
    ['deleted', 'blocked'],
  ] as const)('an Outdated peer could have caught up from a second fenced replica, unless that is behind too (%s)', (state, kind) => {
    const connections = (state === 'deleted' ? (['Outdated'] as const) : (['Outdated', state] as const)).flatMap((peerDiskState, index) =>
      lostPeer.connections.map((one) => ({
        ...one,
        peer: `b${index + 1}`,
        peerNodeId: index + 1,
        volumes: one.volumes.map((volume) => ({ ...volume, peerDiskState })),
      })),
    )
    const view = {
      ...quietView({ ...lostPeer, connections }, undefined),
      fenced: new Set(['b1', 'b2']),
      memory: remembered(['b1', 'b2'], { lostAtMs: 0 }),
      lastAcks: new Map([
        ['b1', { atMs: 25_000, isWhole: true }],
        ['b2', { atMs: 0, isWhole: true }],
      ]),
      reportedBehindAtMs: new Map([['b1', 25_000]]),
    }
    expect(doubtAboutData(view)?.kind ?? 'done').toBe(kind)
  })

  test('the verdict waits until a voter has reported its last ack to the peer', () => {
    expect(lostAt(590_000, { lastAcks: new Map() })).toMatchObject({ kind: 'wait' })
  })

  test('the writer itself has the newest data', () => {
    expect(
      planSurvivor({
        ...quietView({ ...lostPeer, role: 'Primary' }, undefined),
        ...fenced,
        memory: remembered(b1, { lostAtMs: -Infinity }),
      }).kind,
    ).toBe('done')
  })
})

describe('a lost peer that maps to no node, and that an operator has given up', () => {
  const renamed = { ...lostPeer, connections: lostPeer.connections.map((one) => ({ ...one, peer: 'storage-b1' })) }
  const view: SurvivorView = { ...quietView(renamed, unlocked(renamed)), ...fenced, memory: remembered(['storage-b1']) }
  const locked = view.shown && {
    ...view.shown,
    connections: view.shown.connections.map((one) => ({ ...one, fencing: 'resource-and-stonith' })),
  }

  test('no longer blocks the unlock of its volume or the thaw of its writer', () => {
    expect(planSurvivor({ ...view, shown: locked }).kind).toBe('blocked')
    expect(planSurvivor({ ...view, shown: locked, approvedBy: 'ada' })).toMatchObject({ kind: 'run', command: { kind: 'unlock' } })
    const frozen = { ...renamed, role: 'Primary' as const, suspended: { ...renamed.suspended, fencing: true } }
    expect(planSurvivor({ ...view, resource: frozen, approvedBy: 'ada' })).toMatchObject({ kind: 'run', command: { kind: 'resume-io' } })
  })
})

describe('a survivor that restarted while the lost room is absent', () => {
  const consistent = { ...lostPeer, volumes: lostPeer.volumes.map((one) => ({ ...one, diskState: 'Consistent' as const })) }
  const memory = remembered(b1, { lostAtMs: -Infinity })

  test('continues from its saved result for the same fence', () => {
    expect(stepOf(consistent, { memory, settled: b1 }).kind).toBe('done')
    expect(stepOf(lostPeer, { memory, settled: b1 }).kind).toBe('done')
    expect(stepOf(consistent, { memory })).toMatchObject({
      kind: 'wait',
      reason: expect.stringMatching(/roomfence use-replica --resource pvc-1/),
    })
  })

  test('waits while another survivor that may have written is absent', () => {
    const other: Connection = { ...(lostPeer.connections[0] as Connection), peer: 'a2', peerNodeId: 2 }
    const two = { ...consistent, connections: [...consistent.connections, other] }
    expect(stepOf(two, { memory, settled: b1 }).kind).toBe('wait')
    const met = { ...two, connections: [...consistent.connections, { ...other, connectionState: 'Connected' as const }] }
    expect(stepOf(met, { memory, settled: b1 }).kind).toBe('done')
  })

  test('also waits for an absent survivor whose connection LINSTOR has deleted', () => {
    const evicted = new Map([...memory, ...remembered(['a2'])])
    expect(stepOf(consistent, { memory: evicted, settled: b1 }).kind).toBe('wait')
  })

  test('keeps its result for a lost peer that reconnected too briefly to report', () => {
    const both = new Set(['b1', 'b2'])
    const brief = new Map([...remembered(['b1'], { confirmation: 'unconfirmed' }), ...remembered(['b2'])])
    const view = { fenced: both, provedStopped: both, members: new Set([...members, 'b2']), memory: brief }
    const lastAcks = new Map([...both].map((peer) => [peer, { atMs: 0, isWhole: true }]))
    expect(stepOf(lostPeer, { ...view, lastAcks, settled: b1 }).kind).toBe('done')
    expect(stepOf(lostPeer, { ...view, lastAcks })).toMatchObject({
      kind: 'blocked',
      reason: expect.stringContaining('b1 has not confirmed'),
    })
  })

  test('assumes that a lost diskless peer wrote only to replicas', () => {
    const [connection] = lostPeer.connections
    if (!connection) throw new Error('no connection')
    const volumes = connection.volumes.map((one) => ({
      ...one,
      peerDiskState: 'UpToDate' as const,
      replicationState: 'Established' as const,
    }))
    const other: Connection = { ...connection, peer: 'a2', peerNodeId: 2, connectionState: 'Connected', volumes }
    const user = remembered(b1, { confirmation: 'unconfirmed', isClient: true })
    const view = { memory: new Map([...user, ...remembered(['a2'])]) }
    const beside = (a2: Connection) => stepOf({ ...lostPeer, connections: [a2] }, view)
    expect(beside(other).kind).toBe('done')
    expect(beside({ ...other, connectionState: 'Connecting' }).kind).toBe('blocked')
    // LINSTOR gives a disk to who writes without one for long.
    const away = (isPeerClient: boolean) => ({ ...connection, volumes: connection.volumes.map((one) => ({ ...one, isPeerClient })) })
    expect(stepOf({ ...lostPeer, connections: [other, away(true)] }, view).kind).not.toBe('blocked')
    expect(stepOf({ ...lostPeer, connections: [other, away(false)] }, view).kind).toBe('blocked')
    expect(stepOf({ ...lostPeer, connections: [other, { ...other, peer: 'a3' }] }, view).kind).toBe('blocked')
  })

  test('continues on an operator’s request, but never on a disk that is known to be stale', () => {
    expect(stepOf(consistent, { memory, approvedBy: 'ada' }).kind).toBe('done')
    const old = { ...lostPeer, volumes: lostPeer.volumes.map((one) => ({ ...one, diskState: 'Outdated' as const })) }
    expect(stepOf(old, { memory, approvedBy: 'ada' }).kind).toBe('blocked')
  })
})

describe('a diskless writer', () => {
  const diskless = made('diskless-primary')
  const [shown] = parseShow(printed('diskless-primary.show'))
  const view: SurvivorView = { ...quietView(diskless, shown), ...fenced, provedStopped: new Set(), statedFreezeMode: b1 }

  test('is thawed once a connected survivor has the newest data', () => {
    expect(planSurvivor({ ...view, goodReplicas: new Set(['a1']) })).toMatchObject({
      kind: 'run',
      command: { kind: 'resume-io', minor: 1000 },
    })
    expect(planSurvivor(view)).toMatchObject({ kind: 'wait', reason: expect.stringMatching(/^diskless here/) })
  })

  test('is not thawed without the proof that allows a start elsewhere', () => {
    expect(planSurvivor({ ...view, goodReplicas: new Set(['a1']), statedFreezeMode: new Set() }).kind).toBe('wait')
  })
})

test('a replica beside a failed disk that may have newer data is current only while it is written', () => {
  const kindOf = (role: 'Primary' | 'Secondary') => {
    const view = quietView(volumeWith({ b1: { peerDiskState: 'Diskless' } }, { role }), undefined)
    return judgeReplica({ ...view, detached: new Set(['b1']), memory: remembered(['b1'], { confirmation: 'none' }) })
  }
  expect(kindOf('Secondary')).toMatchObject({ kind: 'unknown', doubt: { reason: expect.stringContaining('has failed') } })
  expect(kindOf('Primary').kind).toBe('current')
})

describe('a lost resync target that could reach a third replica', () => {
  const resource = volumeWith({ b1: { ...AWAY, peerDiskState: 'Inconsistent' }, b2: AWAY })
  const lost: ReadonlySet<string> = new Set(['b1', 'b2'])
  const memoryWith = (...writers: readonly string[]): ReplicaMemory =>
    new Map(
      [...remembered(new Set(['b1']), { confirmation: 'unconfirmed', lostAtMs: 0 }), ...remembered(new Set(['b2']), { lostAtMs: 0 })].map(
        ([peer, known]) => [peer, writers.includes(peer) ? { ...known, primaryInEpoch: 0 } : known],
      ),
    )
  const kindOf = (memory: ReplicaMemory, lastAckAtMs = 0) =>
    judgeReplica({
      ...quietView(resource, undefined),
      members: lost,
      fenced: lost,
      statedFreezeMode: new Set(['b2']),
      lastAcks: new Map([['b1', { atMs: lastAckAtMs, isWhole: true }]]),
      memory,
    }).kind

  test('needs no confirmation only if another node was the only writer', () => {
    const memories = [memoryWith('b2'), memoryWith(), memoryWith('b1'), memoryWith('b1', 'b2')]
    expect(memories.map((memory) => kindOf(memory))).toEqual(['current', 'unknown', 'unknown', 'unknown'])
  })

  test('needs a confirmation if no agent saw the loss of that writer', () => {
    const unseen = remembered(['b2'], { lostAtMs: -Infinity, primaryInEpoch: 0 })
    expect(kindOf(new Map([...memoryWith(), ...unseen]))).toBe('unknown')
  })

  test('counts as safe to lose only while it is connected', () => {
    const away = memoryWith('b2')
    const connected = new Map([...away].map(([peer, known]) => [peer, { ...known, lostAtMs: undefined }]))
    expect([connected, away].map((memory) => survivesLossOf(resource, memory, 'b1'))).toEqual([true, false])
  })

  test('is still a doubt if it kept its permit for long after the loss', () => {
    expect(kindOf(memoryWith('b2'), 11_000)).toBe('unknown')
  })
})
