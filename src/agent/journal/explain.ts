/** Describes one fence from its object and this agent's log. */
import { readFence } from '../../failover/fence/fence-object.ts'
import type { Fence } from '../../failover/fence/fence.ts'
import { fenceId } from '../../failover/fence/names.ts'
import { fenceSummary, type FenceSummary } from '../../failover/outcome/losses.ts'
import { byAttention, type VmOutcome } from '../../failover/outcome/vm-outcome.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { JSON_NULL, type OrNull } from '../../protocol/json.ts'
import type { KeptLog, LogLine } from './kept-log.ts'

export interface Explained {
  readonly fence: OrNull<Fence>
  /** Why the Fence could not be read, or empty. */
  readonly problem: string
  readonly events: readonly LogLine[]
  /** Both are absent without the Fence. */
  readonly summary?: FenceSummary
  readonly vms?: readonly VmOutcome[]
}

interface ExplainOptions {
  readonly client: KubeClient
  readonly keptLog: KeptLog
  readonly report: { readonly refresh: () => Promise<void>; readonly outcomesOf: (fence: Fence) => readonly VmOutcome[] }
  readonly signal: AbortSignal
}

const BEFORE_MS = 60_000
const AFTER_MS = 10_000

/** Includes the lines that led to the fence: silences, attempts and vetoes. */
export function linesAbout(name: string, lines: readonly LogLine[]): readonly LogLine[] {
  const learned = lines.find(({ epoch, cause }) => cause !== undefined && fenceId(Number(epoch)) === name)
  const learnedAtMs = Date.parse(learned?.time ?? '')
  const isNear = ({ time }: LogLine): boolean => {
    const sinceMs = Date.parse(time) - learnedAtMs
    return sinceMs >= -BEFORE_MS && sinceMs <= AFTER_MS
  }
  return lines.filter((line) => line['fence'] === name || (line['fence'] === undefined && isNear(line)))
}

export async function explain(name: string, { client, keptLog, report, signal }: ExplainOptions): Promise<Explained> {
  const found = readFence(client, name, { signal }).then(
    (fence) => ({ fence: fence ?? JSON_NULL, problem: fence ? '' : `there is no Fence ${name}: kubectl get fences` }),
    (error: unknown) => ({
      fence: JSON_NULL,
      problem: `no API server gives it: ${error instanceof Error ? error.message : String(error)}`,
    }),
  )
  const events = linesAbout(name, await keptLog.read())
  const [{ fence, problem }] = await Promise.all([found, report.refresh()])
  if (fence === null) return { fence, problem, events }
  const outcomes = report.outcomesOf(fence)
  return { fence, problem, events, summary: fenceSummary({ fence, outcomes }), vms: outcomes.toSorted(byAttention) }
}
