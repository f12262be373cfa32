/** The witness of the virtual world: one linearizable register, which may be down, slow, or restored from an old backup. */
import { SPOKEN } from '../../../consensus/protocol/formats.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { digestOf, memberOf, type Membership } from '../../../consensus/protocol/membership.ts'
import type { Register, WitnessAnswer, WitnessMemory, WitnessRequest } from '../../../consensus/protocol/messages.ts'

export interface SimWitness {
  isUp: boolean
  isSlow: boolean
  /** How long a write takes. Reads stay quick. */
  saveMs: number
  /** It has lost its disk, and `register` is only what it had. */
  isEmpty: boolean
  register: Register
  readonly backups: Register[]
  /** Since when it has been healthy; otherwise Infinity. */
  goodSinceMs: number
  /** When it last counted a read of each node: in the memory of its process. */
  readonly ackedAtMs: Map<NodeId, number>
  startedAtMs: number
}

const BACKUPS = 8

export const createWitness = (first: Membership): SimWitness => ({
  isUp: true,
  isSlow: false,
  saveMs: 0,
  isEmpty: false,
  register: { incarnation: first.witness?.incarnation ?? 'none', version: 1, membership: first, accepted: null },
  backups: [],
  goodSinceMs: 0,
  ackedAtMs: new Map(),
  startedAtMs: 0,
})

/** Restarts its process. */
export function restartWitness(witness: SimWitness, nowMs: number): void {
  witness.ackedAtMs.clear()
  witness.startedAtMs = nowMs
}

/** What the register does with a request, atomically. A read counts as an ack only under the same epoch and through an open door. */
export function answerRequest(witness: SimWitness, reader: NodeId, request: WitnessRequest, nowMs: number): WitnessAnswer {
  const { register } = witness
  if (witness.isEmpty) {
    if (request.kind === 'read' || request.expectedVersion !== 0)
      return { kind: 'failed', id: request.id, reason: 'no register', isEmpty: true }
    witness.isEmpty = false
    witness.register = { ...request.register, version: 1 }
    return { kind: 'swapped', id: request.id, version: 1 }
  }
  if (request.kind === 'read') {
    const isSame = register.membership.epoch === request.epoch && digestOf(register.membership) === request.digest
    const isOpen =
      memberOf(register.membership, reader)?.standing !== 'fenced' &&
      (!register.accepted || memberOf(register.accepted.membership, reader)?.standing !== 'fenced')
    const isCounted = isSame && isOpen
    if (isCounted) witness.ackedAtMs.set(reader, nowMs)
    return { kind: 'register', id: request.id, register, isCounted, formats: SPOKEN, memory: memoryOf(witness, nowMs) }
  }
  if (request.expectedVersion !== register.version) return { kind: 'conflict', id: request.id, register }
  witness.backups.push(register)
  if (witness.backups.length > BACKUPS) witness.backups.shift()
  witness.register = { ...request.register, version: register.version + 1 }
  return { kind: 'swapped', id: request.id, version: register.version + 1 }
}

function memoryOf({ register: { membership }, ackedAtMs, startedAtMs }: SimWitness, nowMs: number): WitnessMemory {
  const acks: WitnessMemory['acks'][number][] = []
  for (const { node, incarnation } of membership.members) {
    const atMs = ackedAtMs.get(node)
    if (atMs !== undefined) acks.push({ node, incarnation, epoch: membership.epoch, agoMs: nowMs - atMs })
  }
  return { acks, startedAgoMs: nowMs - startedAtMs }
}

/**
 * Puts back the youngest backup that every node would recognise as one. A silent restore while a node that never saw the newer version is
 * away is outside of what the protocol covers (docs/develop/simulation.md).
 *
 * @param lowestSeen the lowest version that any node's disk remembers of this incarnation; -1: one of them remembers none.
 * @param isEarlier to a backup of before the present incarnation.
 */
export function restoreBackup(witness: SimWitness, lowestSeen: number, isEarlier: boolean): Register | undefined {
  const backup = witness.backups.findLast(({ incarnation, version }) =>
    incarnation === witness.register.incarnation ? !isEarlier && version < lowestSeen : isEarlier && lowestSeen >= 0,
  )
  if (!backup) return undefined
  witness.register = backup
  return backup
}
