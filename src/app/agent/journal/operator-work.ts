/** Records who suspended fencing or started maintenance, and when. The membership does not keep that. Pure. */
import type { Cause, Membership } from '../../../consensus/protocol/membership.ts'
import type { LogLine } from './log-file.ts'

interface Begun {
  readonly by: string
  /** RFC 3339. */
  readonly since: string
}

export interface WorkInForce extends Partial<Begun> {
  readonly what: string
}

export interface OperatorWork {
  readonly onLearned: (cause: Cause, at: string) => void
  readonly inForce: (membership: Membership | undefined) => readonly WorkInForce[]
}

/** @param before the log of this agent's earlier runs */
export function createOperatorWork(before: readonly LogLine[]): OperatorWork {
  let suspended: Begun | undefined
  const maintained = new Map<string, Begun>()
  const onLearned = (cause: Cause, since: string): void => {
    if (cause.kind === 'pause-fencing') suspended = { by: cause.by, since }
    if (cause.kind !== 'maintenance') return
    for (const node of cause.nodes)
      if (cause.isOn) maintained.set(node, { by: cause.by, since })
      else maintained.delete(node)
  }
  for (const { cause, epoch, time } of before)
    if (typeof epoch === 'number' && typeof cause === 'object' && cause !== null) onLearned(cause as Cause, time)
  return {
    onLearned,
    inForce: (membership) => {
      if (!membership) return []
      const by = membership.fencingPausedBy
      const nodes = membership.members.filter(({ isInMaintenance }) => isInMaintenance).map(({ node }) => node)
      const together = Map.groupBy(nodes, (node) => JSON.stringify(maintained.get(node) ?? {}))
      return [
        // Somebody else may have suspended it since.
        ...(by === null ? [] : [{ what: 'fencing is suspended', by, ...(suspended?.by === by && { since: suspended.since }) }]),
        ...[...together.values()].map((ones) => ({ what: `${ones.join(', ')} in maintenance`, ...maintained.get(ones[0] ?? '') })),
      ]
    },
  }
}
