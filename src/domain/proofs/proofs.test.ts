import { describe, expect, test } from 'vitest'
import { agent, fenceOf, fencing, first, heartbeat, lifeOf } from '../../../test/support/protocol-states.ts'
import { storageEntry } from '../../../test/support/storage-entry.ts'
import { clusterId, nodeId, room } from '../../consensus/protocol/ids.ts'
import { genesis, type Membership, nodeVoter } from '../../consensus/protocol/membership.ts'
import { addDoors } from '../../consensus/protocol/proof.ts'
import { NO_REPORTS, pagesOf, type StorageEntry, withPage } from '../../consensus/wire/storage-report.ts'
import type { StorageFacts } from '../drbd/site/storage-proof.ts'
import { createProofs, gateOf, type ProofSources } from './proofs.ts'

const [a1, a2, b1, b2] = [nodeId('a1'), nodeId('a2'), nodeId('b1'), nodeId('b2')]
const roomLost = fencing(first, 'b1', 'b2')
const NOW_MS = 100_000
const LATER_MS = 200_000

/** The agent of a1. With `hasDoors`, the voters have just closed their doors, so the timed proofs hold at `LATER_MS`. */
function survivor(membership: Membership = roomLost, hasDoors = false) {
  const made = agent('a1', { durable: { membership } })
  for (const node of hasDoors ? made.state.epoch.fences.keys() : []) {
    const door = { node, ackedAgoMs: 0, installedAgoMs: 0, watchdogMs: 5_000, isOfFormerVotes: false }
    for (const voter of membership.members) addDoors(made.state, nodeVoter(voter.node, voter.incarnation), [door], NOW_MS)
    fenceOf(made.state, node).witnessDoorAtMs = NOW_MS
  }
  return made
}

const proofsOf = ({ state }: ReturnType<typeof agent>, change: Partial<ProofSources> = {}) =>
  createProofs({ state: () => state, nowMs: () => NOW_MS, storageFacts: () => undefined, isBlocked: () => undefined, ...change })

/** @param ofA2 undefined if a2 has not reported */
function factsOf(own: readonly StorageEntry[] | undefined, ofA2?: readonly StorageEntry[]): StorageFacts {
  const sender = { node: a2, incarnation: lifeOf(a2), life: 'x' }
  const reports = (ofA2 ? pagesOf(roomLost.epoch, 1, ofA2) : []).reduce((all, page) => withPage(all, sender, page, 0), NO_REPORTS)
  return { membership: roomLost, self: a1, own, reports, notes: new Map(), isStopped: () => false, nowMs: 0, maxAgeMs: 10_000 }
}

const lostEnd = (change: Partial<StorageEntry> = {}) => storageEntry('b1', { isConnected: false, isPeerUpToDate: false, ...change })
const isCut = { storageFacts: () => factsOf([lostEnd({ isCutByForce: true })], []) }
const blocks = (isProved: boolean): Pick<ProofSources, 'isBlocked'> => ({
  isBlocked: () => (isProved ? { isProved } : { isProved, reason: 'the array has not answered' }),
})

function afterKill(graceMs: number | undefined) {
  const made = survivor()
  made.hear('b1', heartbeat(roomLost, 1, { killedEpoch: 1, graceMs }), NOW_MS)
  return made
}

describe('the proof of a node', () => {
  test('says when it is due only if that is known', () => {
    expect(proofsOf(survivor()).node(b1)).toEqual({ isProved: false, reason: expect.any(String) })
    expect(proofsOf(survivor(roomLost, true)).node(b1)).toMatchObject({ isProved: false, readyInMs: expect.closeTo(20_000, -5) })
  })

  test('names its kind, with the time of a timed proof and the operator of a confirmation', () => {
    const timed = proofsOf(survivor(roomLost, true), { nowMs: () => LATER_MS }).node(b1)
    expect(timed).toEqual({ isProved: true, proof: { kind: 'timed', sinceMs: expect.any(Number) } })
    expect(proofsOf(afterKill(0)).node(b1)).toEqual({ isProved: true, proof: { kind: 'killed' } })
    const confirmed = agent('a1', { durable: { membership: roomLost, confirmedDeaths: [{ node: b1, epoch: roomLost.epoch, by: 'ada' }] } })
    expect(proofsOf(confirmed).node(b1)).toEqual({ isProved: true, proof: { kind: 'human', by: 'ada confirmed b1 dead' } })
  })
})

describe('the proof of a workload', () => {
  test('on DRBD is that of its node, or else the storage proof', () => {
    expect(proofsOf(afterKill(0), isCut).workload(b1, ['pvc-1'])).toEqual({ isProved: true, proof: { kind: 'killed' } })
    expect(proofsOf(survivor(), isCut).workload(b1, ['pvc-1'])).toEqual({ isProved: true, proof: { kind: 'storage' } })
    expect(proofsOf(survivor()).workload(b1, ['pvc-1'])).toMatchObject({ reason: expect.stringContaining('; no storage proof: ') })
  })

  test('on other storage needs the proof for the kernel, which the kill of an earlier version is not', () => {
    expect(proofsOf(afterKill(0)).workload(b1, [], ['nfs'])).toEqual({ isProved: true, proof: { kind: 'killed' } })
    expect(proofsOf(afterKill(undefined)).workload(b1, [], ['nfs'])).toMatchObject({
      isProved: false,
      reason: expect.stringContaining('; no network proof: nfs cannot block a node'),
    })
  })

  test('on other storage holds without a proof of the node if that storage blocks the node', () => {
    expect(proofsOf(survivor(), blocks(true)).workload(b1, [], ['rbd'])).toEqual({ isProved: true, proof: { kind: 'network' } })
    expect(proofsOf(survivor(), blocks(false)).workload(b1, [], ['rbd'])).toMatchObject({ isProved: false })
  })

  test('on both needs a proof for each', () => {
    const isProved = (sources: Partial<ProofSources>) => proofsOf(survivor(), sources).workload(b1, ['pvc-1'], ['rbd']).isProved
    expect([isProved(blocks(true)), isProved(isCut), isProved({ ...isCut, ...blocks(true) })]).toEqual([false, false, true])
  })
})

describe('the brake', () => {
  const nodes = ['a1', 'a2', 'a3', 'b1', 'b2', 'b3'].map(nodeId)
  const members = nodes.map((node) => ({ node, room: room(node.slice(0, 1)), incarnation: lifeOf(node), addresses: [] }))
  const twoOfThree = fencing(fencing({ ...genesis(clusterId('test'), members, room('a'), 'w0'), format: 3 }, 'b1'), 'b2')
  const held = { isProved: false, reason: expect.stringContaining('maxFencedShareOfRoom') }

  test('holds the workloads of a node beyond its room’s share, despite a timed proof or a storage proof', () => {
    const proofs = proofsOf(survivor(twoOfThree, true), { nowMs: () => LATER_MS })
    expect(proofs.node(b1).isProved).toBe(true)
    expect(proofs.node(b2)).toEqual(held)
    expect(proofsOf(survivor(twoOfThree), isCut).workload(b2, ['pvc-1'])).toEqual(held)
  })

  test('releases them once the node states its kill', () => {
    const made = survivor(twoOfThree)
    made.hear('b2', heartbeat(twoOfThree, 1, { killedEpoch: 2 }), NOW_MS)
    expect(proofsOf(made).node(b2).isProved).toBe(true)
  })
})

describe('the data gate', () => {
  const gate = (facts: StorageFacts | undefined, driver = 'drbd') => gateOf(facts, [{ driver, handle: 'pvc-1' }], ['drbd'])
  const closed = (more: object) => ({ isOpen: false, reason: expect.any(String), ...more })

  test('is open for other drivers, and for a replica that has taken over', () => {
    expect(gate(factsOf([], []), 'nfs')).toEqual({ isOpen: true })
    expect(gate(undefined)).toEqual({ isOpen: true })
    expect(gate(factsOf([lostEnd({ isUnlocked: true })], []))).toEqual({ isOpen: true })
  })

  test('is pending only while a survivor has an UpToDate replica', () => {
    expect(gate(factsOf([lostEnd()], []))).toEqual(closed({ isPending: true }))
    expect(gate(factsOf([], [lostEnd({ isOwnUpToDate: false })]))).toEqual(closed({ isPending: false }))
  })

  test('calls a volume unreported only when every survivor has reported', () => {
    expect(gate(factsOf([], []))).toEqual(closed({ isPending: false, isUnreported: true }))
    expect(gate(factsOf([]))).toEqual(closed({ isPending: false }))
    expect(gate(factsOf(undefined, []))).toEqual(closed({ isPending: false }))
  })
})
