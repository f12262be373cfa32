/** Describes what a fenced node's return waits for, in the Fence and in an Event. */
import type { KubeClient } from '../kubernetes/client.ts'
import { isKubeError } from '../kubernetes/errors.ts'
import { nodeView, paths } from '../kubernetes/resources.ts'
import type { NodeReturn, ReturnPolicy, ReturnWait } from '../protocol/rejoin.ts'
import { type FenceStatus, type RecordedReturn } from '../failover/fence/fence.ts'
import { fenceId } from '../failover/fence/names.ts'
import { returnCommand } from '../failover/fence/return-command.ts'
import { startEventWriter } from '../failover/run/events.ts'

const seconds = (ms: number): string => `${Math.round(ms / 1_000)} s`

const words: Readonly<Record<ReturnWait, (policy: ReturnPolicy) => string>> = {
  maintenance: () => 'the end of its maintenance',
  operator: ({ nodes }) =>
    nodes === 'manual' ? 'an operator, because failover.rejoin is set to manual' : 'an operator, because its whole room was lost',
  agent: () => 'its agent, which is not heard',
  version: () => 'the version of roomfence that the others have',
  kill: () => 'its agent to kill what it still runs',
  steady: ({ rejoinAfterMs }) => `${seconds(rejoinAfterMs)} in which it is heard without a gap; then it comes back by itself`,
}

/** @param refusal of its last un-fence, by checks that have failed */
export function waitingFor({ waitsFor }: NodeReturn, policy: ReturnPolicy, refusal: string | undefined): string {
  if (waitsFor !== undefined) return words[waitsFor](policy)
  return refusal ?? 'its un-fence, which is under way'
}

/** @param isRefused its un-fence was requested already, and waits for a check or a back-off, so repeating the request would change nothing */
export function returnStep({ node, waitsFor }: NodeReturn, isRefused: boolean): Pick<RecordedReturn, 'step' | 'command'> {
  const step = waitsFor === 'maintenance' ? 'end-maintenance' : isRefused ? 'wait' : 'unfence'
  return { step, command: returnCommand(step, [node]) }
}

export interface NotingOptions {
  readonly client: KubeClient
  readonly reporter: string
  readonly isoTime: () => string
  readonly signal: AbortSignal
  readonly hasEvents: boolean
  /** The Fence object exists, or is about to. A fence that is left to another program has none. */
  readonly hasFence: boolean
}

/** Rejects with `KubeError`; the events are best effort. */
export async function noteReturns(
  lastFence: number,
  returns: readonly RecordedReturn[],
  changed: ReadonlySet<string>,
  { client, hasEvents, hasFence, ...rest }: NotingOptions,
): Promise<void> {
  const status: Pick<FenceStatus, 'returns'> = { returns }
  await client.patchMerge(`${paths.fence(fenceId(lastFence))}/status`, { status }, { signal: rest.signal }).catch((error: unknown) => {
    if (hasFence || !isKubeError(error, 'not-found')) throw error
  })
  const writer = startEventWriter({ ...rest, client, isEnabled: hasEvents })
  for (const { node, waitingFor: what, command } of returns) {
    if (!changed.has(node)) continue
    const { uid } = nodeView(await client.get(paths.node(node), { signal: rest.signal }))
    const subject = { apiVersion: 'v1', kind: 'Node', name: node, uid }
    const note = `fenced (${fenceId(lastFence)}); its return waits for ${what}; now: ${command}`
    writer.write({ subject, type: 'Normal', reason: 'ReturnWaits', action: 'Unfence', note })
  }
  await writer.settled()
}
