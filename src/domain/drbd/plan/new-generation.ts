/**
 * A survivor starts a new data generation before a fenced replica returns (docs/protocol/freeze-mode.md, "A new data generation"). Pure.
 *
 * The writes that were in flight at the fence are on some replicas only. DRBD undoes them if the generations differ. Otherwise it erases
 * their marks, or begins a resync that hangs. A surviving writer starts a generation when it is thawed, and a restarted VM with its first
 * write. The link can return before either.
 */
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { NextStep } from '../commands.ts'
import { type Connection, hasDisk, isDiskless, isDisklessPeer } from '../model.ts'
import { MAX_GENERATION_WAIT_MS } from '../times.ts'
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

export interface Admission {
  /** The survivor's own next step. */
  readonly step: NextStep
  /** The writer was fenced, and no pod has the volume on this node. */
  readonly isDue: boolean
  /** When the present membership was learned. */
  readonly learnedAtMs: number
  readonly reportOf: (peer: string) => readonly StorageEntry[] | undefined
}

/** Replaces the `connect` of a fenced replica until the survivors are in a new generation. */
export function planBeforeAdmission(view: SurvivorView, { step, isDue, learnedAtMs, reportOf }: Admission): NextStep | undefined {
  const { resource, fenced, memory, statedFreezeMode, nowMs } = view
  if (step.kind !== 'run' || step.command.kind !== 'connect' || step.isFree !== true || resource.role !== 'Secondary') return undefined
  const { peer } = step.command
  const lost = resource.connections.filter((one) => fenced.has(one.peer))
  const hasData = (one: Connection): boolean => !isDisklessPeer(one) || memory.get(one.peer)?.primaryInEpoch !== undefined
  const isReplica = lost.some((one) => one.peer === peer && !isDisklessPeer(one))
  // Without freeze mode, the fenced side may have acknowledged writes that a resync from it would save.
  if (!isReplica || isDiskless(resource) || !lost.filter(hasData).every((one) => statedFreezeMode.has(one.peer))) return undefined
  if (isDue && isAtRest(view)) {
    const command = { kind: 'take', resource: resource.name, mayWait: true } as const
    return { kind: 'run', command, why: `${peer} may have writes that were never acknowledged`, isFree: true }
  }
  const writers = resource.connections.filter(({ peerRole }) => peerRole === 'Primary')
  // A writer that has lost this replica too resumes in its old generation, and waits for the fenced one (survivor.ts).
  const startsAtThaw = ({ peer: writer }: Connection): boolean =>
    (memory.get(writer)?.connectedAtMs ?? Infinity) <= (memory.get(peer)?.lostAtMs ?? -Infinity) &&
    reportOf(writer)?.some(({ isFrozen }) => isFrozen) !== false
  const isAwaited = writers.length > 0 ? writers.some(startsAtThaw) : isDue
  return isAwaited && nowMs < learnedAtMs + MAX_GENERATION_WAIT_MS
    ? { kind: 'done', outcome: `${peer} reconnects once the survivors are in a new data generation` }
    : undefined
}

/** For a volume that this agent has promoted. It is released afterwards (leaving.ts). */
export function planNewGeneration(view: SurvivorView): NextStep | undefined {
  const { name, role, volumes } = view.resource
  if (role !== 'Primary' || !isAtRest(view)) return undefined
  const command = { kind: 'new-generation', resource: name, minors: volumes.map(({ minor }) => minor) } as const
  return { kind: 'run', command, why: 'DRBD then undoes the writes that were in flight at the fence' }
}
