/** The agent's part in a shutdown of its host (docs/protocol/operator.md, "Consent"). */
import type { Log } from '../observe/log.ts'
import { hasConsented } from '../protocol/consent.ts'
import { isOut } from '../protocol/running.ts'
import { awaitedReturns, isFenceExpected, RETURN_WITHIN_MS, SHUTDOWN_WITHIN_MS } from '../protocol/shutdown.ts'
import { nowMs, sleep } from '../time/clock.ts'
import { TICK_MS } from './loop.ts'
import type { Parts } from './parts.ts'

const OUT_WITHIN_MS = 10_000

async function waitUntil(isDone: () => boolean, untilMs: number): Promise<void> {
  while (!isDone() && nowMs() < untilMs) await sleep(TICK_MS)
}

/** The fence may need this node's own vote, so the agent stays until it is chosen. */
export async function leaveWithHost({ loop: { state, feed }, storage, datastore, guard }: Parts, log: Log): Promise<void> {
  const startedAtMs = nowMs()
  const lastMs = startedAtMs + SHUTDOWN_WITHIN_MS
  const awaited = awaitedReturns(state(), nowMs())
  if (awaited.length > 0) log.info(`the shutdown waits up to ${RETURN_WITHIN_MS / 1000} s for the vote of ${awaited.join(', ')}`)
  await waitUntil(() => awaitedReturns(state(), nowMs()).length === 0, startedAtMs + RETURN_WITHIN_MS)
  feed({ kind: 'leaving', isHostStopping: true })
  // The kubelet needs time to unmount.
  const untilMs = Math.min(lastMs, nowMs() + OUT_WITHIN_MS * (guard.openVolumes().length > 0 ? 2 : 1))
  const hasKilled = (): boolean => isOut(state()) || hasConsented(state())
  await waitUntil(hasKilled, untilMs)
  const restarted = hasKilled() ? guard.restartGuests() : undefined
  const isOver = (): boolean => isOut(state()) || (nowMs() >= untilMs && !isFenceExpected(state(), nowMs()))
  // Leave the volumes even if no fence can be chosen, so that no peer freezes.
  const [left] = await Promise.all([storage.leave(Math.max(0, untilMs - nowMs())), waitUntil(isOver, lastMs), restarted])
  if (isOut(state())) await waitUntil(() => datastore?.isHandedOver() !== false, untilMs)
  for (const reason of left) log.warn(`a volume is not left in order: ${reason}`)
  if (isOut(state())) log.info('fenced, with nothing left that runs: the host may go')
  else log.warn(`not fenced within ${Math.round(nowMs() - startedAtMs)} ms: the others do it later, by what this node has said`)
}
