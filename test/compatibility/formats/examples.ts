/**
 * One example of all that agents say, agree on and store, with each field that there is: a field that is new does not compile here before it is entered.
 * What is encoded of it by the shipped code is compared with what each format had (fields.test.ts).
 */
import { storedStateAsJson } from '../../../src/app/agent/state/durable.ts'
import type { Basis, SavedVolume } from '../../../src/domain/drbd/volume/saved-volume.ts'
import { type KeptReplicas, replicasAsJson } from '../../../src/domain/drbd/volume/state-file.ts'
import type { WireKind, WireMessage } from '../../../src/consensus/wire/message-codec.ts'
import { bootId, clusterId, epoch, incarnation, nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import type { Cause, Membership, VoterKey } from '../../../src/consensus/protocol/membership.ts'
import type { Accepted, Ballot, RefusalReason, Register, Statement } from '../../../src/consensus/protocol/messages.ts'
import type { Durable } from '../../../src/consensus/protocol/state.ts'
import { agreedOf, defaultTimings } from '../../../src/consensus/protocol/timings.ts'
import { storageEntry } from '../../support/storage-entry.ts'

/** No field may be left out, however deep. */
type Full<T> = T extends string | number | boolean | null | undefined | Uint8Array | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown>
  ? T
  : T extends readonly unknown[]
    ? { readonly [K in keyof T]: Full<T[K]> }
    : { readonly [K in keyof T]-?: Full<Exclude<T[K], undefined>> }

const a1 = nodeId('a1')
const life = incarnation('a1-1')
const times = agreedOf(defaultTimings)
const votes = [['a1/a1-1' as VoterKey, 6000]] as const

export const causes: Readonly<Record<Cause['kind'], Full<Cause>>> = {
  genesis: { kind: 'genesis' },
  fence: { kind: 'fence', nodes: [a1], by: a1, reason: 'silent' },
  unfence: { kind: 'unfence', nodes: [a1], by: 'ada' },
  'votes-back': { kind: 'votes-back', nodes: [a1] },
  'vote-shift': { kind: 'vote-shift', witness: 'out' },
  join: { kind: 'join', nodes: [a1] },
  'no-op': { kind: 'no-op' },
  'pause-fencing': { kind: 'pause-fencing', by: 'ada' },
  'resume-fencing': { kind: 'resume-fencing', by: 'ada' },
  maintenance: { kind: 'maintenance', nodes: [a1], isOn: true, by: 'ada' },
  forced: { kind: 'forced', nodes: [a1], by: 'ada', overrules: epoch(1_048_576) },
  format: { kind: 'format', by: 'ada' },
  times: { kind: 'times', by: 'a1' },
}

export const membership: Full<Membership> = {
  clusterId: clusterId('cluster'),
  epoch: epoch(7),
  members: [
    {
      node: a1,
      room: room('a'),
      incarnation: life,
      addresses: [{ path: 'node', host: '10.0.0.1', port: 9812 }],
      standing: 'fenced',
      lastFence: epoch(7),
      isInMaintenance: false,
    },
  ],
  witness: { incarnation: 'w0', isVoting: true },
  preferredRoom: room('a'),
  fencingPausedBy: 'ada',
  votesBefore: votes,
  fenceVotes: [{ epoch: epoch(7), votes, consented: [a1], confirmed: { by: 'ada', nodes: [a1], hasMajority: true }, times, format: 3 }],
  cause: causes.fence,
  format: 2,
  times,
  proofTimes: times,
}

const ballot: Full<Ballot> = { round: 3, node: a1, incarnation: life }
const accepted: Full<Accepted> = { ballot, membership }
const statement: Full<Statement> = {
  bootId: bootId('boot-1'),
  watchdogMs: 5_000,
  killedEpoch: 6,
  isInSync: true,
  witnessVersion: 4,
  isLeaving: false,
  isRestarting: false,
  isAcked: true,
  isApiReachable: true,
  isDryRun: false,
  isInformed: true,
  isInQuarantine: false,
  graceMs: 20_000,
}

export const refusals: { readonly [Code in RefusalReason['code']]: Full<Extract<RefusalReason, { readonly code: Code }>> } = {
  ballot: { code: 'ballot', promised: ballot },
  veto: { code: 'veto', text: 'a1 is alive' },
  epoch: { code: 'epoch', epoch: epoch(7) },
}

export const messages: { readonly [Kind in WireKind]: Full<Extract<WireMessage, { readonly kind: Kind }>> } = {
  heartbeat: { kind: 'heartbeat', sequence: 9, epoch: epoch(7), digest: '00ff', statement },
  ack: { kind: 'ack', sequence: 9, epoch: epoch(7), digest: '00ff' },
  want: { kind: 'want', epoch: epoch(7) },
  consent: { kind: 'consent', statement },
  'ask-doors': { kind: 'ask-doors', epoch: epoch(7) },
  doors: {
    kind: 'doors',
    epoch: epoch(7),
    doors: [{ node: a1, ackedAgoMs: 1_000, installedAgoMs: 2_000, watchdogMs: 5_000, isOfFormerVotes: true, graceMs: 20_000 }],
  },
  learn: { kind: 'learn', membership },
  prepare: { kind: 'prepare', ballot, proposal: membership, isFinishing: false },
  promise: { kind: 'promise', ballot, epoch: epoch(8), accepted },
  accept: { kind: 'accept', ballot, membership },
  accepted: { kind: 'accepted', ballot, epoch: epoch(8) },
  refusal: { kind: 'refusal', ballot, epoch: epoch(8), reason: refusals.veto },
  join: { kind: 'join', room: 'a', addresses: [{ path: 'node', host: '10.0.0.1', port: 9812 }] },
  hello: { kind: 'hello' },
  probe: { kind: 'probe', isEcho: true, atMs: 2_000, askedAtMs: 1_000, padding: 4 },
  'storage-report': {
    kind: 'storage-report',
    epoch: epoch(7),
    sequence: 2,
    page: 0,
    pages: 1,
    entries: [
      {
        resource: 'pvc-1',
        peer: 'b1',
        isOwnUpToDate: true,
        isPrimary: false,
        isFrozen: true,
        isConnected: false,
        isPeerUpToDate: true,
        hasFreezeMode: false,
        isUnlocked: true,
        isCutByForce: false,
        isClient: true,
        isPeerSkipped: false,
        isDetached: false,
        losses: 3,
      },
    ],
  },
  'storage-changes': {
    kind: 'storage-changes',
    epoch: epoch(7),
    sequence: 4,
    base: 2,
    entries: [
      {
        ...storageEntry('b1', { resource: 'pvc-1' }),
        isPeerSkipped: false,
        isDetached: false,
        losses: 3,
        verdict: { isCurrent: true, survivesLoss: false, isPeerClient: false, isPeerRemoved: true },
        repair: {
          suspicion: 'copying',
          isIncomplete: true,
          accusation: 'full',
          isChosen: true,
          hasMarks: true,
          hasMissedNothing: true,
          isPaused: true,
          priority: 1_000,
        },
        resync: { leftKib: 4_096, kibPerSecond: 100 },
      },
    ],
  },
  'storage-request': { kind: 'storage-request' },
  'storage-notes': { kind: 'storage-notes', epoch: epoch(7), notes: [{ resource: 'pvc-1', text: 'waits' }] },
  confirmations: { kind: 'confirmations', deaths: [{ node: a1, epoch: epoch(7), by: 'ada' }] },
  power: { kind: 'power', orders: [{ node: a1, fence: epoch(7), by: a1, number: 1, isOver: false }], off: [{ node: a1, fence: epoch(7) }] },
  datastore: {
    kind: 'datastore',
    sequence: 2,
    epoch: epoch(7),
    role: 'primary',
    vouchesFor: 'b1',
    position: 900,
    confirmed: 800,
    wentOnFor: 6,
    isLast: true,
    isOpen: true,
    isSecured: true,
    answers: 3,
    limits: [200, 8, 10, 0, 64],
    oldestPosition: 16_777_216,
    unmet: ['wal-kept'],
  },
  piece: { kind: 'piece', type: 7, id: 5, index: 1, count: 3, bytes: Buffer.from('abc') },
  setup: { kind: 'setup', formats: { least: 1, most: 2 }, times },
}

const durable: Full<Durable> = {
  membership,
  promised: ballot,
  accepted,
  round: 3,
  installedEpoch: 6,
  killedEpoch: 6,
  freedEpoch: 5,
  witnessSeen: { incarnation: 'w0', version: 4 },
  watchdogs: [{ node: a1, fence: epoch(7), watchdogMs: 5_000, isOfFormerVotes: true, graceMs: 20_000 }],
  bootId: bootId('boot-1'),
  confirmedDeaths: [{ node: a1, epoch: epoch(7), by: 'ada' }],
  powerOrders: [{ node: a1, fence: epoch(7), by: a1, number: 1, isOver: true }],
  distrustedBmcs: [a1],
  isWatchdogWithdrawn: true,
}

const peers = new Set(['b1'])
const epochs = new Map([['b1', 6]])

const volume: Full<SavedVolume> = {
  memory: new Map([
    [
      'b1',
      {
        confirmation: 'confirmed',
        hasPeerFreezeMode: true,
        lostAtMs: 5,
        primaryInEpoch: 6,
        wasPrimary: true,
        connectedAtMs: undefined,
        hasPeerNoticed: false,
        isClient: true,
      },
    ],
  ]),
  touched: peers,
  unlocked: peers,
  stated: epochs,
  verdict: { kind: 'current', epoch: 6, bases: new Map<string, Basis>([...epochs, ['b2', 'connected']]) },
  approval: { by: 'ada', fences: epochs },
  formerQuorum: 'majority',
  isTaken: true,
  left: peers,
  frozen: { peers: ['b1'], isPaused: true },
  suspicion: { kind: 'full' },
  rollbackSource: 'b1',
  accused: new Map([['b1', { need: 'full', atMs: 5, signal: 0, isChosen: true }]]),
  awaitingResync: peers,
  staleMarks: new Map([...peers].map((peer) => [peer, 80])),
  unsavedMarks: peers,
  isOnlySource: true,
  lostMarks: peers,
  differing: peers,
  keptMarks: peers,
  hasVerifyMarks: true,
  mirrors: {
    peers: ['b1', 'a2'],
    skipped: ['a2'],
    hasLostAll: true,
    hadNoData: true,
    late: { peer: 'b2', markedOn: 'b1' },
    overwritten: ['b2'],
  },
  migration: { source: 'b2', hasOldWrites: true, atMs: 5 },
  unread: peers,
  paused: peers,
  prefersRemote: true,
  isPromoteOff: true,
  goneDays: 3,
}

const replicas: Full<KeptReplicas> = { volumes: new Map([['pvc-1', volume]]), acked: new Map([['b1', { fence: 6, atMs: 5 }]]) }

const register: Full<Register> = { incarnation: 'w0', version: 4, membership, accepted }

/** What lies on disks, as JSON. */
export const files: Readonly<Record<string, unknown>> = {
  'protocol.state': storedStateAsJson({ incarnation: life, durable }),
  'replicas.state': replicasAsJson(replicas, { id: bootId('boot-1'), zeroMs: 0 }),
  'register.state': register,
}
