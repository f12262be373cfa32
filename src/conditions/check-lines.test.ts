import { expect, test } from 'vitest'
import { type Agent, agent, fencing, first, heartbeat } from '../../test/support/protocol-states.ts'
import { JSON_NULL } from '../protocol/json.ts'
import { SPOKEN } from '../protocol/formats.ts'
import { nodeId, room as roomOf } from '../protocol/ids.ts'
import { agreedOf, defaultTimings } from '../protocol/timings.ts'
import { arraySites } from './array-lines.ts'
import type { Known } from './check-line.ts'
import { checkLines } from './check-lines.ts'
import { checkAll, checkText, exitCodeOf } from './report.ts'

const AT_MS = 10_000
const volume = {
  resource: 'pvc-1',
  role: 'Primary',
  isFrozen: false,
  hasFreezeMode: true,
  reasons: [],
  warnings: [],
  unconfirmedBy: [],
  waitsFor: JSON_NULL,
}

const datastore = {
  other: 'b1',
  role: 'primary',
  problem: JSON_NULL,
  isInSync: true,
  voteWait: JSON_NULL,
  weakness: JSON_NULL,
  isReleased: false,
  isClosed: false,
  otherTools: [],
  waits: JSON_NULL,
} as const

const setup = (more: object = {}) => ({ kind: 'setup', formats: SPOKEN, times: agreedOf(defaultTimings), ...more }) as const

/** What a1 knows when all is well. */
function healthy(membership = first): { readonly made: Agent; readonly known: Known } {
  const made = agent('a1', { durable: { membership } })
  const peers = ['a2', 'b1', 'b2']
  for (const node of peers) made.hear(node, heartbeat(membership), AT_MS)
  for (const node of peers) made.hear(node, setup(), AT_MS)
  made.state.process.witness.newestFormat = SPOKEN.most
  made.state.process.watchdogMs = 5_000
  made.state.process.witness.answeredAtMs = AT_MS
  made.state.epoch.carriedUntilMs = AT_MS + 5_000
  const known: Known = {
    state: made.state,
    nowMs: AT_MS,
    blindness: undefined,
    notPausable: [],
    isArmed: true,
    watchdog: { problem: undefined, tooShort: undefined, mayDisarm: true },
    clockStep: undefined,
    lackingRights: [],
    witnessLostWith: undefined,
    unguarded: [],
    unansweredSinceMs: new Map([['b1 node', AT_MS - 1_000]]),
    clockRates: new Map([['b1', { share: 0.17, error: 0.001 }]]),
    otherKeyAtMs: -Infinity,
    api: { isReachable: true, failure: '' },
    missingPolicies: [],
    storage: { problem: JSON_NULL, volumes: [volume], alarms: [] },
    datastore: undefined,
    bmcs: [{ node: 'b1', problem: undefined }],
    unnamedClients: [],
    arrays: [
      { driver: 'array.example.com', prefers: 'a' },
      { driver: 'rbd.csi.example.com', prefers: 'none' },
    ],
    unplacedPods: new Map(),
    paths: ['node', 'storage'],
    heardOnMs: new Map(peers.flatMap((node) => [[`${node} node`, AT_MS] as const, [`${node} storage`, AT_MS] as const])),
  }
  return { made, known }
}

const withState = (change: (state: Agent['state']) => void) => (): Known => {
  const { made, known } = healthy()
  change(made.state)
  return known
}
const withKnown = (change: Partial<Known>) => (): Known => ({ ...healthy().known, ...change })

/** For every line, what makes it find something, and how grave that is. */
const spoiled: Readonly<Record<string, readonly [level: 'warn' | 'fail', known: () => Known, reason: string]>> = {
  'the agent sees the pods of its node': ['fail', withKnown({ blindness: 'its own pod is not there' }), 'its own pod'],
  'a pause stops all that is written here': ['warn', withKnown({ notPausable: ['pvc-7'] }), 'reset when it loses its permit: pvc-7'],
  'the watchdog is open': ['warn', withKnown({ isArmed: false }), 'no watchdog is open'],
  'the watchdog leaves a slow agent enough time': [
    'warn',
    withKnown({ watchdog: { problem: undefined, tooShort: 'it resets after 1 s', mayDisarm: true } }),
    'after 1 s',
  ],
  'the watchdog can be closed when the agent ends': [
    'warn',
    withKnown({ watchdog: { problem: undefined, tooShort: undefined, mayDisarm: false } }),
    'nowayout',
  ],
  'the clock is slewed, not stepped': ['warn', withKnown({ clockStep: { atMs: AT_MS - 4_000, byMs: -3_200 } }), 'set by -3.2 s, 4 s ago'],
  'the state is written to disk': ['fail', withState((state) => void (state.disk.failure = 'ENOSPC')), 'ENOSPC'],
  'the agent has found no error of its own': [
    'fail',
    withState((state) => void (state.process.broken = { invariant: 'ack', text: 'acked twice' })),
    'acked twice',
  ],
  'each configured BMC answers here, is that of its node, and may switch it off': [
    'warn',
    withKnown({ bmcs: [{ node: 'b1', problem: 'it answers 401' }] }),
    'b1: it answers 401',
  ],
  'each storage that is to refuse fenced nodes says by which address it knows them': [
    'warn',
    withKnown({ unnamedClients: ['rbd.csi.example.com has named no address of b1', 'and one more'] }),
    '2 would not be refused, and need a proof of their own; rbd.csi.example.com has named no address of b1',
  ],
  'each array with Metro volumes prefers the same room as roomfence': [
    'fail',
    withKnown({ arrays: [{ driver: 'array.example.com', prefers: 'b' }] }),
    'the array of array.example.com prefers b, and roomfence a: after a cut',
  ],
  'this node is a member and not fenced': ['fail', () => healthy(fencing(first, 'a1')).known, 'a1 is fenced'],
  'this node has a permit': ['fail', withState((state) => void (state.epoch.carriedUntilMs = -Infinity)), 'no majority'],
  'the nodes are in two rooms': [
    'fail',
    () => healthy({ ...first, members: first.members.filter(({ room }) => room === 'a') }).known,
    'rooms: a',
  ],
  'every node is heard on every path': ['warn', withKnown({ paths: ['node', 'third'] }), 'not heard on path third: a2,b1,b2'],
  'packets of 1200 bytes go there and back on every path': [
    'fail',
    withKnown({ unansweredSinceMs: new Map([['b1 storage', AT_MS - 76_000]]) }),
    'on path storage, and large ones do not: b1',
  ],
  'all agents have the same key': ['warn', withKnown({ otherKeyAtMs: AT_MS - 5_000 }), 'another key came, 5 s ago'],
  'all clocks run at the same speed': [
    'fail',
    withKnown({ clockRates: new Map([['b1', { share: -0.25, error: 0.01 }]]) }),
    'the clock of b1 runs 25.0 % slower',
  ],
  'all agents are in dry run, or none': [
    'warn',
    () => {
      const { made, known } = healthy()
      made.hear('b2', heartbeat(first, 2, { isDryRun: true }), AT_MS)
      return known
    },
    'a1 is not in dry run, unlike b2',
  ],
  'all configurations say the times that are in force': [
    'fail',
    () => {
      const { made, known } = healthy()
      made.hear('b2', setup({ times: { ...agreedOf(defaultTimings), permitMs: 30_000 } }), AT_MS)
      return known
    },
    'permitMs is 30000 on b2, and 5000 in force: a proof may come too early',
  ],
  'all agents and the witness have the version of this one, or a newer one': [
    'warn',
    () => {
      const { made, known } = healthy()
      made.hear('b2', setup({ formats: { least: 1, most: SPOKEN.most - 1 } }), AT_MS)
      return known
    },
    'b2: an older version',
  ],
  'the witness answers and has a vote': [
    'fail',
    withState(({ process: { witness } }) => {
      witness.answeredAtMs = -Infinity
      witness.failure = 'connection refused'
    }),
    'connection refused',
  ],
  'the way to the witness leads through no other room': [
    'warn',
    withKnown({ witnessLostWith: { room: 'b', atMs: AT_MS - 9_000 } }),
    'together with b, 9 s ago',
  ],
  'the agents have the rights that they use': ['fail', withKnown({ lackingRights: ['patch nodes'] }), 'they may not patch nodes'],
  'an API server answers': ['fail', withKnown({ api: { isReachable: false, failure: 'timeout' } }), 'timeout'],
  'the admission policies are in force': ['warn', withKnown({ missingPolicies: ['roomfence-nodes'] }), 'without roomfence-nodes'],
  'DRBD answers, and nothing there needs an operator': [
    'fail',
    withKnown({ storage: { problem: 'drbdsetup: exit code 1', volumes: [], alarms: [] } }),
    'exit code 1',
  ],
  'the datastore is ready for the loss of a room': [
    'warn',
    withKnown({ datastore: { ...datastore, isInSync: false, weakness: 'it replicates asynchronously' } }),
    'it replicates asynchronously',
  ],
  'the datastore can go on after a blackout': [
    'warn',
    withKnown({ instanceNodes: ['a1', 'b1'], hasHostAgent: false }),
    'there is no host agent of this version here',
  ],
  'every volume here has freeze mode': [
    'warn',
    withKnown({
      storage: { problem: JSON_NULL, volumes: [{ ...volume, hasFreezeMode: false, reasons: ['no fencing policy'] }], alarms: [] },
    }),
    'pvc-1: no freeze mode: no fencing policy',
  ],
  'every node that runs VMs is a member': ['fail', withKnown({ unguarded: ['x1'] }), 'x1: no member'],
  'each room may be lost now': ['fail', withKnown({ unplacedPods: new Map([['b', 2]]) }), 'b: 2 pods would find no node'],
}

test('all lines pass where all is well', () => {
  const results = checkAll(healthy().known)
  expect(results.filter(({ outcome }) => outcome !== 'pass')).toEqual([])
  expect(exitCodeOf(results)).toBe(0)
  expect(checkText(results)).toContain('√ the watchdog is open: it resets the node after 5 s\n')
})

test.each(checkLines.map(({ claim }) => claim))('%s: or it says why not, and what to do', (claim) => {
  const [level, known, reason] = spoiled[claim] ?? []
  const result = known && checkAll(known()).find((one) => one.claim === claim)
  expect(result?.outcome, 'a new line needs a row in `spoiled`').toBe(level)
  expect(result?.findings[0]?.reason).toContain(reason)
  for (const { next } of result?.findings ?? []) expect(next).not.toBe('')
})

test('a node whose label says another room than all agreed on reads how to move', () => {
  const known = withState((state) => void (state.self = { ...state.self, room: roomOf('b') }))()
  const result = checkAll(known).find(({ claim }) => claim === 'this node is a member and not fenced')
  expect(result?.findings).toMatchObject([{ level: 'fail', reason: 'its label says room b, and all agreed on a' }])
})

test('a node that is not heard at all fails, and is named on no single path', () => {
  const { made, known } = healthy()
  made.state.process.contacts.delete(nodeId('b1'))
  const result = checkAll({ ...known, heardOnMs: new Map([...known.heardOnMs].filter(([key]) => !key.startsWith('b1'))) })
  expect(result.find(({ group }) => group === 'other nodes')?.findings.map(({ reason }) => reason)).toEqual(['not heard: b1'])
})

test('asks which room a storage with a hook prefers, until that is said', () => {
  const known = { ...healthy().known, arrays: arraySites({ 'array.example.com': '/hook' }, {}) }
  expect(checkText(checkAll(known))).toContain('warn: nobody has said which room the storage of array.example.com prefers')
  const stated = { ...known, arrays: arraySites({ 'array.example.com': '/hook' }, { 'array.example.com': 'none' }) }
  expect(checkText(checkAll(stated))).toContain(`${checkLines.length} pass`)
})

test('a warning ends with 0, a failure with 1, and each stands under its line', () => {
  const warned = checkAll(withKnown({ isArmed: false })())
  expect(exitCodeOf(warned)).toBe(0)
  expect(checkText(warned)).toContain('‼ the watchdog is open\n    warn: no watchdog is open')
  const failed = checkAll(withKnown({ api: { isReachable: false, failure: 'timeout' } })())
  expect(exitCodeOf(failed)).toBe(1)
  expect(checkText(failed)).toContain(`× an API server answers\n    fail: timeout\n    next: `)
  expect(checkText(failed)).toContain(`${checkLines.length - 1} pass, 0 warn, 1 fail`)
})
