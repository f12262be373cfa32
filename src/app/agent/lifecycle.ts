/** The order of an agent's exit, up to its last statement. */
import { hasConsented } from '../../consensus/protocol/consent.ts'
import type { NodeId } from '../../consensus/protocol/ids.ts'
import type { Message } from '../../consensus/protocol/messages.ts'
import { isReliable } from '../../consensus/protocol/running.ts'
import { awaitedReturns, isFenceExpected, RETURN_TIMEOUT_MS, SHUTDOWN_TIMEOUT_MS } from '../../consensus/protocol/shutdown.ts'
import { isOut } from '../../consensus/protocol/state.ts'
import { statementOf } from '../../consensus/protocol/step.ts'
import type { Datastore } from '../../domain/datastore/runtime/datastore.ts'
import type { Storage } from '../../domain/drbd/runtime/storage.ts'
import type { Env } from '../../domain/env.ts'
import type { HostShutdown } from './guard/host-shutdown.ts'

export interface ExitContext extends Pick<Env, 'state' | 'feed' | 'nowMs' | 'sleep' | 'log'> {
  readonly send: (to: NodeId, message: Message) => void
  readonly guard: { readonly pods: { readonly openVolumes: readonly unknown[] }; leave(timeoutMs: number): Promise<boolean> }
  readonly storage: Pick<Storage, 'leave'>
  readonly datastore: Pick<Datastore, 'isHandedOver'> | undefined
  /** Leaves the keys for the next agent. */
  readonly handOverKeys: () => void
  /** How long a host's shutdown waits in total, for returning nodes, and for this node's fence. */
  readonly shutdownTimeouts?: typeof SHUTDOWN_TIMEOUTS
}

const POLL_MS = 100
const LEAVE_TIMEOUT_MS = 10_000
const SAVE_TIMEOUT_MS = 5_000
export const SHUTDOWN_TIMEOUTS = { totalMs: SHUTDOWN_TIMEOUT_MS, returnMs: RETURN_TIMEOUT_MS, fenceMs: 10_000 }

type Shutdown = Pick<HostShutdown, 'restartGuests' | 'untilVolumesReleased'>

/** @param shutdown only if the host stops too @returns whether no watchdog is left armed */
export async function exitInOrder(context: ExitContext, shutdown: Shutdown | undefined): Promise<boolean> {
  const { state, feed, nowMs, sleep, guard, log } = context
  log.info(shutdown ? 'stopping with the host: the workloads are killed, and the others fence this node' : 'stopping: the node runs on')
  const wasHoldingVolumes = guard.pods.openVolumes.length > 0
  if (shutdown) await leaveWithHost(context, shutdown)
  else feed({ kind: 'leaving', isHostStopping: false })
  const isLeft = await guard.leave(LEAVE_TIMEOUT_MS)
  // Only with a closed watchdog, because nothing pets it any more.
  if (shutdown && isLeft && wasHoldingVolumes && isOut(state()) && !(await shutdown.untilVolumesReleased()))
    log.warn('the kubelet still reports volumes in use, so the failover may wait until this Node is NotReady')
  // The announcement of the exit waits for the disk like any message. Without it, the peers would take this node for dead.
  const savedByMs = nowMs() + (isLeft ? SAVE_TIMEOUT_MS : 0)
  while (state().disk.unsent.length > 0 && nowMs() < savedByMs) await sleep(POLL_MS)
  if (!shutdown) context.handOverKeys()
  const statement = statementOf(state(), nowMs())
  if (isReliable(state()))
    for (const { node } of state().durable.membership?.members ?? [])
      if (node !== state().self.node) context.send(node, { kind: 'consent', statement })
  return isLeft
}

/** The fence may need this node's own vote, so the agent stays until it is chosen. */
async function leaveWithHost(context: ExitContext, shutdown: Shutdown): Promise<void> {
  const { state, feed, nowMs, sleep, storage, datastore, guard, log, shutdownTimeouts } = context
  const { totalMs, returnMs, fenceMs } = shutdownTimeouts ?? SHUTDOWN_TIMEOUTS
  const waitUntil = async (isDone: () => boolean, untilMs: number): Promise<void> => {
    while (!isDone() && nowMs() < untilMs) await sleep(POLL_MS)
  }
  const startedAtMs = nowMs()
  const lastMs = startedAtMs + totalMs
  const awaited = awaitedReturns(state(), nowMs())
  if (awaited.length > 0) log.info(`the shutdown waits up to ${returnMs / 1000} s for the vote of ${awaited.join(', ')}`)
  await waitUntil(() => awaitedReturns(state(), nowMs()).length === 0, startedAtMs + returnMs)
  feed({ kind: 'leaving', isHostStopping: true })
  // The kubelet needs time to unmount.
  const untilMs = Math.min(lastMs, nowMs() + fenceMs * (guard.pods.openVolumes.length > 0 ? 2 : 1))
  const hasKilled = (): boolean => isOut(state()) || hasConsented(state())
  await waitUntil(hasKilled, untilMs)
  const restarted = hasKilled() ? shutdown.restartGuests() : undefined
  // No further epoch can be chosen until a majority of the previous votes has announced this one, and that may need this node.
  const hasAnnouncedFence = (): boolean => isOut(state()) && state().process.heartbeatAtMs > -Infinity
  const isOver = (): boolean => hasAnnouncedFence() || (nowMs() >= untilMs && !isFenceExpected(state(), nowMs()))
  // Leave the volumes even if no fence can be chosen, so that no peer freezes.
  const [left] = await Promise.all([storage.leave(Math.max(0, untilMs - nowMs())), waitUntil(isOver, lastMs), restarted])
  if (isOut(state())) await waitUntil(() => datastore?.isHandedOver() !== false, untilMs)
  for (const reason of left) log.warn(`a volume is not left in order: ${reason}`)
  if (isOut(state())) log.info('fenced, with nothing left that runs: the host may go')
  else log.warn(`not fenced within ${Math.round(nowMs() - startedAtMs)} ms: the others do it later, by what this node has said`)
}
