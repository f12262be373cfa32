/** The peers of this agent: the members, and new nodes that have introduced themselves. Adapter shell. */
import { type Incarnation, type NodeId, nodeId } from '../../../consensus/protocol/ids.ts'
import { type Address, isSameAddresses, type Membership } from '../../../consensus/protocol/membership.ts'
import type { KeyRing } from '../../../consensus/wire/keys.ts'
import { type ClockRate, clockRate, type ClockSample, clockSample, type Echo } from '../../../consensus/wire/probe.ts'
import { WANTED_RECEIVE_BUFFER_BYTES } from '../../../consensus/wire/sockets.ts'
import { type AgentMessage, type Peer, Transport } from '../../../consensus/wire/transport.ts'
import type { Configuration } from '../../../domain/config/schema.ts'
import type { Env } from '../../../domain/env.ts'
import { nowMs } from '../../../lib/time/clock.ts'

type NetworkEnv = Pick<Env, 'configuration' | 'log' | 'metrics'>

/** Addresses under which the others reach this node. */
export const advertised = ({ paths }: Configuration): readonly Address[] =>
  paths.map((path) => ({
    path: path.name,
    host: path.advertiseHost ?? path.listenHost,
    port: path.advertisePort ?? path.listenPort,
  }))

export class Network {
  /** Set by `open`. */
  transport!: Transport
  /** Called repeatedly while two agents run as one node. */
  onCopied: (node: NodeId, incarnation: Incarnation) => void = () => undefined
  /** When each peer was last heard on each path, by `peer path`. */
  readonly heardOnMs = new Map<string, number>()
  /** When an unverified packet last arrived from each node, which shows that one direction works. */
  readonly unverifiedAtMs = new Map<NodeId, number>()
  /** When a packet with an unknown key last arrived. */
  otherKeyAtMs = -Infinity
  readonly probes = new PeerProbes(this.heardOnMs)
  readonly #env: NetworkEnv
  readonly #strangers = new Map<NodeId, readonly Address[]>()
  readonly #reportedMoves = new Set<string>()
  #members: Membership['members'] = []
  #peers: readonly Peer[] = []
  #dropped = 0

  private constructor(env: NetworkEnv) {
    this.#env = env
  }

  static async open(env: NetworkEnv, incarnation: Incarnation, keys: KeyRing): Promise<Network> {
    const { configuration, metrics, log } = env
    const network = new Network(env)
    network.transport = await Transport.open({
      node: nodeId(configuration.node),
      incarnation,
      paths: configuration.paths.map(({ name, listenHost, listenPort }) => ({ name, listenHost, listenPort })),
      keys,
      clock: nowMs,
      namesFile: `${configuration.stateDirectory}/host-names.json`,
      onRefused: (reason, from) => {
        metrics.packetsRefused.inc({ reason })
        if (reason === 'key') network.otherKeyAtMs = nowMs()
        if (from !== undefined && (reason === 'unverified' || reason === 'stranger')) network.unverifiedAtMs.set(from, nowMs())
      },
      onMoved: (peer, seen, known) => network.#reportMove({ peer, known: known.join(' '), seen }),
      onEcho: (echo) => network.probes.onEcho(echo),
      onCopied: (from, life) => network.onCopied(from, life),
      onStranger: (from, _life, introduction) => {
        network.#strangers.set(from, introduction.addresses)
        network.#setPeers()
      },
    })
    const { receiveBufferBytes } = network.transport.stats()
    // Linux reports twice the size that it granted (socket(7)).
    if (receiveBufferBytes / 2 < WANTED_RECEIVE_BUFFER_BYTES)
      log.warn(
        { receiveBufferBytes },
        `the kernel gives heartbeats a small buffer, so a busy moment may cost some: sysctl -w net.core.rmem_max=${WANTED_RECEIVE_BUFFER_BYTES}`,
      )
    return network
  }

  readonly send = (to: NodeId, message: AgentMessage): void => this.transport.send(to, message)

  setMembers(membership: Membership | undefined): void {
    const before = new Map(this.#members.map(({ node, addresses }) => [node, addresses]))
    this.#members = membership?.members ?? []
    for (const { node, addresses } of this.#members) {
      const former = before.get(node)
      // Keep the former address too: it may be the real node, and the new one a copy.
      if (former && !isSameAddresses(former, addresses)) this.#strangers.set(node, former)
    }
    this.#setPeers()
  }

  /** Adds the addresses that the API server has for new or silent nodes. */
  introduce(agents: readonly Peer[]): void {
    const news = agents.filter(({ node, addresses }) => !isSameAddresses(this.#strangers.get(node) ?? [], addresses))
    for (const { node, addresses } of news) this.#strangers.set(node, addresses)
    if (news.length > 0) this.#setPeers()
  }

  /** Probes the peers that are due. Reports packets that this host dropped, because peers may then only appear silent. */
  review(feed: Env['feed']): void {
    for (const node of this.probes.takeDue(this.#peers, nowMs())) this.transport.probe(node)
    const dropped = this.transport.dropped()
    if (dropped > this.#dropped) feed({ kind: 'dropped' })
    this.#dropped = dropped
  }

  #setPeers(): void {
    const { peerAddresses, node } = this.#env.configuration
    this.#peers = peersOf(this.#members, this.#strangers, peerAddresses).filter((peer) => peer.node !== node)
    this.transport.setPeers(this.#peers)
  }

  /** Reports each address once. */
  #reportMove(labels: { readonly peer: string; readonly known: string; readonly seen: string }): void {
    const { peer, known, seen } = labels
    if (this.#reportedMoves.has(`${peer} ${seen}`)) return
    this.#reportedMoves.add(`${peer} ${seen}`)
    this.#env.metrics.peerMoved.set(labels, 1)
    const next = 'name its address in peerAddresses on the other nodes. If that is a copy of it, switch it off'
    this.#env.log.warn(labels, `${peer} sends from ${seen}, but is known at ${known}: ${next}`)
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

const EVERY_MS = 30_000
/** The interval between two clock samples must be much longer than a round trip. */
const MIN_BETWEEN_MS = 20_000
/** A peer that is silent on a path says nothing about its MTU. */
const MAX_SILENCE_MS = 5_000

/** Each peer periodically gets a full-size packet, to check the MTU and the clock rate. */
export class PeerProbes {
  /** Since when no probe was answered, by `peer path`. */
  readonly unansweredSinceMs = new Map<string, number>()
  readonly clockRates = new Map<string, ClockRate>()
  readonly #heardOnMs: ReadonlyMap<string, number>
  readonly #probedAtMs = new Map<NodeId, number>()
  readonly #samples = new Map<NodeId, ClockSample>()

  constructor(heardOnMs: ReadonlyMap<string, number>) {
    this.#heardOnMs = heardOnMs
  }

  /** @returns the peers that the caller must probe now */
  takeDue(peers: readonly Peer[], atMs: number): readonly NodeId[] {
    const due = peers.filter(({ node }) => atMs - (this.#probedAtMs.get(node) ?? -Infinity) >= EVERY_MS)
    // Spread the probes over time.
    return due.slice(0, Math.ceil(peers.length / 20)).map(({ node, addresses }) => {
      this.#probedAtMs.set(node, atMs)
      for (const key of addresses.map(({ path }) => `${node} ${path}`))
        if (atMs - (this.#heardOnMs.get(key) ?? -Infinity) > MAX_SILENCE_MS) this.unansweredSinceMs.delete(key)
        else this.unansweredSinceMs.set(key, this.unansweredSinceMs.get(key) ?? atMs)
      return node
    })
  }

  onEcho(echo: Echo): void {
    const { from, path } = echo
    this.unansweredSinceMs.delete(`${from} ${path}`)
    const sample = clockSample(echo)
    const before = this.#samples.get(from)
    if (before?.life === sample.life && sample.atMs - before.atMs < MIN_BETWEEN_MS) return
    const rate = before && clockRate(before, sample)
    if (rate) this.clockRates.set(from, rate)
    this.#samples.set(from, sample)
  }
}

/** Offers the new key to the members that have not used it yet (docs/develop/wire-format.md, "Keys"). @returns those members */
export function advanceRotation(keys: KeyRing, transport: Transport, self: NodeId, membership: Membership | undefined): readonly NodeId[] {
  const members = membership?.members.filter(({ node, standing }) => node !== self && standing !== 'fenced') ?? []
  const behind = keys.settle(members.map(({ node }) => node)).map(nodeId)
  for (const node of behind) transport.offerKey(node)
  return behind
}
