/** On recordings of DRBD 9.3.3. In each short cut, b1 lost both a1 and the diskless writer a2 for 3.5 s. */
import { expect, test } from 'vitest'
import { drbdFixture } from '../../../../test/support/survivor-views.ts'
import type { Resource } from '../model.ts'
import { parseEvent } from './events2.ts'
import { SignalDetector } from './signals.ts'

const NODES = ['a1', 'b1', 'a2']

/** Each node's signals, oldest first. */
function signalsIn(recording: string, more = '') {
  const detector = new SignalDetector()
  const events = `${drbdFixture(`${recording}.events2`)}${more}`.trim().split('\n').map(parseEvent)
  for (const event of events) detector.apply(event)
  const volume = events[0]?.fields.get('name')?.slice(0, 2)
  const of = (node: string): readonly string[] => {
    const empty = { name: `${volume}${node}`, connections: NODES.map((peer, peerNodeId) => ({ peer, peerNodeId })) } as unknown as Resource
    const { signals: { last: _, ...own } = {}, connections } = detector.addTo(empty)
    const ofPeers = connections.flatMap(({ peer, signals = {} }) =>
      Object.entries(signals).map(([kind, at]) => [`${kind} ${peer}`, at] as const),
    )
    return [...Object.entries(own), ...ofPeers]
      .filter(([, at]) => at !== undefined)
      .toSorted(([, a], [, b]) => a - b)
      .map(([kind]) => kind)
  }
  return Object.fromEntries(NODES.map((node) => [node, of(node)]))
}

test('both replicas see the rise after which b1 missed a write, and the writer does not clear it', () => {
  expect(signalsIn('short-cut-replicas-first')).toEqual({
    a1: ['metWithoutResync b1', 'disturbed', 'peerDiskRose b1'],
    b1: ['metWithoutResync a1', 'disturbed', 'raisedOwnDisk a2'],
    a2: ['metWithoutResync b1', 'disturbed'],
  })
})

test('no disk rises if the writer reconnects first', () => {
  expect(signalsIn('short-cut-writer-first')).toEqual({
    a1: ['metWithoutResync b1', 'disturbed'],
    b1: ['metWithoutResync a1', 'disturbed'],
    a2: ['metWithoutResync b1', 'disturbed', 'returnedInTime b1'],
  })
})

test('a writer that stayed frozen clears the replica that rose', () => {
  expect(signalsIn('short-cut-stuck')).toMatchObject({
    b1: ['metWithoutResync a1', 'disturbed', 'raisedOwnDisk a2'],
    a2: ['closedWhileUp a1', 'metWithoutResync b1', 'disturbed', 'returnedInTime b1'],
  })
})

test('a writer that resumes on the rise of one of two Outdated replicas clears only that one', () => {
  expect(signalsIn('both-outdated')['a2']?.filter((kind) => kind.startsWith('returnedInTime'))).toEqual(['returnedInTime b1'])
})

test.each([
  ['DRBD sends it no more writes', 'change peer-device name:v0a2 peer-node-id:1 conn-name:b1 volume:0 peer-disk:Outdated'],
  ['events may be missing', 'exists resource name:v0a2 role:Primary suspended:no'],
])('a writer no longer clears a replica once %s', (_, line) => {
  expect(signalsIn('short-cut-writer-first', line)['a2']).not.toContain('returnedInTime b1')
})

test('only a copy of every block counts as a full copy, and the end of a copy is no rise', () => {
  expect(signalsIn('full-copy')).toEqual({ a1: ['resyncedTo b1'], b1: ['fullCopyBegan', 'resyncedFrom a1'], a2: [] })
  expect(signalsIn('marked-copy')).toEqual({ a1: ['resyncedTo b1'], b1: ['resyncedFrom a1'], a2: [] })
})

test('a rise from Inconsistent is a disturbance, unless a resync has ended on that connection', () => {
  const ofA1 = (replication: string) => `change peer-device name:v1b1 peer-node-id:0 volume:0 replication:${replication}\n`
  const rise = `change connection name:v1b1 peer-node-id:2 connection:Connecting role:Unknown
change device name:v1b1 volume:0 disk:Inconsistent
change connection name:v1b1 peer-node-id:2 connection:Connected role:Primary
change device name:v1b1 volume:0 disk:UpToDate`
  const last = (before: string) => signalsIn('full-copy', before + rise)['b1']?.at(-1)
  expect([last(''), last(ofA1('Off') + ofA1('Established'))]).toEqual(['raisedOwnDisk a2', 'disturbed'])
})

test('a third replica sees no rise at the end of a copy whose target has paused their resyncs', () => {
  const ofB1 = (fields: string) => `change peer-device name:v0a1 peer-node-id:1 volume:0 ${fields}\n`
  const copy = ofB1('peer-disk:Inconsistent') + ofB1('peer-disk:UpToDate')
  const isRise = (before: string) => signalsIn('marked-copy', before + copy)['a1']?.includes('peerDiskRose b1')
  expect([isRise(ofB1('resync-suspended:peer')), isRise('')]).toEqual([false, true])
})

test('a detach is a disturbance at both ends', () => {
  const detach = 'change device name:v0a1 volume:0 disk:Diskless\nchange peer-device name:v0b1 peer-node-id:0 volume:0 peer-disk:Diskless'
  expect(signalsIn('marked-copy', detach)).toMatchObject({ a1: ['resyncedTo b1', 'disturbed'], b1: ['resyncedFrom a1', 'disturbed'] })
})

test('a resync of no block is no copy', () => {
  const empty = 'change peer-device name:v0a1 peer-node-id:1 volume:0 replication:SyncTarget out-of-sync:0'
  expect(signalsIn('marked-copy', empty)['a1']).toEqual(['resyncedTo b1'])
})

test('a connection counts as closed by a command only if it was up, and until it is opened again', () => {
  const isClosed = (...states: readonly string[]) =>
    signalsIn('marked-copy', states.map((state) => `change connection name:v0a1 peer-node-id:1 connection:${state}\n`).join(''))[
      'a1'
    ]?.includes('closedWhileUp b1')
  const closing = ['Disconnecting', 'StandAlone']
  expect([isClosed(...closing), isClosed('Connecting', ...closing), isClosed(...closing, 'Connecting')]).toEqual([true, false, false])
})

test('a demotion is a signal on its own node and on a connected peer, and a Secondary that connects is not', () => {
  const peer = (fields: string) => `change connection name:v0a1 peer-node-id:2 ${fields}\n`
  const demotions = ['change resource name:v0a1 role:Secondary', peer('role:Primary') + peer('role:Secondary')]
  const connect = peer('connection:Connecting role:Unknown') + peer('connection:Connected role:Secondary')
  expect([...demotions, connect].map((more) => signalsIn('marked-copy', more)['a1']?.includes('demoted'))).toEqual([true, true, false])
})

test('a full copy fills a replaced disk only if that was attached beside a Primary, and was not UpToDate since', () => {
  const isReplaced = (role: string, ...disks: readonly string[]) => {
    const events = [
      `connection name:v0a1 peer-node-id:2 role:${role}`,
      ...['Diskless', 'Attaching', ...disks].map((disk) => `device name:v0a1 volume:0 disk:${disk}`),
      'peer-device name:v0a1 peer-node-id:1 volume:0 replication:StartingSyncT',
    ]
    return signalsIn('marked-copy', events.map((event) => `change ${event}\n`).join(''))['a1']?.includes('diskReplaced')
  }
  const cases = [isReplaced('Primary', 'Inconsistent'), isReplaced('Secondary', 'Inconsistent'), isReplaced('Primary', 'UpToDate')]
  expect(cases).toEqual([true, false, false])
})

test('a change to a second source with every block marked begins no full copy, unless the first resync has ended', () => {
  const of = (id: number, fields: string) => `change peer-device name:v0a1 peer-node-id:${id} volume:0 ${fields}\n`
  const begins = (first: string) => {
    const events = of(1, 'replication:SyncTarget out-of-sync:8') + of(1, `replication:${first}`)
    const second = `change device name:v0a1 volume:0 size:4096\n${of(3, 'replication:SyncTarget out-of-sync:4096')}`
    return signalsIn('marked-copy', events + second)['a1']?.includes('fullCopyBegan')
  }
  expect(['PausedSyncT', 'Established', 'Off'].map(begins)).toEqual([false, true, true])
})

test('a handshake counts as one without a resync only if it ends as Established beside a disk that is not Inconsistent', () => {
  const counts = (fields: string) => {
    const events = ['replication:Off peer-disk:DUnknown', fields].map(
      (one) => `change peer-device name:v0a1 peer-node-id:1 volume:0 ${one}\n`,
    )
    return signalsIn('marked-copy', events.join(''))['a1']?.includes('metWithoutResync b1')
  }
  const handshakes = ['Established peer-disk:Consistent', 'WFBitMapS peer-disk:Outdated', 'Established peer-disk:Inconsistent']
  expect(handshakes.map((one) => counts(`replication:${one}`))).toEqual([true, false, false])
})

test('a source that was paused before the agent started counts as one that has begun', () => {
  const begins = (verb: string) => {
    const paused = `${verb} peer-device name:v0a1 peer-node-id:1 volume:0 replication:PausedSyncT out-of-sync:8\n`
    const second = 'change peer-device name:v0a1 peer-node-id:3 volume:0 replication:SyncTarget out-of-sync:4096'
    return signalsIn('marked-copy', `change device name:v0a1 volume:0 size:4096\n${paused}${second}`)['a1']?.includes('fullCopyBegan')
  }
  expect(['exists', 'change'].map(begins)).toEqual([false, true])
})

test('a disk counts as replaced alone if no peer was UpToDate at the attach, even if one is when the copy begins', () => {
  const source = 'peer-device name:v0a1 peer-node-id:1 volume:0'
  const replacements = (peerDisk: string) => {
    const events = [
      'connection name:v0a1 peer-node-id:2 role:Primary',
      `${source} peer-disk:${peerDisk}`,
      ...['Diskless', 'Attaching', 'Inconsistent'].map((disk) => `device name:v0a1 volume:0 disk:${disk}`),
      `${source} replication:WFBitMapT peer-disk:UpToDate`,
      `${source} replication:StartingSyncT`,
    ]
    const signals = signalsIn('marked-copy', events.map((event) => `change ${event}\n`).join(''))['a1']
    return ['diskReplaced', 'diskReplacedAlone'].map((name) => new RegExp(`\\b${name}\\b`).test(String(signals)))
  }
  expect([replacements('UpToDate'), replacements('DUnknown')]).toEqual([
    [true, false],
    [false, true],
  ])
})
