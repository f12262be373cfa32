/**
 * A fenced replica that has returned stays connected while agents restart (docs/protocol/freeze-mode.md, "Connections"). Pure.
 *
 * Each disconnect would stall the writer, and could make that replica suspect. DRBD itself keeps it Secondary beside another Primary.
 */
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { ShownResource } from '../adapter/show.ts'
import { type Connection, hasDisk, isConnectedUpToDate, isDiskless, type Resource } from '../model.ts'
import { MAX_SILENT_ADMISSION_MS } from '../times.ts'
import { optionsOf } from '../volume/freeze-mode.ts'
import type { ReplicaMemory } from '../volume/memory.ts'
import type { Admission, SavedVolume } from '../volume/saved-volume.ts'

type Admissions = SavedVolume['admissions']

/** An admission ends with its connection or its fence. */
export function nextAdmissions(
  before: Admissions,
  { connections }: Resource,
  fenceOf: (peer: string) => number | undefined,
  isAdmissible: (peer: string) => boolean,
  nowMs: number,
): Admissions {
  const admitted = connections.flatMap(({ peer, connectionState, losses }): (readonly [string, Admission])[] => {
    const [fence, known] = [fenceOf(peer), before?.get(peer)]
    if (fence === undefined || connectionState !== 'Connected') return []
    const isRestored = known?.fence === fence && known.seen === undefined
    if (isRestored || isAdmissible(peer)) return [[peer, { fence, seen: { losses, atMs: nowMs } }]]
    return known?.fence === fence && known.seen?.losses === losses ? [[peer, known]] : []
  })
  return admitted.length === 0 ? undefined : new Map(admitted)
}

export interface RestartFacts {
  readonly self: string
  readonly resource: Resource
  readonly shown: ShownResource | undefined
  readonly memory: ReplicaMemory | undefined
  readonly fenced: ReadonlySet<string>
  readonly admissions: Admissions
  /** The peer states its kill, and reports the volume. */
  readonly isHeard: (peer: string) => boolean
  readonly reportOf: (peer: string) => readonly StorageEntry[] | undefined
  readonly nowMs: number
}

/** DRBD also refuses a promotion while it misses the last Primary. */
function hasWriter({ self, resource, memory, fenced }: RestartFacts): boolean {
  const writes = ({ peer, peerRole }: Connection): boolean =>
    peerRole === 'Primary' || (peerRole === 'Unknown' && memory?.get(peer)?.primaryInEpoch !== undefined)
  return (resource.role === 'Primary' && !fenced.has(self)) || resource.connections.some((one) => writes(one) && !fenced.has(one.peer))
}

/** A disconnect would freeze this writer, or leave this replica behind. It would not keep that peer from a promotion. */
const isLastSource = (connection: Connection, resource: Resource): boolean =>
  hasDisk(connection, 'UpToDate') &&
  (isDiskless(resource) ? resource.role === 'Primary' : hasDisk(resource, 'Outdated') || hasDisk(resource, 'Inconsistent')) &&
  !resource.connections.some((one) => one !== connection && isConnectedUpToDate(one))

/** DRBD can call its half-finished copy UpToDate if it reaches the writer without its source. */
const isApart = ({ resource, reportOf }: RestartFacts, peer: string): boolean =>
  resource.connections.some((one) => isConnectedUpToDate(one) && reportOf(one.peer)?.some((end) => end.peer === peer && !end.isConnected))

/** The admitted peers that stay connected although this agent has not heard them yet, or does not hear them at present. */
export function keptPeers(facts: RestartFacts): readonly string[] {
  const { resource, shown, admissions, isHeard, nowMs } = facts
  const isKept = (one: Connection): boolean => {
    const seen = admissions?.get(one.peer)?.seen
    if (seen === undefined || seen.losses !== one.losses || isHeard(one.peer)) return false
    if (one.peerRole !== 'Secondary' || optionsOf(shown, one)?.allowTwoPrimaries !== false) return false
    return isLastSource(one, resource) || (hasWriter(facts) && !isApart(facts, one.peer) && nowMs - seen.atMs < MAX_SILENT_ADMISSION_MS)
  }
  return resource.connections.filter(isKept).map(({ peer }) => peer)
}
