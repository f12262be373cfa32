import { expect, test } from 'vitest'
import { counted } from '../../../test/support/known.ts'
import { type Agent, agent, fencing, first, heartbeat, unfencing } from '../../../test/support/protocol-states.ts'
import { nodeId } from '../../consensus/protocol/ids.ts'
import { type Membership, nextEpoch } from '../../consensus/protocol/membership.ts'
import type { Statement } from '../../consensus/protocol/messages.ts'
import { roomLosses } from '../conditions/agent-facts.ts'
import { lossLines } from '../conditions/overview-text.ts'
import type { LossFacts } from './assess.ts'
import { problem } from './problems.ts'

const AT_MS = 10_000
const nothing = { storage: { volumes: [] }, count: counted() }
const change = (now: Membership, changed: Partial<Parameters<typeof nextEpoch>[1]>): Membership =>
  nextEpoch(now, { cause: { kind: 'no-op' }, ...changed })
const withoutWitnessVote = change(first, { witness: { incarnation: 'w0', isVoting: false } })

interface Scene {
  readonly membership?: Membership
  readonly isDryRun?: boolean
  readonly silent?: readonly string[]
  readonly stating?: Partial<Statement>
  readonly isWitnessLost?: boolean
  readonly hasPermit?: boolean
  readonly facts?: Partial<Parameters<typeof roomLosses>[0]>
  readonly set?: (made: Agent) => void
}

/** a1 in two healthy rooms of two, with a watchdog everywhere and a witness, but for what the scene changes. */
function lossesIn(scene: Scene) {
  const { membership = first, silent = [], stating = {}, facts = {} } = scene
  const made = agent('a1', { durable: { membership }, isDryRun: scene.isDryRun ?? false })
  for (const node of ['a2', 'b1', 'b2']) if (!silent.includes(node)) made.hear(node, heartbeat(membership, 1, stating), AT_MS)
  const { state } = made
  state.process.watchdogMs = 5_000
  state.process.witness.answeredAtMs = scene.isWitnessLost === true ? -Infinity : AT_MS
  state.epoch.carriedUntilMs = scene.hasPermit === false ? -Infinity : AT_MS + 5_000
  scene.set?.(made)
  return roomLosses({ ...nothing, ...facts, state, nowMs: AT_MS })
}

const verdicts = (scene: Scene): readonly string[] => lossesIn(scene).map(({ verdict }) => verdict)

function answers(scene: Scene = {}): Readonly<Record<string, readonly string[]>> {
  const losses = lossesIn(scene)
  for (const { isSurvivable, obstacles, unknowns } of losses) {
    expect(isSurvivable).toBe(obstacles.length + unknowns.length === 0)
    for (const { next } of obstacles) expect(next).not.toBe('')
  }
  return Object.fromEntries(losses.map(({ room, obstacles }) => [room, obstacles.map(({ reason }) => reason)]))
}

test('either room of a healthy cluster with a witness may be lost', () => {
  expect(answers()).toEqual({ a: [], b: [] })
})

test('before genesis there is no room', () => {
  const { state } = agent('a1', { isDiskEmpty: true })
  expect(roomLosses({ ...nothing, state, nowMs: AT_MS })).toEqual([])
  expect(lossLines([])[0]).toContain('roomfence init')
})

test('an agent without a permit cannot tell', () => {
  expect(answers({ hasPermit: false })['b']).toEqual(['a1 may not run VMs, so it cannot tell'])
})

test('no room may be lost while fencing is suspended', () => {
  const membership = change(first, { fencingPausedBy: 'ada' })
  expect(answers({ membership })).toEqual({ a: ['fencing is suspended by ada'], b: ['fencing is suspended by ada'] })
})

test('the preferred room may not be lost while the witness has no vote, and the other one may', () => {
  expect(answers({ membership: withoutWitnessVote, isWitnessLost: true })).toEqual({ a: ['the witness does not answer a1'], b: [] })
  expect(answers({ membership: withoutWitnessVote })).toEqual({ a: ['the witness answers, and has no vote yet'], b: [] })
})

test('no room may be lost while the witness has a vote and does not answer', () => {
  expect(answers({ isWitnessLost: true })).toEqual({ a: ['the witness does not answer a1'], b: ['the witness does not answer a1'] })
})

test('a witness with a rolled-back register has no vote', () => {
  const set = ({ state }: Agent): void => void (state.process.witness.isStale = true)
  expect(answers({ set })['b']).toEqual(['the witness answers, and has no vote yet'])
})

test('without a witness, the preferred room may not be lost', () => {
  const membership: Membership = { ...first, witness: null }
  expect(answers({ membership })).toEqual({ a: ['there is no witness, and the others have too few votes without one'], b: [] })
})

test('nodes in dry run vote for no fence', () => {
  expect(answers({ stating: { isDryRun: true } }).a).toEqual(['b1,b2 would not vote: dry run'])
  const configured = { hasWitness: true, watchdogMs: () => 5_000 }
  expect(answers({ isDryRun: true, stating: { isDryRun: true }, facts: { configured } })).toEqual({
    a: ['roomfence is in dry run, and fences nothing'],
    b: ['roomfence is in dry run, and fences nothing'],
  })
})

test('silent and stopping nodes do not count as survivors', () => {
  expect(answers({ silent: ['b1', 'b2'] })['a']).toEqual(['b1,b2 would not vote: not heard'])
  expect(answers({ stating: { isLeaving: true } })['a']).toEqual(['b1,b2 would not vote: its agent stops'])
})

test('the last room may not be lost while the other is fenced', () => {
  const membership = fencing(first, 'b1', 'b2')
  expect(answers({ membership })).toEqual({ a: ['a is the last room that runs; fenced: b1, b2'], b: [] })
})

test('the last room may not be lost while the other is in maintenance', () => {
  const fenced = fencing(first, 'b1', 'b2')
  const membership = { ...fenced, members: fenced.members.map((member) => ({ ...member, isInMaintenance: member.room === 'b' })) }
  expect(answers({ membership })['a']).toEqual(['a is the last room that runs; in maintenance: b1, b2'])
})

test('a returned room without a vote cannot continue alone', () => {
  const membership = unfencing(fencing(first, 'b1', 'b2'), 'b1', 'b2')
  expect(answers({ membership })).toEqual({ a: ['room b has no vote'], b: [] })
  const alone = answers({ membership, silent: ['a2'], isWitnessLost: true })
  expect(alone['b']).toEqual(['a2 would not vote: not heard', 'the witness does not answer a1'])
})

test('a survivor must reach an API server', () => {
  expect(answers({ stating: { isApiReachable: false } })).toEqual({
    a: ['none of b1,b2 reaches an API server, so nothing would start there'],
    b: [],
  })
})

test('a node without a watchdog proves nothing, unless all volumes have freeze mode', () => {
  const stating = { watchdogMs: undefined }
  const reason = 'b1,b2: no working watchdog and no freeze mode, so its VMs would wait for an operator'
  expect(answers({ stating })['b']).toEqual([reason])
  const volume = { resource: 'r', role: 'Primary', isFrozen: false, reasons: [], warnings: [], unconfirmedBy: [], waitsFor: '' }
  const storage = (...modes: readonly boolean[]) => ({ volumes: modes.map((hasFreezeMode) => ({ ...volume, hasFreezeMode })) })
  expect(answers({ stating, facts: { storage: storage(true, false) } })['b']).toEqual([reason])
  expect(answers({ stating, facts: { storage: storage(true, true) } })['b']).toEqual([])
})

test('a replica that its writer has not confirmed cannot take over', () => {
  const volume = { resource: 'vm-1', role: 'Secondary', isFrozen: false, hasFreezeMode: true, reasons: [], warnings: [], waitsFor: '' }
  const storage = (unconfirmedBy: readonly string[]) => ({ volumes: [{ ...volume, unconfirmedBy }] })
  expect(answers({ facts: { storage: storage(['b1']) } })).toEqual({
    a: [],
    b: ['vm-1: it is not certain that the replica on a1 has all writes'],
  })
  expect(answers({ facts: { storage: storage(['a2']) } })).toEqual({ a: [], b: [] })
})

test('a room may not be lost if its pods would find no node', () => {
  expect(answers({ facts: { count: counted({ problems: { b: [problem('NoCapacity', ['shop/db'], 3, 'b')] } }) } })).toEqual({
    a: [],
    b: ['3 pods would find no node: shop/db and more'],
  })
})

test('prints one line for each room, and a next step under each reason', () => {
  const { state } = agent('a1', { durable: { membership: fencing(first, 'b1', 'b2') } })
  state.epoch.carriedUntilMs = AT_MS
  expect(lossLines(roomLosses({ ...nothing, state, nowMs: 0 }))).toEqual([
    'May room a be lost now? NO:',
    '  - a is the last room that runs; fenced: b1, b2',
    '    next: when they are repaired: roomfence unfence --node b1,b2 --by NAME',
    'May room b be lost now? It is fenced already: nothing runs there.',
  ])
})

test('a room that consented to its fence, as in a drill, is not said to need a repair', () => {
  const fenced = fencing(first, 'b1', 'b2')
  const consented = [nodeId('b1'), nodeId('b2')]
  const membership = { ...fenced, fenceVotes: [{ epoch: fenced.epoch, votes: [], consented }] }
  const { state } = agent('a1', { durable: { membership } })
  state.epoch.carriedUntilMs = AT_MS
  expect(roomLosses({ ...nothing, state, nowMs: 0 })[0]?.obstacles[0]?.next).toMatch(/^they stopped in order, and by default return/)
})

test('a room cannot be lost while the datastore instance in the other room could not take over', () => {
  const unmet = [
    { node: 'a1', effect: 'risks', reason: 'a login fails', next: 'correct it' },
    { node: 'b1', effect: 'forbids', reason: 'a limit is too low', next: 'raise it' },
  ]
  const datastore = { isInSync: true, unmet } as unknown as LossFacts['datastore']
  expect(answers({ facts: { datastore } })).toEqual({ a: ['the datastore on b1 could not take over: a limit is too low'], b: [] })
})

test('the verdict is unknown without the count, a visible control plane or a permit, but a known obstacle is still a no', () => {
  const hidden = counted({ problems: { a: [problem('ControlPlaneUnknown', [], 'etcd')], b: [problem('ControlPlaneUnknown', [], 'etcd')] } })
  for (const scene of [{ facts: { count: undefined } }, { facts: { count: hidden } }, { hasPermit: false }])
    expect(verdicts(scene)).toEqual(['unknown', 'unknown'])
  expect(verdicts({ facts: { count: undefined }, membership: change(first, { fencingPausedBy: 'ada' }) })).toEqual(['no', 'no'])
})

test('an obstacle in the count makes the verdict no, and a warning does not', () => {
  const problems = { a: [problem('ControlPlaneLost', [], 'etcd', 1, 1, [])], b: [problem('WebhooksNotRead')] }
  expect(verdicts({ facts: { count: counted({ problems }) } })).toEqual(['no', 'yes'])
})

const IN_SYNC = { resource: 'vm-1', isOwnUpToDate: true, isConnected: true, isPeerUpToDate: true, isPrimary: false, isFrozen: false }
const replicaEnd = (peer: string, changed = {}, verdict = {}) => ({
  ...IN_SYNC,
  peer,
  verdict: { isCurrent: true, isPeerClient: false, ...verdict },
  ...changed,
})
const disklessEnd = (peer: string, changed = {}) =>
  replicaEnd(peer, { isPrimary: true, isOwnUpToDate: false, ...changed }, { isCurrent: false })
const lagging = (peer: string) => replicaEnd(peer, { isOwnUpToDate: false }, { isCurrent: false })
const reporting = (reports: Record<string, readonly object[] | undefined>): Scene => ({
  facts: { reported: (node) => (node in reports ? reports[node] : []) as never },
})

test('a room may not be lost while a volume that is written there has no current replica elsewhere', () => {
  expect(answers(reporting({ a1: [replicaEnd('a2', { isPrimary: true })], a2: [replicaEnd('a1')] }))).toEqual({
    a: ['vm-1: no other room has a replica that is known to be current'],
    b: [],
  })
  expect(verdicts(reporting({ a1: [replicaEnd('b1', { isPrimary: true })], b1: [replicaEnd('a1')] }))).toEqual(['yes', 'yes'])
})

test('a room may not be lost while a diskless writer in the other room has its only current replica there', () => {
  const a1 = [replicaEnd('b2', {}, { isPeerClient: true })]
  expect(verdicts(reporting({ a1, b2: [disklessEnd('a1')] }))).toEqual(['no', 'yes'])
  const b1 = [replicaEnd('a1'), replicaEnd('b2', {}, { isPeerClient: true })]
  expect(verdicts(reporting({ a1, b1, b2: [disklessEnd('a1'), disklessEnd('b1')] }))).toEqual(['yes', 'yes'])
})

test('a replica that is UpToDate does not count until its verdict is current', () => {
  const a1 = [replicaEnd('b1', { isPrimary: true })]
  expect(verdicts(reporting({ a1, b1: [replicaEnd('a1', {}, { isCurrent: false })] }))).toEqual(['no', 'yes'])
})

test('an unused volume is an obstacle if its replica in the other room lags, and not if it has none there', () => {
  const withPeer = (peer: string, changed: object, verdict: object = {}) =>
    verdicts(reporting({ b1: [replicaEnd(peer, { isPeerUpToDate: false, ...changed }, verdict)], [peer]: [lagging('b1')] }))
  expect(withPeer('a2', {})).toEqual(['yes', 'no'])
  expect(withPeer('a2', { isPeerSkipped: true, verdict: undefined })).toEqual(['yes', 'no'])
  expect([...withPeer('a2', {}, { isPeerClient: true }), ...withPeer('b2', {})]).toEqual(['yes', 'yes', 'yes', 'yes'])
})

test('the answer is unknown for a room in which a node does not report its replicas', () => {
  const [a, b] = lossesIn(reporting({ a1: [replicaEnd('b1')], b1: undefined }))
  expect([a?.verdict, b?.verdict]).toEqual(['yes', 'unknown'])
  expect(b?.unknowns.map(({ reason }) => reason)).toEqual(['there is no current report on the replicas of b1'])
  // A site without DRBD has nothing to report.
  expect(verdicts(reporting({ b1: undefined }))).toEqual(['yes', 'yes'])
})
