/** Summarizes a node's current statements for the checks of an un-fence. Pure. */
import type { NodeId } from '../../consensus/protocol/ids.ts'
import { memberOf } from '../../consensus/protocol/membership.ts'
import type { State } from '../../consensus/protocol/state.ts'
import { entriesFor, type StorageEntry } from '../../consensus/wire/storage-report.ts'
import type { AgentReport } from './checks.ts'

/** Whether no surviving replica is connected. */
const isApart = (ends: readonly StorageEntry[]): boolean =>
  ends.some(({ isConnected }) => !isConnected) &&
  !ends.some(({ isConnected, isOwnUpToDate, isPeerUpToDate }) => isConnected && (isPeerUpToDate || !isOwnUpToDate))

/** Undefined unless the node is heard in its present incarnation. @param reported a node's storage report in the present epoch, if any */
export function agentReport(
  state: State,
  reported: (node: NodeId) => readonly StorageEntry[] | undefined,
  node: NodeId,
  nowMs: number,
): AgentReport | undefined {
  const { membership } = state.durable
  const contact = state.process.contacts.get(node)
  if (!membership || !contact?.statement || contact.incarnation !== memberOf(membership, node)?.incarnation) return undefined
  if (nowMs - contact.heardAtMs > state.timings.detectMs) return undefined
  const { killedEpoch } = contact.statement
  // A replica must meet the survivors that may have newer data. If there is none, its verdict decides after the un-fence whether it is used.
  const mayHaveData = ({ resource, peer, verdict }: StorageEntry): boolean => {
    // A peer that is no member may be a survivor under another name.
    const standing = memberOf(membership, peer as NodeId)?.standing
    if (peer === '' || standing === 'fenced' || verdict?.isPeerClient === true) return false
    const entries = reported(peer as NodeId)
    const [end] = entriesFor(entries, resource)
    // A node that does not vote yet may not show all of its volumes.
    return end === undefined ? entries === undefined || standing !== 'voting' : hasDisk(end)
  }
  const entries = reported(node)
  const resources =
    entries &&
    [...Map.groupBy(entries, ({ resource }) => resource)].map(([name, ends]) => ({
      name,
      isPrimary: ends.some(({ isPrimary }) => isPrimary),
      isApart: isApart(ends.filter((end) => hasDisk(end) && mayHaveData(end))),
    }))
  return { killedUnderEpoch: killedEpoch >= 0 ? killedEpoch : undefined, resources }
}

const hasDisk = ({ isClient, isDetached }: StorageEntry): boolean => !isClient && isDetached !== true
