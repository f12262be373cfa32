/** Lets LINSTOR remove a diskless peer, as it does after every detach from a node without a replica. Pure. */
import { type NextStep, setFencing } from './commands.ts'
import { optionsOf } from './freeze-mode.ts'
import { type Connection, isDisklessPeer } from './model.ts'
import type { SurvivorView } from './survivor-view.ts'

type RemovalView = Pick<SurvivorView, 'resource' | 'shown' | 'formerQuorum'>

/** Time for the next `del-peer` of a detach, or for the peer to report that it has removed the resource. */
const NEXT_STEP_MS = 3_000
/** Time for LINSTOR to finish a detach once the peer has removed the resource. */
const DETACH_MS = 60_000

/**
 * In a detach, LINSTOR deletes the connection, creates it again, and deletes it once more. If `net-options` meets a `del-peer`, DRBD 9.3.3
 * blocks all commands for the resource until the node reboots. So the unlock of an absent peer must not follow these steps at once.
 * @param lostAtMs counts only where that loss may be the start of a detach.
 */
export function awaitRemoval(
  { peer, createdAtMs = -Infinity }: Connection,
  nowMs: number,
  { lostAtMs = -Infinity, hasRemoved = false }: { readonly lostAtMs?: number | undefined; readonly hasRemoved?: boolean } = {},
): NextStep | undefined {
  const untilMs = Math.max(createdAtMs, lostAtMs) + (hasRemoved ? DETACH_MS : NEXT_STEP_MS)
  return nowMs < untilMs ? { kind: 'wait', reason: `LINSTOR may be removing the diskless peer ${peer}`, untilMs } : undefined
}

/**
 * A Primary in freeze mode refuses the removal, because DRBD cannot mark a peer without a disk as Outdated. DRBD does not show that refusal.
 * But without quorum a diskless Secondary is no tie-breaker, so it may be removed at any time.
 */
export const mayBeRemoved = ({ resource, shown, formerQuorum }: RemovalView, connection: Connection): boolean =>
  resource.role === 'Primary' &&
  (formerQuorum ?? shown?.quorum) === 'off' &&
  isDisklessPeer(connection) &&
  connection.peerRole === 'Secondary'

/** This needs no fence: the Primary still freezes if it loses a replica, and a diskless peer cannot write without one. */
export function planRemoval(view: RemovalView): NextStep | undefined {
  const { resource, shown } = view
  if (resource.suspended.fencing) return undefined
  const idle = resource.connections.find((one) => mayBeRemoved(view, one) && optionsOf(shown, one)?.fencing === 'resource-and-stonith')
  return (
    idle && {
      ...setFencing('unlock', resource.name, idle, `${idle.peer} has no disk and is Secondary, so LINSTOR may remove it`),
      isFree: true,
    }
  )
}
