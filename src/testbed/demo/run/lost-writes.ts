/** Without freeze mode, writes that the losing room acknowledged after the link cut may be lost (docs/limits.md). */
import type { Finding } from '../../stand-ins/observer/judge.ts'
import type { VmEvent } from '../../stand-ins/vm/vm.ts'

/** When replication between the rooms was first cut while both had power. */
export const PARTED_MOMENT = 'parted'

/** Whether the finding concerns only such writes. Every write that was acknowledged before `partedAtMs` must survive. */
export function isAfterParting(finding: Finding, events: readonly VmEvent[], partedAtMs: number): boolean {
  if (finding.type === 'acknowledgedRecordMissing') return finding.acknowledgedAtMs >= partedAtMs
  if (finding.type !== 'staleStart') return false
  const before = events.flatMap((event) =>
    event.type === 'acknowledged' && event.vm === finding.vm && event.atMs < partedAtMs ? [event.number] : [],
  )
  return finding.foundNumber >= Math.max(0, ...before)
}
