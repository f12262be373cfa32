/** When the watchdog is opened, stated and closed. */
import { mayCloseWatchdog, mayPetUntilMs } from '../../consensus/protocol/running.ts'
import type { Env } from '../../domain/env.ts'

export interface WatchdogContext extends Pick<Env, 'state' | 'nowMs'> {
  /** When containment and the datastore were last verified. */
  readonly verifiedAtMs: () => number
}

const CLOSE_POLL_MS = 50

export const mayPetNow = ({ state, nowMs, verifiedAtMs }: WatchdogContext): boolean =>
  mayPetUntilMs(state(), nowMs(), verifiedAtMs()) > nowMs()

/** A verified containment is enough to open the watchdog. So a node in quarantine has stated one, and a paused node survives an agent restart. */
export const mayOpenWatchdog = (context: WatchdogContext): boolean => !context.state().process.isLeaving && mayPetNow(context)

/**
 * Asked after the open. The agent may have stalled just before it, for longer than its right to pet. Peers would then count this watchdog
 * from an ack that it never covered, so it is stated only when the node may pet again.
 */
export const mayStateWatchdog = (context: WatchdogContext): boolean => mayPetNow(context)

/** Waits until a majority has acked the withdrawal of the watchdog. @returns whether it may be closed. */
export async function awaitWithdrawal(
  { state, nowMs, sleep }: Pick<Env, 'state' | 'nowMs' | 'sleep'>,
  timeoutMs: number,
): Promise<boolean> {
  const untilMs = nowMs() + timeoutMs
  while (nowMs() < untilMs && !mayCloseWatchdog(state())) await sleep(CLOSE_POLL_MS)
  return mayCloseWatchdog(state())
}
