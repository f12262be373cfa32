/** An API server answers 429 with Retry-After during the deletes. */
import { describe, expect } from 'vitest'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import { KubeError } from '../../../src/lib/kubernetes/errors.ts'
import type { ProxiedRequest } from '../../support/proxy.ts'
import { LOST_ROOM, SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import { createDeployment } from './harness/objects.ts'

const REPLICAS = 24
/** Let through before the refusals. */
const UNTIL_REFUSED = 5
const REFUSALS = 3
/** Long enough for calls to be under way together, short of what counts as slow. */
const LATENCY_MS = 200

interface Pressed extends ObservedFailover {
  readonly result: FailoverResult
  readonly deletes: readonly ProxiedRequest[]
  /** When the client saw the first 429, and began its next delete. The proxy's times would include delays of a busy machine. */
  readonly refusedAtMs: number
  readonly resumedAtMs: number
  /** The client's deletes. */
  readonly calls: readonly { readonly startedAtMs: number; readonly endedAtMs: number }[]
}

async function setup(cluster: Cluster): Promise<Pressed> {
  await createDeployment(cluster.api, cluster.namespace, { name: 'web', room: LOST_ROOM, replicas: REPLICAS })
  await cluster.podsRun('web', LOST_ROOM, REPLICAS)
  const { client, proxy } = await cluster.throughProxy()
  const isDelete = ({ method }: { readonly method: string }): boolean => method === 'DELETE'
  let passed = 0
  let refused = 0
  proxy.set(
    { appliesTo: isDelete, latencyMs: LATENCY_MS },
    {
      appliesTo: (request) => {
        if (!isDelete(request)) return false
        if (passed < UNTIL_REFUSED) passed++
        else return refused++ < REFUSALS
        return false
      },
      answer: { status: 429, retryAfterSeconds: 1 },
    },
  )
  cluster.withoutEviction()
  await cluster.powerOff()
  let refusedAtMs = Infinity
  let resumedAtMs = Infinity
  const calls: Pressed['calls'][number][] = []
  const timedDelete: typeof client.delete = async (path, options) => {
    const startedAtMs = performance.now()
    if (refusedAtMs !== Infinity) resumedAtMs = Math.min(resumedAtMs, startedAtMs)
    return client
      .delete(path, options)
      .catch((error: unknown) => {
        if (error instanceof KubeError && error.retryAfterMs !== undefined) refusedAtMs = Math.min(refusedAtMs, performance.now())
        throw error
      })
      .finally(() => calls.push({ startedAtMs, endedAtMs: performance.now() }))
  }
  const observed = await cluster.failedOver({ client: { ...client, delete: timedDelete }, config: { maxConcurrency: 12 } })
  return { ...observed, deletes: proxy.requests.filter(isDelete), calls, refusedAtMs, resumedAtMs }
}

describe('an API server that throttles', () => {
  const test = sharedCluster('pressure', setup)

  test('order-retry-after-honoured: after a 429, no call starts until Retry-After has passed', async ({
    observed: { deletes, events, result, refusedAtMs, resumedAtMs },
    cluster,
  }) => {
    const refused = deletes.findIndex(({ status }) => status === 429)
    expect(refused).toBeGreaterThan(-1)
    expect(result.outcome).toBe('finished')
    expect(events).toContainEqual(expect.objectContaining({ kind: 'api-unavailable', retryInMs: 1_000 }))
    expect(resumedAtMs).toBeLessThan(Infinity)
    expect(resumedAtMs - refusedAtMs).toBeGreaterThan(990)
    await cluster.podsRun('web', SURVIVING_ROOM, REPLICAS)
  })

  test('order-concurrency-bounded-and-halved: the number of concurrent calls is bounded, and a 429 halves it', ({
    observed: { calls, resumedAtMs },
  }) => {
    const inFlightAt = (atMs: number): number => calls.filter((call) => call.startedAtMs <= atMs && atMs < call.endedAtMs).length
    const before = Math.max(...calls.map(({ startedAtMs }) => inFlightAt(startedAtMs)))
    // Each success raises the limit again, so count only the calls that start before the first answer.
    const later = calls.filter(({ startedAtMs }) => startedAtMs >= resumedAtMs)
    const after = later.filter(({ startedAtMs }) => later.every(({ endedAtMs }) => startedAtMs < endedAtMs)).length
    expect(before).toBeGreaterThan(4)
    expect(before).toBeLessThanOrEqual(12)
    expect(after).toBeGreaterThan(0)
    expect(after).toBeLessThanOrEqual(before / 2)
  })
})
