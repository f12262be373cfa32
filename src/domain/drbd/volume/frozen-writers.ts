/**
 * Keeps a writer stopped when another program lifts DRBD's freeze (docs/protocol/freeze-mode.md, "Snapshots"). Pure.
 *
 * LINSTOR ends each snapshot and clone with `resume-io`, which also thaws a Primary that lost its peer. That Primary would then
 * acknowledge writes alone, while the other room relies on its being frozen. So the agent pauses the volume's pods from the moment when
 * both suspensions meet, and after any thaw that it did not cause.
 *
 * DRBD itself thaws a Primary whose own disk is failed, new or behind. Its pods are paused as soon as it loses a replica.
 */
import { isFreezing, staysFrozen } from './freeze-mode.ts'
import { type ReplicaMemory, wasConnected } from './memory.ts'
import { type Connection, hasDisk, isDisklessPeer, isKnownBehind, type Resource } from '../model.ts'
import type { ShownResource } from '../adapter/show.ts'

/** A Primary that must not write until these replicas return, or until this agent may continue without them. */
export interface FrozenWriter {
  readonly peers: readonly string[]
  /** DRBD no longer stops the writer, or is about to be told to resume it. */
  readonly isPaused: boolean
}

export interface WriterReading {
  readonly resource: Resource
  readonly shown: ShownResource | undefined
  readonly usermodeHelper: string | undefined
  /** As it was before this reading. */
  readonly memory: ReplicaMemory | undefined
  /** Whether the takeover from this peer is complete, or the agent's own `resume-io` is under way. */
  readonly mayContinueWithout: (peer: string) => boolean
}

/** The writer's state after one more reading. Undefined if it is not frozen for a replica. */
export function frozenWriter(before: FrozenWriter | undefined, reading: WriterReading): FrozenWriter | undefined {
  const { resource, shown, memory, mayContinueWithout } = reading
  const { role, suspended, connections } = resource
  const { usermodeHelper = 'disabled' } = reading
  if (role !== 'Primary' || usermodeHelper.trim() !== 'disabled' || hasDisk(resource, 'Consistent')) return undefined
  const isIncomplete = !staysFrozen(resource, usermodeHelper)
  const freezes = (connection: Connection): boolean =>
    connection.connectionState !== 'Connected' &&
    !isDisklessPeer(connection) &&
    !isKnownBehind(connection) &&
    // Options that could not be read do not end a pause.
    (shown === undefined ? before !== undefined : isFreezing(shown, connection))
  // The freeze and the thaw can both fall between two readings.
  const lost = connections
    .filter((connection) => freezes(connection) && (suspended.fencing || wasConnected(memory, connection.peer)))
    .map(({ peer }) => peer)
  // LINSTOR deletes the connections of absent nodes, which does not make it safe to write without them.
  const isStillLost = (peer: string): boolean => {
    const connection = connections.find((one) => one.peer === peer)
    return connection === undefined ? memory?.has(peer) === true : freezes(connection)
  }
  const peers = [...new Set([...(before?.peers.filter(isStillLost) ?? []), ...lost])]
  if (peers.length === 0 || (!suspended.fencing && peers.every(mayContinueWithout))) return undefined
  const isThawed = !suspended.fencing && resource.mayBeFrozen !== true
  // A failed handshake can clear the user's suspension, and a further loss freezes a writer whose writes were already acknowledged.
  return { peers, isPaused: before?.isPaused === true || isIncomplete || suspended.user || isThawed }
}
