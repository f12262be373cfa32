import { describe, expect, it } from 'vitest'
import { ackedBy, agent, type Agent, fencing, first, heartbeat, unfencing } from '../../../test/support/protocol-states.ts'
import { contactOf, coordinator, rankOf, suspects } from './contact.ts'
import { nodeId } from './ids.ts'
import type { Statement } from './messages.ts'
import { defaultTimings, type Timings } from './timings.ts'

/** A node that has listened until then, and heard `speaking` every half second up to `lastMs`. */
function listening(node: string, untilMs: number, speaking: Readonly<Record<string, number>> = {}): Agent {
  const made = agent(node)
  for (let nowMs = 100; nowMs <= untilMs; nowMs += 100) {
    made.give({ kind: 'tick' }, nowMs)
    for (const [from, lastMs] of Object.entries(speaking))
      if (nowMs <= lastMs && nowMs % 500 === 0) made.hear(from, heartbeat(first, nowMs), nowMs)
  }
  return made
}
const states = (made: Agent, from: string, change: Partial<Statement>, nowMs: number): void => {
  made.hear(from, heartbeat(first, 1, change), nowMs)
}
const suspected = (made: Agent, nowMs: number, membership = first) => suspects(made.state, membership, nowMs).nodes

describe('a room', () => {
  it('that went silent during this node’s outage gets detectNodeMs after the majority returns', () => {
    const made = listening('a1', 30_000, { a2: 4_000, b1: 4_000, b2: 4_000 })
    expect(suspected(made, 30_000), 'without a majority, status still names it').toContain('b1')
    made.state.epoch.carriedUntilMs = Infinity
    for (let nowMs = 30_100; nowMs <= 50_000; nowMs += 100) made.give({ kind: 'tick' }, nowMs)
    expect(suspected(made, 50_000)).toEqual([])
    made.give({ kind: 'tick' }, 50_100)
    expect(suspected(made, 50_100)).toContain('b1')
  })

  it('is suspected exactly when all of its nodes have been silent for detectMs', () => {
    const made = listening('a1', 9_000, { a2: 9_000, b1: 5_000, b2: 6_000 })
    expect(suspected(made, 8_999)).toEqual([])
    expect(suspected(made, 9_000)).toEqual(['b1', 'b2'])
  })

  it('is not suspected while one of its nodes has a live DRBD connection', () => {
    const made = listening('a1', 9_000, { a2: 9_000, b1: 5_000, b2: 5_000 })
    made.give({ kind: 'storage', connected: [nodeId('b2')], isInSync: true }, 8_000)
    expect(suspected(made, 9_000)).toEqual([])
    expect(suspected(made, 11_000)).toEqual(['b1', 'b2'])
  })

  it('is not suspected by its own node, even if all its other nodes are silent', () => {
    const made = listening('a1', 9_000, { b1: 9_000, b2: 9_000 })
    expect(suspected(made, 9_000)).toEqual([])
  })

  it('is suspected only after a delay if all its agents announced their exit', () => {
    const made = listening('a1', 5_000, { a2: 5_000, b1: 5_000, b2: 5_000 })
    for (const from of ['b1', 'b2']) states(made, from, { isLeaving: true, isRestarting: true }, 5_000)
    expect(suspected(made, 9_000)).toEqual([])
    expect(suspected(made, 5_000 + made.state.timings.restartMs)).toEqual(expect.arrayContaining(['b1', 'b2']))
  })

  it('is suspected as usual if its hosts shut down before they could consent', () => {
    const made = listening('a1', 5_000, { a2: 5_000, b1: 5_000, b2: 5_000 })
    for (const from of ['b1', 'b2']) states(made, from, { isLeaving: true }, 5_000)
    expect(suspected(made, 9_000)).toEqual(['b1', 'b2'])
  })
})

describe('a single node', () => {
  it('is suspected only after detectNodeMs, because its agent may be restarting', () => {
    const made = listening('a1', 26_000, { a2: 26_000, b1: 26_000, b2: 5_000 })
    expect(suspected(made, 24_999)).toEqual([])
    expect(suspected(made, 25_000)).toEqual(['b2'])
  })

  it('is not suspected if it announced its exit or is already fenced', () => {
    const made = listening('a1', 26_000, { a2: 26_000, b1: 26_000, b2: 5_000 })
    expect(suspected(made, 26_000, fencing(first, 'b2'))).toEqual([])
    contactOf(made.state, nodeId('b2')).statement = { ...(heartbeat(first) as { statement: Statement }).statement, isRestarting: true }
    expect(suspected(made, 26_000)).toEqual([])
  })
})

describe('silence while this node drops packets', () => {
  /** b is silent since 5 s, and packets were dropped right after that. */
  const deaf = (a2HeardMs: number): Agent => {
    const made = listening('a1', 6_000, { a2: a2HeardMs, b1: 5_000, b2: 5_000 })
    made.give({ kind: 'dropped' }, 6_000)
    for (let nowMs = 6_100; nowMs <= 12_000; nowMs += 100) {
      made.give({ kind: 'tick' }, nowMs)
      if (nowMs <= a2HeardMs && nowMs % 500 === 0) made.hear('a2', heartbeat(first, nowMs), nowMs)
    }
    return made
  }

  it('counts half, because the dropped packets may have been the peer’s', () => {
    const made = deaf(5_000)
    expect(suspected(made, 10_999)).toEqual([])
    expect(suspected(made, 11_000)).toEqual(['b1', 'b2'])
  })

  it('counts in full if the other peers are heard normally', () => {
    expect(suspected(deaf(12_000), 8_000)).toEqual(['b1', 'b2'])
  })
})

it('time in which this agent stalled or had not started does not count as a peer’s silence', () => {
  expect(suspected(listening('a1', 2_900), 2_900)).toEqual([])
  const made = listening('a1', 5_000, { a2: 5_000, b1: 5_000, b2: 5_000 })
  made.give({ kind: 'tick' }, 60_000)
  expect(suspected(made, 60_000)).toEqual([])
  expect(suspected(made, 62_900)).toEqual([])
})

it('an agent’s rank is its position by name among the unfenced peers that it hears and that are not leaving', () => {
  const made = listening('b2', 5_000, { a1: 5_000, a2: 1_000, b1: 5_000 })
  expect(rankOf(made.state, first, 5_000)).toBe(2)
  states(made, 'a1', { isLeaving: true }, 5_000)
  expect(rankOf(made.state, first, 5_000)).toBe(1)
  expect(rankOf(made.state, fencing(first, 'b1'), 5_000)).toBe(0)
})

describe('the coordinator', () => {
  it('is a voter if any voter reaches an API server', () => {
    const fence = fencing(first, 'a1')
    const made = agent('b1', { durable: { membership: unfencing(fence, 'a1') } })
    made.give({ kind: 'api', isReachable: true }, 1_000)
    made.hear('a1', heartbeat(unfencing(fence, 'a1')), 1_000)
    expect(coordinator(made.state, 1_100)).toBe('b1')
    made.give({ kind: 'api', isReachable: false }, 1_200)
    expect(coordinator(made.state, 1_300)).toBe('a1')
  })

  it('is the first by name that is in contact and reaches an API server', () => {
    const made = listening('b1', 5_000, { a1: 5_000, a2: 5_000 })
    expect(coordinator(made.state, 5_000)).toBe('a1')
    states(made, 'a1', { isApiReachable: false }, 5_000)
    expect(coordinator(made.state, 5_000)).toBe('a2')
    states(made, 'a2', { isLeaving: true }, 5_000)
    expect(coordinator(made.state, 5_000)).toBe('b1')
  })

  it('is an agent in dry run only if all agents are', () => {
    const made = listening('b1', 5_000, { a1: 5_000, a2: 5_000 })
    states(made, 'a1', { isDryRun: true }, 5_000)
    expect(coordinator(made.state, 5_000)).toBe('a2')
    states(made, 'a2', { isDryRun: true }, 5_000)
    expect(coordinator(made.state, 5_000)).toBe('b1')
    const dry = agent('b1', { durable: { membership: first }, isDryRun: true })
    dry.hear('a1', heartbeat(first, 1, { isDryRun: true }), 1_000)
    expect(coordinator(dry.state, 1_100)).toBe('a1')
    dry.hear('a2', heartbeat(first, 1), 1_200)
    expect(coordinator(dry.state, 1_300)).toBe('a2')
  })

  it('is not a node that has lacked a majority for a while', () => {
    const made = agent('a2')
    made.give({ kind: 'api', isReachable: true }, 0)
    const coordinatorAt = (nowMs: number) => {
      made.hear('a1', heartbeat(first, nowMs, { isAcked: false }), nowMs)
      return coordinator(made.state, nowMs)
    }
    made.state.process.majoritySinceMs = 0
    expect([1_000, 4_000, 4_500].map(coordinatorAt)).toEqual(['a1', 'a1', 'a2'])
    made.state.process.majoritySinceMs = Infinity
    expect(coordinatorAt(5_000)).toBe('a1')
  })

  it('is the first node in contact if none reaches an API server, and never a silent node', () => {
    const made = listening('b1', 9_000, { a1: 2_000, a2: 9_000 })
    states(made, 'a2', { isApiReachable: false }, 9_000)
    made.give({ kind: 'api', isReachable: false }, 9_000)
    expect(coordinator(made.state, 9_000)).toBe('a2')
  })
})

describe('a node that is heard but reports that it has no majority', () => {
  const { strandedMs } = defaultTimings
  /** b1 states it from 1 s on, in each of its heartbeats; a1 has the acks of the others from `ackedFromMs` on. */
  const stranded = (untilMs: number, ackedFromMs = 0): readonly string[] => {
    const made = agent('a1')
    for (let nowMs = 500; nowMs <= untilMs; nowMs += 500) {
      made.hear('a2', heartbeat(first, nowMs, { isAcked: true }), nowMs)
      made.hear('b1', heartbeat(first, nowMs, { isAcked: nowMs < 1_000 }), nowMs)
      made.hear('b2', heartbeat(first, nowMs, { isAcked: true }), nowMs)
      if (nowMs >= ackedFromMs) ackedBy(made, ['a2', 'b1', 'b2'], nowMs)
      made.give({ kind: 'tick' }, nowMs)
    }
    return suspected(made, untilMs)
  }

  it('is suspected like a silent node after strandedMs', () => {
    expect(stranded(strandedMs)).toEqual([])
    expect(stranded(strandedMs + 1_000)).toEqual(['b1'])
  })

  it('is not suspected while the observing node has no majority either', () => {
    expect(stranded(strandedMs + 20_000, 25_000)).toEqual([])
  })
})

describe('a single node, with detectHostMs', () => {
  interface Silence {
    /** When its DRBD connection was last up. Its last heartbeat came at 5 s. */
    readonly storageAtMs?: number
    readonly timings?: Partial<Timings>
    readonly process?: { readonly awakeSinceMs?: number; readonly droppedAtMs?: number }
  }

  it.each<[string, Silence, number]>([
    ['its DRBD connection ended with its heartbeats', { storageAtMs: 6_500 }, 11_000],
    ['DRBD took 3 s to notice', { storageAtMs: 8_000, timings: { detectHostMs: 5_000 } }, 11_000],
    ['its DRBD connection outlived its agent', { storageAtMs: 9_000 }, 29_000],
    ['its DRBD connection had ended earlier', { storageAtMs: 1_000 }, 25_000],
    ['it had no DRBD connection to this node', {}, 25_000],
    ['the agreed permit is longer', { storageAtMs: 6_500, timings: { permitMs: 10_000 } }, 15_000],
    ['this agent stalled', { storageAtMs: 6_500, process: { awakeSinceMs: 7_000 } }, 13_000],
    ['this node dropped packets', { storageAtMs: 6_500, process: { droppedAtMs: 6_400 } }, 12_400],
  ])('is suspected on time if %s', (_, { storageAtMs = -Infinity, timings, process }, atMs) => {
    const isSuspectedAt = (nowMs: number): boolean => {
      const made = listening('a1', nowMs, { a2: nowMs, b1: 5_000, b2: nowMs })
      made.state.timings = { ...defaultTimings, detectHostMs: 6_000, ...timings }
      Object.assign(made.state.process, process)
      contactOf(made.state, nodeId('b1')).storageAtMs = storageAtMs
      return suspected(made, nowMs).includes(nodeId('b1'))
    }
    expect([isSuspectedAt(atMs - 100), isSuspectedAt(atMs)]).toEqual([false, true])
  })
})

it.each([
  [4, 'a1'],
  [5, 'a2'],
])('in format %i, the coordinator is %s while a1 is in quarantine', (format, expected) => {
  const membership = { ...first, format }
  const made = agent('b1', { durable: { membership } })
  made.hear('a1', heartbeat(membership, 1, { isInQuarantine: true }), 100)
  made.hear('a2', heartbeat(membership), 100)
  expect(coordinator(made.state, 100)).toBe(expected)
})
