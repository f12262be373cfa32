/**
 * A survivor starts a new data generation before a fenced replica returns (docs/protocol/freeze-mode.md, "A new data generation"). Pure.
 *
 * The writes that were in flight at the fence are on some replicas only. DRBD undoes them if the generations differ. Otherwise it erases
 * their marks, or begins a resync that hangs. A restarted VM starts a generation with its first write, but the link can return earlier.
 */
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { NextStep } from '../commands.ts'
import { type Connection, hasDisk, isConnectedUpToDate, isDisklessPeer, type Resource } from '../model.ts'
import { optionsOf } from '../volume/freeze-mode.ts'
import type { SavedVolume } from '../volume/saved-volume.ts'
import type { SurvivorView } from './survivor-view.ts'

/** Not saved, because a second attempt changes nothing. */
export interface NewGeneration {
  /** The last epoch in which a fenced node was the writer. */
  readonly writerEpoch: number
  readonly isDue: boolean
}

export function nextNewGeneration(
  before: NewGeneration | undefined,
  { memory = new Map() }: Pick<SavedVolume, 'memory'>,
  fenced: Pick<ReadonlySet<string>, 'has' | 'size'>,
): NewGeneration | undefined {
  if (fenced.size === 0) return undefined
  const writerEpoch = Math.max(...[...memory].map(([peer, { primaryInEpoch = -1 }]) => (fenced.has(peer) ? primaryInEpoch : -1)))
  return writerEpoch > (before?.writerEpoch ?? -1) ? { writerEpoch, isDue: true } : before
}

/** The command also lifts every suspension, so nothing may be suspended or about to be. */
function isAtRest({ resource, shown, fenced }: SurvivorView): boolean {
  const isIdle = (one: Connection): boolean =>
    one.connectionState === 'Connected'
      ? one.peerRole === 'Secondary' && optionsOf(shown, one)?.allowTwoPrimaries === false
      : fenced.has(one.peer)
  return hasDisk(resource, 'UpToDate') && !Object.values(resource.suspended).includes(true) && resource.connections.every(isIdle)
}

/**
 * Promotes the unused volume, or waits for the replica that does.
 * @param step the survivor's own next step
 */
export function planBeforeAdmission(
  view: SurvivorView,
  step: NextStep,
  self: string,
  reportOf: (peer: string) => readonly StorageEntry[] | undefined,
): NextStep | undefined {
  const { resource, fenced, statedFreezeMode } = view
  if (step.kind !== 'run' || step.command.kind !== 'connect' || step.isFree !== true || !fenced.has(step.command.peer)) return undefined
  const { peer } = step.command
  const lost = resource.connections.filter((one) => fenced.has(one.peer) && !isDisklessPeer(one))
  // Without freeze mode, the fenced replica may have acknowledged writes that a resync from it would save.
  if (!lost.some((one) => one.peer === peer) || !lost.every((one) => statedFreezeMode.has(one.peer))) return undefined
  if (resource.role !== 'Secondary' || !isAtRest(view)) return undefined
  const isFirst = (one: Connection): boolean =>
    one.peer < self &&
    !fenced.has(one.peer) &&
    isConnectedUpToDate(one) &&
    reportOf(one.peer)?.some((end) => end.peer === peer && end.isUnlocked && end.isCutByForce) === true
  if (resource.connections.some(isFirst)) return { kind: 'done', outcome: `another survivor admits ${peer} first` }
  const command = { kind: 'take', resource: resource.name, mayWait: true } as const
  return { kind: 'run', command, why: `${peer} may have writes that were never acknowledged`, isFree: true }
}

/** For a volume that this agent has promoted. It is released afterwards (leaving.ts). */
export function planNewGeneration(view: SurvivorView): NextStep | undefined {
  const { name, role, volumes }: Resource = view.resource
  if (role !== 'Primary' || !isAtRest(view)) return undefined
  const command = { kind: 'new-generation', resource: name, minors: volumes.map(({ minor }) => minor) } as const
  return { kind: 'run', command, why: 'DRBD then undoes the writes that were in flight at the fence' }
}
