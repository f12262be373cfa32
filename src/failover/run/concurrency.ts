/** Adapts the number of concurrent calls: fewer when the API server throttles, fails or is slow, and gradually more otherwise. */
import { isKubeError } from '../../kubernetes/errors.ts'

export interface Concurrency {
  /** At least 1. */
  now(): number
  /** Called after each call. */
  adapt(error: unknown, durationMs: number): void
}

const SLOW_MS = 1_000
/** Deletes cost little compared with the controllers' reaction, so slowness alone never lowers the limit below this. */
const LEAST_WHEN_SLOW = 8
/** The fastest concurrency of a bare client (`npm run bench -- stuck-pods`). */
const AT_FIRST = 16

export function createConcurrency(most: number): Concurrency {
  const least = Math.min(LEAST_WHEN_SLOW, most)
  let limit = Math.min(AT_FIRST, most)
  return {
    now: () => Math.max(1, Math.floor(limit)),
    adapt: (error, durationMs) => {
      if (isKubeError(error, 'too-many-requests')) limit = Math.max(1, Math.floor(limit / 2))
      // An unavailable webhook says nothing about the API server's load.
      else if (isWebhookFailure(error)) return
      else if (error !== undefined) limit = Math.max(1, limit - 1)
      else if (durationMs > SLOW_MS) limit = Math.max(Math.min(least, limit), limit - 1)
      else limit = Math.min(most, limit + 0.25)
    },
  }
}

/** k8s.io/apiserver answers 500 with this text when a webhook with failurePolicy Fail gives no answer. */
export const isWebhookFailure = (error: unknown): boolean =>
  isKubeError(error, 'server-error', 'timeout') && /failed calling webhook/.test(error.message)
