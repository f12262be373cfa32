/**
 * The survivors start a new data generation before a fenced replica returns (docs/protocol/freeze-mode.md, "A new data generation"). Pure.
 *
 * The writes that were in flight at the loss of a writer are on some replicas only. DRBD undoes them if the generations differ. Otherwise it erases
 * their marks, outdates both replicas, or begins a resync that hangs. A surviving writer starts a generation when it is thawed. A restarted
 * VM would do so only with its first write, so the takeover does it.
 *
 * A suspect replica can be in the survivor's generation too. Unless the survivor has a writer when the two meet, newer DRBD may then copy
 * the marked blocks from the suspect, and so erase every write that it has missed.
 */
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { NextStep } from '../commands.ts'
import { type Connection, hasDisk, isConnectedTo, isConnectedUpToDate, isDisklessPeer, markedKib, type Resource } from '../model.ts'
import { CUT_SPREAD_MS, MAX_GENERATION_WAIT_MS, MAX_HOLD_MS } from '../times.ts'
import type { Accusations } from '../volume/accusations.ts'
import { optionsOf } from '../volume/freeze-mode.ts'
import { lostAtMsOf, type ReplicaMemory } from '../volume/memory.ts'
import type { PeerReport } from '../volume/suspicion.ts'
import type { SurvivorView } from './survivor-view.ts'

type Peers = Pick<ReadonlySet<string>, 'has'>

/** Not saved, because a second attempt changes nothing. */
export interface NewGeneration {
  /** Since when one of the absent replicas has been fenced and suspect. */
  readonly exposedAtMs: number | undefined
  readonly isDue: boolean
}

/** The suspect then stays out even if it was admitted, and a failed command is repeated. */
export const isUrgentGeneration = (generation: NewGeneration | undefined, nowMs: number): boolean =>
  generation?.isDue === true && nowMs - (generation.exposedAtMs ?? -Infinity) < MAX_GENERATION_WAIT_MS

export interface GenerationFacts {
  readonly resource: Resource
  readonly self: string
  readonly memory: ReplicaMemory
  readonly fenced: Peers
  readonly statedFreezeMode: ReadonlySet<string>
  readonly reportOf: (peer: string) => readonly StorageEntry[] | undefined
}

const isAway = ({ connectionState }: Connection): boolean => connectionState !== 'Connected'

/** Of several surviving replicas, the first starts the generation. The others get it from that one. */
const isBeforeThis = ({ self, fenced }: Pick<GenerationFacts, 'self' | 'fenced'>, one: Connection): boolean =>
  one.peer < self && !fenced.has(one.peer) && isConnectedUpToDate(one)

/**
 * A generation is due once for each time without a writer, while a lost replica may differ from this one in the same generation.
 * A writer that has written without that replica has started one already, unless the replica is suspect. Other marks are no reason:
 * after a verify, the lost replica may be the right one.
 */
export function nextNewGeneration(
  before: NewGeneration | undefined,
  facts: Omit<GenerationFacts, 'statedFreezeMode'> & { readonly suspects: Peers },
  { awaitingResync: written, lackingUnshared }: Accusations,
  nowMs: number,
): NewGeneration | undefined {
  const { resource, memory, fenced, suspects, reportOf } = facts
  const { connections } = resource
  const lost = connections.filter((one) => isAway(one) || fenced.has(one.peer))
  const replicas = lost.filter((one) => !isDisklessPeer(one))
  const hasTakenOver = (one: Connection): boolean =>
    isBeforeThis(facts, one) && lost.every(({ peer }) => reportOf(one.peer)?.some((end) => end.peer === peer && end.isUnlocked))
  if (replicas.length === 0 || connections.some(hasTakenOver)) return undefined
  const unwritten = replicas.filter(({ peer }) => written?.has(peer) !== true || lackingUnshared?.has(peer))
  const writers = connections.filter(({ peerRole }) => peerRole === 'Primary').map(({ peer }) => memory.get(peer))
  if (writers.length > 0) {
    // A new writer starts one only with its first write. One that is back from a cut waits for the fenced replica instead.
    const isBack = writers.some((one) => one?.primaryInEpoch !== undefined && one.lostAtMs !== undefined)
    return before?.isDue === true && unwritten.length > 0 && !isBack ? { exposedAtMs: undefined, isDue: true } : undefined
  }
  const isGone = (peer: string): boolean => fenced.has(peer) || !isConnectedTo(resource, peer)
  const hasLostWriter = before !== undefined || [...memory].some(([peer, one]) => one.primaryInEpoch !== undefined && isGone(peer))
  const isExposed = replicas.some((one) => isAway(one) && fenced.has(one.peer) && suspects.has(one.peer))
  if (!isExposed && !unwritten.some(({ peer }) => hasLostWriter || lackingUnshared?.has(peer))) return undefined
  const isNew = before === undefined || (isExposed && before.exposedAtMs === undefined)
  return { exposedAtMs: isExposed ? (before?.exposedAtMs ?? nowMs) : undefined, isDue: isNew || before.isDue }
}

/** Without freeze mode, the fenced side may have acknowledged writes that a resync from it would save. */
const wasFrozen = ({ resource, memory, fenced, statedFreezeMode }: Omit<GenerationFacts, 'self' | 'reportOf'>): boolean =>
  resource.connections.every(
    (one) =>
      !fenced.has(one.peer) ||
      statedFreezeMode.has(one.peer) ||
      ((isDisklessPeer(one) || hasDisk(one, 'Inconsistent')) && memory.get(one.peer)?.primaryInEpoch === undefined),
  )

interface ReportTimes {
  /** Since the fenced node's first report in this epoch. The takeover may get its proof only with that node's return. */
  readonly heardForMs: number
  readonly timedReportOf: (peer: string) => PeerReport | undefined
  readonly nowMs: number
}

/** Whether a current replica keeps this fenced one out, because the generation is about to start. */
export function awaitsGeneration(
  facts: Omit<GenerationFacts, 'self' | 'reportOf'>,
  generation: NewGeneration | undefined,
  lost: Connection,
  times: ReportTimes,
): boolean {
  const { resource, memory } = facts
  const { heardForMs, timedReportOf, nowMs } = times
  if (lost.connectionState === 'Connected' || isDisklessPeer(lost) || resource.role === 'Primary' || !wasFrozen(facts)) return false
  if (isUrgentGeneration(generation, nowMs)) return true
  const lostAtMs = lostAtMsOf(memory, lost.peer, nowMs)
  // A writer that has lost this replica too resumes in its old generation, and waits for the fenced one (survivor.ts).
  const writers = resource.connections.filter(
    ({ peer, peerRole }) => peerRole === 'Primary' && (memory.get(peer)?.connectedAtMs ?? Infinity) <= lostAtMs,
  )
  const reportOf = (peer: string) => {
    const report = timedReportOf(peer)
    return report && report.receivedAtMs > lostAtMs ? report.ends : undefined
  }
  // Without its agent, a frozen writer resumes only when it reaches the lost replica. Marks show that it has resumed.
  const needsLost = ({ peer }: Connection): boolean =>
    reportOf(peer) === undefined && reportOf(lost.peer)?.some((end) => end.peer === peer && end.isConnected) !== true
  if (nowMs - lostAtMs < MAX_HOLD_MS && markedKib(lost) === 0 && writers.some(needsLost)) return true
  // The writer notices the same cut by its own timer.
  const startsAtThaw = ({ peer }: Connection): boolean =>
    nowMs - lostAtMs < CUT_SPREAD_MS || reportOf(peer)?.some(({ isFrozen }) => isFrozen) !== false
  return Math.min(heardForMs, nowMs - lostAtMs) < MAX_GENERATION_WAIT_MS && (generation?.isDue === true || writers.some(startsAtThaw))
}

/** The last step of a takeover. The command also lifts every suspension, so nothing may be suspended or about to be. */
export function planNewGeneration(view: SurvivorView, self: string): NextStep | undefined {
  const { resource, shown, fenced, ordered } = view
  const { name, role, volumes, connections, suspended } = resource
  const isIdle = (one: Connection): boolean =>
    one.connectionState === 'Connected'
      ? one.peerRole === 'Secondary' && optionsOf(shown, one)?.allowTwoPrimaries === false && !isBeforeThis({ self, fenced }, one)
      : fenced.has(one.peer)
  const isAtRest = role === 'Secondary' && hasDisk(resource, 'UpToDate') && !Object.values(suspended).includes(true)
  const isOut = ({ peer, connectionState }: Connection): boolean =>
    fenced.has(peer) && connectionState === 'StandAlone' && !ordered.has(peer)
  const lost = connections.find((one) => isOut(one) && !isDisklessPeer(one))
  if (lost === undefined || !isAtRest || !connections.every(isIdle) || !wasFrozen(view)) return undefined
  const command = { kind: 'new-generation', resource: name, minors: volumes.map(({ minor }) => minor) } as const
  return { kind: 'run', command, why: `${lost.peer} may have writes that were never acknowledged` }
}
