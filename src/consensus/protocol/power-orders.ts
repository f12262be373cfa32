/** A node is not un-fenced while an order to power it off may still take effect. */
import type { NodeId } from './ids.ts'
import { memberOf, type Membership } from './membership.ts'
import type { PowerOrder } from './messages.ts'
import type { State } from './state.ts'

/** Orders against nodes that are still fenced. */
export const standingOrders = (orders: readonly PowerOrder[], membership: Membership): readonly PowerOrder[] =>
  orders.length === 0 ? orders : orders.filter(({ node }) => memberOf(membership, node)?.standing === 'fenced')

/** The reason why an open power order blocks an un-fence in `next`, or undefined. */
export function openOrder({ durable, process }: State, next: Membership): string | undefined {
  if (durable.powerOrders.length === 0) return undefined
  const open = durable.powerOrders.find(
    ({ node, isOver }) => !isOver && process.power.bmcs?.has(node) !== false && memberOf(next, node)?.standing !== 'fenced',
  )
  return (
    open &&
    `${open.by} asked the BMC of ${open.node} to switch it off, and that may still happen: wait until the BMC has nothing left to do, or take a dead one out of power.bmcs`
  )
}

/**
 * Just after an order ends, the node's last heartbeat may predate its power-off. An immediate un-fence would lead to another fence and
 * another power-off.
 */
export function orderJustOver({ process, timings }: State, now: Membership, next: Membership, nowMs: number): string | undefined {
  if (process.power.endedAtMs.size === 0) return undefined
  const isBack = (node: NodeId): boolean => memberOf(now, node)?.standing === 'fenced' && memberOf(next, node)?.standing !== 'fenced'
  for (const [node, endedAtMs] of process.power.endedAtMs)
    if (isBack(node) && nowMs - endedAtMs < timings.detectNodeMs)
      return `the BMC of ${node} was asked a moment ago to switch it off: it may fall silent now`
  return undefined
}
