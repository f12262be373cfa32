/** The one rule for whether a DRBD peer may connect, and the commands that follow from it (docs/protocol/freeze-mode.md, "Connections"). Pure. */
import type { DrbdCommand, NextStep } from '../commands.ts'
import { type Connection, connectionTo, isConnectedTo, isDiskless, isDisklessPeer, type Resource } from '../model.ts'

/** Everything that the rule depends on. Sets hold node names. */
export interface ConnectionView {
  /** Read again after each command, because an exit code does not prove its effect. */
  readonly resource: Resource
  /** This node. `killed`: it is fenced, and has verified that its workloads are gone. */
  readonly standing: 'unfenced' | 'fenced' | 'killed'
  /** All members. Any other peer can neither be fenced nor be proved to have stopped. */
  readonly members: ReadonlySet<string>
  /** Nodes in a committed fence. */
  readonly fenced: ReadonlySet<string>
  /** Fenced nodes that have killed their workloads and may resync. */
  readonly rejoining: ReadonlySet<string>
  /** On a node without a disk: un-fenced peers that it disconnected for their fence, and whose replica may be stale. */
  readonly unreadable: ReadonlySet<string>
  /** Peers that must not connect before the writer has a complete replica (hold.ts). */
  readonly held: ReadonlySet<string>
  /** On a fenced node: diskless peers that could read this replica, because no agent keeps them from it. */
  readonly unguarded: ReadonlySet<string>
  /** Nodes that cannot be a frozen Primary from before a fence. */
  readonly confirmedSecondary: ReadonlySet<string>
  /** Peers that this agent has disconnected by force or unlocked. */
  readonly touched: ReadonlySet<string>
  /** Peers that this node left for a shutdown that was cancelled, and peers that an un-fence of either end has brought back. */
  readonly returning: ReadonlySet<string>
  /** Peers that this agent connected, and has not disconnected since. */
  readonly ordered: ReadonlySet<string>
  /** Peers that this agent connected a moment ago. If such a connection is StandAlone, DRBD has refused it. */
  readonly tried: ReadonlySet<string>
  /** On a diskless writer that has lost all replicas: those that it wrote to last. DRBD thaws it as soon as they are back. */
  readonly thawing: ReadonlySet<string>
  /** On a fenced node: survivors whose replica replaces whatever was written here alone. */
  readonly newest: ReadonlySet<string>
  /** The operator who accepted this replica under the present fences. */
  readonly approvedBy: string | undefined
}

/** The peer is absent and no member, and an operator has accepted this replica without it. */
export const isGivenUp = ({ resource, members, approvedBy }: ConnectionView, peer: string): boolean =>
  approvedBy !== undefined && !members.has(peer) && !isConnectedTo(resource, peer)

/**
 * A fenced peer stays out until it is Secondary: DRBD thaws a frozen Primary that reconnects, acknowledges its pending writes, and then erases them.
 * `unchanged`: the connection is left to DRBD and the administrator.
 */
export function targetState(view: ConnectionView, peer: string): 'disconnected' | 'connected' | 'unchanged' {
  const { standing, fenced, touched } = view
  const mayBeFrozen = fenced.has(peer) && !view.rejoining.has(peer)
  if (standing === 'unfenced') {
    if (mayBeFrozen || isGivenUp(view, peer) || view.unreadable.has(peer)) return 'disconnected'
    if (view.held.has(peer)) return 'unchanged'
    return touched.has(peer) || view.returning.has(peer) ? 'connected' : 'unchanged'
  }
  // This node may have written without that peer before it was fenced itself.
  if (mayBeFrozen && touched.has(peer)) return 'disconnected'
  if (fenced.has(peer)) return 'unchanged'
  // The firewall comes too late for a connection that LINSTOR has just created. A peer that is already Primary may depend on this replica.
  if (view.unguarded.has(peer)) return connectionTo(view.resource, peer)?.peerRole === 'Secondary' ? 'disconnected' : 'unchanged'
  return standing === 'killed' && view.members.has(peer) ? 'connected' : 'unchanged'
}

export const connectionsToBe = (state: 'disconnected' | 'connected', view: ConnectionView): readonly Connection[] =>
  view.resource.connections.filter(({ peer }) => targetState(view, peer) === state)

export type ConnectionCommand = Extract<DrbdCommand, { kind: 'connect' | 'disconnect-force' }>

/** A replica that connects after the thaw misses every write in between. It gets the time of one attempt. */
function goesFirst(view: ConnectionView, connection: Connection): boolean {
  const { peer, connectionState } = connection
  if (view.thawing.has(peer) || isDisklessPeer(connection) || targetState(view, peer) !== 'connected') return false
  return connectionState === 'StandAlone'
    ? view.confirmedSecondary.has(peer) && !view.ordered.has(peer)
    : connectionState !== 'Connected' && view.tried.has(peer)
}

function dangerOf({ unreadable, fenced, unguarded }: ConnectionView, peer: string): string {
  if (unreadable.has(peer)) return `the replica on ${peer} may be stale`
  if (unguarded.has(peer) && !fenced.has(peer)) return `this replica may be stale, and the agent of ${peer} does not report the volume`
  return `${peer} is fenced and may still be Primary`
}

/** The step towards the wanted state of a connection, or undefined if it needs none. */
export function planConnection(
  view: ConnectionView,
  { peer, peerNodeId, connectionState, isBeingSetUp }: Connection,
): NextStep<ConnectionCommand> | undefined {
  const target = { resource: view.resource.name, peer, peerNodeId }
  const wanted = targetState(view, peer)
  if (wanted === 'disconnected' && connectionState !== 'StandAlone')
    return connectionState === 'Disconnecting'
      ? { kind: 'wait', reason: `the connection to ${peer} is closing` }
      : { kind: 'run', command: { kind: 'disconnect-force', ...target }, why: dangerOf(view, peer) }
  if (wanted !== 'connected' || connectionState !== 'StandAlone') return undefined
  if (isBeingSetUp) return { kind: 'wait', reason: `LINSTOR may be changing the connection to ${peer}` }
  if (!view.confirmedSecondary.has(peer)) return { kind: 'wait', reason: `${peer} may reconnect once it is confirmed Secondary` }
  if (view.tried.has(peer))
    return {
      kind: 'wait',
      reason: isDiskless(view.resource)
        ? `DRBD refuses the replica on ${peer}: the two have different data generations (docs/drbd-repairs.md#a-refused-connection)`
        : `DRBD refuses to connect ${peer}: both replicas were written, and one must discard its changes (split brain; see docs/runbook.md)`,
    }
  const first = view.thawing.has(peer) ? view.resource.connections.find((one) => goesFirst(view, one)) : undefined
  if (first) return { kind: 'wait', reason: `${first.peer} connects first, because the writer resumes as soon as ${peer} does` }
  const isGivingUp = view.newest.has(peer)
  const why = isGivingUp ? `${peer} has the newest data, so writes that only this node has are discarded` : `${peer} may replicate again`
  return { kind: 'run', command: { kind: 'connect', ...target, isGivingUp }, why }
}

/** Prefers a command, so that a peer that has to wait does not delay the others. */
export function planConnections(state: 'disconnected' | 'connected', view: ConnectionView): NextStep<ConnectionCommand> | undefined {
  const steps = connectionsToBe(state, view).flatMap((connection) => planConnection(view, connection) ?? [])
  return steps.find(({ kind }) => kind === 'run') ?? steps[0]
}
