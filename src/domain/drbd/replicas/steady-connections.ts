/**
 * Since when nothing on this node has suggested that a peer left freeze mode. Pure.
 *
 * A peer's statement of freeze mode can be old when DRBD loses that peer: its agent may have hung long before the watchdog reset the node,
 * and DRBD needs `ping-int` to notice. Two things could have made the statement false meanwhile. LINSTOR may have changed the options, which
 * it does at this end too while this satellite is online. Or the peer's disk may have failed, which DRBD shows here. Neither sign is
 * certain, so watching for both only extends the time for which a statement counts (freeze-statements.ts).
 */
import { isFreezing } from '../freeze-mode.ts'
import { isConnectedUpToDate, isDisklessPeer, named } from '../model.ts'
import { readAtMsOf, type SnapshotPart } from '../snapshot.ts'
import type { KeptReplicas } from './stored-replicas.ts'

/** It is not saved, because no statement outlives this process either. */
export interface Steady {
  readonly readAtMs: number
  /** By resource and peer. */
  readonly sinceMs: ReadonlyMap<string, ReadonlyMap<string, number>>
}

export const NOTHING_STEADY: Steady = { readAtMs: -Infinity, sinceMs: new Map() }

/** Anything may have happened in a longer gap between two readings. */
const MAX_GAP_MS = 5_000

/** @param unlocked the peers that this agent unlocked. It does that to diskless ones in normal operation, so it is no sign of a change. */
export function steadyAfter(before: Steady, snapshot: SnapshotPart, unlocked: KeptReplicas['unlocked']): Steady {
  const { resources, shown, readAtMs, isPart } = snapshot
  const known = (readAtMs - before.readAtMs > MAX_GAP_MS ? NOTHING_STEADY : before).sinceMs
  if (isPart && resources.length === 0) return { readAtMs, sinceMs: known }
  const entries = resources.map(({ name, connections }) => {
    const steady = connections.flatMap((connection): (readonly [string, number])[] => {
      const sinceMs = known.get(name)?.get(connection.peer)
      const isOwnChange = isDisklessPeer(connection) && unlocked.get(name)?.has(connection.peer) === true
      if (!isOwnChange && !isFreezing(named(shown, name), connection)) return []
      if (connection.connectionState !== 'Connected') return sinceMs === undefined ? [] : [[connection.peer, sinceMs]]
      return isConnectedUpToDate(connection) || isDisklessPeer(connection) ? [[connection.peer, sinceMs ?? readAtMsOf(snapshot, name)]] : []
    })
    return [name, new Map(steady)] as const
  })
  return { readAtMs, sinceMs: new Map(isPart ? [...known, ...entries] : entries) }
}
