import { expect, test } from 'vitest'
import { emptyFenceStatus, type Fence, type VmRecord } from '../../domain/failover/fence/fence.ts'
import { eventsText, explanationText } from './events.ts'

const learned = {
  time: '12:00:05',
  msg: 'epoch 7: fence',
  epoch: 7,
  cause: { kind: 'fence', reason: 'room b silent' },
  votes: ['a1', 'a2'],
  lastHeard: { b1: 'node 5.1 s ago' },
}
const vm = {
  at: '12:00:20',
  kind: 'VirtualMachine',
  namespace: 'shop',
  name: 'db',
  state: 'running',
  node: 'b1',
  newNode: 'a2',
  proof: 'timed',
}
const fence = {
  name: 'fence-7',
  spec: { reason: 'room b silent' },
  status: { ...emptyFenceStatus, phase: 'Finished', carriedOutBy: 'a1', workloads: [{ ...vm, reason: '' } as VmRecord] },
} as unknown as Fence

test('prints one line for each event, and the remaining details with -o wide', () => {
  expect(eventsText([learned], false)).toBe('12:00:05  epoch 7: fence\n')
  expect(eventsText([learned], true)).toBe('12:00:05  epoch 7: fence (votes a1, a2)\n    reason: room b silent\n    b1: node 5.1 s ago\n')
})

test('a fence is explained from its object and the log, or from the log alone if no API server answers', () => {
  const text = explanationText({ fence, problem: '', events: [learned] })
  expect(text).toContain('fence-7: Finished')
  expect(text).toContain('    b1: node 5.1 s ago\n')
  expect(text).toContain('12:00:20  VirtualMachine shop/db  running  b1 -> a2  timed')
  const alone = explanationText({ fence: null, problem: 'no API server', events: [learned] })
  expect(alone).toContain('no API server\n\n12:00:05')
})
