/**
 * Marks the connections that `drbdadm adjust` is still setting up or removing. Pure.
 *
 * An adjust is several commands: it creates a connection as StandAlone, and connects it a moment later. If the agent connects it in
 * between, the adjust fails. LINSTOR then restores an older resource file, which can leave the node without its volumes.
 *
 * `del-peer` also passes through StandAlone. If the agent connects at that moment, it waits for ever, and so does LINSTOR's satellite.
 */
import { isDisklessPeer, type Resource } from './model.ts'

/** After this time the adjust has ended or failed. */
const ADJUST_TIMEOUT_MS = 10_000
/** After this time, a connection that has become StandAlone is not being deleted. */
const DELETE_TIMEOUT_MS = 1_000

export class NewConnections {
  /** Until when each StandAlone connection is left alone, or `open`. The connections of the first reading count as old. */
  #known: Map<string, ReadonlyMap<number, number | 'open'>> | undefined

  /** Call it with every reading. Without the module, a reading has no resources. */
  mark(resources: readonly Resource[], nowMs: number, isPartial = false): readonly Resource[] {
    const known = this.#known
    const next = isPartial && known ? known : new Map<string, ReadonlyMap<number, number | 'open'>>()
    const marked = resources.map((resource) => {
      const times = new Map<number, number | 'open'>()
      const connections = resource.connections.map((connection) => {
        const { connectionState, peerNodeId } = connection
        const before = known ? (known.get(resource.name)?.get(peerNodeId) ?? nowMs + ADJUST_TIMEOUT_MS) : -Infinity
        // LINSTOR deletes a diskless peer after every detach, while this agent waits to lock it again.
        const untilMs = before !== 'open' ? before : isDisklessPeer(connection) ? nowMs + DELETE_TIMEOUT_MS : -Infinity
        const isStandAlone = connectionState === 'StandAlone'
        times.set(peerNodeId, isStandAlone ? untilMs : 'open')
        return isStandAlone && nowMs < untilMs ? { ...connection, isBeingSetUp: true as const } : connection
      })
      next.set(resource.name, times)
      return connections.some(({ isBeingSetUp }) => isBeingSetUp) ? { ...resource, connections } : resource
    })
    this.#known = next
    return marked
  }
}
