import { expect, test } from 'vitest'
import { agent, fencing, first } from '../../../test/support/protocol-states.ts'
import { nodeId } from '../../consensus/protocol/ids.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { KubeError } from '../../lib/kubernetes/errors.ts'
import { createLog } from '../../lib/observe/log.ts'
import { createUnfencing, type UnfencingOptions } from './unfencing.ts'

test('a request that waits for the API server is one line in the log, which is kept for what matters more', async () => {
  const lines: string[] = []
  const { state } = agent('a1', { durable: { membership: fencing(first, 'b1') } })
  const away = new KubeError('unavailable', 'nobody answers', { method: 'GET', path: '/', status: 0, reason: 'ECONNREFUSED' })
  const unfencing = createUnfencing({
    configuration: { failover: {}, networkFence: { classes: {} } } as unknown as UnfencingOptions['configuration'],
    client: { get: async () => Promise.reject(away) } as unknown as KubeClient,
    clock: { nowMs: () => 0, isoTime: () => '', sleep: async () => {} },
    state: () => state,
    reported: () => undefined,
    requestUnfence: () => {},
    signal: new AbortController().signal,
    log: createLog('warn', 'a1', (line) => void lines.push(line)),
  })
  for (let times = 0; times < 3; times += 1) await unfencing.start(1, [nodeId('b1')], false, 'ada')
  expect(lines).toEqual([expect.stringContaining('un-fence of b1: it failed and will be retried')])
})
