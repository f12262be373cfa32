/**
 * Marks the connections that `drbdadm adjust` is still setting up or removing. Pure.
 *
 * An adjust is several commands: it creates a connection as StandAlone, and connects it a moment later. If the agent connects it in
 * between, the adjust fails. LINSTOR then restores an older resource file, which can leave the node without its volumes.
 *
 * `del-peer` and `down` also pass through StandAlone. If the agent connects at that moment, they wait for ever, and so does LINSTOR's satellite.
 */
import { type Connection, isDiskless, isDisklessPeer, type Resource } from '../model.ts'
import { ADJUST_TIMEOUT_MS, DELETE_TIMEOUT_MS } from '../times.ts'

interface Known {
  /** Until when a StandAlone connection is left alone, or `open`. */
  readonly untilMs: number | 'open'
  readonly createdAtMs?: number | undefined
}

export class NewConnections {
  /** By resource and node ID. The connections of the first reading count as old. */
  #known: Map<string, ReadonlyMap<number, Known>> | undefined

  /** Call it with every reading. Without the module, a reading has no resources. */
  mark(resources: readonly Resource[], nowMs: number, isPartial = false): readonly Resource[] {
    const known = this.#known
    const next = isPartial && known ? known : new Map<string, ReadonlyMap<number, Known>>()
    const unknown: Known = known ? { untilMs: nowMs + ADJUST_TIMEOUT_MS, createdAtMs: nowMs } : { untilMs: -Infinity }
    const marked = resources.map((resource) => {
      const times = new Map<number, Known>()
      const connections = resource.connections.map((connection) => {
        const after = knownAfter(known?.get(resource.name)?.get(connection.peerNodeId) ?? unknown, resource, connection, nowMs)
        times.set(connection.peerNodeId, after)
        const { untilMs, createdAtMs } = after
        const dated = createdAtMs === undefined || !isDisklessPeer(connection) ? connection : { ...connection, createdAtMs }
        return untilMs !== 'open' && nowMs < untilMs ? { ...dated, isBeingSetUp: true as const } : dated
      })
      next.set(resource.name, times)
      return connections.every((one, index) => one === resource.connections[index]) ? resource : { ...resource, connections }
    })
    this.#known = next
    return marked
  }
}

function knownAfter(before: Known, resource: Resource, connection: Connection, nowMs: number): Known {
  const { connectionState } = connection
  const createdAtMs = connectionState === 'Connected' ? undefined : before.createdAtMs
  if (connectionState !== 'StandAlone') return { untilMs: 'open', createdAtMs }
  if (before.untilMs !== 'open') return before
  // LINSTOR deletes a diskless resource after every detach, on its node and on its peers.
  const mayBeDeleted = isDisklessPeer(connection) || (isDiskless(resource) && resource.role === 'Secondary')
  return { untilMs: mayBeDeleted ? nowMs + DELETE_TIMEOUT_MS : -Infinity, createdAtMs }
}
