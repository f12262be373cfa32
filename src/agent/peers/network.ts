/** The peers of this agent: the members, and new nodes that have introduced themselves. Adapter shell. */
import type { Configuration } from '../../config/schema.ts'
import type { KeyRing } from '../../evidence/keys.ts'
import { WANTED_RECEIVE_BUFFER_BYTES } from '../../evidence/sockets.ts'
import { createTransport, type Peer, type Transport } from '../../evidence/transport.ts'
import type { Log } from '../../observe/log.ts'
import type { Metrics } from '../../observe/metrics.ts'
import type { Incarnation, NodeId } from '../../protocol/ids.ts'
import { type Address, isSameAddresses, type Membership } from '../../protocol/membership.ts'
import { nowMs } from '../../time/clock.ts'
import { createPeerProbes, type PeerProbes } from './peer-probes.ts'

export interface NetworkOptions {
  readonly configuration: Configuration
  readonly node: NodeId
  readonly incarnation: Incarnation
  readonly keys: KeyRing
  readonly metrics: Metrics
  readonly log: Log
}

export interface Network {
  readonly transport: Transport
  readonly setMembers: (membership: Membership | undefined) => void
  /** Adds the addresses that the API server has for new or silent nodes. */
  readonly introduce: (agents: readonly Peer[]) => void
  /** Called repeatedly while two agents run as one node. */
  readonly onCopied: (listener: (node: NodeId, incarnation: Incarnation) => void) => void
  /** When an unverified packet last arrived, which shows that one direction works. -Infinity if none has. */
  readonly arrivedAtMs: (node: NodeId) => number
  /** When each peer was last heard on each path, by `peer path`. */
  readonly heardOnMs: Map<string, number>
  /** When a packet with an unknown key last arrived, or -Infinity. */
  readonly otherKeyAtMs: () => number
  readonly probes: Pick<PeerProbes, 'unansweredSinceMs' | 'clockRates'>
  /** Probes the members that are due. */
  readonly probe: () => void
}

/** Addresses under which the others reach this node. */
export const advertised = ({ paths }: Configuration): readonly Address[] =>
  paths.map((path) => ({
    path: path.name,
    host: path.advertiseHost ?? path.listenHost,
    port: path.advertisePort ?? path.listenPort,
  }))

export async function createNetwork({ configuration, node, incarnation, keys, metrics, log }: NetworkOptions): Promise<Network> {
  const strangers = new Map<NodeId, readonly Address[]>()
  const arrivals = new Map<NodeId, number>()
  const heardOnMs = new Map<string, number>()
  const probes = createPeerProbes({ nowMs, heardOnMs })
  let otherKeyAtMs = -Infinity
  let members: Membership['members'] = []
  let peers: readonly Peer[] = []
  let whenCopied: (node: NodeId, incarnation: Incarnation) => void = () => undefined
  const setPeers = (): void => {
    peers = peersOf(members, strangers, configuration.peerAddresses).filter((peer) => peer.node !== node)
    transport.setPeers(peers)
  }
  const transport = await createTransport({
    node,
    incarnation,
    paths: configuration.paths.map(({ name, listenHost, listenPort }) => ({ name, listenHost, listenPort })),
    keys,
    clock: nowMs,
    namesFile: `${configuration.stateDirectory}/host-names.json`,
    onRefused: (reason, from) => {
      metrics.packetsRefused.inc({ reason })
      if (reason === 'key') otherKeyAtMs = nowMs()
      if (from !== undefined && (reason === 'unverified' || reason === 'stranger')) arrivals.set(from, nowMs())
    },
    onMoved: movedReporter(metrics, log),
    onEcho: probes.onEcho,
    onCopied: (from, life) => whenCopied(from, life),
    onStranger: (from, _life, introduction) => {
      strangers.set(from, introduction.addresses)
      setPeers()
    },
  })
  const { receiveBufferBytes } = transport.stats()
  // Linux reports twice the size that it granted (socket(7)).
  if (receiveBufferBytes / 2 < WANTED_RECEIVE_BUFFER_BYTES)
    log.warn(
      { receiveBufferBytes },
      `the kernel gives heartbeats a small buffer, so a busy moment may cost some: sysctl -w net.core.rmem_max=${WANTED_RECEIVE_BUFFER_BYTES}`,
    )
  return {
    transport,
    setMembers: (membership) => {
      const before = new Map(members.map(({ node: name, addresses }) => [name, addresses]))
      members = membership?.members ?? []
      for (const { node: name, addresses } of members) {
        const former = before.get(name)
        // Keep the former address too: it may be the real node, and the new one a copy.
        if (former && !isSameAddresses(former, addresses)) strangers.set(name, former)
      }
      setPeers()
    },
    introduce: (agents) => {
      const news = agents.filter((agent) => !isSameAddresses(strangers.get(agent.node) ?? [], agent.addresses))
      for (const { node: agent, addresses } of news) strangers.set(agent, addresses)
      if (news.length > 0) setPeers()
    },
    onCopied: (listener) => {
      whenCopied = listener
    },
    heardOnMs,
    otherKeyAtMs: () => otherKeyAtMs,
    probes,
    probe: () => probes.review(peers, (to) => transport.probe(to)),
    arrivedAtMs: (from) => arrivals.get(from) ?? -Infinity,
  }
}

/** Reports each address once. */
function movedReporter(metrics: Metrics, log: Log): (from: NodeId, seen: string, known: readonly string[]) => void {
  const reported = new Set<string>()
  return (from, seen, known) => {
    const labels = { peer: from, known: known.join(' '), seen }
    if (reported.has(`${from} ${seen}`)) return
    reported.add(`${from} ${seen}`)
    metrics.peerMoved.set(labels, 1)
    log.warn(
      labels,
      `${from} sends from ${seen}, but is known at ${labels.known}: name its address in peerAddresses on the other nodes. If that is a copy of it, switch it off`,
    )
  }
}

/** Configured addresses take precedence. A member that announces a new address gets packets at both until the change is agreed. */
function peersOf(
  members: Membership['members'],
  strangers: ReadonlyMap<NodeId, readonly Address[]>,
  configured: Configuration['peerAddresses'],
): readonly Peer[] {
  const known = new Map(strangers)
  for (const { node, addresses } of members) {
    const stated = (strangers.get(node) ?? []).filter((one) => !addresses.some((address) => isSameAddresses([one], [address])))
    known.set(node, [...addresses, ...stated])
  }
  return [...known].map(([node, addresses]) => ({ node, addresses: configured[node] ?? addresses }))
}
