/** `drbdsetup status --json [--verbose --statistics]`, of drbd-utils 9.22 to 9.34, into the model. Pure. */
import {
  byPeerNodeId,
  byVolume,
  type Connection,
  connectionStates,
  diskStates,
  holdsRequest,
  isResyncSource,
  type PeerVolume,
  replicationStates,
  type Resource,
  roles,
  type Transfer,
  type Volume,
} from '../model.ts'
import { type JsonReader, readJsonArray, refuseTwins } from './reader.ts'
import { RepeatedAnswer } from './repeated.ts'

/**
 * Every resource of this node, ordered by name. Keys that are not in the model are ignored: newer utils add some (`open`, `tls`, `paths`).
 *
 * @throws DrbdInputError on anything else than a whole, valid answer; nothing is returned for half of one.
 */
export function parseStatus(text: string): readonly Resource[] {
  const resources = readJsonArray('status', text).map(readResource)
  return refuseTwins('status', 'the resource name', resources, ({ name }) => name).toSorted((a, b) => (a.name < b.name ? -1 : 1))
}

/** The counters that change with each read or write. The model needs only whether `sent` is 0, and values where `needsCounters`. */
const IO_COUNTERS = /"(?:read|written|received|(?:al|bm)-writes|lower-pending|unacked|(?:ap|rs)-in-flight)": *\d+|"sent": *[1-9]\d*/g

const needsCounters = (resource: Resource): boolean => holdsRequest(resource) || (resource.writtenKib ?? resource.copiedKib) !== undefined

/** `parseStatus` for repeated readings. It returns the same list if only counters changed that the model does not need. */
export const repeatedStatus = (): RepeatedAnswer<readonly Resource[]> =>
  new RepeatedAnswer(parseStatus, { ignored: IO_COUNTERS, unless: (resources) => resources.some(needsCounters) })

function readResource(json: JsonReader): Resource {
  const suspended = {
    user: json.boolean('suspended-user'),
    noData: json.boolean('suspended-no-data'),
    fencing: json.boolean('suspended-fencing'),
    quorum: json.boolean('suspended-quorum'),
  }
  const devices = json.allObjects('devices')
  const volumes = refuseTwins('status', `${json.path}.devices`, devices.map(readVolume), ({ volume }) => volume)
  const connections = json.allObjects('connections').map(readConnection)
  const diskless = devices.filter((device) => device.oneOf('disk-state', diskStates) === 'Diskless')
  const peerDevices = diskless.length === 0 ? [] : json.allObjects('connections').flatMap((one) => one.allObjects('peer_devices'))
  refuseTwins('status', `${json.path}.connections`, connections, ({ peerNodeId }) => peerNodeId)
  refuseTwins('status', `${json.path}.connections`, connections, ({ peer }) => peer)
  const role = json.oneOf('role', roles)
  const isSecondPrimary = role === 'Primary' && connections.some(({ peerRole }) => peerRole === 'Primary')
  const isTarget = connections.some(isResyncSource)
  const diskQueue = { requests: total(devices, 'lower-pending'), writtenKib: total(devices, 'written') }
  return {
    name: json.text('name'),
    role,
    suspended,
    forceIoFailures: json.has('force-io-failures') && json.boolean('force-io-failures'),
    ...(suspended.noData && total(devices, 'upper-pending') > 0 && { hasStrandedRequests: true }),
    ...(suspended.fencing && total(devices, 'upper-pending') > 0 && { hasFrozenRequests: true }),
    ...(total(diskless, 'upper-pending') > total(peerDevices, 'pending') && { heldAtKib: total(peerDevices, 'sent') }),
    ...(total(peerDevices, 'sent') > 0 && { hasWritten: true }),
    ...(isSecondPrimary && diskless.length === 0 && { writtenKib: total(devices, 'written') }),
    ...(isTarget && { copiedKib: copiedKib(json, devices) }),
    ...(isTarget && diskQueue.requests > 0 && { diskQueue }),
    volumes: volumes.toSorted(byVolume),
    connections: connections.toSorted(byPeerNodeId),
  }
}

const total = (objects: readonly JsonReader[], key: string): number => objects.reduce((sum, one) => sum + (one.statistic(key) ?? 0), 0)

/** `received` of the source would omit empty blocks. Blocks with equal checksums are not written, and DRBD counts them in sectors. */
function copiedKib(json: JsonReader, devices: readonly JsonReader[]): number {
  const peerDevices = json.allObjects('connections').flatMap((one) => one.allObjects('peer_devices'))
  const clients = peerDevices.filter((one) => one.boolean('peer-client'))
  return total(devices, 'written') - total(clients, 'received') + total(peerDevices, 'rs-same-csum') / 2
}

const readVolume = (json: JsonReader): Volume => ({
  volume: json.number('volume'),
  minor: json.number('minor'),
  diskState: json.oneOf('disk-state', diskStates),
  isClient: json.boolean('client'),
  hasQuorum: json.boolean('quorum'),
})

function readConnection(json: JsonReader): Connection {
  const devices = json.allObjects('peer_devices')
  const volumes = devices.map(readPeerVolume)
  const connection = {
    peer: json.text('name'),
    peerNodeId: json.number('peer-node-id'),
    connectionState: json.oneOf('connection-state', connectionStates),
    peerRole: json.oneOf('peer-role', roles),
    volumes: refuseTwins('status', `${json.path}.peer_devices`, volumes, ({ volume }) => volume).toSorted(byVolume),
  }
  return isResyncSource(connection) ? { ...connection, transfer: readTransfer(devices) } : connection
}

function readTransfer(devices: readonly JsonReader[]): Transfer {
  const running = devices.filter((one) => one.is('replication-state', 'SyncTarget'))
  const rateOf = (one: JsonReader): number => (500 * (one.statistic('rs-db1-sectors') ?? NaN)) / (one.statistic('rs-dt1-ms') ?? NaN)
  const rate = Math.round(Math.max(...running.map(rateOf)))
  return { pending: total(devices, 'pending'), unacked: total(devices, 'unacked'), kibPerSecond: Number.isFinite(rate) ? rate : undefined }
}

const readPeerVolume = (json: JsonReader): PeerVolume => ({
  volume: json.number('volume'),
  replicationState: json.oneOf('replication-state', replicationStates),
  peerDiskState: json.oneOf('peer-disk-state', diskStates),
  isPeerClient: json.boolean('peer-client'),
  resyncSuspended: json.text('resync-suspended'),
  outOfSyncKib: json.statistic('out-of-sync'),
})
