/** The persisted state of this node's replicas. Fields that earlier versions did not write have defaults. */
import { type BootId, lifeOnHost } from '../../../consensus/protocol/ids.ts'
import { fieldsOf, textField, wholeField } from '../../../lib/disk/state-file.ts'
import type { FrozenWriter } from './frozen-writers.ts'
import { isConfirmed, isTrusted, type PeerMemory, type ReplicaMemory } from './memory.ts'
import type { SavedMigration } from './migration-target.ts'
import { repairAsJson, repairOf, withGaps } from './state-file-repair.ts'
import { type Approval, type Basis, NEW_VOLUME, type SavedVerdict, type SavedVolume } from './saved-volume.ts'

/** By resource and peer: the number of an epoch. */
type EpochsOfPeers = ReadonlyMap<string, ReadonlyMap<string, number>>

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

export interface KeptReplicas {
  readonly volumes: ReadonlyMap<string, SavedVolume>
  /** The last ack of each fenced node before its fence. It is saved because a restarted voter forgets it. */
  readonly acked: ReadonlyMap<string, KeptAck>
}

export const NO_REPLICAS: KeptReplicas = { volumes: new Map(), acked: new Map() }

const setsOf = (value: unknown, what: string): ReadonlyMap<string, ReadonlySet<string>> =>
  new Map(
    Object.entries(fieldsOf(value, what)).map(([resource, peers]) => {
      if (!Array.isArray(peers) || !peers.every((peer) => typeof peer === 'string'))
        throw new Error(`${what}.${resource} is not a list of nodes`)
      return [resource, new Set<string>(peers)]
    }),
  )

function numbersOf(value: unknown, what: string): ReadonlyMap<string, number> {
  const epochs = fieldsOf(value, what)
  return new Map(Object.keys(epochs).map((peer) => [peer, wholeField(epochs, peer)]))
}

/** An earlier version stored names without epochs. They are ignored. */
const epochsOfPeers = (value: unknown, what: string): EpochsOfPeers =>
  new Map(
    Object.entries(fieldsOf(value ?? {}, what)).map(([resource, peers]) => [
      resource,
      Array.isArray(peers) ? new Map<string, number>() : numbersOf(peers, `${what}.${resource}`),
    ]),
  )

const approvalsOf = (value: unknown): ReadonlyMap<string, Approval> =>
  new Map(
    Object.entries(fieldsOf(value ?? {}, 'approved')).map(([resource, approval]) => {
      const fields = fieldsOf(approval, `approved.${resource}`)
      return [resource, { by: textField(fields, 'by'), fences: numbersOf(fields['fences'], `approved.${resource}.fences`) }]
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

const migrationsOf = (value: unknown, zeroMs: number): ReadonlyMap<string, SavedMigration> =>
  new Map(
    Object.entries(fieldsOf(value ?? {}, 'migrations')).map(([resource, migration]) => {
      const fields = fieldsOf(migration, `migrations.${resource}`)
      return [
        resource,
        { source: textField(fields, 'source'), hasOldWrites: fields['hasOldWrites'] === true, atMs: Number(fields['atMs']) - zeroMs },
      ]
    }),
  )

function quorumOf(value: unknown): ReadonlyMap<string, string> {
  const fields = fieldsOf(value ?? {}, 'quorum')
  return new Map(Object.keys(fields).map((resource) => [resource, textField(fields, resource)]))
}

/** @param end missing in files of an earlier version, whose verdict is kept. @param zeroMs undefined if the file is from another boot. */
function peerMemoryOf(wasUpToDate: boolean, end: unknown, zeroMs: number | undefined): PeerMemory {
  const fields = end === undefined ? undefined : fieldsOf(end, 'ends')
  const { lostAtMs, primaryInEpoch, wasPrimary } = fields ?? {}
  return {
    confirmation: !wasUpToDate ? 'none' : fields === undefined || fields['isVouched'] === true ? 'confirmed' : 'unconfirmed',
    lostAtMs: zeroMs === undefined || lostAtMs === null ? -Infinity : typeof lostAtMs === 'number' ? lostAtMs - zeroMs : undefined,
    connectedAtMs: undefined,
    hasPeerNoticed: false,
    isClient: fields?.['isClient'] === true,
    ...(typeof primaryInEpoch === 'number' && (zeroMs === undefined ? { wasPrimary: true } : { primaryInEpoch })),
    ...(wasPrimary === true && { wasPrimary }),
    ...(fields?.['hasPeerFreezeMode'] === true && { hasPeerFreezeMode: true }),
    ...(Array.isArray(fields?.['absentClients']) && { absentClients: fields['absentClients'].map(String) }),
  }
}

/** @throws Error naming the field. */
export function parseKeptReplicas(value: unknown, boot: Boot): KeptReplicas {
  const fields = fieldsOf(value, 'replicas')
  // Earlier versions wrote no boot ID. An upgrade needs no reboot, so this boot is assumed.
  const zeroMs = fields['bootId'] === undefined || fields['bootId'] === boot.id ? boot.zeroMs : undefined
  const hasSameKernel =
    zeroMs !== undefined || boot.id === lifeOnHost(fields['bootId'] as BootId) || fields['bootId'] === lifeOnHost(boot.id)
  const ends = fieldsOf(fields['ends'] ?? {}, 'ends')
  const memory = new Map<string, ReplicaMemory>()
  for (const [resource, peers] of Object.entries(fieldsOf(fields['memory'], 'memory'))) {
    const ofResource = fieldsOf(ends[resource] ?? {}, `ends.${resource}`)
    const known = Object.entries(fieldsOf(peers, resource))
    // 0.3.0 listed peers that it had never seen connected, and so does `withGaps`.
    const seen = known.filter(([peer]) => fieldsOf(ofResource[peer] ?? {}, 'ends')['isUnseen'] !== true)
    memory.set(resource, new Map(seen.map(([peer, isGood]) => [peer, peerMemoryOf(isGood === true, ofResource[peer], zeroMs)])))
  }
  const volumes = new Map<string, SavedVolume>()
  const put = <Key extends keyof SavedVolume>(key: Key, values: Iterable<readonly [string, SavedVolume[Key]]>): void => {
    for (const [name, one] of values) volumes.set(name, { ...(volumes.get(name) ?? NEW_VOLUME), [key]: one })
  }
  put('memory', memory)
  put('touched', setsOf(fields['touched'], 'touched'))
  // An earlier version relocked every touched peer.
  put('unlocked', setsOf(fields['unlocked'] ?? fields['touched'], 'unlocked'))
  put('stated', epochsOfPeers(fields['stated'], 'stated'))
  put('verdict', verdictsOf(fields['verdicts'], epochsOfPeers(fields['settled'], 'settled')))
  put('approval', approvalsOf(fields['approved']))
  put('formerQuorum', quorumOf(fields['quorum']))
  if (zeroMs !== undefined) put('migration', migrationsOf(fields['migrations'], zeroMs))
  put('goneDays', numbersOf(fields['goneDays'] ?? {}, 'goneDays'))
  for (const name of new Set([...Object.keys(ends), ...Object.keys(fieldsOf(fields['repair'] ?? {}, 'repair'))]))
    volumes.set(name, repairOf(volumes.get(name) ?? NEW_VOLUME, fields, name, zeroMs !== undefined, hasSameKernel))
  // A reboot demotes every device, and reconnects everything.
  if (hasSameKernel) put('isTaken', Array.isArray(fields['taken']) ? fields['taken'].map((name) => [String(name), true] as const) : [])
  if (zeroMs === undefined) return { volumes, acked: new Map() }
  put('left', setsOf(fields['left'] ?? {}, 'left'))
  for (const [name, fences] of epochsOfPeers(fields['admitted'], 'admitted'))
    put('admissions', [[name, new Map([...fences].map(([peer, fence]) => [peer, { fence }]))]])
  put('frozen', frozenWritersOf(fields['frozen']))
  return { volumes, acked: acksOf(fields['acked'], zeroMs) }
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
function objectOf<T, U>(map: ReadonlyMap<string, T>, convert: (value: T, key: string) => U | undefined): { readonly [key: string]: U } {
  const object: Record<string, U> = Object.create(null)
  for (const [key, value] of map) {
    const converted = convert(value, key)
    if (converted !== undefined) object[key] = converted
  }
  return object
}

function peerAsJson(known: PeerMemory, boot: Boot): object {
  const { lostAtMs, primaryInEpoch, wasPrimary, hasPeerFreezeMode, isClient, absentClients } = known
  return {
    isVouched: isConfirmed(known),
    // JSON has no Infinity: it writes null.
    lostAtMs: lostAtMs === undefined ? undefined : lostAtMs + boot.zeroMs,
    primaryInEpoch,
    wasPrimary,
    ...(isClient ? { isClient } : {}),
    ...(hasPeerFreezeMode === true && { hasPeerFreezeMode }),
    ...(absentClients && { absentClients }),
  }
}

export function replicasAsJson({ volumes, acked }: KeptReplicas, boot: Boot): unknown {
  const listOf = (peers: ReadonlySet<string> | undefined) => (peers?.size ? [...peers] : undefined)
  const basesOfType = ({ bases }: SavedVerdict, type: 'number' | 'string') =>
    Object.fromEntries([...bases].filter(([, basis]) => typeof basis === type))
  const unlessEmpty = (key: string, value: object) => Object.keys(value).length > 0 && { [key]: value }
  const ends = objectOf(volumes, (saved) => withGaps(saved, saved.memory && objectOf(saved.memory, (known) => peerAsJson(known, boot))))
  return {
    bootId: boot.id,
    memory: objectOf(volumes, ({ memory }, name) => {
      const peers = Object.keys(ends[name] ?? {})
      return ends[name] && Object.fromEntries(peers.map((peer) => [peer, isTrusted(memory?.get(peer))]))
    }),
    ends,
    touched: objectOf(volumes, ({ touched }) => listOf(touched)),
    unlocked: objectOf(volumes, ({ unlocked }) => listOf(unlocked)),
    stated: objectOf(volumes, ({ stated }) => (stated.size > 0 ? Object.fromEntries(stated) : undefined)),
    settled: objectOf(volumes, ({ verdict }) => verdict && basesOfType(verdict, 'number')),
    verdicts: objectOf(volumes, ({ verdict }) => verdict && { ...verdict, bases: undefined, peers: basesOfType(verdict, 'string') }),
    repair: objectOf(volumes, repairAsJson),
    acked: objectOf(acked, ({ fence, atMs }) => ({ fence, atMs: atMs + boot.zeroMs })),
    quorum: objectOf(volumes, ({ formerQuorum }) => formerQuorum),
    taken: [...volumes].flatMap(([name, { isTaken }]) => (isTaken ? [name] : [])),
    left: objectOf(volumes, ({ left }) => left && [...left]),
    ...unlessEmpty(
      'admitted',
      objectOf(volumes, ({ admissions }) => admissions && objectOf(admissions, ({ fence }) => fence)),
    ),
    ...unlessEmpty(
      'frozen',
      objectOf(volumes, ({ frozen }) => frozen),
    ),
    ...unlessEmpty(
      'migrations',
      objectOf(volumes, ({ migration }) => migration && { ...migration, atMs: migration.atMs + boot.zeroMs }),
    ),
    ...unlessEmpty(
      'goneDays',
      objectOf(volumes, ({ goneDays }) => goneDays),
    ),
    approved: objectOf(volumes, ({ approval }) => approval && { by: approval.by, fences: Object.fromEntries(approval.fences) }),
  }
}
