import { expect, test } from 'vitest'
import type { Storage } from '../../domain/drbd/runtime/storage.ts'
import { testEnv } from '../../../test/support/env.ts'
import { agent as protocol, first } from '../../../test/support/protocol-states.ts'
import { step } from '../../consensus/protocol/step.ts'
import { Agent, type AgentGuard, type Ports } from './agent.ts'

test('limits the pets before a save, and announces a new epoch only when it is on disk', () => {
  const events: string[] = []
  let onSaved = (): void => {}
  const ports = {
    // This keeps the coordinator from reading the cluster.
    env: testEnv({ signal: AbortSignal.abort() }),
    first: protocol('a1', { isDiskEmpty: true }).state,
    step: (state, input) => step(state, input, 0),
    persist: (_, onDone) => {
      events.push('persist')
      onSaved = onDone
    },
    send: () => {},
    plugins: [],
    journal: { onMessage: () => {}, onNote: () => {}, onLearned: () => undefined, onPowerOrder: async () => {} },
    openDatastore: () => undefined,
    openStorage: () => ({ onLearned: ({ epoch }) => void events.push(`epoch ${epoch}`) }) satisfies Partial<Storage> as unknown as Storage,
    openGuard: () => ({ limitPets: () => void events.push('limit'), contain: () => {} }) as unknown as AgentGuard,
  } satisfies Partial<Ports<AgentGuard>>
  new Agent(ports as unknown as Ports<AgentGuard>).env.feed({ kind: 'genesis', membership: first })
  expect(events).toEqual(['limit', 'persist'])
  onSaved()
  expect(events).toEqual(['limit', 'persist', 'epoch 0'])
})

test.each([
  [false, 'workloads are paused'],
  [true, 'dry run, no workload is touched; if armed: workloads are paused'],
])('a note claims a pause only if the agent is armed (dry run: %s)', (isDryRun, expected) => {
  const notes: string[] = []
  const ports = {
    env: testEnv({ signal: AbortSignal.abort(), configuration: { isDryRun } }),
    first: protocol('a1').state,
    step: (state: unknown) => ({ state, effects: [{ kind: 'note', code: 'permit-lost', text: 'workloads are paused' }] }),
    plugins: [],
    journal: { onNote: (_: string, text: string) => void notes.push(text) },
    openDatastore: () => undefined,
    openStorage: () => ({}),
    openGuard: () => ({}),
  }
  new Agent(ports as unknown as Ports<AgentGuard>).env.feed({ kind: 'tick' })
  expect(notes).toEqual([expected])
})
