/** The peers of this agent: the members, and new nodes that have introduced themselves. Adapter shell. */
import { type Incarnation, type NodeId, nodeId } from '../../../consensus/protocol/ids.ts'
import { type Address, isSameAddresses, type Membership } from '../../../consensus/protocol/membership.ts'
import type { Input } from '../../../consensus/protocol/state.ts'
import type { KeyRing } from '../../../consensus/wire/keys.ts'
import { type ClockRate, clockRate, type ClockSample, clockSample, type Echo } from '../../../consensus/wire/probe.ts'
import { WANTED_RECEIVE_BUFFER_BYTES } from '../../../consensus/wire/sockets.ts'
import { createTransport, type Peer, type Transport } from '../../../consensus/wire/transport.ts'
import type { Configuration } from '../../../domain/config/schema.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import { realClock } from '../../../lib/time/clock.ts'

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
  const probes = createPeerProbes({ nowMs: realClock.nowMs, heardOnMs })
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
    clock: realClock.nowMs,
    namesFile: `${configuration.stateDirectory}/host-names.json`,
    onRefused: (reason, from) => {
      metrics.packetsRefused.inc({ reason })
      if (reason === 'key') otherKeyAtMs = realClock.nowMs()
      if (from !== undefined && (reason === 'unverified' || reason === 'stranger')) arrivals.set(from, realClock.nowMs())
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

// Periodically sends each peer a full-size packet, to check the MTU and the clock rate.

const EVERY_MS = 30_000
/** The interval between two clock samples must be much longer than a round trip. */
const LEAST_BETWEEN_MS = 20_000
/** A peer that is silent on a path says nothing about its MTU. */
const MAX_SILENCE_MS = 5_000

export interface PeerProbesOptions {
  readonly nowMs: () => number
  /** By `peer path`. */
  readonly heardOnMs: ReadonlyMap<string, number>
}

export interface PeerProbes {
  readonly review: (peers: readonly Peer[], probe: (to: NodeId) => void) => void
  readonly onEcho: (echo: Echo) => void
  /** Since when no probe was answered, by `peer path`. */
  readonly unansweredSinceMs: ReadonlyMap<string, number>
  readonly clockRates: ReadonlyMap<string, ClockRate>
}

export function createPeerProbes({ nowMs, heardOnMs }: PeerProbesOptions): PeerProbes {
  const probedAtMs = new Map<NodeId, number>()
  const unansweredSinceMs = new Map<string, number>()
  const samples = new Map<NodeId, ClockSample>()
  const clockRates = new Map<string, ClockRate>()
  return {
    review: (peers, probe) => {
      const atMs = nowMs()
      const due = peers.filter(({ node }) => atMs - (probedAtMs.get(node) ?? -Infinity) >= EVERY_MS)
      // Spread the probes over time.
      for (const { node, addresses } of due.slice(0, Math.ceil(peers.length / 20))) {
        probedAtMs.set(node, atMs)
        for (const { path } of addresses) {
          const key = `${node} ${path}`
          if (atMs - (heardOnMs.get(key) ?? -Infinity) > MAX_SILENCE_MS) unansweredSinceMs.delete(key)
          else unansweredSinceMs.set(key, unansweredSinceMs.get(key) ?? atMs)
        }
        probe(node)
      }
    },
    onEcho: (echo) => {
      const { from, path } = echo
      unansweredSinceMs.delete(`${from} ${path}`)
      const sample = clockSample(echo)
      const before = samples.get(from)
      if (before?.life === sample.life && sample.atMs - before.atMs < LEAST_BETWEEN_MS) return
      const rate = before && clockRate(before, sample)
      if (rate) clockRates.set(from, rate)
      samples.set(from, sample)
    },
    unansweredSinceMs,
    clockRates,
  }
}

// Reports packets that this host dropped, because peers may then only appear silent.

export interface Deafness {
  /** Called frequently. */
  readonly review: () => void
}

/** @param dropped a counter */
export function createDeafness(dropped: () => number, feed: (input: Input) => void): Deafness {
  let known = 0
  return {
    review: () => {
      const count = dropped()
      if (count > known) feed({ kind: 'dropped' })
      known = count
    },
  }
}

// Completes a key rotation: offers the new key to the members that have not used it yet (docs/develop/wire-format.md, "Keys").

/** Called a few times a second. Returns the members that the rotation waits for. */
export function advanceRotation(keys: KeyRing, transport: Transport, self: NodeId, membership: Membership | undefined): readonly NodeId[] {
  const members = membership?.members.filter(({ node, standing }) => node !== self && standing !== 'fenced') ?? []
  const behind = keys.settle(members.map(({ node }) => node)).map(nodeId)
  for (const node of behind) transport.offerKey(node)
  return behind
}
