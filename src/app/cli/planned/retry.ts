/** Repeats the calls of `evacuate` and `rebalance` that fail because the API server is busy or restarting, as it is during patching. */
import { setTimeout as sleep } from 'node:timers/promises'
import pRetry from 'p-retry'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError, isTransient } from '../../../lib/kubernetes/errors.ts'
import { AgentUnavailableError } from '../workstation.ts'

export interface MigrationRun {
  readonly client: KubeClient
  readonly roomLabel: string
  readonly print: (line: string) => void
  /** On the clock of `performance.now()`. */
  readonly untilMs: number
  readonly lookEveryMs: number
}

const MAX_BACKOFF_LOOKS = 5

/** A certificate that does not verify is a mistake in the kubeconfig, and waiting does not help. */
export const isWorthRetrying = (error: unknown): boolean =>
  error instanceof AgentUnavailableError || (isKubeError(error) && isTransient(error) && !/CERT|VERIFY/.test(error.reason))

export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : 'unknown error')

/** Rejects with the last error when the run's time or `retries` are used up. */
export async function retry<T>(
  { untilMs, lookEveryMs, print }: MigrationRun,
  call: () => Promise<T>,
  { retries = Infinity, isRetried = isWorthRetrying } = {},
): Promise<T> {
  let shown = ''
  return pRetry(call, {
    retries,
    minTimeout: lookEveryMs / 4,
    maxTimeout: lookEveryMs * MAX_BACKOFF_LOOKS,
    onFailedAttempt: async ({ error, retriesLeft }) => {
      const leftMs = untilMs - performance.now()
      if (!isRetried(error) || leftMs <= 0 || retriesLeft === 0) throw error
      if (error.message !== shown) print(`${error.message}; trying again`)
      shown = error.message
      if (isKubeError(error) && error.retryAfterMs !== undefined) await sleep(Math.min(error.retryAfterMs, leftMs))
    },
  })
}

/** The same run with a client whose reads are repeated. A long list repeats only the page that failed, unless the list has expired. */
export function withRetriedReads(run: MigrationRun): MigrationRun {
  const { client } = run
  const isExpired = (error: unknown): boolean => isKubeError(error, 'gone')
  return {
    ...run,
    client: {
      ...client,
      get: async (path, options) => retry(run, async () => client.get(path, options)),
      list: async (path, options) =>
        retry(run, async () => client.list(path, { ...options, retryPage: async (read) => retry(run, read) }), { isRetried: isExpired }),
    },
  }
}
