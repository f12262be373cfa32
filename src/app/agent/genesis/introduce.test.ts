import { expect, test } from 'vitest'
import { agent } from '../../../../test/support/protocol-states.ts'
import { bootId } from '../../../consensus/protocol/ids.ts'
import { fencedTaint } from '../../../domain/failover/fence/taints.ts'
import { identityOf, Introduction } from './introduce.ts'

test('an agent with an empty state directory does not claim a permit in this boot', () => {
  expect(identityOf(agent('b1', { isDiskEmpty: true, boot: 'boot2' }).state, '1.0.0')).not.toHaveProperty('permittedIn')
  expect(identityOf(agent('b1', { boot: 'boot2' }).state, '1.0.0')).toHaveProperty('permittedIn', 'boot1')
})

test('the first permit after a reboot is published immediately, even right after an epoch', async () => {
  const { state } = agent('b1', { boot: 'boot2' })
  const published: string[] = []
  const stopping = new AbortController()
  const env = {
    client: { get: async () => ({}), patchMerge: async (_: string, patch: object) => published.push(JSON.stringify(patch)) },
    state: () => state,
    nowMs: () => state.epoch.learnedAtMs + 1,
    sleep: async () => {
      if (state.process.hasHadPermit) stopping.abort()
      Object.assign(state.process, { hasHadPermit: true })
      Object.assign(state.durable, { bootId: bootId('boot2') })
    },
    signal: stopping.signal,
  }
  await new Introduction(env as never, {} as never, {} as never, { version: '1.0.0', leftoverBootGuard: undefined, wallMs: Date.now }).run()
  expect(published).toEqual([expect.stringContaining('boot1'), expect.stringContaining('boot2')])
})

test('an agent tells the protocol of the fence taint that its node has', async () => {
  const { state } = agent('b1')
  const inputs: unknown[] = []
  const stopping = new AbortController()
  const env = {
    client: { get: async () => ({ spec: { taints: [fencedTaint(1)] } }), patchMerge: async () => ({}) },
    state: () => state,
    feed: (input: unknown) => inputs.push(input),
    nowMs: () => 0,
    sleep: async () => stopping.abort(),
    signal: stopping.signal,
  }
  await new Introduction(env as never, {} as never, {} as never, { version: '1.0.0', leftoverBootGuard: undefined, wallMs: Date.now }).run()
  expect(inputs).toEqual([{ kind: 'tainted', epoch: 1 }])
})
