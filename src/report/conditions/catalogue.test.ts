import { expect, test } from 'vitest'
import { AT_MS, counted, healthy, setup, testTracker, volume } from '../../../test/support/known.ts'
import { lostFence } from '../../../test/support/lost-vms.ts'
import { type Agent, fencing, first, heartbeat, unfencing } from '../../../test/support/protocol-states.ts'
import { SPOKEN } from '../../consensus/protocol/formats.ts'
import { nodeId, room as roomOf } from '../../consensus/protocol/ids.ts'
import { agreedOf, defaultTimings } from '../../consensus/protocol/timings.ts'
import { lossesOf } from '../../domain/failover/outcome/losses.ts'
import { protectionOf } from '../../domain/failover/outcome/protection.ts'
import { vmOutcomes } from '../../domain/failover/outcome/vm-outcome.ts'
import { checkText, exitCodeOf } from '../check.ts'
import { problem } from '../room-loss/problems.ts'
import type { AgentFacts } from './agent-facts.ts'
import { checkAll, conditionTypes } from './catalogue.ts'
import { arraySites } from './types/storage.ts'

const checked = conditionTypes.filter(({ check }) => check !== undefined)

const unprotected = { namespace: 'shop', name: 'db', node: 'b1', state: 'unprotected' } as const
const withFailedVm = lostFence([{ state: 'failed' }])

const datastore = {
  other: 'b1',
  role: 'primary',
  problem: null,
  isInSync: true,
  voteWait: null,
  weakness: null,
  isReleased: false,
  isClosed: false,
  otherTools: [],
  waits: null,
} as const

const withState = (change: (state: Agent['state']) => void) => (): AgentFacts => {
  const { made, known } = healthy()
  change(made.state)
  return known
}
const withKnown = (change: Partial<AgentFacts>) => (): AgentFacts => ({ ...healthy().known, ...change })
const failingStorage = { ...healthy().known.storage, volumes: [{ ...volume, failsIo: true as const }] }

/** For every line, what makes it find something, and how grave that is. */
const spoiled: Readonly<Record<string, readonly [level: 'warn' | 'fail', known: () => AgentFacts, reason: string]>> = {
  ContainmentBlind: ['fail', withKnown({ blindness: 'its own pod is not there' }), 'its own pod'],
  NotPausable: ['warn', withKnown({ openVolumes: ['pvc-7'] }), 'reset when it loses its majority: pvc-7'],
  ResetOnAgentExit: ['warn', () => healthy(fencing(first, 'a1')).known, 'a1 is fenced and still has a workload'],
  GraceTooLong: ['warn', withState((state) => void (state.timings = { ...state.timings, unmountGraceMs: 300_000 })), 'is 300 s'],
  WatchdogMayStop: ['warn', withKnown({ host: { maySleep: true, bootGuard: 'ran', hasLockupPanic: true } }), 'sleep.target'],
  NoBootGuard: ['warn', withKnown({ host: { maySleep: false, bootGuard: 'absent', hasLockupPanic: true } }), 'pods write before'],
  NoWatchdog: ['warn', withKnown({ isArmed: false }), 'no watchdog is open'],
  WatchdogTooShort: [
    'warn',
    withKnown({ watchdog: { problem: undefined, tooShort: 'it resets after 1 s', mayDisarm: true } }),
    'after 1 s',
  ],
  WatchdogNoWayOut: ['warn', withKnown({ watchdog: { problem: undefined, tooShort: undefined, mayDisarm: false } }), 'nowayout'],
  ClockStepped: ['warn', withKnown({ clockStep: { atMs: AT_MS - 4_000, byMs: -3_200 } }), 'set by -3.2 s, 4 s ago'],
  StateNotSaved: ['fail', withState((state) => void (state.disk.failure = 'ENOSPC')), 'ENOSPC'],
  SlowSaves: ['warn', withKnown({ lastSave: { tookMs: 3_200, failure: undefined } }), '3.2 s'],
  StoredStateDiffers: ['warn', withKnown({ storedMismatches: [{ level: 'warn', reason: 'Fence fence-1', next: 'delete it' }] }), 'fence-1'],
  AgentMissing: [
    'fail',
    () => {
      const { made, known } = healthy()
      made.hear('b1', heartbeat(first, 2, { isRestarting: true }), AT_MS)
      for (const renewTime of ['1', '2']) made.give({ kind: 'node-read', node: nodeId('b1'), hasExited: true, renewTime }, AT_MS)
      return known
    },
    'b1 is alive and has no agent',
  ],
  InternalError: ['fail', withState((state) => void (state.process.broken = { invariant: 'ack', text: 'acked twice' })), 'acked twice'],
  PowerSwitchUnusable: ['warn', withKnown({ bmcs: [{ node: 'b1', problem: 'it answers 401' }] }), 'b1: it answers 401'],
  NetworkFenceUnusable: [
    'warn',
    withKnown({ unnamedClients: ['rbd.csi.example.com has reported no address for b1', 'and one more'] }),
    'rbd.csi.example.com has reported no address for b1',
  ],
  ArrayPrefersOtherRoom: [
    'fail',
    withKnown({ arrays: [{ driver: 'array.example.com', prefers: 'b' }] }),
    'the array of array.example.com prefers b, and roomfence a: after a cut',
  ],
  NotInService: ['fail', () => healthy(fencing(first, 'a1')).known, 'a1 is fenced'],
  MembershipConflict: ['fail', withState((state) => void (state.epoch.hasConflict = true)), 'two memberships'],
  StorageAlarm: [
    'fail',
    withKnown({
      storage: { ...healthy().known.storage, alarms: [{ kind: 'path-cut', resource: 'pvc-1', peer: 'b1', text: 'pvc-1 stalls' }] },
    }),
    'pvc-1 stalls',
  ],
  VolumeFailsIo: ['fail', withKnown({ storage: failingStorage }), 'every request to pvc-1 fails on a1'],
  VoteDelayed: [
    'warn',
    () => {
      const { known } = healthy(unfencing(fencing(first, 'a1'), 'a1'))
      return { ...known, storage: { ...known.storage, voteWaitsFor: { silent: [], volumes: ['pvc-1'] } } }
    },
    'a1 does not vote until pvc-1 is connected and in sync',
  ],
  NoPermit: ['fail', withState((state) => void (state.epoch.carriedUntilMs = -Infinity)), 'may not run VMs'],
  NotTwoRooms: ['fail', () => healthy({ ...first, members: first.members.filter(({ room }) => room === 'a') }).known, 'found: a'],
  PeerSilent: ['warn', withKnown({ paths: ['node', 'third'] }), 'not heard on path third: a2,b1,b2'],
  LargePacketsLost: [
    'fail',
    withKnown({ unansweredSinceMs: new Map([['b1 storage', AT_MS - 76_000]]) }),
    'on path storage, and large ones do not: b1',
  ],
  UnknownKey: ['warn', withKnown({ otherKeyAtMs: AT_MS - 5_000 }), 'another key came, 5 s ago'],
  ClockRateDiffers: [
    'fail',
    withKnown({ clockRates: new Map([['b1', { share: -0.25, error: 0.01 }]]) }),
    'the clock of b1 runs 25.0 % slower',
  ],
  DryRunMixed: [
    'warn',
    () => {
      const { made, known } = healthy()
      made.hear('b2', heartbeat(first, 2, { isDryRun: true }), AT_MS)
      return known
    },
    'a1 is not in dry run, unlike b2',
  ],
  TimingsDiffer: [
    'fail',
    () => {
      const { made, known } = healthy()
      made.hear('b2', setup({ times: { ...agreedOf(defaultTimings), permitMs: 30_000 } }), AT_MS)
      return known
    },
    'permitMs is 30000 on b2, and 5000 in force: a VM may restart too early',
  ],
  OlderVersion: [
    'warn',
    () => {
      const { made, known } = healthy()
      made.hear('b2', setup({ formats: { least: 1, most: SPOKEN.most - 1 } }), AT_MS)
      return known
    },
    'b2: an older version',
  ],
  WitnessUnavailable: [
    'fail',
    withState(({ process: { witness } }) => {
      witness.answeredAtMs = -Infinity
      witness.failure = 'connection refused'
    }),
    'connection refused',
  ],
  WitnessBehindRoom: ['warn', withKnown({ witnessLostWith: { room: 'b', atMs: AT_MS - 9_000 } }), 'together with b, 9 s ago'],
  RightsMissing: ['fail', withKnown({ lackingRights: ['patch nodes'] }), 'may not patch nodes'],
  ApiUnreachable: ['fail', withKnown({ api: { isReachable: false, failure: 'timeout' } }), 'timeout'],
  AdmissionPoliciesMissing: ['warn', withKnown({ missingPolicies: ['roomfence-nodes'] }), 'without roomfence-nodes'],
  DrbdTooOld: ['fail', withKnown({ storage: { ...healthy().known.storage, version: '9.0.32' } }), 'DRBD 9.0.32 lacks'],
  DrbdPeerOutsideRooms: [
    'warn',
    withKnown({ storage: { ...healthy().known.storage, volumes: [{ ...volume, unknownPeers: [{ peer: 'c1', isDiskless: true }] }] } }),
    'c1 is outside both rooms',
  ],
  DrbdInPodNetwork: ['fail', withKnown({ storage: { ...healthy().known.storage, network: 'unreachable' } }), 'network namespace'],
  DrbdFirewallUnusable: [
    'fail',
    withKnown({ isArmed: false, storage: { ...healthy().known.storage, volumes: [volume], firewallProblem: 'no nft' } }),
    'no nft',
  ],
  DrbdUnreadable: ['fail', withKnown({ storage: { problem: 'drbdsetup: exit code 1', volumes: [], alarms: [] } }), 'exit code 1'],
  DatastoreNotReady: [
    'warn',
    withKnown({ datastore: { ...datastore, isInSync: false, weakness: 'it replicates asynchronously' } }),
    'it replicates asynchronously',
  ],
  HostAgentMissing: [
    'warn',
    withKnown({ instanceNodes: ['a1', 'b1'], hasHostAgent: false }),
    'there is no host agent of this version here',
  ],
  FreezeModeMissing: [
    'warn',
    withKnown({
      storage: { problem: null, volumes: [{ ...volume, hasFreezeMode: false, reasons: ['no fencing policy'] }], alarms: [] },
    }),
    'pvc-1: no freeze mode: no fencing policy',
  ],
  VolumeNotice: [
    'warn',
    withKnown({ storage: { problem: null, volumes: [{ ...volume, warnings: ['quorum is majority'] }], alarms: [] } }),
    'quorum is majority',
  ],
  ConfigurationInvalid: ['fail', withKnown({ configured: { ...healthy().known.configured, error: 'a typo' } }), 'a typo'],
  UnknownRoom: ['fail', withKnown({ configured: { ...healthy().known.configured, apiServerRooms: ['1'] } }), 'room "1"'],
  VmDown: [
    'fail',
    withKnown({ losses: lossesOf([{ fence: withFailedVm, outcomes: vmOutcomes({ fence: withFailedVm, nowMs: 0 }) }]) }),
    'shop/db is down',
  ],
  VmUnprotected: [
    'warn',
    withKnown({ count: counted({ protection: protectionOf(new Map([['b', [unprotected]]]), '') }) }),
    '1 VM would stay down',
  ],
  DrbdDriverUnlisted: ['warn', withKnown({ count: counted({ problems: { b: [problem('DrbdDriverUnlisted', ['drbd.io'])] } }) }), 'drbd.io'],
  MustStayOff: [
    'warn',
    withState((state) => {
      const fenced = fencing(first, 'b1')
      state.durable = {
        ...state.durable,
        membership: { ...fenced, fenceVotes: [{ epoch: fenced.epoch, confirmed: { by: 'ada' } } as never] },
      }
    }),
    'b1 must stay off',
  ],
  NodeUnguarded: ['fail', withKnown({ count: counted({ unguarded: ['x1'] }) }), 'x1'],
  RoomNotSurvivable: [
    'fail',
    withKnown({ count: counted({ problems: { b: [problem('NoCapacity', ['shop/db'], 2, 'b')] } }) }),
    '2 pods would find no node',
  ],
}

test('every check passes in a healthy cluster', () => {
  const results = checkAll(healthy().known)
  expect(results.filter(({ outcome }) => outcome !== 'pass')).toEqual([])
  expect(exitCodeOf(results)).toBe(0)
  expect(checkText(results)).toContain('√ the watchdog is open: it resets the node after 5 s\n')
})

test.each(checked.map(({ id }) => id))('%s gives its reason and a next step', (id) => {
  const [level, known, reason] = spoiled[id] ?? []
  const result = known && checkAll(known()).find((one) => one.id === id)
  expect(result?.outcome, 'a new line needs a row in `spoiled`').toBe(level)
  expect(result?.findings[0]?.reason).toContain(reason)
  for (const { next } of result?.findings ?? []) expect(next).not.toBe('')
})

test('no advice speaks of epochs, permits or proofs', () => {
  const findings = Object.values(spoiled).flatMap(([, known]) => checkAll(known()).flatMap((one) => one.findings))
  const texts = new Set(findings.map(({ reason, next }) => `${reason}; ${next}`))
  expect([...texts].filter((text) => /\b(?:epoch|permit|proof|prove)[sd]?\b/.test(text))).toEqual([])
})

test('reports a node whose room label differs from its membership', () => {
  const known = withState((state) => void (state.self = { ...state.self, room: roomOf('b') }))()
  const result = checkAll(known).find(({ claim }) => claim === 'this node is a member and not fenced')
  expect(result?.findings).toMatchObject([{ level: 'fail', reason: 'a1 is labelled as room b, but is a member of room a' }])
})

test('a completely silent node is one failure, not one for each path', () => {
  const { made, known } = healthy()
  made.state.process.contacts.delete(nodeId('b1'))
  const result = checkAll({ ...known, heardOnMs: new Map([...known.heardOnMs].filter(([key]) => !key.startsWith('b1'))) })
  expect(result.find(({ group }) => group === 'other nodes')?.findings.map(({ reason }) => reason)).toEqual(['not heard: b1'])
})

test('warns until the preferred room of a storage hook is configured', () => {
  const known = { ...healthy().known, arrays: arraySites({ 'array.example.com': '/hook' }, {}) }
  expect(checkText(checkAll(known))).toContain('warn: the configuration does not say which room the storage of array.example.com prefers')
  const stated = { ...known, arrays: arraySites({ 'array.example.com': '/hook' }, { 'array.example.com': 'none' }) }
  expect(checkText(checkAll(stated))).toContain(' pass, 0 warn, 0 fail')
})

test('a warning exits with 0 and a failure with 1, and each is printed under its check', () => {
  const warned = checkAll(withKnown({ isArmed: false })())
  expect(exitCodeOf(warned)).toBe(0)
  expect(checkText(warned)).toContain('‼ the watchdog is open\n    warn: no watchdog is open')
  const failed = checkAll(withKnown({ api: { isReachable: false, failure: 'timeout' } })())
  expect(exitCodeOf(failed)).toBe(1)
  expect(checkText(failed)).toContain(`× an API server answers\n    fail: no API server answers: timeout\n    next: `)
  expect(checkText(failed)).toMatch(/^\d+ not checked, \d+ pass, 0 warn, 1 fail$/m)
})

test('features that are not configured have no line', () => {
  expect(checkText(checkAll(healthy().known))).toContain('Metro')
  expect(checkText(checkAll({ ...healthy().known, arrays: [], bmcs: [] }))).not.toMatch(/Metro|power switch|datastore/)
})

test('a witness that was never reached is not called an older version', () => {
  const outcome = (answeredAtMs: number) => {
    const known = withState(({ process: { witness } }) => void Object.assign(witness, { answeredAtMs, newestFormat: 1 }))()
    return checkAll(known).find(({ id }) => id === 'OlderVersion')?.outcome
  }
  expect([outcome(-Infinity), outcome(AT_MS)]).toEqual(['pass', 'warn'])
})

test('a node that is heard again before its setup is not called an older version', () => {
  const outcome = (format: number, contact: object) => {
    const { known } = healthy({ ...first, format })
    Object.assign(known.state.process.contacts.get(nodeId('b1')) ?? {}, { setupAtMs: -Infinity, ...contact })
    return checkAll(known).find(({ id }) => id === 'OlderVersion')?.outcome
  }
  const unstated = { setup: undefined }
  expect([outcome(SPOKEN.most, {}), outcome(SPOKEN.most, unstated), outcome(1, unstated)]).toEqual(['pass', 'pass', 'warn'])
})

const inDryRun = (known: AgentFacts): AgentFacts => ({
  ...known,
  state: { ...known.state, brakes: { ...known.state.brakes, isDryRun: true } },
})
const spoil = (id: string): AgentFacts => spoiled[id]?.[1]() ?? expect.fail(id)

test.each([
  ['FreezeModeMissing', inDryRun(spoil('FreezeModeMissing'))],
  ['VolumeNotice', inDryRun(spoil('VolumeNotice'))],
  ['WitnessBehindRoom', healthy().known],
  ['LargePacketsLost', healthy().known],
  ['VmUnprotected', healthy().known],
  ['WatchdogTooShort', spoil('NoWatchdog')],
  ['WatchdogNoWayOut', spoil('NoWatchdog')],
  ['WatchdogMayStop', withKnown({ host: undefined })()],
  ['ClockRateDiffers', withKnown({ clockRates: new Map() })()],
  ['RightsMissing', withKnown({ lackingRights: undefined })()],
  ['NodeUnguarded', withKnown({ count: undefined })()],
  ['DrbdUnreadable', withKnown({ storage: { problem: null, volumes: [], alarms: [] } })()],
])('%s gets no tick without evidence', (id, known) => {
  expect(checkAll(known).find((one) => one.id === id)).toMatchObject({ outcome: 'pass', detail: expect.stringMatching(/^not checked: /) })
})

test('a DRBD peer outside both rooms is a warning in dry run, and an alert only after arming', async () => {
  const { review, metrics } = testTracker(conditionTypes.filter(({ id }) => id === 'DrbdPeerOutsideRooms'))
  const alertsAt = async (known: AgentFacts, nowMs: number) => {
    expect(review({ ...known, nowMs })).toMatchObject([{ severity: 'warn' }])
    return (await metrics.conditionAlert.get()).values.length
  }
  const armed = spoil('DrbdPeerOutsideRooms')
  expect([await alertsAt(inDryRun(armed), 0), await alertsAt(inDryRun(armed), 900_000), await alertsAt(armed, 901_000)]).toEqual([0, 0, 1])
})

test('a volume that fails every request is not reported while its node is fenced', () => {
  const type = conditionTypes.find(({ id }) => id === 'VolumeFailsIo')
  expect(type?.findings({ ...healthy(fencing(first, 'a1')).known, storage: failingStorage })).toEqual([])
})
