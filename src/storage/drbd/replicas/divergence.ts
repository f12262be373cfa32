/** Whether a replica here could be written while a room of which nothing is known writes its own (docs/protocol/choosing.md, "Cold start"). Pure. */
import type { DrbdSnapshot } from '../drbdsetup.ts'
import type { FreezeJudgement } from '../freeze-mode.ts'
import type { NodeId } from '../../../protocol/ids.ts'
import { memberOf } from '../../../protocol/membership.ts'
import type { State } from '../../../protocol/state.ts'

interface Known {
  readonly snapshot: () => DrbdSnapshot
  readonly judgements: () => readonly FreezeJudgement[]
}

/**
 * What is not known counts as "it could".
 *
 * @param remembered names of the resources that this node had when its agent started: after a boot it takes a while until they are up.
 */
export function mayDiverge(knowledge: Known, remembered: readonly string[], { self, durable: { membership } }: State): boolean {
  const snapshot = knowledge.snapshot()
  if (snapshot.kind === 'unknown') return true
  const resources = snapshot.kind === 'known' ? snapshot.resources : []
  if (!remembered.every((name) => resources.some((resource) => resource.name === name))) return true
  const isElsewhere = (peer: string): boolean => !membership || memberOf(membership, peer as NodeId)?.room !== self.room
  const judgements = knowledge.judgements()
  return resources.some(
    ({ name, connections }) =>
      connections.some(({ peer }) => isElsewhere(peer)) &&
      !judgements.some(({ resource, isConfigured }) => resource === name && isConfigured),
  )
}
