/**
 * Marks the connections that `drbdadm adjust` is still setting up. Pure.
 *
 * An adjust is several commands: it creates a connection as StandAlone, and connects it a moment later. If the agent connects it in
 * between, the adjust fails. LINSTOR then restores an older resource file, which can leave the node without its volumes.
 */
import type { Resource } from './model.ts'

/** After this time the adjust has ended or failed. */
const ADJUST_TIMEOUT_MS = 10_000

export class NewConnections {
  /** When each connection appeared, if it has been StandAlone ever since. The connections of the first reading count as old. */
  #known: Map<string, ReadonlyMap<number, number>> | undefined

  /** Call it with every reading. Without the module, a reading has no resources. */
  mark(resources: readonly Resource[], nowMs: number, isPartial = false): readonly Resource[] {
    const known = this.#known
    const next = isPartial && known ? known : new Map<string, ReadonlyMap<number, number>>()
    const marked = resources.map((resource) => {
      const times = new Map<number, number>()
      const connections = resource.connections.map((connection) => {
        const { connectionState, peerNodeId } = connection
        const sinceMs = known && connectionState === 'StandAlone' ? (known.get(resource.name)?.get(peerNodeId) ?? nowMs) : -Infinity
        times.set(peerNodeId, sinceMs)
        return nowMs - sinceMs < ADJUST_TIMEOUT_MS ? { ...connection, isBeingSetUp: true as const } : connection
      })
      next.set(resource.name, times)
      return connections.some(({ isBeingSetUp }) => isBeingSetUp) ? { ...resource, connections } : resource
    })
    this.#known = next
    return marked
  }
}
