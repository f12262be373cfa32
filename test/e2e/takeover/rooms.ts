/**
 * A control plane with one node in each of two rooms: kube-apiserver, kine and PostgreSQL, with the controllers of Kubernetes and KubeVirt, simulated nodes and real
 * agents around them. The rooms reach each other over links that can be cut.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createNetwork, type Network } from '../../../src/testbed/stand-ins/link/network.ts'
import { type ControlPlane, startControlPlane } from '../cluster/control-plane/start.ts'
import { type FakeNodes, type NodePlace, startFakeNodes } from '../cluster/nodes/fake-nodes.ts'
import { freePort } from '../cluster/ports.ts'
import { keepProcesses, type ProcessKeeper, type Program } from '../cluster/processes.ts'
import { type OfNode, type Roomfence, startRoomfence } from '../cluster/roomfence.ts'
import type { ApiClient } from '../../support/api-client.ts'
import { until } from '../../support/timing.ts'
import { joinedNodes } from './joined-nodes.ts'
import { installGuard, startHostAgent } from './host-agents.ts'
import { createKine, type Kine, kinePidFile } from './kine-unit.ts'
import { startLivingServer } from './service-proxy.ts'
import { staticPods } from './static-pods.ts'
import { createPostgres, type Postgres } from './postgres.ts'
import { type Replicas, startReplicas } from './replicas.ts'

export const ROOMS = ['room-a', 'room-b'] as const
export type RoomName = (typeof ROOMS)[number]

export interface ControlRoom {
  readonly name: RoomName
  readonly postgres: Postgres
  readonly client: ApiClient
  /** Waits until its agent requests a rebuild, and performs it. */
  readonly makeAnew: () => Promise<void>
  /** That alone; `startApiServer` and `powerOn` start it again. */
  readonly killApiServer: () => Promise<void>
  readonly startApiServer: () => Promise<void>
  /** Its control plane node and all others lose their power, or that one alone. */
  readonly powerOff: (node?: string) => Promise<void>
  /** Boots the nodes with the datastore as it was. Their agents start only once an API server answers. */
  readonly powerOn: (node?: string) => Promise<void>
  /** Its hosts boot, each with its host agent, and no API server can start: until `startCluster`. */
  readonly bootHosts: () => Promise<readonly Program[]>
  /** Its API server can start, and then its kubelets know of their pods. */
  readonly startCluster: () => Promise<void>
}

export interface Rooms {
  readonly of: Readonly<Record<RoomName, ControlRoom>>
  readonly nodes: FakeNodes
  readonly roomfence: Roomfence
  readonly cut: () => void
  readonly heal: () => void
  readonly stop: () => Promise<void>
}

const otherOf = (room: RoomName): RoomName => (room === 'room-a' ? 'room-b' : 'room-a')
/** The node on which the room's part of the control plane stands. */
export const controlNode = (room: RoomName): string => `${room}-n1`

type ByRoom<T> = Readonly<Record<RoomName, T>>
const forRooms = async <T>(make: (room: RoomName) => Promise<T>): Promise<ByRoom<T>> => ({
  'room-a': await make('room-a'),
  'room-b': await make('room-b'),
})

async function startDatastore(keeper: ProcessKeeper, network: Network) {
  const ports = await forRooms(async () => freePort())
  const links = await forRooms(async (room) =>
    network.tcp({ from: room, to: otherOf(room), target: { host: '127.0.0.1', port: ports[otherOf(room)] } }),
  )
  const postgres = await forRooms(async (room) =>
    createPostgres(keeper, {
      name: room.replace('-', ''),
      otherName: otherOf(room).replace('-', ''),
      port: ports[room],
      toOther: links[room],
    }),
  )
  await postgres['room-a'].initialise()
  await postgres['room-b'].follow()
  return postgres
}

/** The file with which the agent requests a rebuild from the host. */
const oldFile = (directory: string, room: RoomName): string => join(directory, `${room}.old`)

interface OwnOfRooms {
  readonly servers: ByRoom<string>
  readonly postgres: ByRoom<Postgres>
  readonly nodes: FakeNodes
  readonly replicas: Replicas
  readonly network: Network
  readonly directory: string
}

/** What the agents of the two rooms have of their own: API server, datastore, replicas, and links to the others that can be cut. */
const configurationsOf =
  ({ servers, postgres, nodes, replicas, network, directory }: OwnOfRooms) =>
  async (host: string, ports: ReadonlyMap<string, number>): Promise<(node: NodePlace) => OfNode> => {
    const links = new Map<string, Record<string, readonly object[]>>()
    for (const { name, room } of nodes.nodes) {
      const peers: Record<string, readonly object[]> = {}
      for (const peer of nodes.nodes.filter((one) => one.room !== room)) {
        const target = { host, port: ports.get(peer.name) ?? 0 }
        peers[peer.name] = [{ path: 'node', ...(await network.udp({ from: room, to: peer.room, target })) }]
      }
      links.set(name, peers)
    }
    const instances = Object.fromEntries(ROOMS.map((room) => [controlNode(room), postgres[room].name]))
    return ({ name, room }) => {
      const connectionFile = join(directory, `${room}.connection`)
      writeFileSync(connectionFile, postgres[room as RoomName].agentConnection, { mode: 0o600 })
      return {
        server: servers[room as RoomName],
        configuration: {
          peerAddresses: links.get(name),
          datastore: {
            kind: 'postgres',
            instances,
            connectionFile,
            onPromotion: ['sh', '-c', `kill -9 $(cat ${kinePidFile(directory, room)})`],
            onOld: ['touch', oldFile(directory, room as RoomName)],
          },
          drbd: replicas.configurationOf(name),
          // A room comes back by itself, and soon: the test has no minutes to wait.
          failover: { rejoin: { rooms: 'automatic' }, rejoinAfterMs: 1_000, unfenceBackoffMs: 0 },
        },
      }
    }
  }

/** What an agent says of the API server; undefined: it does not answer. */
export const reachesApi = async ({ roomfence }: Rooms, node: string): Promise<boolean | undefined> =>
  ((await roomfence.status(node)) as unknown as { readonly api?: { readonly isReachable: boolean } } | undefined)?.api?.isReachable

interface DatastoreStatus {
  readonly role: string
  readonly isInSync: boolean
  readonly isClosed: boolean
  readonly waits: unknown
}

/** What the agent of the room's control plane node says of its instance; undefined: it does not answer. */
export const datastoreOf = async ({ roomfence }: Rooms, room: RoomName): Promise<DatastoreStatus | undefined> =>
  ((await roomfence.status(controlNode(room))) as unknown as { readonly datastore?: DatastoreStatus } | undefined)?.datastore

export const untilInSync = async (rooms: Rooms): Promise<unknown> =>
  until('both instances have every write', 120_000, async () => {
    const all = await Promise.all(ROOMS.map(async (room) => datastoreOf(rooms, room)))
    if (all.every((one) => one?.isInSync)) return true
    throw new Error(JSON.stringify(all))
  })

/** @param leaderFlags for all that have a leader: the controller manager, the scheduler and virt-controller */
export async function startRooms(leaderFlags: readonly string[] = []): Promise<Rooms> {
  const keeper = keepProcesses('takeover')
  const network = createNetwork()
  const apiPorts = await forRooms(async () => freePort())
  // virt-api has a pod in each room, and a Service before them: here one program that outlives either room.
  const living = await startLivingServer(Object.values(apiPorts))
  let controlPlane: ControlPlane | undefined
  let kines: ByRoom<Kine> | undefined
  let replicas: Replicas | undefined
  const stop = async (): Promise<void> => {
    await Promise.all(Object.values(kines ?? {}).map(async (kine) => kine.kill()))
    await controlPlane?.stop()
    living.close()
    await Promise.all(ROOMS.map(async (room) => replicas?.powerOff(room)))
    await keeper.stop()
    await network.close()
  }
  try {
    const postgres = await startDatastore(keeper, network)
    const started = await forRooms(async (room) => createKine(postgres[room], keeper, room))
    kines = started
    // One after the other: two that make the schema at once are in each other's way.
    for (const room of ROOMS) {
      const kine = started[room].start()
      await until(`kine of ${room} serves`, 30_000, () => kine.logTail().includes('Kine available'))
    }
    const placeOf = (room: RoomName) => ({ etcdServers: started[room].url, host: controlNode(room), port: apiPorts[room] })
    controlPlane = await startControlPlane({
      ...placeOf('room-a'),
      kubevirt: { serverOfApi: living.url, controllerFlags: leaderFlags },
      flags: { controllerManager: leaderFlags, scheduler: leaderFlags },
    })
    const { client, url } = controlPlane
    const second = await controlPlane.addRoom('room-b', placeOf('room-b'))
    const clients: ByRoom<ApiClient> = { 'room-a': client, 'room-b': second.client }
    const volumes = await startReplicas(network, ROOMS, join(keeper.directory, 'nodes'))
    replicas = volumes
    const parts = await forRooms(async (room) =>
      startFakeNodes({ client: clients[room], keeper }, { rooms: { [room]: 2 }, hasKubeVirt: true, hostVolumes: volumes }),
    )
    const nodes = joinedNodes(parts)
    for (const node of nodes.nodes) installGuard(node)
    const servers = { 'room-a': url, 'room-b': second.url }
    const ofNodes = configurationsOf({ servers, postgres, nodes, replicas: volumes, network, directory: keeper.directory })
    // From here on writes wait for the other room. The control plane has written thousands by now.
    await postgres['room-a'].query('select pg_reload_conf()')
    const roomfence = await startRoomfence(controlPlane, nodes, 'room-b', { ofNodes, isEachRoomLost: true })
    const plane = controlPlane
    const pods = await forRooms(async (room) =>
      staticPods({ plane, suffix: room === 'room-a' ? '' : `-${room}`, kine: started[room], client: clients[room] }),
    )
    const roomOf = (room: RoomName): ControlRoom => ({
      name: room,
      postgres: postgres[room],
      client: clients[room],
      makeAnew: async () => {
        await until(`the instance of ${room} is to be made anew`, 90_000, () => existsSync(oldFile(keeper.directory, room)))
        rmSync(oldFile(keeper.directory, room))
        await postgres[room].follow()
      },
      killApiServer: pods[room].killApiServer,
      startApiServer: async () => {
        await started[room].kill()
        await pods[room].start()
      },
      powerOff: async (node) => {
        // A room without power sends no TCP resets.
        if (node === undefined) network.isolate(room)
        await Promise.all([
          postgres[room].kill(),
          started[room].kill(),
          pods[room].kill(),
          nodes.powerOff(node === undefined ? { room } : { nodes: [node] }),
          volumes.powerOff(node ?? room),
        ])
      },
      powerOn: async (node) => {
        if (node === undefined) network.restore(room)
        await Promise.all([postgres[room].start(), volumes.powerOn(node ?? room)])
        await pods[room].start()
        await nodes.powerOn(node === undefined ? { room } : { nodes: [node] })
      },
      bootHosts: async () => {
        network.restore(room)
        await Promise.all([postgres[room].start(), volumes.powerOn(room)])
        return nodes.nodes.filter((node) => node.room === room).map((node) => startHostAgent(keeper, node))
      },
      startCluster: async () => {
        await pods[room].start()
        await nodes.powerOn({ room })
      },
    })
    return {
      of: { 'room-a': roomOf('room-a'), 'room-b': roomOf('room-b') },
      nodes,
      roomfence,
      cut: () => network.cut('room-a', 'room-b'),
      heal: () => network.heal('room-a', 'room-b'),
      stop: async () => {
        await roomfence.stop()
        await nodes.stop()
        await stop()
      },
    }
  } catch (error) {
    await stop()
    throw error
  }
}
