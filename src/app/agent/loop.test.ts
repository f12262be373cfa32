/** What the shell of the protocol gives its adapters, and when. */
import { expect, test } from 'vitest'
import { agent, first } from '../../../test/support/protocol-states.ts'
import { createLoop, type LoopAdapters } from './loop.ts'

test('what was learned is passed on when it is on disk, and after that, that it was written', async () => {
  const events: string[] = []
  let written: () => void = () => undefined
  const adapters: LoopAdapters = {
    nowMs: () => 0,
    onInput: () => undefined,
    persist: async () =>
      new Promise((resolve) => {
        events.push('persist')
        written = resolve
      }),
    onPersisted: () => events.push(`persisted, version ${loop.state().disk.persistedVersion}`),
    send: () => undefined,
    askWitness: ({ id }) => Promise.resolve({ kind: 'failed', id, reason: 'none' }),
    contain: () => undefined,
    reboot: () => undefined,
    isAllBound: () => Promise.resolve(false),
    onLearned: ({ epoch }) => events.push(`epoch ${epoch}`),
    askBmc: () => Promise.resolve(undefined),
    onNote: () => undefined,
  }
  const loop = createLoop(agent('a1', { isDiskEmpty: true }).state, adapters)
  events.length = 0
  loop.feed({ kind: 'genesis', membership: first })
  expect(events).toEqual(['persist'])
  const version = loop.state().disk.version
  written()
  await new Promise((resolve) => setImmediate(resolve))
  expect(events).toEqual(['persist', 'epoch 0', `persisted, version ${version}`])
})
