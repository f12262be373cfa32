/** Which fenced peers count as frozen, for a2, which holds a replica of pvc-1 beside b1 and b2; it may have missed epochs. */
import { describe, expect, test } from 'vitest'
import { fencing, first, unfencing } from '../../../../test/support/protocol-states.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { remembered } from '../../../../test/support/survivor-views.ts'
import { FORCED_STEP, forcedEpoch } from '../../../consensus/protocol/forced.ts'
import { bootId, epoch, nodeId } from '../../../consensus/protocol/ids.ts'
import { type Membership, nextEpoch } from '../../../consensus/protocol/membership.ts'
import type { CompleteReport, StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { PeerMemory } from './memory.ts'
import { afterRecovery, isCurrent, keepStatements, statedPeers } from './freeze-statements.ts'
import { type Basis, NEW_VOLUME, type SavedVolume } from './saved-volume.ts'
import { type KeptReplicas, parseKeptReplicas, replicasAsJson } from './state-file.ts'

type Statements = SavedVolume['stated']

const noStatements: Statements = new Map()
const self = nodeId('a2')
const end = (peer: string, hasFreezeMode = true): StorageEntry => storageEntry(peer, { isPrimary: true, hasFreezeMode })

interface Stated {
  readonly entries?: readonly StorageEntry[]
  /** In which it was said; else under the membership before. */
  readonly inEpoch?: number
  readonly memory?: Partial<PeerMemory>
  /** Of the connection to b1. */
  readonly steadySinceMs?: number
}

/** Each peer said right before it was lost that it has freeze mode towards both nodes of room A, unless another end is given. */
function learned(kept: Statements, now: Membership, before: Membership | undefined, stated: Stated = {}): Statements {
  const { entries = [end('a1'), end('a2')], inEpoch = before?.epoch ?? 0, memory, steadySinceMs = Infinity } = stated
  const report = { entries, epoch: epoch(inEpoch), receivedAtMs: 100_000 }
  return keepStatements({ ...NEW_VOLUME, stated: kept, memory: remembered(['b1', 'b2'], { lostAtMs: 100_000, ...memory }) }, now, before, {
    resource: 'pvc-1',
    self,
    steadySinceMs: (peer) => (peer === 'b1' ? steadySinceMs : undefined),
    lastReport: ({ incarnation }): CompleteReport => ({ incarnation, ...report }),
  })
}
const counted = (statements: Statements, membership: Membership) =>
  [...statedPeers({ ...NEW_VOLUME, stated: statements }, membership)].toSorted()
const noOp = (now: Membership): Membership => nextEpoch(now, { cause: { kind: 'no-op' } })
const fence = fencing(first, 'b1', 'b2')

describe('a statement of freeze mode', () => {
  test('counts for the fence that follows its epoch', () => {
    expect(counted(learned(noStatements, fence, first), fence)).toEqual(['b1', 'b2'])
    expect(counted(learned(noStatements, fence, first), noOp(fence))).toEqual(['b1', 'b2'])
  })

  test('comes only from the peer’s report of its connection to this node', () => {
    expect(counted(learned(noStatements, fence, first, { entries: [end('a1'), end('a2', false)] }), fence)).toEqual([])
    expect(counted(learned(noStatements, fence, undefined), fence)).toEqual([])
    const silent = { self, lastReport: () => undefined, steadySinceMs: () => undefined, resource: 'pvc-1' }
    expect(counted(keepStatements(NEW_VOLUME, fence, first, silent), fence)).toEqual([])
  })

  test('survives epochs that fence neither node, even if this node missed them', () => {
    const later = fencing(noOp(first), 'b1')
    expect(counted(learned(noStatements, later, first), later)).toEqual(['b1'])
    expect(counted(learned(noStatements, later, noOp(first), { inEpoch: first.epoch }), later)).toEqual(['b1'])
  })

  test('does not survive a fence of this node', () => {
    const own = fencing(first, 'a2')
    const back = unfencing(own, 'a2')
    const later = fencing(back, 'b1')
    const statedIn = (inEpoch: number) => counted(learned(noStatements, later, back, { inEpoch }), later)
    expect([statedIn(first.epoch), statedIn(own.epoch), statedIn(back.epoch)]).toEqual([[], [], ['b1']])
  })

  test('does not count if it was made while this node was fenced', () => {
    const out = fencing(first, 'a2')
    const later = noOp(out)
    const lost = fencing(later, 'b1')
    expect(counted(learned(noStatements, lost, later), lost)).toEqual([])
    expect([isCurrent(later, lost), isCurrent(lost, lost), isCurrent(first, undefined)]).toEqual([false, true, true])
  })

  test('must be about the lost connection, and at most ten seconds old at the loss', () => {
    const count = (memory: Partial<PeerMemory>) => counted(learned(noStatements, fence, first, { memory }), fence)
    expect(count({ lostAtMs: 110_000 })).toEqual(['b1', 'b2'])
    expect(count({ lostAtMs: 110_001 })).toEqual([])
    expect(count({ connectedAtMs: 100_001 })).toEqual([])
    expect(count({ lostAtMs: undefined })).toEqual(['b1', 'b2'])
  })

  test('counts if it came before the first reading of a connection, but identifies that connection', () => {
    const memory = { connectedAtMs: 100_001, peerLosses: 3 }
    const count = (losses: number, formerPeerLosses: number) =>
      counted(learned(noStatements, fence, first, { entries: [{ ...end('a2'), losses }], memory: { ...memory, formerPeerLosses } }), fence)
    expect([count(3, 0), count(2, 0), count(3, 3)]).toEqual([['b1', 'b2'], [], []])
  })

  test('may be a minute old if the connection has been steady since', () => {
    const count = (steadySinceMs: number, memory: Partial<PeerMemory> = {}) =>
      counted(learned(noStatements, fence, first, { steadySinceMs, memory: { lostAtMs: 132_000, ...memory } }), fence)
    expect([count(100_000), count(100_001), count(0, { connectedAtMs: 100_001 })]).toEqual([['b1'], [], []])
    expect([count(0, { lostAtMs: 160_000 }), count(0, { lostAtMs: 160_001 })]).toEqual([['b1'], []])
  })

  test('does not count if the peer was fenced twice and this node saw only one fence', () => {
    const again = fencing(unfencing(fence, 'b1'), 'b1')
    expect(counted(learned(learned(noStatements, fence, first), again, fence), again)).toEqual(['b2'])
  })

  test('is discarded at the un-fence, and renewed for the next fence', () => {
    const back = unfencing(fence, 'b1')
    const kept = learned(learned(noStatements, fence, first), back, fence)
    const again = fencing(back, 'b1')
    expect(counted(learned(kept, again, back, { entries: [end('a2', false)] }), again)).toEqual(['b2'])
    expect(counted(learned(kept, again, back), again)).toEqual(['b1', 'b2'])
  })

  test('counts for a forced fence from the epoch before it, despite the gap in numbers', () => {
    const forced = forcedEpoch(first, [nodeId('b1'), nodeId('b2')], 'ada')
    expect(forced.epoch).toBe(first.epoch + FORCED_STEP)
    expect(counted(learned(noStatements, forced, first), forced)).toEqual(['b1', 'b2'])
    expect(counted(learned(noStatements, noOp(forced), first), noOp(forced))).toEqual(['b1', 'b2'])
    // Fenced anew by force: what it stated before its first fence says nothing of what it did since.
    const anew = forcedEpoch(fence, [nodeId('b2')], 'ada')
    expect(counted(learned(learned(noStatements, fence, first), anew, fence), anew)).toEqual([])
  })
})

describe('the saved state', () => {
  const boot = { id: bootId('boot-1'), zeroMs: 5_000 }
  const bases = new Map<string, Basis>([
    ['b1', 1],
    ['a2', 'detached'],
  ])
  const saved: SavedVolume = {
    memory: remembered(['b1'], { connectedAtMs: undefined, lostAtMs: 7_000 }),
    touched: new Set(['b1']),
    unlocked: new Set(['b1']),
    stated: learned(noStatements, fence, first),
    verdict: { kind: 'current', epoch: 1, bases },
    approval: { by: 'ada', fences: new Map([['b1', 1]]) },
    formerQuorum: 'majority',
    isTaken: true,
    frozen: { peers: ['b1'], isPaused: true },
  }
  const kept: KeptReplicas = { volumes: new Map([['pvc-1', saved]]), acked: new Map([['b1', { fence: 1, atMs: 6_000 }]]) }
  const read = (value: unknown, by = boot): KeptReplicas => parseKeptReplicas(JSON.parse(JSON.stringify(value)), by)

  test('survives a round trip', () => {
    expect(read(replicasAsJson(kept, boot))).toEqual(kept)
  })

  test('converts times to another process’s clock, and treats those of an earlier boot as past', () => {
    const lostAtMs = (by: typeof boot) => read(replicasAsJson(kept, boot), by).volumes.get('pvc-1')?.memory?.get('b1')?.lostAtMs
    expect(lostAtMs({ ...boot, zeroMs: 11_000 })).toBe(1_000)
    expect(lostAtMs({ ...boot, id: bootId('boot-2') })).toBe(-Infinity)
  })

  test('keeps the replicas that an earlier version trusted', () => {
    const old = read({ memory: { 'pvc-1': { b1: true, b2: false } }, touched: {}, stated: {} }).volumes.get('pvc-1')?.memory
    expect([old?.get('b1')?.confirmation, old?.get('b2')?.confirmation]).toEqual(['confirmed', 'none'])
  })

  test('loads an earlier version’s statement without an epoch, but does not count it', () => {
    const old = read({ memory: {}, touched: { 'pvc-1': ['b1'] }, stated: { 'pvc-1': ['b1'] } }).volumes.get('pvc-1') ?? NEW_VOLUME
    expect([...old.touched]).toEqual(['b1'])
    expect(counted(old.stated, fence)).toEqual([])
  })

  test('keeps the agent from starting if it is invalid', () => {
    expect(() => read({ memory: {}, touched: {}, stated: { 'pvc-1': { b1: 'yes' } } })).toThrow(/b1 is not a whole number/)
  })
})

test('after a blackout, a saved statement counts only if the witness voted on the fence', () => {
  const countedAfter = (before: Membership) => {
    const now = fencing(before, 'b1', 'b2')
    const memory = remembered(['b1'], { lostAtMs: -Infinity, connectedAtMs: undefined, hasPeerFreezeMode: true })
    const facts = { resource: 'pvc-1', self, steadySinceMs: () => undefined, lastReport: () => undefined }
    return counted(keepStatements({ ...NEW_VOLUME, memory }, now, before, facts), now)
  }
  expect([countedAfter(first), countedAfter({ ...first, witness: null })]).toEqual([['b1'], []])
})

test('a replica that followed a peer is trusted again only after a recovery has fenced that peer', () => {
  const nodes = ['a1', 'a2', 'b1', 'b2'].map(nodeId)
  const recovered = { ...fence, fenceVotes: fence.fenceVotes.map((one) => ({ ...one, confirmed: { nodes, by: 'ada' } })) }
  const memory = remembered(['b1'], { confirmation: 'followed' })
  expect([fence, recovered].map((now) => afterRecovery(now, memory).get('b1')?.confirmation)).toEqual(['followed', 'confirmed'])
  // An unchanged memory stays the same object, so that no plan pays for a copy.
  expect(afterRecovery(fence, memory)).toBe(memory)
})
