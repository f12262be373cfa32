import { expect, test } from 'vitest'
import { createStory } from './story.ts'

const ROOMS = new Map([
  ['room-a', ['a1', 'a2']],
  ['room-b', ['b1', 'b2']],
])

function startingStory() {
  const lines: string[] = []
  const vms = ['vm-1', 'vm-2', 'vm-3'].map((name) => ({ name, runStrategy: name === 'vm-3' ? 'Once' : 'Always' }))
  const story = createStory({ rooms: ROOMS, vms, hasFreezeMode: true, print: (line) => void lines.push(line) })
  return { story, lines }
}

function newStory() {
  const { story, lines } = startingStory()
  story.show('the site is ready', 0)
  lines.pop()
  return { story, lines }
}

test('a pause while the agents start is not shown', () => {
  const { story, lines } = startingStory()
  story.onContained('a1', 'pause', 1_000)
  story.tick(3_000)
  story.onContained('a1', 'none', 3_000)
  story.show('the site is ready', 5_000)
  expect(lines).toEqual(['   5.0 s  the site is ready'])
})

test('simultaneous events on all nodes of a room share one line that names the room', () => {
  const { story, lines } = newStory()
  story.onContained('b2', 'kill', 1_000)
  story.onContained('b1', 'kill', 1_900)
  story.tick(2_500)
  expect(lines).toEqual([])
  story.tick(3_500)
  expect(lines).toEqual(['   1.0 s  Killed: whatever was left on room-b'])
})

test('an epoch is shown once, with its reason and its voters', () => {
  const { story, lines } = newStory()
  const cause = { kind: 'fence', nodes: ['b1', 'b2'], by: 'a1', reason: 'silent on every path' }
  story.onLogLine('a1', { epoch: 1, cause, votes: ['a1', 'a2', 'the witness'] }, 100)
  story.onLogLine('a2', { epoch: 1, cause }, 200)
  story.tick(10_000)
  expect(lines).toEqual(['   0.1 s  Fenced: room-b (silent on every path; votes: a1, a2, the witness)'])
})

test('a failover’s wait is shown only if it lasts', () => {
  const { story, lines } = newStory()
  const blocked = (workload: string) => story.onLogLine('a1', { event: 'blocked', workload, reason: 'no replica' }, 0)
  blocked('vms/vm-1')
  blocked('vms/vm-2')
  story.onLogLine('a1', { event: 'vm-ordered', vm: 'vms/vm-1', proof: 'storage' }, 1_000)
  for (const atMs of [4_000, 5_000, 7_000, 12_000]) story.tick(atMs)
  expect(lines).toEqual([
    '   1.0 s  Proved: 1 lost VMs write no more (their volumes are cut off, in freeze mode). They start elsewhere',
    '   5.0 s  Still down: vms/vm-2 (no replica)',
  ])
})

test('the number of writing VMs is shown once it is steady, with the reason for a VM that stays down', () => {
  const { story, lines } = newStory()
  story.onWriting(new Set(['vm-1', 'vm-2', 'vm-3']), 0)
  story.onWriting(new Set(['vm-1', 'vm-2', 'vm-3']), 2_000)
  story.onWriting(new Set(), 2_300)
  story.onWriting(new Set(['vm-1', 'vm-2']), 2_600)
  story.onWriting(new Set(['vm-1', 'vm-2']), 4_200)
  story.tick(9_000)
  expect(lines).toEqual(['   2.6 s  2 of 3 VMs write (vm-3 may run only once)'])
})

test.each([
  [2_000, []],
  [6_000, ['   4.0 s  1 of 3 VMs write']],
])('a step of a recovery that lasts %i ms adds %j', (forMs, added) => {
  const { story, lines } = newStory()
  const write = (vms: string[], ...times: number[]) => times.forEach((atMs) => story.onWriting(new Set(vms), atMs))
  write(['vm-1', 'vm-2', 'vm-3'], 0)
  write([], 1_000, 3_000)
  write(['vm-1'], 4_000, 4_000 + forMs)
  write(['vm-1', 'vm-2', 'vm-3'], 11_000, 13_000)
  story.tick(20_000)
  expect(lines).toEqual(['   1.0 s  0 of 3 VMs write', ...added, '  11.0 s  All 3 VMs write'])
})

test('an operator’s action is shown at once, after all pending lines', () => {
  const { story, lines } = newStory()
  story.onReset('b1', 'watchdog', 900)
  story.show('*** the link is cut', 1_000)
  expect(lines).toEqual(['   0.9 s  Reset: b1 (watchdog)', '   1.0 s  *** the link is cut'])
})

test('times never decrease, even if an event is noticed late', () => {
  const { story, lines } = newStory()
  story.show('*** room-b gets its power back', 5_000)
  story.onContained('b1', 'kill', 4_800)
  story.tick(10_000)
  expect(lines.map((line) => Number.parseFloat(line))).toEqual([5, 5])
})
