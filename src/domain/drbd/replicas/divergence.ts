/** Whether a local replica could be written while an unreachable room writes its own (docs/protocol/choosing.md, "Cold start"). Pure. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { memberOf } from '../../../consensus/protocol/membership.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { DrbdSnapshot } from '../drbdsetup.ts'
import type { FreezeJudgement } from '../freeze-mode.ts'
import { named } from '../model.ts'

interface DrbdView {
  readonly snapshot: () => DrbdSnapshot
  readonly judgements: () => readonly FreezeJudgement[]
}

/** True if unknown. @param remembered the resources on record at the agent's start, which may not be up yet. */
export function mayDiverge(knowledge: DrbdView, remembered: readonly string[], { self, durable: { membership } }: State): boolean {
  const snapshot = knowledge.snapshot()
  if (snapshot.kind === 'unknown') return true
  const resources = snapshot.kind === 'known' ? snapshot.resources : []
  if (!remembered.every((name) => named(resources, name))) return true
  const isElsewhere = (peer: string): boolean => !membership || memberOf(membership, peer as NodeId)?.room !== self.room
  const configured = new Set(knowledge.judgements().flatMap(({ resource, isConfigured }) => (isConfigured ? [resource] : [])))
  return resources.some(({ name, connections }) => !configured.has(name) && connections.some(({ peer }) => isElsewhere(peer)))
}
