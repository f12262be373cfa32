import { expect, test } from 'vitest'
import { fencing, first } from '../../../../test/support/protocol-states.ts'
import { fenceOfRoomB, watched } from '../../../../test/support/watched.ts'
import type { RecordedWorkload } from '../../../domain/failover/fence/fence.ts'
import { partsOf } from './parts.ts'

const plain = (part: string): string =>
  part
    .replaceAll(/<[^>]+>/g, ' ')
    .replaceAll(/\s+/g, ' ')
    .trim()

const workload = (name: string, more: Partial<RecordedWorkload>): RecordedWorkload => ({
  kind: 'VirtualMachine',
  namespace: 'shop',
  name,
  uid: name,
  node: 'b1',
  priority: 0,
  runStrategy: 'Always',
  phaseBefore: 'Running',
  state: 'waiting',
  proof: '',
  reason: '',
  newNode: '',
  startAsked: false,
  at: '2026-12-22T01:24:05Z',
  ...more,
})

test('every part says in words what is so', () => {
  const fence = fenceOfRoomB({
    phase: 'Acting',
    counts: { pods: 2, vms: 2, running: 1, held: 0, unplaced: 0, volumeAttachments: 0 },
    workloads: [workload('db', { state: 'running', newNode: 'a2' }), workload('<b>web</b>', { state: 'held', reason: 'no replica' })],
  })
  const parts = partsOf(
    watched({ membership: fencing(first, 'b1', 'b2'), silentMs: { b1: 9_000, b2: 9_000 }, fences: [fence] }),
    '03:00:00',
  )
  expect(parts.title).toBe('Not yet: roomfence')
  expect(plain(parts.rooms)).toContain('a: RUNS 2 of 2 nodes heard, 0 fenced. May be lost now: NO. b: FENCED 0 of 2 nodes heard, 2 fenced.')
  expect(plain(parts.evidence)).toContain('a2 a votes 0.2 s never')
  expect(plain(parts.evidence)).toContain('b1 b FENCED never never ? ?')
  expect(plain(parts.way)).toMatch(/starting shop\/\S+ 0 s b1 no replica runs shop\/db - b1 -&gt; a2$/)
  expect(parts.way).toContain('&lt;b&gt;web&lt;/b&gt;')
  expect(plain(parts.history)).toContain('2026-12-22 01:23:59 UTC fence-1 room b silent on every path Acting. 1 of 2 VMs run again')
})

test('a failover that has recorded no VM yet does not count "0 of 0"', () => {
  const fences = [fenceOfRoomB({ phase: 'Recorded', workloads: [] })]
  const { history } = partsOf(watched({ membership: fencing(first, 'b1', 'b2'), fences }), '03:00:00')
  expect(plain(history)).toContain('No VM is recorded for it.')
})

test('nothing but the time of day changes while all is well', () => {
  const [one, other] = ['03:00:00', '03:00:01'].map((time) => partsOf(watched(), time))
  expect({ ...one, foot: '' }).toEqual({ ...other, foot: '' })
  expect(plain(one?.way ?? '')).toBe('No VM has been lost.')
})
