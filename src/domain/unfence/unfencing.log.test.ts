import { expect, test } from 'vitest'
import { testEnv } from '../../../test/support/env.ts'
import { exampleFence } from '../../../test/support/failover-examples.ts'
import { agent, fencing, first } from '../../../test/support/protocol-states.ts'
import { nodeId } from '../../consensus/protocol/ids.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { KubeError } from '../../lib/kubernetes/errors.ts'
import { createLog } from '../../lib/observe/log.ts'
import { finishUnfence } from './unfence.ts'
import { Unfencing } from './unfencing.ts'

test('logs a request that waits for the API server once', async () => {
  const lines: string[] = []
  const { state } = agent('a1', { durable: { membership: fencing(first, 'b1') } })
  const away = new KubeError('unavailable', 'nobody answers', { method: 'GET', path: '/', status: 0, reason: 'ECONNREFUSED' })
  const env = testEnv({
    client: { get: async () => Promise.reject(away) } as unknown as KubeClient,
    sleep: async () => {},
    state: () => state,
    log: createLog('warn', 'a1', (line) => void lines.push(line)),
  })
  const unfencing = new Unfencing(env, { reported: () => undefined })
  for (let times = 0; times < 3; times += 1) await unfencing.start(1, [nodeId('b1')], false, 'ada')
  expect(lines).toEqual([expect.stringContaining('un-fence of b1: it failed and will be retried')])
})

test.each([
  ['conflict', 409, 'write-retried'],
  ['unavailable', 503, 'api-unavailable'],
] as const)('the error %s (%i) during the cleanup is logged as %s', async (code, status, expected) => {
  const kinds: string[] = []
  const stopping = new AbortController()
  const error = new KubeError(code, '', { method: 'PATCH', path: '/', status, reason: '' })
  await finishUnfence({
    ...exampleFence,
    lastFence: exampleFence.epoch,
    by: 'ada',
    client: { get: async () => Promise.reject(error) } as unknown as KubeClient,
    clock: { nowMs: () => 0, isoTime: () => '', sleep: async () => stopping.abort() },
    overridden: [],
    signal: stopping.signal,
    onProgress: ({ kind }) => void kinds.push(kind),
  })
  expect(kinds).toEqual([expected])
})
