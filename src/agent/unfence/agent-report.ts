/** What a node's own agent says now, for the checks of an un-fence. Pure reading. */
import type { StorageEntry } from '../../evidence/storage-report.ts'
import type { AgentReport } from '../../failover/unfence/checks.ts'
import type { NodeId } from '../../protocol/ids.ts'
import { memberOf } from '../../protocol/membership.ts'
import type { State } from '../../protocol/state.ts'

/** Whoever is connected here is a tie-breaker: what survivors have written since is not known to this replica. */
const isApart = (ends: readonly StorageEntry[]): boolean =>
  ends.some(({ isConnected, isClient }) => !isConnected && !isClient) &&
  !ends.some(({ isConnected, isOwnUpToDate, isPeerUpToDate }) => isConnected && (isPeerUpToDate || !isOwnUpToDate))

/**
 * Undefined while the node is not heard in its present incarnation: what an earlier one stated is no statement of this one.
 *
 * @param entries what it says of its replicas; undefined where it says nothing of them
 */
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
  // One entry a connection: a replica resyncs from any one of its peers, and the dead ones among them say nothing against it.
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
