/**
 * A fenced replica that has returned stays connected while agents restart (docs/protocol/freeze-mode.md, "Connections"). Pure.
 *
 * Each disconnect would stall the writer, and could make that replica suspect. DRBD itself keeps it Secondary beside another Primary.
 */
import type { ShownResource } from '../adapter/show.ts'
import { type Connection, hasDisk, isConnectedUpToDate, isDiskless, type Resource } from '../model.ts'
import { MAX_SILENT_ADMISSION_MS, NEW_EPOCH_GRACE_MS } from '../times.ts'
import { optionsOf } from '../volume/freeze-mode.ts'
import type { ReplicaMemory } from '../volume/memory.ts'

/** By fenced peer: the loss counter of its connection, and when the reports last allowed that connection. Not saved. */
export type Admissions = ReadonlyMap<string, { readonly losses: number | undefined; readonly atMs: number }>

function admissionOf(admissions: Admissions | undefined, { peer, losses }: Connection) {
  const known = admissions?.get(peer)
  return known?.losses === losses ? known : undefined
}

/** An admission ends with its connection or its fence. */
export function nextAdmissions(
  before: Admissions | undefined,
  { connections }: Resource,
  isFenced: (peer: string) => boolean,
  isAdmissible: (peer: string) => boolean,
  nowMs: number,
): Admissions | undefined {
  const returned = connections.filter(({ peer, connectionState }) => connectionState === 'Connected' && isFenced(peer))
  const admitted = returned.flatMap((one) => {
    const admission = isAdmissible(one.peer) ? { losses: one.losses, atMs: nowMs } : admissionOf(before, one)
    return admission ? [[one.peer, admission] as const] : []
  })
  return admitted.length === 0 ? undefined : new Map(admitted)
}

export interface RestartFacts {
  readonly self: string
  readonly resource: Resource
  readonly shown: ShownResource | undefined
  readonly memory: ReplicaMemory | undefined
  readonly fenced: ReadonlySet<string>
  readonly admissions: Admissions | undefined
  /** The peer states its kill, and reports the volume. */
  readonly isHeard: (peer: string) => boolean
  /** This replica is current, and has not completed the takeover from that peer. */
  readonly isTakeoverDue: (peer: string) => boolean
  /** When this process first read DRBD. */
  readonly firstReadAtMs: number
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

/** The fenced peers that stay connected although this agent has not heard them yet, or does not hear them at present. */
export function keptPeers(facts: RestartFacts): readonly string[] {
  const { resource, shown, fenced, admissions, isHeard, isTakeoverDue, firstReadAtMs, nowMs } = facts
  const isKept = (one: Connection): boolean => {
    if (!fenced.has(one.peer) || one.peerRole !== 'Secondary' || optionsOf(shown, one)?.allowTwoPrimaries !== false) return false
    const isStarting = nowMs - firstReadAtMs < NEW_EPOCH_GRACE_MS && !isTakeoverDue(one.peer)
    const admission = isHeard(one.peer) ? undefined : admissionOf(admissions, one)
    if (isLastSource(one, resource)) return isStarting || admission !== undefined
    return hasWriter(facts) && (isStarting || nowMs - (admission?.atMs ?? -Infinity) < MAX_SILENT_ADMISSION_MS)
  }
  return resource.connections.filter(isKept).map(({ peer }) => peer)
}
