/** `drbdsetup show --json --show-defaults`: the options in force, as far as freeze mode depends on them. Pure. */
import { type JsonReader, readJsonArray, refuseTwins } from './reader.ts'

export interface Endpoint {
  readonly address: string
  readonly port: number
}

export interface Path {
  readonly local: Endpoint
  readonly remote: Endpoint
}

export interface ShownConnection {
  readonly peer: string
  readonly peerNodeId: number
  /** `dont-care`, `resource-only` or `resource-and-stonith`; undefined where drbdsetup did not print it. */
  readonly fencing: string | undefined
  /** `A`, `B` or `C`. */
  readonly protocol: string | undefined
  readonly pingIntMs: number | undefined
  readonly pingTimeoutMs: number | undefined
  readonly allowTwoPrimaries: boolean | undefined
  readonly rrConflict: string | undefined
  readonly allowRemoteRead?: boolean
  readonly paths?: readonly Path[]
  readonly isRdma?: true
  /** The default of DRBD 9.3. Older versions lack the option. */
  readonly resyncsWithoutReplication?: boolean
}

export interface ShownResource {
  readonly name: string
  readonly onSuspendedPrimaryOutdated: string | undefined
  /** `off`, `majority`, `all` or a number. */
  readonly quorum: string | undefined
  /** `suspend-io` or `io-error`. It matters even with quorum off (../volume/kept-generation.ts). */
  readonly onNoQuorum?: string | undefined
  /** `suspend-io` or `io-error`. */
  readonly onNoDataAccessible?: string | undefined
  readonly autoPromote?: boolean
  /** `read-balancing` is `prefer-remote` for each local disk. Absent without a disk. */
  readonly prefersRemote?: boolean
  readonly connections: readonly ShownConnection[]
}

/** @throws DrbdInputError */
export function parseShow(text: string): readonly ShownResource[] {
  const resources = readJsonArray('show', repaired(text)).map((json): ShownResource => {
    const options = json.has('options') ? json.object('options') : undefined
    const connections = json.objects('connections').map(readConnection)
    refuseTwins('show', `${json.path}.connections`, connections, ({ peerNodeId }) => peerNodeId)
    return {
      name: json.text('resource'),
      onSuspendedPrimaryOutdated: options && optionalText(options, 'on-suspended-primary-outdated'),
      quorum: options && optionalText(options, 'quorum'),
      onNoQuorum: options && optionalText(options, 'on-no-quorum'),
      onNoDataAccessible: options && optionalText(options, 'on-no-data-accessible'),
      ...(options?.has('auto-promote') === true && { autoPromote: options.boolean('auto-promote') }),
      ...readBalancing(json.has('_this_host') ? json.object('_this_host').objects('volumes') : []),
      connections: connections.toSorted((a, b) => a.peerNodeId - b.peerNodeId),
    }
  })
  return refuseTwins('show', 'the resource name', resources, ({ name }) => name)
}

/** drbdsetup does not escape the shared secret, and older versions repeat the key `path` for each path. */
function repaired(text: string): string {
  let paths = 0
  return text.replace(/^([ \t]*"shared-secret": )".*"/gm, '$1""').replace(/"path":/g, () => `"path ${paths++}":`)
}

function readPaths(json: JsonReader): readonly Path[] {
  const single = json.keys().flatMap((key) => (key.startsWith('path ') ? [json.object(key)] : []))
  return [...single, ...json.objects('paths')].flatMap((path) => {
    const [local, remote] = ['this_host', 'remote_host'].map((key) => readEndpoint(path, key))
    return local && remote ? [{ local, remote }] : []
  })
}

/** drbdsetup 9.22 prints `ipv4 10.0.0.1:7000` or `ipv6 [fd00::1]:7000`. Newer versions print the three parts as an object. */
function readEndpoint(path: JsonReader, key: string): Endpoint | undefined {
  const parts = path.hasObject(key) && path.object(key).has('address') ? path.object(key) : undefined
  const text = parts ? `${parts.text('family')} ${parts.text('address')}:${parts.number('port')}` : optionalText(path, `_${key}`)
  const [, address, port] = /^ipv[46] \[?([\da-f.:]+)(?:%[^\]]+)?\]?:(\d+)$/.exec(text ?? '') ?? []
  return address === undefined ? undefined : { address, port: Number(port) }
}

function readConnection(json: JsonReader): ShownConnection {
  const net = json.object('net')
  return {
    peer: net.text('_name'),
    peerNodeId: json.number('_peer_node_id'),
    fencing: optionalText(net, 'fencing'),
    protocol: optionalText(net, 'protocol'),
    // DRBD's own units: ping-int in seconds, ping-timeout in tenths of one.
    pingIntMs: optionalCount(net, 'ping-int', 1000),
    pingTimeoutMs: optionalCount(net, 'ping-timeout', 100),
    allowTwoPrimaries: net.has('allow-two-primaries') ? net.boolean('allow-two-primaries') : undefined,
    rrConflict: optionalText(net, 'rr-conflict'),
    paths: readPaths(json),
    ...(net.has('allow-remote-read') && { allowRemoteRead: net.boolean('allow-remote-read') }),
    ...((net.is('transport', 'rdma') || net.is('transport', 'rdma2')) && { isRdma: true }),
    ...resyncOption(json.objects('volumes')),
  }
}

/** Without options, `disk` is a text, such as `none`. */
const disksWith = (option: string, volumes: readonly JsonReader[]): readonly JsonReader[] =>
  volumes.flatMap((volume) => (volume.hasObject('disk') && volume.object('disk').has(option) ? volume.object('disk') : []))

function readBalancing(volumes: readonly JsonReader[]): Pick<ShownResource, 'prefersRemote'> {
  const disks = disksWith('read-balancing', volumes)
  return disks.length === 0 ? {} : { prefersRemote: disks.every((disk) => disk.is('read-balancing', 'prefer-remote')) }
}

/** drbdsetup 9.22 does not know this option. */
function resyncOption(volumes: readonly JsonReader[]): Pick<ShownConnection, 'resyncsWithoutReplication'> {
  const option = 'resync-without-replication'
  const disks = disksWith(option, volumes)
  return disks.length === 0 ? {} : { resyncsWithoutReplication: disks.some((disk) => disk.boolean(option)) }
}

const optionalText = (json: JsonReader, key: string): string | undefined => (json.has(key) ? json.text(key) : undefined)

/** Numbers are printed as texts here (`"10"`), unlike in `status`. */
function optionalCount(json: JsonReader, key: string, unitMs: number): number | undefined {
  if (!json.has(key)) return undefined
  const printed = json.text(key)
  return /^\d{1,6}$/.test(printed) ? Number(printed) * unitMs : undefined
}
