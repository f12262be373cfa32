/** Counts states that can begin and end between two readings of `drbdsetup status`: lost connections and resyncs. */
import type { Event } from './events2.ts'
import type { Resource } from './model.ts'

export type Counters = ReadonlyMap<string, number>

/** The counter that an event increments, if any. */
function counterOf({ object, fields }: Event): string | undefined {
  const name = fields.get('name')
  const peer = fields.get('peer-node-id')
  if (object === 'connection' && (fields.get('connection') ?? 'Connected') !== 'Connected') return `loss ${name} ${peer}`
  if (object === 'peer-device' && fields.get('peer-disk') === 'Inconsistent') return `resync ${name} ${peer}`
  return object === 'device' && fields.get('disk') === 'Inconsistent' ? `resync ${name}` : undefined
}

/** Updates the counters for an event. @returns whether one was incremented. */
export function count(counters: Map<string, number>, event: Event): boolean {
  const { object, fields } = event
  const connection = `${fields.get('name')} ${fields.get('peer-node-id')}`
  const losses = counters.get(`loss ${connection}`)
  if (object === 'connection' && fields.get('connection') === 'Connected' && losses !== undefined) {
    const former = counters.get(`connect ${connection}`)
    if (former !== undefined && former !== losses) counters.set(`former connect ${connection}`, former)
    counters.set(`connect ${connection}`, losses)
  }
  const counter = counterOf(event)
  if (counter !== undefined) counters.set(counter, (counters.get(counter) ?? 0) + 1)
  return counter !== undefined
}

/**
 * @param before the counters when the reading began. A connection that was lost during the reading may still show as up, and has not flapped.
 * @param after the counters when it ended. A resync may have finished during the reading.
 */
export function withCounters(resource: Resource, before: Counters, after: Counters): Resource {
  const own = after.get(`resync ${resource.name}`)
  const connections = resource.connections.map((connection) => {
    const losses = before.get(`loss ${resource.name} ${connection.peerNodeId}`)
    const lossesAtConnect = after.get(`connect ${resource.name} ${connection.peerNodeId}`)
    const lossesAtFormerConnect = after.get(`former connect ${resource.name} ${connection.peerNodeId}`)
    const resyncs = after.get(`resync ${resource.name} ${connection.peerNodeId}`)
    return {
      ...connection,
      ...(losses !== undefined && { losses }),
      ...(lossesAtConnect !== undefined && { lossesAtConnect }),
      ...(lossesAtFormerConnect !== undefined && { lossesAtFormerConnect }),
      ...(resyncs !== undefined && { resyncs }),
    }
  })
  return { ...resource, connections, ...(own !== undefined && { resyncs: own }) }
}
