/**
 * A fenced replica that has returned stays connected while agents restart (docs/protocol/freeze-mode.md, "Connections"). Pure.
 *
 * Each disconnect would stall the writer, and could make that replica suspect. DRBD itself keeps it Secondary beside another Primary.
 */
import type { ShownResource } from '../adapter/show.ts'
import type { Connection, Resource } from '../model.ts'
import { NEW_EPOCH_GRACE_MS } from '../times.ts'
import { optionsOf } from '../volume/freeze-mode.ts'

/** By fenced peer: the loss counter of the connection that this agent has found admissible. Not saved. */
export type Admissions = ReadonlyMap<string, number | undefined>

export const isAdmitted = (admissions: Admissions | undefined, { peer, connectionState, losses }: Connection): boolean =>
  connectionState === 'Connected' && admissions?.has(peer) === true && admissions.get(peer) === losses

/** An admission ends with its connection or its fence. */
export function nextAdmissions(
  before: Admissions | undefined,
  { connections }: Resource,
  isFenced: (peer: string) => boolean,
  isAdmissible: (peer: string) => boolean,
): Admissions | undefined {
  const returned = connections.filter(({ peer, connectionState }) => connectionState === 'Connected' && isFenced(peer))
  const admitted = returned.filter((one) => isAdmitted(before, one) || isAdmissible(one.peer))
  return admitted.length === 0 ? undefined : new Map(admitted.map(({ peer, losses }) => [peer, losses]))
}

export interface RestartFacts {
  readonly self: string
  readonly resource: Resource
  readonly shown: ShownResource | undefined
  readonly fenced: ReadonlySet<string>
  readonly admissions: Admissions | undefined
  /** The peer states its kill, and reports the volume. */
  readonly isHeard: (peer: string) => boolean
  /** Since this process first read DRBD. */
  readonly runsForMs: number
}

/** The fenced peers that stay connected although this agent has not heard them yet, or does not hear them at present. */
export function keptPeers({ self, resource, shown, fenced, admissions, isHeard, runsForMs }: RestartFacts): readonly string[] {
  const { role, connections } = resource
  const hasWriter =
    (role === 'Primary' && !fenced.has(self)) || connections.some(({ peer, peerRole }) => peerRole === 'Primary' && !fenced.has(peer))
  const cannotWrite = (one: Connection): boolean => one.peerRole === 'Secondary' && optionsOf(shown, one)?.allowTwoPrimaries === false
  const isAwaited = (one: Connection): boolean => runsForMs < NEW_EPOCH_GRACE_MS || (isAdmitted(admissions, one) && !isHeard(one.peer))
  return hasWriter ? connections.filter((one) => fenced.has(one.peer) && cannotWrite(one) && isAwaited(one)).map(({ peer }) => peer) : []
}
