/** Waits until containment is verified, or until its time is up. */
import { messageOf } from '../../lib/problem.ts'
import type { Clock } from '../../lib/time/clock.ts'

export interface Unverified {
  /** The pod, or what else is not contained (`drbd`, `node`). */
  readonly podUid: string
  readonly reason: string
  /** `tasks`: they were signalled, and have not stopped yet. `volume`: it is still open. Absent: something failed. */
  readonly waitsFor?: 'tasks' | 'volume'
}

/** Volumes are open and nothing has failed. Tasks that wait for an unreachable volume neither freeze nor die, so they share its grace period. */
export const isUnmounting = (unverified: readonly Unverified[]): boolean =>
  unverified.some(({ waitsFor }) => waitsFor === 'volume') && unverified.every(({ waitsFor }) => waitsFor !== undefined)

/** If it is not verified in time, the caller stops petting the watchdog and resets the node. */
export interface ContainmentResult {
  readonly isVerified: boolean
  readonly unverified: readonly Unverified[]
  /** When the last check began. */
  readonly atMs: number
  /** A later call replaced this one, which is not a failure. */
  readonly isSuperseded: boolean
}

export interface Deadline extends Pick<Clock, 'nowMs' | 'sleep'> {
  readonly untilMs: number
  /** Whether a later call has replaced this one. */
  readonly isSuperseded: () => boolean
}

const BETWEEN_LOOKS_MS = 10

/**
 * Repeats the check until only open volumes are left, or the time is up. A failed check counts as unverified. If the deadline interrupts a
 * check, the result has the reasons of the previous one.
 */
export async function verified(look: () => Promise<readonly Unverified[]>, deadline: Deadline): Promise<ContainmentResult> {
  let lastSeen: readonly Unverified[] = [{ podUid: 'node', reason: 'the check timed out' }]
  for (;;) {
    const atMs = deadline.nowMs()
    const seen = await inTime(look, deadline)
    lastSeen = seen ?? lastSeen
    const isSuperseded = deadline.isSuperseded()
    if (seen?.length === 0 && !isSuperseded) return { isVerified: true, unverified: [], atMs, isSuperseded }
    if (seen === undefined || isUnmounting(seen) || deadline.nowMs() >= deadline.untilMs || isSuperseded) {
      return { isVerified: false, unverified: lastSeen, atMs, isSuperseded }
    }
    await deadline.sleep(BETWEEN_LOOKS_MS)
  }
}

/** Returns undefined at the deadline, even if the check hangs on a dead disk. */
async function inTime(
  look: () => Promise<readonly Unverified[]>,
  { nowMs, sleep, untilMs }: Deadline,
): Promise<readonly Unverified[] | undefined> {
  const timer = new AbortController()
  const tooLate = sleep(Math.max(BETWEEN_LOOKS_MS, untilMs - nowMs()), timer.signal).then(() => undefined)
  try {
    return await Promise.race([look(), tooLate])
  } catch (error) {
    return [{ podUid: 'node', reason: messageOf(error) }]
  } finally {
    // Without a reason, each abort would create an error with a stack trace.
    timer.abort('checked')
  }
}

const QUICK_KILL_MS = 100

/** Whether a kill has left something, or has not answered at once. */
export const isSlow = async (killing: Promise<readonly Unverified[]>, sleep: Clock['sleep']): Promise<boolean> =>
  (await Promise.race([killing, sleep(QUICK_KILL_MS).then(() => undefined)]))?.length !== 0

/** Whether a kill has still not answered after a moment. */
export const isPending = (killing: Promise<unknown>, sleep: Clock['sleep']): Promise<boolean> =>
  Promise.race([killing.then(() => false), sleep(QUICK_KILL_MS).then(() => true)])
