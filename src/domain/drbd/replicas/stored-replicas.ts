/** The persisted state of this node's replicas. Fields that earlier versions did not write have defaults. */
import type { BootId } from '../../../consensus/protocol/ids.ts'
import { fieldsOf, textField, wholeField } from '../../../lib/disk/state-file.ts'
import type { FrozenWriter } from '../frozen-writers.ts'
import { isConfirmed, isTrusted, type PeerMemory, type ReplicaMemory } from '../memory.ts'
import { EARLIER_WRITER_RETURN, gaps } from '../skipped.ts'

/** By resource and peer: the number of an epoch. */
export type EpochsOfPeers = ReadonlyMap<string, ReadonlyMap<string, number>>

/** The clock of the persisted times. */
export interface Boot {
  readonly id: BootId
  /** When this process's clock read 0, on the monotonic clock of the boot. */
  readonly zeroMs: number
}

/** `atMs` is this process's monotonic time. */
export interface KeptAck {
  readonly fence: number
  readonly atMs: number
}

/** An operator's approval to use a replica as it is, valid for these fences. */
export interface Approval {
  readonly by: string
  readonly fences: ReadonlyMap<string, number>
}

/** Why another replica has nothing newer: it was connected, it was connected without a working disk, or the number of its fence. */
export type Basis = 'connected' | 'detached' | number

/** See saved-verdicts.ts. `epoch` is the one in which the replica became current. */
export type SavedVerdict =
  | { readonly kind: 'current'; readonly epoch: number; readonly bases: ReadonlyMap<string, Basis> }
  | { readonly kind: 'unknown' | 'behind'; readonly bases: ReadonlyMap<string, Basis> }

export interface KeptReplicas {
  readonly memory: ReadonlyMap<string, ReplicaMemory>
  /** Peers that this agent has disconnected or unlocked, by resource. */
  readonly touched: ReadonlyMap<string, ReadonlySet<string>>
  /** The peers among them whose freeze mode it turned off. */
  readonly unlocked: ReadonlyMap<string, ReadonlySet<string>>
  /** The epoch until which the freeze mode of a fenced peer is known. */
  readonly stated: EpochsOfPeers
  readonly verdicts: ReadonlyMap<string, SavedVerdict>
  readonly approved: ReadonlyMap<string, Approval>
  /** The last ack of each fenced node before its fence. It is saved because a restarted voter forgets it. */
  readonly acked: ReadonlyMap<string, KeptAck>
  /** DRBD's quorum option by resource, as it was before this agent set it off. */
  readonly quorum: ReadonlyMap<string, string>
  /** Resources that this agent promoted for a leaving node, or to make a Consistent disk UpToDate. */
  readonly taken: ReadonlySet<string>
  /** Peers that this node disconnected for a shutdown in this boot, by resource. */
  readonly left: ReadonlyMap<string, ReadonlySet<string>>
  /** Primaries of this boot that wait for a replica, by resource. */
  readonly frozen: ReadonlyMap<string, FrozenWriter>
}

export const NO_REPLICAS: KeptReplicas = {
  memory: new Map(),
  touched: new Map(),
  unlocked: new Map(),
  stated: new Map(),
  verdicts: new Map(),
  approved: new Map(),
  acked: new Map(),
  quorum: new Map(),
  taken: new Set(),
  left: new Map(),
  frozen: new Map(),
}

const setsOf = (value: unknown, what: string): ReadonlyMap<string, ReadonlySet<string>> =>
  new Map(
    Object.entries(fieldsOf(value, what)).map(([resource, peers]) => {
      if (!Array.isArray(peers) || !peers.every((peer) => typeof peer === 'string'))
        throw new Error(`${what}.${resource} is not a list of nodes`)
      return [resource, new Set<string>(peers)]
    }),
  )

function epochsOf(value: unknown, what: string): ReadonlyMap<string, number> {
  const epochs = fieldsOf(value, what)
  return new Map(Object.keys(epochs).map((peer) => [peer, wholeField(epochs, peer)]))
}

/** An earlier version stored names without epochs. They are ignored. */
const epochsOfPeers = (value: unknown, what: string): EpochsOfPeers =>
  new Map(
    Object.entries(fieldsOf(value ?? {}, what)).map(([resource, peers]) => [
      resource,
      Array.isArray(peers) ? new Map<string, number>() : epochsOf(peers, `${what}.${resource}`),
    ]),
  )

const approvalsOf = (value: unknown): ReadonlyMap<string, Approval> =>
  new Map(
    Object.entries(fieldsOf(value ?? {}, 'approved')).map(([resource, approval]) => {
      const fields = fieldsOf(approval, `approved.${resource}`)
      return [resource, { by: textField(fields, 'by'), fences: epochsOf(fields['fences'], `approved.${resource}.fences`) }]
    }),
  )

function acksOf(value: unknown, zeroMs: number): ReadonlyMap<string, KeptAck> {
  return new Map(
    Object.entries(fieldsOf(value ?? {}, 'acked')).map(([node, ack]) => {
      const { fence, atMs } = fieldsOf(ack, `acked.${node}`)
      if (typeof fence !== 'number' || typeof atMs !== 'number') throw new Error(`acked.${node} is no fence with a time`)
      return [node, { fence, atMs: atMs - zeroMs }]
    }),
  )
}

function quorumOf(value: unknown): ReadonlyMap<string, string> {
  const fields = fieldsOf(value ?? {}, 'quorum')
  return new Map(Object.keys(fields).map((resource) => [resource, textField(fields, resource)]))
}

/** @param end missing in files of an earlier version, whose verdict is kept. @param zeroMs undefined if the file is from another boot. */
function peerMemoryOf(wasUpToDate: boolean, end: unknown, zeroMs: number | undefined): PeerMemory {
  const fields = end === undefined ? undefined : fieldsOf(end, 'ends')
  const lostAtMs = fields?.['lostAtMs']
  return {
    confirmation: !wasUpToDate ? 'none' : fields === undefined || fields['isVouched'] === true ? 'confirmed' : 'unconfirmed',
    lostAtMs: zeroMs === undefined || lostAtMs === null ? -Infinity : typeof lostAtMs === 'number' ? lostAtMs - zeroMs : undefined,
    connectedAtMs: undefined,
    hasPeerNoticed: false,
    isClient: fields?.['isClient'] === true,
    ...(fields?.['hasPeerFreezeMode'] === true && { hasPeerFreezeMode: true }),
    gap: gaps.find((gap) => gap === fields?.['gap']),
    // After a boot, the writer has to return again.
    ...(fields?.['hasWriterReturned'] === true && zeroMs !== undefined && { writerReturn: EARLIER_WRITER_RETURN }),
    ...(fields?.['isUnseen'] === true && { isUnseen: true }),
    ...(fields?.['hasDiverged'] === true && { hasDiverged: true }),
    ...(Array.isArray(fields?.['absentClients']) && { absentClients: fields['absentClients'].map(String) }),
  }
}

/** @throws Error naming the field. */
export function parseKeptReplicas(value: unknown, boot: Boot): KeptReplicas {
  const fields = fieldsOf(value, 'replicas')
  // Earlier versions wrote no boot ID. An upgrade needs no reboot, so this boot is assumed.
  const zeroMs = fields['bootId'] === undefined || fields['bootId'] === boot.id ? boot.zeroMs : undefined
  const ends = fieldsOf(fields['ends'] ?? {}, 'ends')
  const memory = new Map<string, ReplicaMemory>()
  for (const [resource, peers] of Object.entries(fieldsOf(fields['memory'], 'memory'))) {
    const ofResource = fieldsOf(ends[resource] ?? {}, `ends.${resource}`)
    const known = Object.entries(fieldsOf(peers, resource))
    memory.set(resource, new Map(known.map(([peer, isGood]) => [peer, peerMemoryOf(isGood === true, ofResource[peer], zeroMs)])))
  }
  return {
    memory,
    touched: setsOf(fields['touched'], 'touched'),
    // An earlier version relocked every touched peer.
    unlocked: setsOf(fields['unlocked'] ?? fields['touched'], 'unlocked'),
    stated: epochsOfPeers(fields['stated'], 'stated'),
    verdicts: verdictsOf(fields['verdicts'], epochsOfPeers(fields['settled'], 'settled')),
    approved: approvalsOf(fields['approved']),
    acked: zeroMs === undefined ? new Map() : acksOf(fields['acked'], zeroMs),
    quorum: quorumOf(fields['quorum']),
    // A reboot demotes every device.
    taken: new Set(zeroMs !== undefined && Array.isArray(fields['taken']) ? fields['taken'].map(String) : []),
    // A reboot reconnects everything.
    left: zeroMs === undefined ? new Map() : setsOf(fields['left'] ?? {}, 'left'),
    frozen: zeroMs === undefined ? new Map() : frozenWritersOf(fields['frozen']),
  }
}

/**
 * The fences are stored apart, as `settled`, where versions before format 5 read them. Those versions write no `verdicts`, so a replica that
 * they have handled starts as `unknown`.
 */
function verdictsOf(value: unknown, settled: EpochsOfPeers): ReadonlyMap<string, SavedVerdict> {
  const stored = fieldsOf(value ?? {}, 'verdicts')
  return new Map(
    [...new Set([...Object.keys(stored), ...settled.keys()])].map((resource): readonly [string, SavedVerdict] => {
      const fields = fieldsOf(stored[resource] ?? {}, `verdicts.${resource}`)
      const bases = new Map<string, Basis>(settled.get(resource))
      if (fields['kind'] !== 'current') return [resource, { kind: fields['kind'] === 'behind' ? 'behind' : 'unknown', bases }]
      for (const [peer, basis] of Object.entries(fieldsOf(fields['peers'], `verdicts.${resource}.peers`)))
        if (basis === 'connected' || basis === 'detached') bases.set(peer, basis)
      return [resource, { kind: 'current', epoch: wholeField(fields, 'epoch'), bases }]
    }),
  )
}

const frozenWritersOf = (value: unknown): ReadonlyMap<string, FrozenWriter> =>
  new Map(
    Object.entries(fieldsOf(value ?? {}, 'frozen')).map(([resource, writer]) => {
      const { peers, isPaused } = fieldsOf(writer, `frozen.${resource}`)
      if (!Array.isArray(peers)) throw new Error(`frozen.${resource}.peers is not a list of nodes`)
      return [resource, { peers: peers.map(String), isPaused: isPaused === true }]
    }),
  )

/** A loop is faster than `Object.fromEntries`, and each save converts every volume. */
function objectOf<T, U>(map: ReadonlyMap<string, T>, convert: (value: T) => U): { readonly [key: string]: U } {
  const object: Record<string, U> = Object.create(null)
  for (const [key, value] of map) object[key] = convert(value)
  return object
}

function peerAsJson(known: PeerMemory, boot: Boot): unknown {
  const { lostAtMs, hasPeerFreezeMode, isClient, gap, writerReturn, isUnseen, hasDiverged, absentClients } = known
  return {
    isVouched: isConfirmed(known),
    // JSON has no Infinity: it writes null.
    lostAtMs: lostAtMs === undefined ? undefined : lostAtMs + boot.zeroMs,
    ...(isClient ? { isClient } : {}),
    ...(gap && { gap }),
    ...(writerReturn && { hasWriterReturned: true }),
    ...(hasPeerFreezeMode === true && { hasPeerFreezeMode }),
    ...(isUnseen && { isUnseen }),
    ...(hasDiverged && { hasDiverged }),
    ...(absentClients && { absentClients }),
  }
}

export function replicasAsJson(
  { memory, touched, unlocked, stated, verdicts, approved, acked, quorum, taken, left, frozen }: KeptReplicas,
  boot: Boot,
): unknown {
  const epochs = (ofResource: ReadonlyMap<string, number>) => Object.fromEntries(ofResource)
  const basesOfType = ({ bases }: Pick<SavedVerdict, 'bases'>, type: 'number' | 'string') =>
    Object.fromEntries([...bases].filter(([, basis]) => typeof basis === type))
  return {
    bootId: boot.id,
    memory: objectOf(memory, (peers) => objectOf(peers, isTrusted)),
    ends: objectOf(memory, (peers) => objectOf(peers, (known) => peerAsJson(known, boot))),
    touched: objectOf(touched, (peers) => [...peers]),
    unlocked: objectOf(unlocked, (peers) => [...peers]),
    stated: objectOf(stated, epochs),
    settled: objectOf(verdicts, (verdict) => basesOfType(verdict, 'number')),
    verdicts: objectOf(verdicts, ({ bases, ...verdict }) => ({ ...verdict, peers: basesOfType({ bases }, 'string') })),
    acked: objectOf(acked, ({ fence, atMs }) => ({ fence, atMs: atMs + boot.zeroMs })),
    quorum: Object.fromEntries(quorum),
    taken: [...taken],
    left: objectOf(left, (peers) => [...peers]),
    ...(frozen.size > 0 && { frozen: Object.fromEntries(frozen) }),
    approved: objectOf(approved, ({ by, fences }) => ({ by, fences: epochs(fences) })),
  }
}
