/** The runtime on a node with 200 volumes. */
import { describe, expect, test } from 'vitest'
import { snapshotOf } from '../../../../test/support/drbd-node.ts'
import { agent, fencing, first, lifeOf, unfencing } from '../../../../test/support/protocol-states.ts'
import { AWAY, volumeWith } from '../../../../test/support/repair-readings.ts'
import { recordedStatus, remembered } from '../../../../test/support/survivor-views.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import type { StorageEntry, StorageReport } from '../../../consensus/wire/storage-report.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { DrbdListener, KnownDrbd } from '../adapter/drbdsetup.ts'
import type { Resource } from '../model.ts'
import { NEW_VOLUME } from '../volume/saved-volume.ts'
import { type KeptReplicas, NO_REPLICAS } from '../volume/state-file.ts'
import { StorageRuntime } from './storage.ts'

/** a1 and b1 have replicas. */
const recorded = recordedStatus('tie-breaker-1-healthy')
const healthy: readonly Resource[] = Array.from({ length: 200 }, (_, index) => ({
  ...recorded,
  name: `r${index}`,
  connections: recorded.connections.slice(0, 1),
}))
const lost = (resource: Resource): Resource => ({
  ...resource,
  connections: resource.connections.map((one) => ({ ...one, connectionState: 'Connecting' })),
})
const ignore = (): void => undefined
const never = () => new Promise<never>(ignore)

function start({ membership = first, resources = healthy, important = '', kept = NO_REPLICAS, hasKilled = false } = {}) {
  const { state } = agent('a1', { durable: { membership, killedEpoch: membership.epoch }, nowMs: 0 })
  if (hasKilled) Object.assign(state.process.containment, { level: 'kill', isVerified: true })
  const shown = resources.flatMap((one) => snapshotOf(one).shown)
  const node = {
    nowMs: 0,
    reviews: 0,
    reviewTakesMs: 0,
    snapshot: { ...snapshotOf(recorded), resources, shown } as KnownDrbd,
    notify: ignore as DrbdListener,
  }
  const sent: StorageReport[] = []
  const commands: string[] = []
  const saves: KeptReplicas[] = []
  const timers: (() => void)[] = []
  const storage = new StorageRuntime({
    drbd: {
      snapshot: () => node.snapshot,
      onChange: (listener) => {
        node.notify = listener
        return ignore
      },
      execute: ({ resource }) => {
        commands.push(resource)
        return never()
      },
      refresh: never,
      stop: ignore,
    },
    host: {
      review: () => {
        node.reviews += 1
        node.nowMs += node.reviewTakesMs
      },
      facts: () => ({}),
    },
    configuration: { readEveryMs: 1_000, staleReads: 'allow', repair: true },
    store: { loaded: { kind: 'empty' }, save: async (value) => void saves.push(value), close: never },
    kept,
    state: () => state,
    nowMs: () => node.nowMs,
    sleep: () => new Promise((resolve) => timers.push(resolve)),
    hasPod: () => false,
    priorities: { priorityOf: (name) => Number(name === important), learnPriorities: ignore },
    send: (to, message) => void (to === 'b1' && message.kind === 'storage-report' && sent.push(message)),
    onEvidence: ignore,
    onChange: ignore,
    onFailure: ignore,
    onAlarm: ignore,
    onPausedVolumes: ignore,
    isDryRun: false,
    log: { info: ignore, warn: ignore, error: ignore } as unknown as Log,
  })
  const pass = (ms: number, stepMs = 500): void => {
    for (const untilMs = node.nowMs + ms; node.nowMs < untilMs; storage.review()) {
      node.nowMs += stepMs
      node.snapshot = { ...node.snapshot, readAtMs: node.nowMs }
    }
  }
  const hear = (entries: readonly StorageEntry[], heardEpoch = first.epoch): void => {
    const message = { kind: 'storage-report', epoch: heardEpoch, sequence: node.nowMs, page: 0, pages: 1, entries } as const
    storage.onReport({ from: nodeId('b1'), incarnation: lifeOf(nodeId('b1')), life: '1', path: 'node', message, atMs: node.nowMs }, message)
  }
  return { storage, state, node, sent, commands, saves, timers, pass, hear }
}

const entry = (resource: string, change: Partial<StorageEntry> = {}): StorageEntry => ({
  resource,
  peer: 'a1',
  isOwnUpToDate: true,
  isConnected: true,
  isPeerUpToDate: true,
  hasFreezeMode: true,
  isClient: false,
  isPrimary: false,
  isFrozen: false,
  isUnlocked: false,
  isCutByForce: false,
  ...change,
})

test('when idle, volumes are reviewed every ten seconds, and reports are still sent every two', () => {
  const { node, sent, pass } = start()
  pass(15_000)
  const before = { reviews: node.reviews, sent: sent.length }
  pass(10_000)
  expect([node.reviews - before.reviews, sent.length - before.sent]).toEqual([1, 5])
})

test.each([
  { count: 200, when: 'waiting', afterMs: 15_000, reviews: 20 },
  { count: 2_000, when: 'waiting', afterMs: 15_000, reviews: 2 },
])('$count volumes without their peer are reviewed $reviews times in ten seconds while $when', ({ count, afterMs, reviews }) => {
  const resources = Array.from({ length: count }, (_, index) => lost({ ...recorded, name: `r${index}` }))
  const { node, pass } = start({ resources })
  pass(afterMs)
  const before = node.reviews
  pass(10_000, 100)
  expect(node.reviews - before).toBe(reviews)
})

test('a peer’s new report ends the idle period at once', () => {
  const { storage, pass, hear } = start()
  pass(15_000)
  hear([entry('r0')])
  pass(500)
  expect(storage.status().volumes.slice(0, 2)).toMatchObject([{ unconfirmedBy: [] }, { unconfirmedBy: ['b1'] }])
})

test('a stale reading ends the idle period, and nothing more is reported', () => {
  const { storage, node, sent, pass } = start()
  pass(15_000)
  const before = sent.length
  node.nowMs += 4_000
  storage.review()
  expect([sent.length, storage.facts()?.own]).toEqual([before, undefined])
})

test('a cut reaches the firewall without a reading', () => {
  const { node, pass } = start()
  pass(15_000)
  const { reviews } = node
  node.notify(node.snapshot, [])
  expect(node.reviews).toBe(reviews + 1)
})

test('a late reading ends no alarm', () => {
  const kept = { ...NO_REPLICAS, volumes: new Map([['r0', { ...NEW_VOLUME, suspicion: { kind: 'full' } as const }]]) }
  const { storage, node, pass } = start({ kept })
  pass(2_000)
  node.nowMs += 4_000
  storage.review()
  expect(storage.status().alarms).toMatchObject([{ kind: 'replica-skipped', resource: 'r0' }])
})

test('a loss in a single reading is remembered at once with the time of that reading, and a review of all follows', async () => {
  const { storage, node, sent, timers, pass } = start()
  pass(1_000)
  const { reviews } = node
  node.nowMs += 40
  node.snapshot = {
    ...node.snapshot,
    resources: healthy.map((one, index) => (index === 7 ? lost(one) : one)),
    rereadAtMs: new Map([['r7', 1_030]]),
  }
  node.notify(node.snapshot, ['r7'])
  expect([node.reviews, storage.saved('r7')?.memory?.get('b1')?.lostAtMs]).toEqual([reviews, 1_030])
  timers.pop()?.()
  await new Promise(setImmediate)
  expect(sent.at(-1)?.entries[7]).toMatchObject({ resource: 'r7', isConnected: false })
})

test('writers come first by priority, then the volumes that the lost node wrote', async () => {
  const resources = healthy.map((one): Resource => lost(['r150', 'r151'].includes(one.name) ? { ...one, role: 'Primary' } : one))
  const { commands, pass, hear } = start({ membership: fencing(first, 'b1'), resources, important: 'r151' })
  hear([entry('r99', { isPrimary: true })])
  pass(500)
  await new Promise(setImmediate)
  expect(commands.slice(0, 4)).toEqual(['r151', 'r150', 'r99', 'r0'])
})

test.each([false, true])('a fenced node leaves demotions to containment, which pauses the pods first (killed: %s)', async (hasKilled) => {
  const resources = healthy.map((one): Resource => ({ ...one, role: 'Primary' }))
  const { commands, pass } = start({ membership: fencing(first, 'a1'), resources, hasKilled })
  pass(500)
  await new Promise(setImmediate)
  expect(commands).toEqual([])
})

const stranded = volumeWith({ b1: AWAY }, { role: 'Primary', disk: 'Inconsistent', hasStrandedRequests: true })

test.each([
  ['is demoted', { resources: [{ ...stranded, role: 'Secondary' }] }],
  ['cannot be read', { kind: 'unknown', reason: 'drbdsetup failed' }],
  ['has no recent reading', { readAtMs: -10_000 }],
])('the kill of a writer is repeated until its volume %s', (_, change) => {
  const { storage, node, pass } = start({ resources: [stranded] })
  const kill = (): number => storage.pausedVolumes().flatMap(({ onKilled }) => (onKilled ? [onKilled()] : [])).length
  pass(500)
  expect(kill()).toBe(1)
  pass(1_000)
  expect([kill(), storage.steps().get(stranded.name)]).toMatchObject([1, { command: { kind: 'secondary-force' } }])
  node.snapshot = { ...node.snapshot, ...change } as KnownDrbd
  node.notify(node.snapshot)
  expect(kill()).toBe(0)
})

test('a slow review is followed by a pause', () => {
  const { storage, node, pass } = start()
  node.reviewTakesMs = 400
  pass(500)
  storage.review()
  expect(node.reviews).toBe(1)
})

const cut = (resource: Resource): Resource => ({
  ...resource,
  connections: resource.connections.map((one) => ({ ...one, connectionState: 'StandAlone' })),
})

test('a deleted volume no longer waits for an approval, and has no note', () => {
  const { storage, node, pass } = start({ membership: fencing(first, 'b1'), resources: healthy.slice(0, 1).map(cut) })
  const waiting = () => [
    storage.awaitingApproval(),
    storage
      .facts()
      ?.notes.get(nodeId('a1'))
      ?.notes.map(({ resource }) => resource),
  ]
  pass(1_000)
  expect(waiting()).toEqual([['r0'], ['r0']])
  node.snapshot = { ...node.snapshot, resources: [], shown: [] }
  pass(1_000)
  expect(waiting()).toEqual([[], []])
})

test('a completed plan does not count as completed in the next epoch, even before that epoch is saved', () => {
  const { storage, state, pass } = start()
  pass(500)
  expect(storage.steps().get('r0')?.kind).toBe('done')
  Object.assign(state, { durable: { ...state.durable, membership: fencing(first, 'b1') } })
  expect(storage.steps().get('r0')).toBeUndefined()
})

test('a node without DRBD reports no volumes', () => {
  const { storage, node } = start()
  node.snapshot = { kind: 'absent', readAtMs: 0 } as never
  expect(storage.facts()?.own).toEqual([])
})

describe('a replica from before the boot', () => {
  const memory = remembered(['b1'])
  function booted() {
    const started = start({ resources: [], kept: { ...NO_REPLICAS, volumes: new Map([['r0', { ...NEW_VOLUME, memory }]]) } })
    Object.assign(started.state.process, { bootedAtMs: 0 })
    return { ...started, own: () => started.storage.facts()?.own }
  }

  test('is reported as not up, at most for the boot grace period', () => {
    const { state, pass, own } = booted()
    expect(own()).toMatchObject([{ resource: 'r0', peer: 'b1', isOwnUpToDate: false }])
    pass(state.timings.bootGraceMs)
    expect(own()).toEqual([])
  })

  // A peer reports the same while `drbdadm adjust` has created the resource, but not yet its connections.
  test('is no longer awaited once a peer reports it as removed, but its memory is kept', () => {
    const { storage, hear, own } = booted()
    expect(own()).toHaveLength(1)
    hear([entry('r0', { verdict: { isCurrent: false, survivesLoss: false, isPeerClient: false, isPeerRemoved: true } })])
    expect([own(), storage.saved('r0')?.memory]).toEqual([[], memory])
  })
})

test('a returning replica is trusted once it has been in sync for the settling time, while another still resyncs', () => {
  const membership = unfencing(fencing(first, 'a1'), 'a1')
  const { storage, state, pass, hear } = start({ membership, resources: healthy.slice(0, 2) })
  const confirmationsAfter = (ms: number, isPeerUpToDate = true) => {
    for (let atMs = 0; atMs < ms; atMs += 500) {
      hear([entry('r0', { isPeerUpToDate }), entry('r1', { isPeerUpToDate: false })], membership.epoch)
      pass(500)
    }
    return ['r0', 'r1'].map((name) => storage.saved(name)?.memory?.get('b1')?.confirmation)
  }
  expect(confirmationsAfter(6_000, false)).toEqual(['none', 'none'])
  expect(confirmationsAfter(state.timings.settleMs - 500)).toEqual(['followed', 'none'])
  expect(confirmationsAfter(1_500)).toEqual(['confirmed', 'none'])
})

describe('while commands are queued', () => {
  /** r0 and r1 have no lost peer, and r2 is blocked. All others need a disconnect, which never ends. */
  async function startBacklog() {
    const resources = healthy.map((one, index) => (index < 2 ? { ...one, connections: [] } : (index === 2 ? cut : lost)(one)))
    const started = start({ membership: fencing(first, 'b1'), resources })
    const { storage, node, pass, hear } = started
    hear([entry('r0')])
    pass(500)
    await new Promise(setImmediate)
    pass(500)
    /** Which of the first three volumes are planned in the next review, which comes before their interval has passed. */
    const planned = (): readonly string[] => {
      const before = new Map(storage.steps())
      pass(300, 100)
      return ['r0', 'r1', 'r2'].filter((name) => storage.steps().get(name) !== before.get(name))
    }
    const change = (name: string, fields: Partial<Resource>): void => {
      node.snapshot = {
        ...node.snapshot,
        resources: node.snapshot.resources.map((one) => (one.name === name ? { ...one, ...fields } : one)),
      }
    }
    return { ...started, planned, change }
  }

  test('an unchanged volume is planned when its interval has passed, which is five seconds for a finished one', async () => {
    const { planned, pass } = await startBacklog()
    expect([planned(), planned()]).toEqual([[], ['r2']])
    pass(4_200, 100)
    expect(planned()).toEqual(expect.arrayContaining(['r0', 'r1']))
  })

  test('a volume is planned earlier if its state, its options or a peer’s report on it changed', async () => {
    const [byState, byOptions, byReport] = [await startBacklog(), await startBacklog(), await startBacklog()]
    byState.change('r1', { role: 'Primary' })
    const { snapshot } = byOptions.node
    byOptions.node.snapshot = { ...snapshot, shown: snapshot.shown.map((one) => (one.name === 'r0' ? { ...one, quorum: 'all' } : one)) }
    byReport.hear([entry('r0'), entry('r2')])
    expect([byState, byOptions, byReport].map(({ planned }) => planned())).toEqual([['r1'], ['r0'], ['r2']])
  })

  test('a change is still planned if the review that found it was too early for plans', async () => {
    const { planned, change } = await startBacklog()
    change('r1', { role: 'Primary' })
    expect(planned()).toEqual(['r1'])
  })

  test('all volumes are planned after a change that concerns them all', async () => {
    const { node, planned } = await startBacklog()
    node.snapshot = { ...node.snapshot, usermodeHelper: '/sbin/drbdadm' }
    expect(planned()).toEqual(['r0', 'r1', 'r2'])
  })

  test('the report shows a change before the next review, and keeps the other entries', async () => {
    const { storage, change } = await startBacklog()
    const before = storage.facts()?.own ?? []
    change('r1', { role: 'Primary' })
    const after = storage.facts()?.own ?? []
    expect(after).toEqual(before.map((one) => (one.resource === 'r1' ? { ...one, isPrimary: true } : one)))
    expect(after.filter((one) => !before.includes(one))).toHaveLength(1)
  })
})

test.each([
  [['lost', 'fence'], 1],
  [['fence', 'lost'], 1],
  [['fence', 'connected'], 0],
  [['fence', 'withdrawal', 'lost'], 0],
] as const)('after a restart and the events %j, %i saved statement of freeze mode counts', (events, counted) => {
  const resources = healthy.slice(0, 1)
  const memory = remembered(['b1'], { hasPeerFreezeMode: true, connectedAtMs: undefined, lostAtMs: undefined })
  const { storage, state, node, hear } = start({
    resources,
    kept: { ...NO_REPLICAS, volumes: new Map([['r0', { ...NEW_VOLUME, memory }]]) },
  })
  const reading = node.snapshot
  Object.assign(node, { snapshot: { kind: 'unknown', reason: 'not read yet' } })
  const membership = fencing(first, 'b1')
  for (const event of events) {
    node.nowMs += 200
    if (event === 'withdrawal') hear([entry('r0', { hasFreezeMode: false })])
    else if (event === 'fence') {
      Object.assign(state, agent('a1', { durable: { membership, killedEpoch: membership.epoch }, nowMs: 0 }).state)
      storage.onLearned(membership, first)
    } else {
      node.snapshot = { ...reading, resources: event === 'lost' ? resources.map(lost) : resources, readAtMs: node.nowMs }
      node.notify(node.snapshot, undefined)
    }
  }
  expect(storage.saved('r0')?.stated.size).toBe(counted)
})

test('a quiet target of a migration renews its record every 30 s', async () => {
  const [replica] = healthy as [Resource]
  const target = {
    ...replica,
    role: 'Primary',
    connections: replica.connections.map((one) => ({ ...one, peerRole: 'Primary' })),
  } as Resource
  const migration = { source: 'b1', hasOldWrites: false, atMs: 0 }
  const { node, saves, pass } = start({
    resources: [target],
    kept: { ...NO_REPLICAS, volumes: new Map([['r0', { ...NEW_VOLUME, migration }]]) },
  })
  while (node.nowMs < 32_000) {
    pass(500)
    await Promise.resolve()
  }
  expect(saves.at(-1)?.volumes.get('r0')?.migration?.atMs).toBeGreaterThanOrEqual(30_000)
})
