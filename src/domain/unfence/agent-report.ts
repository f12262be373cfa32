/** Summarizes a node's current statements for the checks of an un-fence. Pure. */
import type { NodeId } from '../../consensus/protocol/ids.ts'
import { memberOf } from '../../consensus/protocol/membership.ts'
import type { State } from '../../consensus/protocol/state.ts'
import type { StorageEntry } from '../../consensus/wire/storage-report.ts'
import type { AgentReport } from './checks.ts'

/** Whether no surviving replica is connected. A tie-breaker does not count, because it has none of the newer writes. */
const isApart = (ends: readonly StorageEntry[]): boolean =>
  ends.some(({ isConnected, isClient }) => !isConnected && !isClient) &&
  !ends.some(({ isConnected, isOwnUpToDate, isPeerUpToDate }) => isConnected && (isPeerUpToDate || !isOwnUpToDate))

/** Undefined unless the node is heard in its present incarnation. @param entries its storage report, if any */
export function agentReport(
  state: State,
  entries: readonly StorageEntry[] | undefined,
  node: NodeId,
  nowMs: number,
): AgentReport | undefined {
  const contact = state.process.contacts.get(node)
  const member = state.durable.membership && memberOf(state.durable.membership, node)
  if (!contact?.statement || contact.incarnation !== member?.incarnation || nowMs - contact.heardAtMs > state.timings.detectMs)
    return undefined
  const { killedEpoch } = contact.statement
  const fenced = new Set<string>(state.durable.membership?.members.flatMap((one) => (one.standing === 'fenced' ? [one.node] : [])))
  // There is one entry per connection. A replica can resync from any peer, so dead peers do not count against it.
  const resources =
    entries &&
    [...Map.groupBy(entries, ({ resource }) => resource)].map(([name, ends]) => ({
      name,
      role: ends.some(({ isPrimary }) => isPrimary) ? 'Primary' : 'Secondary',
      disk: ends.every(({ isClient }) => isClient)
        ? 'Diskless'
        : ends.every(({ isOwnUpToDate }) => isOwnUpToDate)
          ? 'UpToDate'
          : ends.some(({ isDetached }) => isDetached)
            ? 'disk not attached'
            : 'not UpToDate',
      isSyncTarget: ends.some(({ isConnected, isOwnUpToDate, isDetached }) => isConnected && !isOwnUpToDate && isDetached !== true),
      // A peer that is no member may be a survivor under another name.
      isApart: isApart(ends.filter(({ peer }) => peer !== '' && !fenced.has(peer))),
    }))
  return { killedUnderEpoch: killedEpoch >= 0 ? killedEpoch : undefined, resources }
}
