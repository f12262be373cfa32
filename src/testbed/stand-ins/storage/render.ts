/** What drbdsetup prints: status (JSON of drbd-utils 9.34 and text), show, and the lines of events2, with the field names of the recordings. */
import type { Resource } from './device.ts'
import { claimsMayPromote, promotionScore, type ResourceState } from './state.ts'

/** Records count as 4 KiB blocks. */
const BLOCK_KIB = 4
const SIZE_KIB = 98_264

const yesNo = (value: boolean): string => (value ? 'yes' : 'no')

type Fields = Readonly<Record<string, string | number>>

interface EventObject {
  readonly kind: 'resource' | 'connection' | 'device' | 'peer-device' | 'path'
  readonly identity: Fields
  readonly fields: Fields
  readonly statistics: Fields
}

/** A connection as it is shown. */
interface ShownEnd {
  readonly nodeId: number
  readonly name: string
  readonly connection: string
  readonly role: string
  readonly replication: string
  readonly disk: string
  readonly isClient: boolean
  readonly isEstablished: boolean
  readonly fencing: string
}

/** The relay acts as the Primary, but the diskless node is shown as one. */
const isRelaying = ({ third }: ResourceState): boolean => third?.isServed === true && third.isWriter

const roleOf = (state: ResourceState): string => (isRelaying(state) ? 'Secondary' : state.role)
const isFrozen = (state: ResourceState): boolean => state.suspendedFencing && !isRelaying(state)
const suspendedOf = (state: ResourceState): string =>
  [!state.hasQuorum && 'quorum', isFrozen(state) && 'fencing'].filter(Boolean).join() || 'no'

function endsOf({ config: { peer, third } }: Resource, state: ResourceState): readonly ShownEnd[] {
  const end: ShownEnd = {
    ...peer,
    connection: state.connection,
    role: state.third?.isWriter === true && !state.third.isServed && state.peerRole === 'Primary' ? 'Secondary' : state.peerRole,
    replication: state.replication,
    disk: state.peerDisk,
    isClient: false,
    isEstablished: state.pathEstablished,
    fencing: state.fencing,
  }
  if (third === undefined || state.third === undefined) return [end]
  const { connection, disk, isWriter, fencing } = state.third
  const isUp = connection === 'Connected'
  const other: ShownEnd = {
    nodeId: third.nodeId,
    name: third.name,
    connection,
    role: isUp ? (isWriter ? 'Primary' : 'Secondary') : 'Unknown',
    replication: isUp ? 'Established' : 'Off',
    disk: isUp ? disk : 'DUnknown',
    isClient: third.part !== 'diskless',
    isEstablished: isUp,
    fencing,
  }
  return [end, other]
}

function connectionObjects(resource: Resource, state: ResourceState, end: ShownEnd): readonly EventObject[] {
  const { name, nodeId } = resource.config
  const peerIdentity = { name, 'peer-node-id': end.nodeId, 'conn-name': end.name }
  return [
    {
      kind: 'connection',
      identity: peerIdentity,
      fields: { connection: end.connection, role: end.role },
      statistics: { congested: 'no', 'ap-in-flight': state.pendingWrites * 8, 'rs-in-flight': 0 },
    },
    {
      kind: 'peer-device',
      identity: { ...peerIdentity, volume: 0 },
      fields: { replication: end.replication, 'peer-disk': end.disk, 'peer-client': yesNo(end.isClient), 'resync-suspended': 'no' },
      statistics: {
        received: state.receivedWrites * BLOCK_KIB,
        sent: state.sentWrites * BLOCK_KIB,
        'out-of-sync': state.outOfSyncWrites * BLOCK_KIB,
        pending: state.pendingWrites,
        unacked: 0,
      },
    },
    {
      kind: 'path',
      identity: { ...peerIdentity, local: `ipv4:127.0.0.1:${7000 + nodeId}`, peer: `ipv4:127.0.0.1:${7000 + end.nodeId}` },
      fields: { established: yesNo(end.isEstablished) },
      statistics: {},
    },
  ]
}

function eventObjects(resource: Resource, state: ResourceState): readonly EventObject[] {
  const { name, minor } = resource.config
  const ofPeers = endsOf(resource, state).flatMap((end) => connectionObjects(resource, state, end))
  return [
    {
      kind: 'resource',
      identity: { name },
      fields: {
        role: roleOf(state),
        suspended: suspendedOf(state),
        'force-io-failures': yesNo(state.forceIoFailures),
      },
      statistics: { 'write-ordering': 'flush', may_promote: yesNo(claimsMayPromote(state)), promotion_score: promotionScore(state) },
    },
    ...ofPeers.filter(({ kind }) => kind === 'connection'),
    {
      kind: 'device',
      identity: { name, volume: 0, minor },
      fields: {
        backing_dev: backingOf(resource),
        disk: state.disk,
        client: yesNo(state.disk === 'Diskless'),
        quorum: yesNo(state.hasQuorum),
      },
      statistics: {
        size: SIZE_KIB,
        read: 0,
        written: (state.writtenWrites + state.receivedWrites) * BLOCK_KIB,
        'al-writes': 0,
        'bm-writes': 0,
        'upper-pending': state.pendingWrites,
        'lower-pending': 0,
        'al-suspended': 'no',
        blocked: isFrozen(state) ? 'upper' : 'no',
      },
    },
    ...ofPeers.filter(({ kind }) => kind !== 'connection'),
  ]
}

const backingOf = ({ config: { minor, third } }: Resource): string => (third?.part === 'diskless' ? 'none' : `/dev/replica${minor}`)

const words = (fields: Fields): string =>
  Object.entries(fields)
    .map(([key, value]) => ` ${key}:${value}`)
    .join('')

/** Keys that belong to the state although events2 prints them last. */
const alwaysShown = (object: EventObject): Fields =>
  object.kind === 'resource'
    ? { may_promote: object.statistics['may_promote'] ?? 'no', promotion_score: object.statistics['promotion_score'] ?? 0 }
    : {}

/** The `exists` lines of one resource, without time stamps. */
export function existingLines(resource: Resource, withStatistics: boolean): string[] {
  return eventObjects(resource, resource.state()).map(
    (object) =>
      `exists ${object.kind}${words(object.identity)}${words(object.fields)}${words(withStatistics ? object.statistics : alwaysShown(object))}`,
  )
}

/** The `change` lines between two states: identity and what changed, as events2 gives them; changes of statistics alone print nothing. */
export function changedLines(resource: Resource, before: ResourceState, after: ResourceState, withStatistics: boolean): string[] {
  const older = eventObjects(resource, before)
  const lines: string[] = []
  for (const [index, object] of eventObjects(resource, after).entries()) {
    const old = older[index]
    if (old === undefined) continue
    const fresh = Object.fromEntries(Object.entries(object.fields).filter(([key, value]) => old.fields[key] !== value))
    const promotion = words(alwaysShown(object)) === words(alwaysShown(old)) ? {} : alwaysShown(object)
    if (Object.keys(fresh).length + Object.keys(promotion).length === 0) continue
    const statistics = withStatistics && object.kind !== 'resource' && object.kind !== 'path' ? object.statistics : {}
    lines.push(`change ${object.kind}${words(object.identity)}${words({ ...fresh, ...promotion, ...statistics })}`)
  }
  return lines
}

/** `2026-11-23T06:26:43.279375+00:00`: wall clock with microseconds, as drbdsetup stamps it. */
export function eventStamp(now: Date): string {
  return now.toISOString().replace('Z', '000+00:00')
}

/** One element of `status --json --verbose --statistics`. */
export function statusObject(resource: Resource): unknown {
  const state = resource.state()
  const { name, minor, nodeId } = resource.config
  return {
    name,
    'node-id': nodeId,
    role: roleOf(state),
    suspended: suspendedOf(state) !== 'no',
    'suspended-user': false,
    'suspended-no-data': false,
    'suspended-fencing': isFrozen(state),
    'suspended-quorum': !state.hasQuorum,
    'force-io-failures': state.forceIoFailures,
    'write-ordering': 'flush',
    devices: [
      {
        volume: 0,
        minor,
        'disk-state': state.disk,
        client: state.disk === 'Diskless',
        open: state.openers > 0,
        quorum: state.hasQuorum,
        size: SIZE_KIB,
        read: 0,
        written: (state.writtenWrites + state.receivedWrites) * BLOCK_KIB,
        'al-writes': 0,
        'bm-writes': 0,
        'upper-pending': state.pendingWrites,
        'lower-pending': 0,
      },
    ],
    connections: endsOf(resource, state).map((end) => connectionObject(end, nodeId, state)),
  }
}

const connectionObject = (end: ShownEnd, nodeId: number, state: ResourceState): unknown => ({
  'peer-node-id': end.nodeId,
  name: end.name,
  'connection-state': end.connection,
  congested: false,
  'peer-role': end.role,
  tls: false,
  'ap-in-flight': state.pendingWrites * 8,
  'rs-in-flight': 0,
  paths: [
    {
      this_host: { address: '127.0.0.1', port: 7000 + nodeId, family: 'ipv4' },
      remote_host: { address: '127.0.0.1', port: 7000 + end.nodeId, family: 'ipv4' },
      established: end.isEstablished,
    },
  ],
  peer_devices: [
    {
      volume: 0,
      'replication-state': end.replication,
      'peer-disk-state': end.disk,
      'peer-client': end.isClient,
      'resync-suspended': 'no',
      received: state.receivedWrites * BLOCK_KIB,
      sent: state.sentWrites * BLOCK_KIB,
      'out-of-sync': state.outOfSyncWrites * BLOCK_KIB,
      pending: state.pendingWrites,
      unacked: 0,
      'has-sync-details': false,
      'has-online-verify-details': false,
      'percent-in-sync': state.outOfSyncWrites === 0 ? 100 : 99.9,
    },
  ],
})

export function statusText(resource: Resource): string {
  const state = resource.state()
  const { name, minor, nodeId } = resource.config
  return [
    `${name} node-id:${nodeId} role:${roleOf(state)} suspended:${suspendedOf(state)}`,
    `    force-io-failures:${yesNo(state.forceIoFailures)}`,
    `  volume:0 minor:${minor} disk:${state.disk} backing_dev:${backingOf(resource)} quorum:${yesNo(state.hasQuorum)}`,
    ...endsOf(resource, state).flatMap((end) => [
      `  ${end.name} node-id:${end.nodeId} connection:${end.connection} role:${end.role} congested:no`,
      `    volume:0 replication:${end.replication} peer-disk:${end.disk} resync-suspended:no`,
    ]),
    '',
  ].join('\n')
}

/** One element of `show --json`, with the defaults of the options that this stand-in has. */
export function showObject(resource: Resource): unknown {
  const { config } = resource
  const { nodeId, minor } = config
  return {
    resource: config.name,
    options: {
      'on-no-data-accessible': 'io-error',
      quorum: resource.state().quorum,
      'on-suspended-primary-outdated': config.onSuspendedPrimaryOutdated,
    },
    _this_host: { 'node-id': nodeId, volumes: [{ volume_nr: 0, device_minor: minor, disk: backingOf(resource) }] },
    connections: endsOf(resource, resource.state()).map((end) => ({
      path: { _this_host: `ipv4 127.0.0.1:${7000 + nodeId}`, _remote_host: `ipv4 127.0.0.1:${7000 + end.nodeId}` },
      net: {
        transport: '',
        protocol: 'C',
        'connect-int': String(Math.ceil(config.connectIntMs / 1000)),
        'ping-int': String(Math.ceil(config.pingIntMs / 1000)),
        'ping-timeout': String(Math.ceil(config.pingTimeoutMs / 100)),
        'allow-two-primaries': config.allowTwoPrimaries,
        'rr-conflict': config.rrConflict,
        fencing: end.fencing,
        _name: end.name,
      },
      volumes: [{ volume_nr: 0, disk: { bitmap: true } }],
      _peer_node_id: end.nodeId,
    })),
  }
}
