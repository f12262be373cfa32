import { expect, test } from 'vitest'
import { exampleRecord } from '../../../../test/support/failover-examples.ts'
import { fencing, first } from '../../../../test/support/protocol-states.ts'
import { fenceOfRoomB, watched } from '../../../../test/support/watched.ts'
import { verdictOf } from './verdict.ts'

const fenced = fencing(first, 'b1', 'b2')
const counts = { pods: 0, vms: 9, running: 9, held: 0, unplaced: 0, volumeAttachments: 0 }
const workloadsOf = (running: number) =>
  Array.from(
    { length: 9 },
    (_, index) => ({ ...exampleRecord(`vm-${index}`), at: '', state: index < running ? 'running' : 'ordered' }) as const,
  )

test('yes, while all is well', () => {
  expect(verdictOf(watched())).toMatchObject({ answer: 'Yes', because: [expect.stringContaining('All is well')], now: [] })
})

test('not yet, while a room is silent: it counts down to the fence', () => {
  const { answer, because } = verdictOf(watched({ silentMs: { b1: 3_000, b2: 4_000 } }))
  expect(answer).toBe('Not yet')
  expect(because).toEqual(['b has been silent for 3 s. Unless it is heard again, it is fenced in 4 s at most.'])
  expect(verdictOf(watched({ silentMs: { b2: 4_000 } })).because).toEqual([
    'b2 has been silent for 4 s. Unless it is heard again, it is fenced in 18 s at most.',
  ])
})

test('not yet, while VMs are on their way; yes, when they run, with what can wait until morning', () => {
  const silentMs = { b1: 30_000, b2: 30_000 }
  const on = (phase: 'Acting' | 'Finished', running: number) =>
    verdictOf(watched({ membership: fenced, silentMs, fences: [fenceOfRoomB({ phase, workloads: workloadsOf(running) })] }))
  expect(on('Acting', 4)).toMatchObject({ answer: 'Not yet', because: ['fence-1 is under way. 4 of 9 VMs run again, 5 starting.'] })
  const beginning = watched({ membership: fenced, silentMs, fences: [fenceOfRoomB({ phase: 'Recorded' })] })
  expect(verdictOf(beginning).because).toEqual(['fence-1 is under way.'])
  expect(on('Finished', 9)).toMatchObject({
    answer: 'Yes',
    because: [expect.stringContaining('and is fenced (fence-1). 9 of 9 VMs run again.')],
    later: expect.arrayContaining([expect.objectContaining({ waitingFor: expect.stringContaining('a may not be lost now') })]),
  })
})

test('no, while something waits for an operator, with the command first', () => {
  const operator = { waitingFor: 'nothing proves that b1 stopped', next: 'roomfence confirm-dead --node b1 --by NAME' }
  expect(verdictOf(watched({ membership: fenced, fences: [fenceOfRoomB({ phase: 'NeedsOperator', operator, counts })] }))).toMatchObject({
    answer: 'No',
    now: [operator],
  })
  const unplaced = { ...counts, unplaced: 2 }
  expect(verdictOf(watched({ membership: fenced, fences: [fenceOfRoomB({ phase: 'Finished', counts: unplaced })] })).now).toMatchObject([
    { waitingFor: '2 pods find no node after fence-1' },
  ])
})

test('a node without votes calls nobody where the others have fenced it', () => {
  const need = { id: 'NoPermit', isUrgent: true, wait: 'votes', reason: 'room b is gone', next: 'go and look' }
  const shell = { conditions: [need] }
  const own = { ...fenceOfRoomB({ phase: 'Finished', counts }), spec: { ...fenceOfRoomB({}).spec, nodes: ['a1', 'a2'] } }
  expect(verdictOf(watched({ hasPermit: false, shell })).answer).toBe('No')
  expect(verdictOf(watched({ hasPermit: false, shell, fences: [own] })).answer).toBe('Not yet')
})

test('not yet, between the choice of a fence and the first that is known of it', () => {
  expect(verdictOf(watched({ membership: fenced }))).toMatchObject({
    answer: 'Not yet',
    because: [expect.stringMatching(/^fence-1 is chosen/)],
  })
})

test('who cannot see what came back does not say that all is well', () => {
  expect(verdictOf(watched({ membership: fenced, problem: 'no API server' })).answer).toBe('Not yet')
})
