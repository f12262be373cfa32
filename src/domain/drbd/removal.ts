/**
 * Lets LINSTOR remove a diskless peer, as it does after a live migration from a node without a replica. A Primary in freeze mode refuses
 * that, because DRBD cannot mark a peer without a disk as Outdated. Pure.
 */
import { type NextStep, setFencing } from './commands.ts'
import { optionsOf } from './freeze-mode.ts'
import { type Connection, isDisklessPeer } from './model.ts'
import type { SurvivorView } from './survivor-view.ts'

type RemovalView = Pick<SurvivorView, 'resource' | 'shown' | 'formerQuorum'>

/** DRBD does not show that a removal was refused. But without quorum a diskless Secondary is no tie-breaker, so it may be removed at any time. */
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
