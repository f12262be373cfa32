/** Whether the site's VMs can do without this node's timed proof (docs/protocol/containment.md, "Open volumes"). Pure. */
import type { StorageReports } from '../../../consensus/wire/storage-report.ts'
import type { DrbdSnapshot } from '../drbdsetup.ts'
import { isFreezing } from '../freeze-mode.ts'
import { isDisklessPeer } from '../model.ts'

/**
 * A node judges by the settings of the volumes that it writes, or else of those that it holds. Neither an outage nor a resync changes
 * them. It leaves out fenced peers, because the agent has lifted the freeze towards them. A node without volumes follows the others.
 *
 * @returns undefined if that cannot be told now
 */
export function isSiteInFreezeMode(
  snapshot: DrbdSnapshot,
  reports: () => StorageReports | undefined,
  isFenced: (peer: string) => boolean,
): boolean | undefined {
  if (snapshot.kind === 'unknown') return undefined
  if (snapshot.kind === 'absent' || snapshot.resources.length === 0) {
    const entries = [...(reports()?.complete.values() ?? [])].flatMap((report) => report.entries)
    return entries.length === 0 ? undefined : entries.some(({ hasFreezeMode }) => hasFreezeMode)
  }
  const shown = new Map(snapshot.shown.map((one) => [one.name, one]))
  const written = snapshot.resources.filter(({ role }) => role === 'Primary')
  return (
    snapshot.usermodeHelper?.trim() === 'disabled' &&
    (written.length > 0 ? written : snapshot.resources).every(({ name, connections }) =>
      connections.every((connection) => isFenced(connection.peer) || isDisklessPeer(connection) || isFreezing(shown.get(name), connection)),
    )
  )
}
