/** Two replicas over the faulty link: the configurations of both ends of a resource. */
import type { Network } from '../link/network.ts'
import type { ResourceConfig } from './state.ts'

interface ReplicaPlace {
  readonly room: string
  readonly node: string
  /** The unix socket at which this node's kernel takes connections of peers. */
  readonly peerSocket: string
}

export interface PairOptions {
  readonly name: string
  readonly minor: number
  readonly first: ReplicaPlace
  readonly second: ReplicaPlace
  /** A third node, without a disk: the replica in its room is its relay at first. */
  readonly diskless?: Pick<ReplicaPlace, 'room' | 'node'>
  /** That node is only a tie-breaker. */
  readonly isTieBreaker?: boolean
  readonly freeze: boolean
  readonly allowTwoPrimaries?: boolean
  readonly onSuspendedPrimaryOutdated?: ResourceConfig['onSuspendedPrimaryOutdated']
  readonly rrConflict?: ResourceConfig['rrConflict']
  /** A silent loss is noticed within `pingIntMs + pingTimeoutMs`. The defaults are 1 s and 0.5 s. */
  readonly pingIntMs?: number
  readonly pingTimeoutMs?: number
  readonly connectIntMs?: number
  readonly resyncMs?: number
}

interface Pair {
  readonly first: ResourceConfig
  readonly second: ResourceConfig
  readonly diskless?: ResourceConfig
}

/** The path of the network that replication takes. */
const STORAGE_PATH = 'storage'

/** Lays the link of a resource through the network; node ids are 0 for the first replica and 1 for the second. */
export async function pairReplicas(network: Network, options: PairOptions): Promise<Pair> {
  const { first, second, diskless, isTieBreaker = false } = options
  const dial = await network.tcp({
    from: { site: first.room, node: first.node, path: STORAGE_PATH },
    to: { site: second.room, node: second.node, path: STORAGE_PATH },
    target: { path: second.peerSocket },
  })
  const both = {
    name: options.name,
    minor: options.minor,
    freeze: options.freeze,
    allowTwoPrimaries: options.allowTwoPrimaries ?? false,
    onSuspendedPrimaryOutdated: options.onSuspendedPrimaryOutdated ?? ('disconnect' as const),
    rrConflict: options.rrConflict ?? ('retry-connect' as const),
    pingIntMs: options.pingIntMs ?? 1000,
    pingTimeoutMs: options.pingTimeoutMs ?? 500,
    connectIntMs: options.connectIntMs ?? 500,
    resyncMs: options.resyncMs ?? 300,
  }
  const ends = [
    { nodeId: 0, name: first.node },
    { nodeId: 1, name: second.node },
  ] as const
  const pair = { first: { ...both, nodeId: 0, peer: ends[1], dial }, second: { ...both, nodeId: 1, peer: ends[0] } }
  if (diskless === undefined) return pair
  const isByFirst = diskless.room === first.room
  const [relay, other] = isByFirst ? ends : [ends[1], ends[0]]
  const third = { nodeId: 2, name: diskless.node, part: 'replica', isTieBreaker } as const
  const linkTo = (place: ReplicaPlace) =>
    network.tcp({
      from: { site: diskless.room, node: diskless.node, path: STORAGE_PATH },
      to: { site: place.room, node: place.node, path: STORAGE_PATH },
      target: { path: place.peerSocket },
    })
  const links = { dial: await linkTo(isByFirst ? first : second), dialThird: await linkTo(isByFirst ? second : first) }
  return {
    first: { ...pair.first, third },
    second: { ...pair.second, third },
    diskless: { ...both, nodeId: 2, peer: relay, third: { ...other, part: 'diskless', isTieBreaker }, ...links },
  }
}
