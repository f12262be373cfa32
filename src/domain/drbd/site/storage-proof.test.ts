/** The `storage` proof and the data gate, on two rooms of two nodes of which room B is fenced in epoch 1. */
import { describe, expect, test } from 'vitest'
import { fencing, first, lifeOf } from '../../../../test/support/protocol-states.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { NO_REPORTS, pagesOf, type StorageEntry, type StorageReports, withPage } from '../../../consensus/wire/storage-report.ts'
import { dataGate, frozenVolumes, goodReplicas, type StorageFacts, storageProof, unprotectedReplica } from './storage-proof.ts'

const membership = fencing(first, 'b1', 'b2')

/** An end that was cut off by force and unlocked. */
const end = (peer: string, change: Partial<StorageEntry> = {}): StorageEntry =>
  storageEntry(peer, { isConnected: false, isPeerUpToDate: false, isUnlocked: true, isCutByForce: true, ...change })
const tieBreaker = { isOwnUpToDate: false, isClient: true, isUnlocked: false }

/** What a1 knows: its own ends, and what the others said (undefined: nothing in this epoch). */
function facts(
  own: readonly StorageEntry[] | undefined,
  others: Readonly<Record<string, readonly StorageEntry[] | undefined>> = {},
  notes: StorageFacts['notes'] = new Map(),
): StorageFacts {
  let reports: StorageReports = NO_REPORTS
  for (const [name, entries] of Object.entries({ a2: [], ...others })) {
    const node = nodeId(name)
    for (const page of entries === undefined ? [] : pagesOf(membership.epoch, 1, entries))
      reports = withPage(reports, { node, incarnation: lifeOf(node), life: 'x' }, page, 1_000)
  }
  return { membership, self: nodeId('a1'), own, reports, notes, isStopped: () => false, nowMs: 2_000, maxAgeMs: 10_000 }
}
const refusal = (answer: ReturnType<typeof dataGate>): string => (answer.isProved ? 'held' : answer.reason)

describe('the data gate', () => {
  const gate = (own: readonly StorageEntry[] | undefined, others?: Parameters<typeof facts>[1]) =>
    refusal(dataGate(facts(own, others), ['pvc-1']))

  test('opens if a survivor has the newest data and may write', () => {
    expect(gate([end('b1')])).toBe('held')
    expect(gate([], { a2: [end('b1')] })).toBe('held')
  })

  test('stays closed for a doubtful replica, even if it is connected to other survivors', () => {
    const doubted = end('b1', { isUnlocked: false })
    const reason = 'pvc-1 is not yet writable on a survivor'
    expect(gate([doubted])).toBe(reason)
    expect(gate([doubted, end('a2', { isConnected: true, isUnlocked: false })])).toBe(reason)
    expect(
      gate([end('a2', { isConnected: true, isUnlocked: false }), doubted], { a2: [end('a1', tieBreaker), end('b1', tieBreaker)] }),
    ).toBe(reason)
    expect(gate([end('b1'), end('b2', { isUnlocked: false })])).toBe(reason)
  })

  test('opens for one current replica beside a doubtful one', () => {
    expect(gate([end('b1', { isUnlocked: false })], { a2: [end('a1'), end('b1')] })).toBe('held')
  })

  test('stays closed for a replica that was created from a doubtful one', () => {
    const doubted = [end('b1', { isUnlocked: false }), end('a2', { isConnected: true, isUnlocked: false })]
    const young = [end('a1', { isConnected: true, isUnlocked: false })]
    expect(gate(doubted, { a2: young })).toBe('pvc-1 is not yet writable on a survivor')
    expect(gate([end('b1'), end('a2', { isConnected: true, isUnlocked: false })], { a2: young })).toBe('held')
  })

  test('stays closed for a lost peer that maps to no node, until the replica is writable', () => {
    expect(gate([end('b1.example.org', { isUnlocked: false })])).toBe('pvc-1 is not yet writable on a survivor')
  })

  test('opens through the replicas that a diskless survivor can use', () => {
    const facing = facts([end('b1', { isUnlocked: false })], { a2: [end('b1')] })
    expect([...goodReplicas(facing, 'pvc-1')]).toEqual(['a2'])
    expect([...goodReplicas(facing, 'pvc-2')]).toEqual([])
  })

  test('stays closed without an UpToDate replica, or if a node’s state is unknown', () => {
    expect(gate([end('b1', { isOwnUpToDate: false })], { a2: [end('a1', tieBreaker)] })).toBe(
      'no survivor has an UpToDate replica of pvc-1',
    )
    expect(gate([])).toBe('no survivor reports a replica of pvc-1')
    expect(gate(undefined)).toBe('no survivor reports a replica of pvc-1')
    expect(gate([], { a2: undefined, b1: [end('a1')] })).toBe('no survivor reports a replica of pvc-1')
  })
})

describe('the storage proof', () => {
  const proof = (own: readonly StorageEntry[] | undefined, others?: Parameters<typeof facts>[1], resources = ['pvc-1']) =>
    refusal(storageProof(facts(own, others), resources))

  test('holds when every survivor has force-disconnected every fenced peer', () => {
    expect(proof([end('b1'), end('b2')])).toBe('held')
    expect(proof([end('b1')], { a2: [end('b1', tieBreaker)] })).toBe('held')
  })

  test('waits for the last open connection, even a diskless one', () => {
    expect(proof([end('b1'), end('b2', { isCutByForce: false })])).toMatch(/^a1 has not confirmed that pvc-1 is frozen on b2/)
    expect(proof([end('b1')], { a2: [end('b1', { ...tieBreaker, isCutByForce: false })] })).toMatch(
      /^a2 has not confirmed that pvc-1 is frozen on b1/,
    )
  })

  test('needs no statement towards a resync target that has cut the peer, if a complete replica has one', () => {
    const target = { isOwnUpToDate: false, isCutByForce: false, repair: { isIncomplete: true, hasCut: true } } as const
    const proofs = [
      proof([end('b1')], { a2: [end('b1', target)] }),
      proof([end('b1')], { a2: [end('b1', { ...target, repair: { isIncomplete: true } })] }),
      proof([end('b1')], { a2: [end('b1', target), end('b2', target)] }),
      proof([end('b1', tieBreaker)], { a2: [end('b1', target)] }),
    ]
    expect(proofs.map((answer) => answer === 'held')).toEqual([true, false, false, false])
  })

  test('gives the reason of the survivor that has not confirmed it', () => {
    const notes = [{ resource: 'pvc-1', text: 'b1 was not known to be in freeze mode' }]
    const a1 = nodeId('a1')
    const known = facts(
      [end('b1', { isCutByForce: false })],
      {},
      new Map([[a1, { incarnation: lifeOf(a1), epoch: membership.epoch, notes }]]),
    )
    expect(refusal(storageProof(known, ['pvc-1']))).toContain('(a1: b1 was not known to be in freeze mode)')
  })

  test('does not require the disconnect of a fenced node that is known to have stopped', () => {
    const known = facts([end('b1'), end('b2', { isCutByForce: false, isConnected: true })])
    expect(storageProof({ ...known, isStopped: (node) => node === 'b2' }, ['pvc-1']).isProved).toBe(true)
    expect(storageProof({ ...known, isStopped: (node) => node === 'b1' }, ['pvc-1']).isProved).toBe(false)
  })

  test('waits only for the reports of survivors that may have the volume', () => {
    expect(proof([end('b1'), storageEntry('a2')], { a2: undefined })).toMatch(/^a2 has not yet reported its replicas/)
    expect(proof(undefined, { a2: [end('b1'), storageEntry('a1')] })).toMatch(/^a1 has not yet reported its replicas/)
    // Only the lost node knew of that peer.
    expect(proof([end('b1')], { a2: undefined, b1: [storageEntry('a2')] })).toMatch(/^a2 has not yet reported its replicas/)
    expect(proof([end('b1')], { a2: undefined })).toBe('held')
  })

  test('does not hold without a volume, or for one that no survivor has', () => {
    expect(proof([end('b1')], {}, [])).toBe('it has no DRBD volume')
    expect(proof([end('a2')])).toMatch(/^no survivor has a replica of pvc-1/)
  })
})

describe('a fence is not finished', () => {
  const lost = [nodeId('b1'), nodeId('b2')]
  const frozen = end('b1', { isPrimary: true, isFrozen: true, isUnlocked: false })
  const noted = (text: string): StorageFacts['notes'] =>
    new Map([[nodeId('a2'), { incarnation: lifeOf(nodeId('a2')), epoch: membership.epoch, notes: [{ resource: 'pvc-1', text }] }]])

  test('while a survivor’s writer is frozen for its nodes, and gives that survivor’s reason', () => {
    const text = 'drbdsetup resume-io failed (20): open(/var/lock/drbd-147-1001): Read-only file system'
    expect(frozenVolumes(facts([], { a2: [frozen] }, noted(text)), lost)).toEqual([
      { resource: 'pvc-1', reason: `volume pvc-1 on a2: its writer has been frozen since b1 was lost (a2: ${text})` },
    ])
    expect(frozenVolumes(facts([frozen]), lost)).toHaveLength(1)
  })

  test('while a survivor does not report its volumes', () => {
    expect(frozenVolumes(facts([], { a2: undefined }), lost)).toEqual([
      { reason: 'a2 has not yet reported whether its volumes are frozen' },
    ])
  })

  test('only for a frozen Primary that lost one of its nodes', () => {
    expect(frozenVolumes(facts([{ ...frozen, peer: 'a2' }]), lost)).toEqual([])
    expect(frozenVolumes(facts([{ ...frozen, isFrozen: false }]), lost)).toEqual([])
    expect(frozenVolumes(facts([{ ...frozen, isPrimary: false }]), lost)).toEqual([])
    expect(frozenVolumes(facts([frozen], { a2: undefined }), [])).toEqual([])
  })
})

describe('reports with a verdict', () => {
  const verdict = (change: object = {}) => ({ verdict: { isCurrent: true, survivesLoss: true, isPeerClient: false, ...change } })

  test('open the data gate only for a current replica whose takeover is complete', () => {
    const good = (entry: StorageEntry) => [...goodReplicas(facts([entry]), 'pvc-1')]
    expect(good(end('b1', verdict()))).toEqual(['a1'])
    expect(good(end('b1', verdict({ isCurrent: false })))).toEqual([])
    expect(good(end('b1', { ...verdict(), isUnlocked: false }))).toEqual([])
  })

  test('predict that an unconfirmed replica would not take over', () => {
    const reason = (...entries: readonly StorageEntry[]) => unprotectedReplica(facts(entries), 'pvc-1')
    expect(reason(storageEntry('b1', verdict()))).toBeUndefined()
    expect(reason(storageEntry('b1', verdict({ survivesLoss: false })))).toBe('b1 has not confirmed the replica of pvc-1 on a1')
    expect(reason(storageEntry('b1', verdict({ isCurrent: false })))).toBe('the replica of pvc-1 on a1 may be stale')
    expect(reason(storageEntry('b1', verdict({ survivesLoss: false, isPeerClient: true })))).toBeUndefined()
  })
})

test('a forecast names a volume that no survivor has', () => {
  expect(unprotectedReplica(facts([]), 'pvc-1')).toBe('no survivor reports a replica of pvc-1')
})

test('a current replica without any connection opens the data gate', () => {
  const alone = end('', { isUnlocked: false, verdict: { isCurrent: true, survivesLoss: true, isPeerClient: false } })
  expect(dataGate(facts([alone]), ['pvc-1']).isProved).toBe(true)
})

test('a reason quotes only the notes of survivors in the present epoch', () => {
  const isQuoted = (name: string, { epoch } = membership): boolean => {
    const notes = new Map([[nodeId(name), { incarnation: lifeOf(nodeId(name)), epoch, notes: [{ resource: 'pvc-1', text: 'a note' }] }]])
    return refusal(dataGate(facts([end('b1', { isUnlocked: false })], {}, notes), ['pvc-1'])).includes('a note')
  }
  expect([isQuoted('a2'), isQuoted('b1'), isQuoted('a2', first)]).toEqual([true, false, false])
})
