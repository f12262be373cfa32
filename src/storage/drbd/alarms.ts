/** What an operator must hear of at once, for nothing here will make it right by itself (docs/protocol/freeze-mode.md). Pure. */
import { type Connection, isDisklessPeer, type Resource } from './model.ts'

export interface Alarm {
  /**
   * - `path-cut`: the writer here stands still for the loss of a peer that lives. Nobody is fenced for that.
   * - `replica-skipped`: DRBD sends a connected peer none of the writes, and would take it for UpToDate after the next connect.
   */
  readonly kind: 'path-cut' | 'replica-skipped'
  readonly resource: string
  readonly peer: string
  readonly text: string
}

/** @param living unfenced nodes that were heard a moment ago. */
export function alarmsOf(resource: Resource, living: ReadonlySet<string>): readonly Alarm[] {
  if (resource.role !== 'Primary') return []
  const { name, suspended, volumes } = resource
  const alarms: Alarm[] = []
  for (const connection of resource.connections) {
    const { peer, connectionState } = connection
    if (suspended.fencing && connectionState !== 'Connected' && !isDisklessPeer(connection) && living.has(peer))
      alarms.push({
        kind: 'path-cut',
        resource: name,
        peer,
        text: `the writer of ${name} stands still: DRBD has no connection to ${peer}, which is alive. Mend the storage network between them; it goes on by itself then`,
      })
    if (isSkipped(resource, connection))
      alarms.push({
        kind: 'replica-skipped',
        resource: name,
        peer,
        text: `${peer} is connected and gets no write of ${name}. Before that connection is lost, on ${peer}: drbdsetup invalidate ${volumes[0]?.minor ?? 'MINOR'}`,
      })
  }
  return alarms
}

/** `Outdated` and yet `Established`, at the writer's end: seen where an Outdated replica met a frozen Primary. */
export const isSkipped = ({ role }: Resource, connection: Connection): boolean => role === 'Primary' && isBehindUnseen(connection)

/** Its writer may have closed the volume meanwhile: what the peer lacks it lacks still. */
export const isBehindUnseen = ({ connectionState, volumes }: Connection): boolean =>
  connectionState === 'Connected' &&
  volumes.some(({ peerDiskState, replicationState }) => peerDiskState === 'Outdated' && replicationState === 'Established')
