/** Which volumes a node works on first. Pure. */
import { isKilling } from '../../../consensus/protocol/running.ts'
import { entriesFor } from '../../../consensus/wire/storage-report.ts'
import type { DrbdCommand } from '../commands.ts'
import type { Resource } from '../model.ts'
import type { PlanFacts } from '../replicas/views.ts'
import type { Rank } from './queue.ts'

/**
 * Local writers come first, by the priority of their pods. The volumes that a lost node was writing follow, because their VMs will restart.
 * A demotion never waits, and neither does a promotion for a node that is shutting down.
 */
export function rankOf(
  { state, reports }: Pick<PlanFacts, 'state' | 'reports'>,
  { name, role }: Resource,
  { kind }: DrbdCommand,
  priority: number,
): Rank | 'urgent' {
  if (kind === 'take' || kind === 'secondary-force' || (role === 'Primary' && isKilling(state))) return 'urgent'
  if (role === 'Primary') return [0, -priority]
  const wasWritten = [...state.epoch.fences.keys()].some((node) => entriesFor(reports.complete.get(node)?.entries, name)[0]?.isPrimary)
  return [wasWritten ? 1 : 2, 0]
}
