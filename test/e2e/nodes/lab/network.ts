/** The network, inside the test's own namespace. Each room has a bridge. This host routes between them, and runs the API server and the witness. */
import { writeFile } from 'node:fs/promises'
import { run } from '../../pod/image/run.ts'

/** The cluster address of the API server. The host has it, so nodes need no kube-proxy. */
export const HOST = '10.96.0.1'
export const API_PORT = 443
/** The kubelets reach the API server by this name, at their gateway. So a scenario can cut off the pods alone. */
export const API_NAME = 'kubernetes.default.svc'
const WITNESS_PORT = 9811

export interface NodePlace {
  /** Two hexadecimal digits, because the name is part of a guest's UUID. */
  readonly name: string
  readonly room: string
  readonly address: string
  readonly gateway: string
  readonly podNetwork: string
}

export const nodePlaces = (nodesPerRoom: number): readonly NodePlace[] =>
  ['a', 'b'].flatMap((letter, room) =>
    Array.from({ length: nodesPerRoom }, (_, index) => ({
      name: `${letter}${index + 1}`,
      room: `room-${letter}`,
      address: `10.77.${room}.${index + 11}`,
      gateway: `10.77.${room}.1`,
      podNetwork: `10.244.${room * 10 + index}.0/24`,
    })),
  )

const ip = (line: string): Promise<string> => run('ip', line.split(' '))
/** User Mode Linux drops frames above its MTU, and watches then hang. */
const disableOffloads = (device: string): Promise<string> => run('ethtool', `-K ${device} tx off sg off tso off gso off gro off`.split(' '))

export async function layNetwork(nodes: readonly NodePlace[]): Promise<void> {
  await ip('link set lo up')
  await ip(`addr add ${HOST}/32 dev lo`)
  for (const [room, gateway] of new Map(nodes.map((node) => [node.room, node.gateway]))) {
    await ip(`link add ${room} up type bridge`)
    await ip(`addr add ${gateway}/24 dev ${room}`)
    await disableOffloads(room)
  }
  for (const { name, room, address, podNetwork } of nodes) {
    await ip(`link add node-${name} type veth peer name port-${name}`)
    // This end belongs to the node: the host must not answer on it.
    await ip(`link set node-${name} arp off up`)
    await ip(`link set port-${name} master ${room} up`)
    for (const end of ['node', 'port']) await disableOffloads(`${end}-${name}`)
    await ip(`route add ${podNetwork} via ${address}`)
  }
  await writeFile('/proc/sys/net/ipv4/ip_forward', '1')
}

interface Link {
  readonly cut: () => Promise<unknown>
  readonly heal: () => Promise<unknown>
}

const filtered = (table: string, hook: string, rule: string): Link => ({
  cut: () => run('nft', [`table ip ${table} { chain cut { type filter hook ${hook} priority 0; ${rule}; }; }`]),
  heal: () => run('nft', [`delete table ip ${table}`]),
})

export const betweenRooms = filtered('rooms', 'forward', 'iifname room-a oifname room-b drop; iifname room-b oifname room-a drop')
/** LINSTOR gives each volume a port, from 7000 up. */
export const storageBetweenRooms = filtered(
  'storage',
  'forward',
  ['iifname room-a oifname room-b', 'iifname room-b oifname room-a']
    .flatMap((way) => ['sport', 'dport'].map((end) => `${way} tcp ${end} 7000-7999 drop`))
    .join('; '),
)
export const toWitness = filtered('witness', 'input', `tcp dport ${WITNESS_PORT} drop`)
export const roomToWitness = (room: string): Link => filtered('witness', 'input', `iifname ${room} tcp dport ${WITNESS_PORT} drop`)
/** Connections are refused rather than dropped, so clients return soon after the link heals. */
const refusedApi = (match: string): Link => filtered('api', 'input', `${match} tcp dport ${API_PORT} reject with tcp reset`)
export const toApiServer = (room: string): Link => refusedApi(`iifname ${room}`)
export const podsToApiServer = (room: string): Link => refusedApi(`iifname ${room} ip daddr ${HOST}`)

export const switchPort = (node: string): Link => ({
  cut: () => ip(`link set port-${node} nomaster`),
  heal: () => ip(`link set port-${node} master room-${node.slice(0, 1)}`),
})
