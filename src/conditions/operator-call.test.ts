import { expect, test } from 'vitest'
import { createMetrics } from '../observe/metrics.ts'
import type { AgentNeed } from './operator-needs.ts'
import { createOperatorCall, type OperatorCallOptions } from './operator-call.ts'

const votes: AgentNeed = { wait: 'votes', nodes: ['b1'], waitingFor: 'room a is gone', next: 'go and look' }
const silence: AgentNeed = { wait: 'silence', nodes: ['b2'], waitingFor: 'b2 silent', next: 'if it is off' }

function scene(more: Partial<OperatorCallOptions> = {}) {
  const clock = { nowMs: 0, isApiReachable: false }
  const logged: string[] = []
  const events: { readonly regarding: { readonly name: string }; readonly note: string }[] = []
  const metrics = createMetrics()
  const call = createOperatorCall({
    client: { create: async (_path: string, event: (typeof events)[number]) => void events.push(event) } as never,
    node: 'b1',
    nowMs: () => clock.nowMs,
    isoTime: () => '2026-01-01T00:00:00Z',
    hasEvents: true,
    isApiReachable: () => clock.isApiReachable,
    isCoordinator: () => false,
    signal: new AbortController().signal,
    log: { warn: (_fields: object, text: string) => void logged.push(text) } as never,
    metrics,
    ...more,
  })
  const gauge = async () => (await metrics.operatorNeeded.get()).values.map(({ labels }) => labels.next)
  return { clock, logged, events, call, gauge }
}

test('a short loss calls nobody', async () => {
  const { clock, logged, call, gauge } = scene()
  call.review([votes])
  clock.nowMs = 14_000
  call.review([votes])
  call.review([])
  clock.nowMs = 16_000
  call.review([votes])
  expect([logged, call.needs(), await gauge()]).toEqual([[], [], []])
})

test('what lasts is logged and measured, and has one Event as soon as an API server takes it', async () => {
  const { clock, logged, events, call, gauge } = scene()
  call.review([votes])
  clock.nowMs = 15_000
  call.review([votes])
  expect(logged).toEqual(['an operator is needed: room a is gone. go and look'])
  expect(events).toEqual([])
  clock.isApiReachable = true
  for (let times = 0; times < 3; times++) call.review([votes])
  await Promise.resolve()
  expect(events).toMatchObject([{ regarding: { kind: 'Node', name: 'b1' }, type: 'Warning', note: 'room a is gone. go and look' }])
  expect(await gauge()).toEqual(['go and look'])
  call.review([])
  expect(await gauge()).toEqual([])
})

test('of silent nodes one agent writes the Event, and of a fence its executor', async () => {
  const fence: AgentNeed = { ...silence, wait: 'fence', next: 'confirm' }
  for (const isCoordinator of [false, true]) {
    const { clock, events, call } = scene({ isCoordinator: () => isCoordinator })
    clock.isApiReachable = true
    call.review([silence, fence])
    clock.nowMs = 15_000
    call.review([silence, fence])
    await Promise.resolve()
    expect(events.map(({ regarding }) => regarding.name)).toEqual(isCoordinator ? ['b2'] : [])
  }
})
