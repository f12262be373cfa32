/** Collects everything that this agent reports, for remote support. None of it contains keys or tokens. */
import type { KubeClient } from '../../kubernetes/client.ts'
import { paths } from '../../kubernetes/resources.ts'
import type { KeptLog } from './kept-log.ts'

export interface SupportReportOptions {
  readonly client: KubeClient
  readonly keptLog: KeptLog
  readonly signal: AbortSignal
  readonly status: () => unknown
  readonly check: () => Promise<unknown>
}

export async function supportReport({ client, keptLog, signal, status, check }: SupportReportOptions) {
  const fences = client.list(paths.fences, { project: (object) => object, signal }).then(
    ({ items }) => items,
    (error: unknown) => `no API server gives them: ${error instanceof Error ? error.message : String(error)}`,
  )
  return { status: status(), check: await check(), fences: await fences, events: await keptLog.read() }
}
