/**
 * Marks the connections that `drbdadm adjust` is still setting up. Pure.
 *
 * An adjust is several commands: it creates a connection as StandAlone, and connects it a moment later. If the agent connects it in
 * between, the adjust fails. LINSTOR then restores an older resource file, which can leave the node without its volumes.
 */
import type { Resource } from './model.ts'

/** After this time the adjust has ended or failed. */
const ADJUST_TIMEOUT_MS = 10_000

/** @returns a function to call with every reading. Without the module, a reading has no resources. */
export function trackNewConnections(): (resources: readonly Resource[], nowMs: number) => readonly Resource[] {
  /** When each connection appeared, if it has been StandAlone ever since. The connections of the first reading count as old. */
  let known: ReadonlyMap<string, number> | undefined
  return (resources, nowMs) => {
    const next = new Map<string, number>()
    const marked = resources.map((resource) => ({
      ...resource,
      connections: resource.connections.map((connection) => {
        const key = `${resource.name} ${connection.peerNodeId}`
        const sinceMs = known !== undefined && connection.connectionState === 'StandAlone' ? (known.get(key) ?? nowMs) : -Infinity
        next.set(key, sinceMs)
        return nowMs - sinceMs < ADJUST_TIMEOUT_MS ? { ...connection, isBeingSetUp: true as const } : connection
      }),
    }))
    known = next
    return marked
  }
}
