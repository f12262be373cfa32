/** What the brake for single nodes means for volumes (docs/protocol/choosing.md, "The brake for single nodes"). Pure. */
import { isHeard } from '../../../consensus/protocol/contact.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { StorageFacts } from './storage-proof.ts'

/** The silent nodes without whose fence a volume here can be neither written nor opened. */
export function stalledBy(state: State, facts: () => StorageFacts | undefined, nowMs: number): readonly NodeId[] {
  const silent =
    state.durable.membership?.members.filter(({ node, standing }) => standing !== 'fenced' && !isHeard(state, node, nowMs)) ?? []
  if (silent.length === 0) return []
  const lost = facts()?.own?.filter(({ isConnected }) => !isConnected) ?? []
  // An idle replica waits only if another of its peers is fenced, and the volume is to be taken over.
  const failingOver = new Set(lost.filter(({ peer }) => state.epoch.fences.has(peer as NodeId)).map(({ resource }) => resource))
  const ends = lost.filter(({ resource, isFrozen, hasFreezeMode }) => isFrozen || (hasFreezeMode && failingOver.has(resource)))
  return silent.map(({ node }) => node).filter((node) => ends.some(({ peer }) => peer === node))
}
