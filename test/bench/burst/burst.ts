/** Calls an API server as fast as it answers, from a separate thread that parses nothing. */
import { Worker } from 'node:worker_threads'
import { podsPath } from '../../e2e/cluster/api/objects.ts'
import type { Access, ApiObject } from '../../support/api-client.ts'

export interface BurstCall {
  readonly method: 'POST' | 'DELETE'
  readonly path: string
  readonly body: object
}

export interface Burst {
  readonly access: Access
  readonly calls: readonly BurstCall[]
  readonly concurrency: number
}

/** A forced deletion of exactly this pod. */
export const removal = ({ namespace = '', name, uid }: ApiObject['metadata']): BurstCall => ({
  method: 'DELETE',
  path: `${podsPath(namespace)}/${name}`,
  body: { apiVersion: 'v1', kind: 'DeleteOptions', gracePeriodSeconds: 0, preconditions: { uid } },
})

/** @returns calls a second; rejects when one of them is refused */
export const burst = async (wanted: Burst): Promise<number> =>
  new Promise((resolve, reject) => {
    const worker = new Worker(new URL('./burst-worker.ts', import.meta.url), { workerData: wanted })
    worker.once('message', (ms: number) => resolve((wanted.calls.length * 1_000) / ms))
    worker.once('error', reject)
  })
