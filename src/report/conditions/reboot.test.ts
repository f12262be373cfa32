import { expect, test } from 'vitest'
import { counted } from '../../../test/support/known.ts'
import { ackedBy, agent, fencing, first, heartbeat, unfencing } from '../../../test/support/protocol-states.ts'
import { storageEntry } from '../../../test/support/storage-entry.ts'
import { nodeId } from '../../consensus/protocol/ids.ts'
import { type Membership, withMaintenance, withStanding } from '../../consensus/protocol/membership.ts'
import type { StorageEntry } from '../../consensus/wire/storage-report.ts'
import { problem } from '../room-loss/problems.ts'
import { type RebootFacts, rebootAnswer } from './reboot.ts'

interface Situation {
  readonly membership?: Membership
  readonly heard?: readonly string[]
  readonly reports?: Readonly<Record<string, readonly StorageEntry[] | undefined>>
  readonly facts?: Partial<RebootFacts>
}

const NOW_MS = 1_000
const withoutWitness: Membership = { ...first, witness: null }

/** Asks the agent of a1 about b1. */
function obstacles({ membership = withoutWitness, heard = ['a2', 'b1', 'b2'], reports = {}, facts }: Situation, node = 'b1') {
  const a1 = agent('a1', { durable: { membership } })
  for (const peer of heard) a1.hear(peer, heartbeat(membership), NOW_MS)
  ackedBy(a1, heard, NOW_MS)
  const reported = (name: string) => (name in reports ? reports[name] : [])
  const known = { state: a1.state, nowMs: NOW_MS, own: reported('a1'), ...facts }
  return rebootAnswer({ ...known, reported: (name) => (name === 'a1' ? undefined : reported(name)) }, node).obstacles.map(
    ({ code, reason }) => `${code}: ${reason}`,
  )
}

test('allows the reboot of a healthy member, and refuses an unknown name', () => {
  expect(obstacles({ reports: { a1: [storageEntry('b1')] } })).toEqual([])
  expect(obstacles({}, 'b7')).toEqual(['not-a-member: b7 is not a member'])
  expect(obstacles({ heard: [] })).toEqual(['unknown: a1 has no permit, so it cannot tell'])
})

test('every other node must vote, unless it is in maintenance', () => {
  const fenced = fencing(withoutWitness, 'b2')
  expect(obstacles({ heard: ['a2', 'b1'] })).toEqual(['node-away: b2 does not answer'])
  for (const membership of [fenced, unfencing(fenced, 'b2')]) expect(obstacles({ membership })).toEqual(['node-away: b2 does not vote yet'])
  expect(obstacles({ membership: { ...fenced, members: withMaintenance(fenced, [nodeId('b2')], true) } })).toEqual([])
})

test('a node that has just regained its vote may still be in quarantine', () => {
  const returned = unfencing(fencing(withoutWitness, 'b2'), 'b2')
  const membership = { ...returned, members: withStanding(returned, [nodeId('b2')], 'voting') }
  expect(obstacles({ membership })).toEqual([expect.stringMatching(/^quarantine: b2 /)])
})

test('a reboot waits for a silent witness if the others have no majority without it', () => {
  expect(obstacles({ membership: first })).toEqual([expect.stringMatching(/^witness: /)])
})

test.each<[string, readonly StorageEntry[] | undefined, RegExp]>([
  ['resynchronises from it', [storageEntry('b1', { isOwnUpToDate: false })], /^replicas: .* pvc-1 /],
  ['has lost its third replica', [storageEntry('b1'), storageEntry('a2', { isConnected: false })], /^replicas: /],
  ['has no disk of its own', [storageEntry('b1', { isClient: true, isOwnUpToDate: false })], /^last-replica: .* pvc-1$/],
  ['has not reported', undefined, /^unknown: .* from a1$/],
])('refuses a reboot while a peer %s', (_, a1, obstacle) => {
  expect(obstacles({ reports: { a1 } })).toEqual([expect.stringMatching(obstacle)])
})

const alone = { isConnected: false, isPeerUpToDate: false }
const diskless = { isClient: true, isOwnUpToDate: false }
const failed = { isOwnUpToDate: false, isDetached: true }
const lastReplica = ['last-replica: no other node in service has a current replica of pvc-1']

test.each<[string, NonNullable<Situation['reports']>, readonly string[]]>([
  ['its VM runs beside the last current replica', { b1: [storageEntry('a2', { ...alone, isPrimary: true })] }, lastReplica],
  ['its VM runs beside the only replica', { b1: [storageEntry('', { ...alone, isPrimary: true })] }, lastReplica],
  ['it has an unused volume with one replica', { b1: [storageEntry('', { ...alone, isPrimary: false })] }, []],
  [
    'the other replica has lost its disk',
    { a1: [storageEntry('b1', failed)], b1: [storageEntry('a1', { isPeerUpToDate: false })] },
    lastReplica,
  ],
  ['one of two other replicas has lost its disk', { a1: [storageEntry('b1', failed)], b2: [storageEntry('b1')] }, []],
  [
    'its diskless VM uses a volume that is resyncing',
    {
      a1: [storageEntry('b1', { isOwnUpToDate: false, isPeerUpToDate: false })],
      b1: [storageEntry('b2', { ...diskless, isPrimary: true })],
    },
    [],
  ],
  ['it has not reported its volumes', { b1: undefined }, ['unknown: there is no recent storage report from b1']],
])('the answer for a node is the one after its drain, if %s', (_, reports, expected) => {
  const membership = { ...withoutWitness, members: withMaintenance(withoutWitness, [nodeId('a2')], true) }
  expect(obstacles({ membership, reports })).toEqual(expected)
})

test('the resync of an unrelated volume does not block a reboot', () => {
  expect(obstacles({ reports: { a1: [storageEntry('b2', { isOwnUpToDate: false })] } })).toEqual([])
})

test('refuses the reboot of a datastore node while the standby may lack writes', () => {
  const facts = { datastore: { isInSync: false } as NonNullable<RebootFacts['datastore']>, instanceNodes: ['a1', 'b1'] }
  expect([obstacles({ facts }), obstacles({ facts }, 'b2')]).toEqual([[expect.stringMatching(/^datastore: /)], []])
})

test('a control plane that would not survive a room prevents no reboot', () => {
  const lost = [problem('ControlPlaneLost', ['b1'], 'etcd', 2, 3, [])]
  expect(obstacles({ facts: { count: counted({ problems: { a: lost, b: lost } }) } })).toEqual([])
})
