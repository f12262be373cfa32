/** Counts states that can begin and end between two readings of `drbdsetup status`: lost connections and resyncs. */
import type { Event } from './events2.ts'
import { type Connection, isConnectedUpToDate, type Resource } from '../model.ts'

type Counts = Pick<Connection, 'losses' | 'lossesAtConnect' | 'lossesAtFormerConnect' | 'resyncs'>

/** The key of the local disk. The others are the peers' node ids. */
const OWN_DISK = -1

/** `BrokenPipe` is not among them, because it usually follows a peer's `disconnect`. */
const FAILURES: ReadonlySet<string | undefined> = new Set(['NetworkFailure', 'Timeout'])

export class Counters {
  readonly #byResource = new Map<string, ReadonlyMap<number, Counts>>()
  /** How many events were lost. Those that only changed their order add up to none. */
  missed = 0

  /** @returns whether the event is a loss or a resync. */
  count({ object, fields }: Event): boolean {
    if (object === 'skipped') this.missed += Number(fields.get('count'))
    const name = fields.get('name') ?? ''
    const key = object === 'device' ? OWN_DISK : Number(fields.get('peer-node-id'))
    const counts = this.of(name)?.get(key) ?? {}
    const { losses, lossesAtConnect, resyncs = 0 } = counts
    const set = (change: Counts): unknown => this.#byResource.set(name, new Map(this.of(name)).set(key, { ...counts, ...change }))
    const state = object === 'connection' ? fields.get('connection') : undefined
    const isLoss = state !== undefined && state !== 'Connected'
    const isResync = fields.get(object === 'device' ? 'disk' : 'peer-disk') === 'Inconsistent'
    if (isLoss) set({ losses: (losses ?? 0) + 1 })
    else if (isResync) set({ resyncs: resyncs + 1 })
    else if (state === 'Connected' && losses !== undefined && losses !== lossesAtConnect)
      set({ lossesAtConnect: losses, ...(lossesAtConnect !== undefined && { lossesAtFormerConnect: lossesAtConnect }) })
    return isLoss || isResync
  }

  /** Whether a connection that was up has failed, unlike a failed handshake. Ask before `count`. */
  isCut({ fields }: Event): boolean {
    const counts = this.of(fields.get('name') ?? '')?.get(Number(fields.get('peer-node-id')))
    return FAILURES.has(fields.get('connection')) && counts?.losses === counts?.lossesAtConnect
  }

  /** Whether a replica that this reading shows as in sync has been lost since the reading began. */
  hasLostReplica({ name, connections }: Resource): boolean {
    return connections.some((one) => isConnectedUpToDate(one) && this.of(name)?.get(one.peerNodeId)?.losses !== one.losses)
  }

  of(resource: string): ReadonlyMap<number, Counts> | undefined {
    return this.#byResource.get(resource)
  }

  /** The present counts of one resource, or of all. */
  copy(resource?: string): Counters {
    const copy = new Counters()
    for (const name of resource === undefined ? this.#byResource.keys() : [resource]) copy.#byResource.set(name, this.of(name) ?? new Map())
    return copy
  }
}

const isUp = ({ connectionState }: Connection): boolean => connectionState === 'Connected'

/**
 * The events and the reading come from two programs, so either can be the newer one.
 * @param before the counters when the reading began. A connection that was lost during the reading may still show as up, and has not flapped.
 * @param after the counters when it ended. A resync may have finished during the reading.
 * @param isFollowed events2 runs, so it will announce what the reading shows
 */
export function withCounters(read: Resource, before: Counters, after: Counters, isFollowed: boolean): Resource {
  const [earlier, counts] = [before.of(read.name), after.of(read.name)]
  const hasAllEvents = isFollowed && after.missed === 0
  const isJustLost = (one: Connection): boolean =>
    (!isUp(one) || one.volumes.some(({ replicationState }) => replicationState === 'Off')) &&
    earlier?.get(one.peerNodeId)?.losses === earlier?.get(one.peerNodeId)?.lossesAtConnect
  const mayBeFrozen = hasAllEvents && read.role === 'Primary' && !read.suspended.fencing && read.connections.some(isJustLost)
  const resource: Resource = mayBeFrozen ? { ...read, mayBeFrozen } : read
  if (counts === undefined) return resource
  const joined = resource.connections.filter(({ peerNodeId: id }) => counts.get(id)?.lossesAtConnect !== earlier?.get(id)?.lossesAtConnect)
  // The resync with a peer that connected during the reading belongs to the first reading that shows that peer.
  const resyncsOf = (id: number, isShown: boolean): Counts => {
    const resyncs = (isShown ? counts : earlier)?.get(id)?.resyncs
    return resyncs === undefined ? {} : { resyncs }
  }
  const connections = resource.connections.map((one) => {
    const { losses: lossesAfter, resyncs: _resyncs, ...connects } = counts.get(one.peerNodeId) ?? {}
    const losses = earlier?.get(one.peerNodeId)?.losses
    return {
      ...one,
      ...connects,
      ...resyncsOf(one.peerNodeId, isUp(one) || !joined.includes(one)),
      ...(losses !== undefined && { losses }),
      ...(isUp(one) && losses !== lossesAfter && { mayHaveFlapped: true as const }),
    }
  })
  const isUnannounced = (one: Connection): boolean =>
    isUp(one) && one.losses === counts.get(one.peerNodeId)?.losses && one.losses !== one.lossesAtConnect
  return {
    ...resource,
    connections,
    ...resyncsOf(OWN_DISK, joined.length === 0 || joined.some(isUp)),
    ...(hasAllEvents && connections.some(isUnannounced) && { isAheadOfEvents: true }),
  }
}
