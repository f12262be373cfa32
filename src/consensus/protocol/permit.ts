/** Permits: a node's right to run its workloads (docs/protocol/permit.md). Pure; times are this node's monotonic milliseconds. */
import type { EpochState } from './epoch.ts'
import type { VoterKey, Votes } from './membership.ts'

/** Until when each voter's last ack counts: the moment its heartbeat was *sent*, plus the permit's length. */
export type Grants = ReadonlyMap<VoterKey, number>

/**
 * The last moment at which the grants still valid are a majority of the epoch's votes.
 *
 * @returns monotonic ms; `-Infinity` if all grants together are none.
 */
export function permitUntilMs(votes: Votes, grants: Grants): number {
  let total = 0
  const granted: { untilMs: number; weight: number }[] = []
  for (const [voter, weight] of votes) {
    total += weight
    const untilMs = grants.get(voter)
    if (untilMs !== undefined) granted.push({ untilMs, weight })
  }
  granted.sort((a, b) => b.untilMs - a.untilMs)
  let present = 0
  for (const { untilMs, weight } of granted) {
    present += weight
    if (present * 2 > total) return untilMs
  }
  return -Infinity
}

/** Extends a grant in place. A late, older ack never shortens it. */
export function addGrant(epoch: Pick<EpochState, 'grants' | 'grantedUntilMs'>, voter: VoterKey, sentAtMs: number, permitMs: number): void {
  const untilMs = sentAtMs + permitMs
  if (untilMs <= (epoch.grants.get(voter) ?? -Infinity)) return
  epoch.grants.set(voter, untilMs)
  epoch.grantedUntilMs = undefined
}
