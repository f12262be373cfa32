/** Recognizes the sequences of events that no reading of `drbdsetup status` shows (see `Signals`). Pure. */
import type { PeerSignals, Resource, Signals } from '../model.ts'
import { ErasedMarks } from './erased-marks.ts'
import { type Event, isTarget } from './events2.ts'

/** The last printed fields of one object. */
type Fields = Map<string, string>

interface Peer {
  readonly connection: Fields
  /** By volume. */
  readonly devices: Map<string, Fields>
  signals: PeerSignals
  /** `frozen`: it is not UpToDate, and I/O has been suspended since it was. `passed`: I/O has run without it, or that is unknown. */
  service: 'served' | 'frozen' | 'passed'
}

interface Followed {
  readonly peers: Map<number, Peer>
  /** By volume. */
  readonly devices: Map<string, Fields>
  /** By volume. */
  readonly marks: Map<string, ErasedMarks>
  signals: Signals
  /** The Primary whose connection the previous event announced. DRBD prints one change of state as several events in a row. */
  newPrimary: Peer | undefined
  /** Why I/O is suspended, or `no`. */
  suspended?: string | undefined
  /** A resync has run to its end since a replica last connected. Its target stays Inconsistent until it reaches the writer. */
  hasResynced?: boolean
  /** Its disk was attached while a peer was Primary, and has not been UpToDate since. */
  isAttachedInUse?: boolean
  /** No peer was UpToDate then. */
  isAttachedAlone?: boolean
}

const PEER_DEVICE_FIELDS: ReadonlySet<string> = new Set(['replication', 'peer-disk', 'resync-suspended'])

const isBehind = (disk: string | undefined): boolean => disk === 'Outdated' || disk === 'Inconsistent'

const isResync = (replication: string | undefined): boolean => replication === 'SyncSource' || replication === 'SyncTarget'

/** The handshake of the next attach erases marks, as that of a connection does. */
const isDetaching = (was: string | undefined, disk: string | undefined): boolean =>
  disk === 'Diskless' && was !== undefined && was !== 'Diskless' && was !== 'DUnknown'

function entryIn<K, V>(map: Map<K, V>, key: K, create: () => V): V {
  const value = map.get(key) ?? create()
  map.set(key, value)
  return value
}

const noFields = (): Fields => new Map()

const marksOf = ({ marks }: Followed, volume: string): ErasedMarks => entryIn(marks, volume, () => new ErasedMarks())

export class SignalDetector {
  readonly #resources = new Map<string, Followed>()
  /** Numbers keep growing when a resource is created again. */
  #last = 0

  /** @returns whether the event is a signal. */
  apply(event: Event): boolean {
    const { verb, object, fields } = event
    const [name, before] = [fields.get('name'), this.#last]
    if (name === undefined) return false
    const isKnown = this.#resources.has(name)
    const followed = entryIn(this.#resources, name, () => ({
      peers: new Map(),
      devices: new Map(),
      marks: new Map(),
      signals: {},
      newPrimary: undefined,
    }))
    const { newPrimary } = followed
    followed.newPrimary = undefined
    if (object === 'resource') {
      if (verb === 'destroy') this.#resources.delete(name)
      // events2 was restarted, so events may be missing.
      if (verb === 'exists' && isKnown) this.#signal(followed, 'disturbed')
      if (verb === 'change' && fields.get('role') === 'Secondary') this.#signal(followed, 'demoted')
      const hadNoData = followed.suspended === 'no-data'
      followed.suspended = fields.get('suspended') ?? followed.suspended
      // The next event names the disk that has ended this suspension, in the same change of state.
      if (verb === 'change' && hadNoData && fields.get('suspended') === 'no') return false
    } else if (object === 'device') this.#onDevice(followed, fields, newPrimary)
    else if (object === 'connection' || object === 'peer-device') {
      const id = Number(fields.get('peer-node-id'))
      const peer = entryIn(followed.peers, id, () => ({
        connection: noFields(),
        devices: new Map(),
        signals: {},
        service: 'passed' as const,
      }))
      if (object === 'connection') this.#onConnection(followed, peer, event)
      else this.#onPeerDevice(followed, peer, event)
      if (object === 'connection' && verb === 'destroy') followed.peers.delete(id)
    }
    for (const peer of followed.peers.values()) this.#followService(followed, peer, verb === 'exists')
    return this.#last !== before
  }

  addTo(resource: Resource): Resource {
    const followed = this.#resources.get(resource.name)
    if (followed?.signals.last === undefined) return resource
    const connections = resource.connections.map((one) => ({ ...one, signals: followed.peers.get(one.peerNodeId)?.signals ?? {} }))
    return { ...resource, signals: followed.signals, connections }
  }

  #signal(followed: Followed, kind: keyof Signals): void {
    this.#last += 1
    followed.signals = { ...followed.signals, [kind]: this.#last, last: this.#last }
  }

  #peerSignal(followed: Followed, peer: Peer, kind: keyof PeerSignals): void {
    this.#signal(followed, 'last')
    peer.signals = { ...peer.signals, [kind]: this.#last }
  }

  /** No mark shows what a replica lacks whose resync never ended. */
  #rise(followed: Followed, peer: Peer, kind: 'raisedOwnDisk' | 'peerDiskRose', from: string | undefined): void {
    this.#peerSignal(followed, peer, kind)
    if (from === 'Inconsistent' && followed.hasResynced !== true) this.#signal(followed, 'disturbed')
  }

  #followService(followed: Followed, peer: Peer, mayHaveMissedEvents: boolean): void {
    const disks = [...peer.devices.values()].map((device) => device.get('peer-disk'))
    const isServed = peer.connection.get('connection') === 'Connected' && disks.length > 0 && disks.every((disk) => disk === 'UpToDate')
    const was = mayHaveMissedEvents ? 'passed' : peer.service
    peer.service = isServed ? 'served' : (followed.suspended ?? 'no') !== 'no' && was !== 'passed' ? 'frozen' : 'passed'
    if (isServed && was === 'frozen') this.#peerSignal(followed, peer, 'returnedInTime')
    if ((isServed && was !== 'passed') || peer.signals.returnedInTime === undefined) return
    peer.signals = { ...peer.signals, returnedInTime: undefined }
    this.#signal(followed, 'last')
  }

  #onDevice(followed: Followed, fields: Event['fields'], newPrimary: Peer | undefined): void {
    const known = entryIn(followed.devices, fields.get('volume') ?? '', noFields)
    const [was, disk] = [known.get('disk'), fields.get('disk')]
    if (newPrimary && isBehind(was) && disk === 'UpToDate') this.#rise(followed, newPrimary, 'raisedOwnDisk', was)
    if (isDetaching(was, disk)) this.#signal(followed, 'disturbed')
    if (disk === 'Inconsistent' && was !== disk) marksOf(followed, fields.get('volume') ?? '').onInconsistentDisk()
    if (disk === 'UpToDate') marksOf(followed, fields.get('volume') ?? '').onUpToDateDisk()
    if (was === 'Diskless' && disk !== undefined) {
      const peers = [...followed.peers.values()]
      followed.isAttachedInUse = peers.some(({ connection }) => connection.get('role') === 'Primary')
      followed.isAttachedAlone = !peers.some(({ devices }) => [...devices.values()].some((one) => one.get('peer-disk') === 'UpToDate'))
    }
    if (disk === 'UpToDate') followed.isAttachedInUse = false
    // The other volumes of the resource follow.
    followed.newPrimary = newPrimary
    for (const [key, value] of fields) if (key === 'disk' || key === 'size') known.set(key, value)
  }

  #onConnection(followed: Followed, peer: Peer, { verb, fields }: Event): void {
    const { connection } = peer
    const [state, role] = [fields.get('connection'), fields.get('role')]
    const isChanged = verb === 'change' && state !== undefined && (state === 'Connected') !== (connection.get('connection') === 'Connected')
    if (isChanged && connection.get('role') === 'Primary') this.#signal(followed, 'disturbed')
    if (role === 'Secondary' && connection.get('role') === 'Primary') this.#signal(followed, 'demoted')
    if (isChanged && role === 'Primary') {
      followed.newPrimary = peer
      for (const marks of followed.marks.values()) marks.onNewWriter()
    }
    if (isChanged && (state === 'Disconnecting' || state === 'StandAlone')) this.#peerSignal(followed, peer, 'closedWhileUp')
    if (state === 'Connecting') peer.signals = { ...peer.signals, closedWhileUp: undefined }
    if (state !== undefined) connection.set('connection', state)
    if (role !== undefined) connection.set('role', role)
  }

  #onPeerDevice(followed: Followed, peer: Peer, { verb, fields }: Event): void {
    const volume = fields.get('volume') ?? ''
    const known = entryIn(peer.devices, volume, noFields)
    const [replication, disk, wasDisk] = [fields.get('replication'), fields.get('peer-disk'), known.get('peer-disk')]
    const wasOff = (known.get('replication') ?? 'Off') === 'Off'
    const isToggled = replication !== undefined && wasOff !== (replication === 'Off')
    // The initial dump shows no change.
    const isReplicaToggled = isToggled && known.size > 0 && (wasOff ? disk : wasDisk) !== 'Diskless'
    if (isReplicaToggled && replication === 'Established' && (disk ?? wasDisk) !== 'Inconsistent')
      this.#peerSignal(followed, peer, 'metWithoutResync')
    if (isReplicaToggled || isDetaching(wasDisk, disk)) this.#signal(followed, 'disturbed')
    if (isReplicaToggled || isResync(replication)) followed.hasResynced = false
    if (isResync(known.get('replication')) && replication === 'Established') followed.hasResynced = true
    // The end of a resync changes the replication state too, or for a third replica the suspension, unless the peer has paused it.
    const isOnlyDisk = known.get('replication') === 'Established' && replication === undefined && !fields.has('resync-suspended')
    const mayHaveResynced = wasDisk === 'Inconsistent' && known.get('resync-suspended')?.includes('peer') === true
    if (isOnlyDisk && isBehind(wasDisk) && disk === 'UpToDate' && !mayHaveResynced) this.#rise(followed, peer, 'peerDiskRose', wasDisk)
    // The peer has lost a Primary.
    if (isOnlyDisk && wasDisk === 'UpToDate' && disk === 'Consistent') this.#signal(followed, 'disturbed')
    if (replication?.startsWith('Verify') === true) this.#peerSignal(followed, peer, 'verified')
    const sizeKib = Number(followed.devices.get(volume)?.get('size'))
    const isAllMarked = Number(fields.get('out-of-sync')) >= sizeKib
    // DRBD can return to a source that has begun, and then copies only the rest. The initial dump does not show whether a paused one has.
    const isSecond = [...followed.peers.values()].some((other) => other !== peer && other.devices.get(volume)?.has('has-begun') === true)
    if (verb === 'exists' ? isTarget(replication) : replication === 'SyncTarget') known.set('has-begun', 'yes')
    else if (replication !== undefined && !isTarget(replication)) known.delete('has-begun')
    if (replication === 'StartingSyncT' || (replication === 'SyncTarget' && isAllMarked && !isSecond)) known.set('is-copied', 'yes')
    if (replication === 'Off') known.delete('is-copied')
    // A full copy of the resource has begun only when that of each volume has.
    if ([...peer.devices.values()].every((device) => device.has('is-copied'))) {
      for (const device of peer.devices.values()) device.delete('is-copied')
      this.#signal(followed, 'fullCopyBegan')
      if (followed.isAttachedInUse === true)
        this.#signal(followed, followed.isAttachedAlone === true ? 'diskReplacedAlone' : 'diskReplaced')
      followed.isAttachedInUse = false
    }
    // Beside a resync from one replica, DRBD runs an empty one from each other. A copy's source is signalled after its start.
    if (isResync(replication) && fields.get('out-of-sync') !== '0')
      this.#peerSignal(followed, peer, replication === 'SyncTarget' ? 'resyncedFrom' : 'resyncedTo')
    if (marksOf(followed, volume).onPeerDevice(Number(fields.get('peer-node-id')), fields, sizeKib)) {
      this.#signal(followed, 'resyncCutShort')
      // The start of the next volume's resync must not look like that of a new full copy.
      for (const { devices } of followed.peers.values()) devices.get(volume)?.delete('is-copied')
    }
    for (const [key, value] of fields) if (PEER_DEVICE_FIELDS.has(key)) known.set(key, value)
  }
}
