/**
 * Authenticated UDP messages between agents. Packets go only to configured addresses, never to a packet's source. Unverified, replayed and
 * malformed packets are counted and dropped.
 */
import type { Incarnation, NodeId } from '../protocol/ids.ts'
import type { Address } from '../protocol/membership.ts'
import type { Join } from '../protocol/messages.ts'
import { createPeerVersions } from './first-release.ts'
import { createJoiner, type Piece } from './fragments.ts'
import type { KeyRing } from './keys.ts'
import { decodeMessage, kindOf, type OfTransport, type WireMessage } from './message-codec.ts'
import { decodePacket, keyIdOf, NO_NONCE, type Nonce, type Packet, type PacketRefusal, probePaddingOf } from './packet.ts'
import { createPeerAddresses, type Peer, type PeerAddresses } from './peer-addresses.ts'
import type { Echo, Probe } from './probe.ts'
import { createSender, type Sender, type UnsentReason } from './sender.ts'
import { judge, NEW_SESSION, type LatestStatements, type Session, withStatement } from './session.ts'
import { boundAll, createDropCount, type ListenPath, plainAddress } from './sockets.ts'

export type { Peer } from './peer-addresses.ts'

/** All messages between agents, except those internal to the transport. */
export type AgentMessage = Exclude<WireMessage, OfTransport>

export interface Received {
  readonly from: NodeId
  readonly incarnation: Incarnation
  /** Identifies the sender's process. */
  readonly life: string
  readonly path: string
  readonly message: AgentMessage
  /** This node's clock when the packet was read. */
  readonly atMs: number
}

/** `over-budget`: dropped unverified, because too many packets came from outside a known session. */
export type ReceiveRefusal =
  | PacketRefusal
  | 'over-budget'
  | 'self'
  | 'stranger'
  | 'wrong-path'
  | 'unverified'
  | 'replayed'
  | 'retired'
  | 'copied'
  | 'overtaken'

export interface TransportStats {
  readonly sent: number
  readonly received: number
  readonly refused: { readonly [R in ReceiveRefusal]?: number }
  readonly unsent: { readonly [R in UnsentReason]?: number }
  /** The smallest receive buffer among the sockets. */
  readonly receiveBufferBytes: number
}

export interface TransportOptions {
  readonly node: NodeId
  readonly incarnation: Incarnation
  readonly paths: readonly ListenPath[]
  readonly keys: Pick<KeyRing, 'current' | 'accepted'> & Partial<Pick<KeyRing, 'onUsed'>>
  /** Monotonic ms. */
  readonly clock: () => number
  /** Caches the IP addresses of peers that are configured by name. */
  readonly namesFile?: string
  readonly onRefused?: (reason: ReceiveRefusal, from: NodeId | undefined, path: string) => void
  readonly onUnsent?: (reason: UnsentReason, to: NodeId, cause?: unknown) => void
  /** A peer keeps sending from an unknown address, so our answers do not reach it. */
  readonly onMoved?: (from: NodeId, address: string, known: readonly string[]) => void
  /** Two processes run as that peer, one of them on a copied state directory. Called repeatedly. */
  readonly onCopied?: (from: NodeId, incarnation: Incarnation) => void
  /**
   * An unknown or long-silent node announces its addresses. The packet is authentic but may be a replay. Add the addresses with `setPeers`,
   * and the node's next `join` arrives verified through `onMessage`.
   */
  readonly onStranger?: (from: NodeId, incarnation: Incarnation, join: Join) => void
  /** A probe came back. */
  readonly onEcho?: (echo: Echo) => void
}

export interface Transport {
  /** Sends on all of the peer's paths, or only on `path`. Lost packets are not retransmitted. */
  send(to: NodeId, message: AgentMessage, path?: string): void
  /** Sends a maximum-size packet on each path. `onEcho` reports the answer. */
  probe(to: NodeId): void
  /** Shows a peer that this node has the newest key, in a packet that may be lost without harm. */
  offerKey(to: NodeId): void
  /** Replaces all peers. Replay protection is kept for removed peers. */
  setPeers(peers: readonly Peer[]): void
  onMessage(listener: (received: Received) => void): void
  stats(): TransportStats
  /** The total of packets lost to a full receive buffer, updated at most once a second. Check it before treating peers as silent. */
  dropped(): number
  /** Where it listens: path, host and the port in use. */
  addresses(): readonly Address[]
  stop(): Promise<void>
}

/** @throws the system's error when a path's address cannot be bound. */
export async function createTransport(options: TransportOptions): Promise<Transport> {
  const { node, paths, keys, clock } = options
  const sockets = await boundAll(paths)
  const refused: { [R in ReceiveRefusal]?: number } = {}
  const refuse: Refuse = (reason, from, path) => {
    refused[reason] = (refused[reason] ?? 0) + 1
    options.onRefused?.(reason, from, path)
  }
  const peers = createPeerAddresses(node, clock, options.namesFile)
  const versions = createPeerVersions()
  const sender = createSender({ ...options, versions }, sockets, peers)
  const receiver = createReceiver(options, { sender, peers, refuse })
  const budgets = { member: createBudget(MAX_MEMBER_PACKETS_PER_SECOND), stranger: createBudget(MAX_STRANGER_PACKETS_PER_SECOND) }
  const mayVerify = (bytes: Buffer, from: string, atMs: number): boolean =>
    receiver.isInSession(bytes) || (peers.isOfPeer(plainAddress(from)) ? budgets.member : budgets.stranger).take(atMs)
  for (const [path, socket] of sockets) {
    socket.on('message', (bytes, { address }) => {
      const atMs = clock()
      if (!mayVerify(bytes, address, atMs)) return refuse('over-budget', undefined, path)
      // A packet for this node's previous process has that process's form, and says nothing about its sender's version.
      const isForThisProcess = bytes.toString('hex', 16, 24) === sender.ownNonce()
      const decoded = decodePacket(bytes, node, keys.accepted(), isForThisProcess ? versions : undefined)
      if (!decoded.isTaken) return refuse(decoded.reason, undefined, path)
      if (peers.of(decoded.packet.sender)) keys.onUsed?.(decoded.packet.sender, keyIdOf(bytes))
      receiver.take(decoded.packet, { path, atMs, address })
    })
    socket.on('error', (error) => sender.leaveUnsent('system', node, error))
  }

  const countDrops = createDropCount([...sockets.values()])
  let drops = { atMs: -Infinity, count: 0 }
  let isStopped = false
  return {
    send: (to, message, path) => sender.send(to, message, path, receiver.nonceOf(to)),
    probe: (to) => {
      const padding = probePaddingOf(node, options.incarnation)
      sender.send(to, { kind: 'probe', isEcho: false, atMs: clock(), askedAtMs: 0, padding }, undefined, receiver.nonceOf(to))
    },
    offerKey: (to) => sender.send(to, { kind: 'hello' }, undefined, receiver.nonceOf(to), keys.current()),
    setPeers: peers.set,
    onMessage: (listener) => receiver.onMessage(listener),
    stats: () => ({
      sent: sender.sent(),
      received: receiver.received(),
      refused: { ...refused },
      unsent: sender.unsent(),
      receiveBufferBytes: Math.min(...[...sockets.values()].map((socket) => socket.getRecvBufferSize())),
    }),
    dropped: () => {
      const nowMs = clock()
      if (nowMs - drops.atMs >= COUNT_DROPS_EVERY_MS) drops = { atMs: nowMs, count: countDrops() }
      return drops.count
    },
    addresses: () =>
      paths.flatMap(({ name }) => {
        const socket = sockets.get(name)
        return socket ? [{ path: name, host: socket.address().address, port: socket.address().port }] : []
      }),
    async stop() {
      if (isStopped) return
      isStopped = true
      sender.stop()
      peers.stop()
      await Promise.all([...sockets.values()].map((socket) => new Promise<void>((resolve) => socket.close(() => resolve()))))
    },
  }
}

/**
 * An HMAC costs about 10 us. Packets with a session's 16 random nonce bytes are always verified. All others are rate-limited: they come
 * from restarted members, and from nodes that join or have moved.
 */
const MAX_MEMBER_PACKETS_PER_SECOND = 1_000
const MAX_STRANGER_PACKETS_PER_SECOND = 50
/** Longer than a nonce exchange. If the node was heard in this time, the new address belongs to a copy. */
const MOVED_AFTER_MS = 3_000
/** Longer than it takes to answer at the announced address. */
const LOST_AFTER_MS = 3 * MOVED_AFTER_MS
/** How many unverified processes are remembered. */
const MAX_UNHEARD = 1_000
/** The kernel's table has a line for each socket of the host. */
const COUNT_DROPS_EVERY_MS = 1_000

type Refuse = (reason: ReceiveRefusal, from: NodeId | undefined, path: string) => void

interface Arrival {
  readonly path: string
  readonly atMs: number
  readonly address: string
}

interface Receiver {
  /** Checks only the header's nonces. The HMAC is verified later. */
  isInSession(bytes: Buffer): boolean
  take(packet: Packet, arrival: Arrival): void
  onMessage(listener: (received: Received) => void): void
  received(): number
  /** The peer's latest nonce, which outgoing packets echo. */
  nonceOf(peer: NodeId): Nonce
}

interface Around {
  readonly sender: Sender
  readonly peers: PeerAddresses
  readonly refuse: Refuse
}

/** Answers peers that lack this process's nonce, and detects peers that have moved. */
function createGreeter({ onStranger, onMoved }: TransportOptions, { sender, peers }: Pick<Around, 'sender' | 'peers'>) {
  const unheardSinceMs = new Map<NodeId, number>()
  /** Keyed by process, because a second process may claim the name of a connected node. */
  const firstMs = new Map<Nonce, number>()
  return {
    heard: (from: NodeId) => void unheardSinceMs.delete(from),
    greet({ sender: from, senderNonce, incarnation, message }: Packet, { path, atMs, address }: Arrival): void {
      const sinceMs = unheardSinceMs.get(from) ?? atMs
      unheardSinceMs.set(from, sinceMs)
      if (firstMs.size > MAX_UNHEARD) firstMs.clear()
      firstMs.set(senderNonce, firstMs.get(senderNonce) ?? atMs)
      const known = peers.numbersOf(from)
      const seen = plainAddress(address)
      if (atMs - sinceMs > MOVED_AFTER_MS && message.kind === 'join') onStranger?.(from, incarnation, message)
      if (atMs - (firstMs.get(senderNonce) ?? atMs) > LOST_AFTER_MS && !known.includes(seen)) onMoved?.(from, seen, known)
      sender.sendHello(from, path, senderNonce)
    },
  }
}

/** The nonce pair of each session, as it appears in packets. */
function createMarks(ownNonce: () => Nonce) {
  const marks = new Set<string>()
  const nonces = new Map<NodeId, Nonce>()
  return {
    isIn: (bytes: Buffer): boolean => marks.has(bytes.toString('hex', 8, 24)),
    keep(peer: NodeId, nonce: Nonce): void {
      const before = nonces.get(peer)
      if (before === nonce) return
      marks.delete(`${before}${ownNonce()}`)
      marks.add(`${nonce}${ownNonce()}`)
      nonces.set(peer, nonce)
    },
    /** This process has a new nonce. */
    clear(): void {
      marks.clear()
      nonces.clear()
    },
  }
}

/** Delivers verified, new packets and drops the rest. */
function createReceiver(options: TransportOptions, { sender, peers, refuse }: Around): Receiver {
  const { node, onStranger, onCopied } = options
  const sessions = new Map<NodeId, Session>()
  const statements = new Map<NodeId, LatestStatements>()
  const marks = createMarks(() => sender.ownNonce())
  const joiner = createJoiner()
  const isOneOfTwo = createLifeWatch()
  const greeter = createGreeter(options, { sender, peers })
  const takeProbe = probeTaker(options, sender)
  let listener: (received: Received) => void = () => undefined
  let received = 0
  const listen = (packet: Packet, message: AgentMessage, { path, atMs }: Arrival): void => {
    const { sender: from, incarnation, senderNonce: life } = packet
    const latestNow = withStatement(statements.get(from), message === packet.message ? packet : { ...packet, message })
    if (!latestNow) return refuse('overtaken', from, path)
    statements.set(from, latestNow)
    received += 1
    listener({ from, incarnation, life, path, message, atMs })
  }
  return {
    isInSession: marks.isIn,
    take(packet, arrival) {
      const { sender: from, message } = packet
      const { path, atMs } = arrival
      if (from === node) return refuse('self', from, path)
      if (packet.path !== path) return refuse('wrong-path', from, path)
      if (!peers.of(from)) {
        refuse('stranger', from, path)
        if (message.kind === 'join') onStranger?.(from, packet.incarnation, message)
        return
      }
      if (packet.receiverNonce === sender.ownNonce() && isOneOfTwo(packet, atMs)) {
        onCopied?.(from, packet.incarnation)
        return refuse('copied', from, path)
      }
      const verdict = judge(sessions.get(from) ?? NEW_SESSION, packet, sender.ownNonce())
      if (verdict.kind !== 'taken') {
        refuse(verdict.kind, from, path)
        if (verdict.kind === 'unverified') greeter.greet(packet, arrival)
        return
      }
      greeter.heard(from)
      sessions.set(from, verdict.session)
      marks.keep(from, verdict.session.peerNonce)
      if (verdict.isNonceUsedUp) {
        sender.renewNonce()
        marks.clear()
      }
      // The peer knows our nonce, and we now know its nonce. One answer completes the exchange.
      if (message.kind === 'hello') return verdict.isNewLife ? sender.sendHello(from, path, packet.senderNonce) : undefined
      if (message.kind === 'probe') return takeProbe(packet, message, arrival)
      if (message.kind !== 'piece') return listen(packet, message, arrival)
      const joined = joiner.add(from, packet.senderNonce, message, atMs)
      const whole = joined && wholeOf(message, joined.payload)
      if (whole) listen(packet, whole, { ...arrival, atMs: joined.sinceMs })
      else if (joined) refuse('payload', from, path)
    },
    onMessage(next) {
      listener = next
    },
    received: () => received,
    nonceOf: (peer) => sessions.get(peer)?.peerNonce ?? NO_NONCE,
  }
}

/** Echoes probes, and reports the echoes of our own. */
const probeTaker =
  ({ node, incarnation, clock, onEcho }: TransportOptions, sender: Sender) =>
  ({ sender: from, senderNonce: life }: Packet, { isEcho, askedAtMs, atMs: theirMs }: Probe, { path, atMs }: Arrival): void => {
    if (isEcho) return onEcho?.({ from, life, path, askedAtMs, theirMs, atMs })
    const padding = probePaddingOf(node, incarnation)
    sender.send(from, { kind: 'probe', isEcho: true, atMs: clock(), askedAtMs: theirMs, padding }, path, life)
  }

const isOfTransport = (message: WireMessage): message is OfTransport =>
  message.kind === 'hello' || message.kind === 'piece' || message.kind === 'probe'

function wholeOf({ type }: Piece, payload: Buffer): AgentMessage | undefined {
  const kind = kindOf(type)
  if (kind === undefined) return undefined
  try {
    const message = decodeMessage(kind, payload)
    return isOfTransport(message) ? undefined : message
  } catch {
    // Signed by someone who has the key: another version of roomfence, or a bug.
    return undefined
  }
}

// Limits the rate at which packets from outside a known session are verified.

export interface Budget {
  /** False when the budget is used up. */
  readonly take: (nowMs: number) => boolean
}

/** A token bucket that holds one second's worth of packets. */
function createBudget(perSecond: number): Budget {
  let left = perSecond
  let atMs = -Infinity
  return {
    take: (nowMs) => {
      left = Math.min(perSecond, left + (Math.max(0, nowMs - atMs) / 1_000) * perSecond)
      atMs = nowMs
      if (left < 1) return false
      left -= 1
      return true
    },
  }
}

// Detects a copied state directory. Two processes then use the same node name and incarnation at the same time
// (docs/protocol/membership.md, "A copied state directory").

/** Longer than the last packets of an exited process can be in transit. */
export const MAX_TRANSIT_MS = 3_000
/** How many processes are remembered for each peer. */
const MAX_LIVES = 16

interface Life {
  readonly incarnation: Incarnation
  readonly firstMs: number
  newestCounter: number
  lastMs: number
}

type Shown = Pick<Packet, 'sender' | 'senderNonce' | 'incarnation' | 'counter'>

/** @returns a function that reports whether a packet's sender is one of two concurrent processes. Call it for retired senders too. */
export function createLifeWatch(): (packet: Shown, atMs: number) => boolean {
  const peers = new Map<NodeId, Map<Nonce, Life>>()
  return ({ sender, senderNonce, incarnation, counter }, atMs) => {
    const lives = peers.get(sender) ?? new Map<Nonce, Life>()
    peers.set(sender, lives)
    const life = lives.get(senderNonce) ?? { incarnation, firstMs: atMs, newestCounter: 0, lastMs: atMs }
    lives.set(senderNonce, life)
    const [oldest] = lives.keys()
    if (lives.size > MAX_LIVES && oldest !== undefined) lives.delete(oldest)
    // An old packet can be replayed, so it does not show that the process still runs.
    if (counter <= life.newestCounter) return false
    life.newestCounter = counter
    life.lastMs = atMs
    return (
      lives.size > 1 &&
      [...lives.values()].some(
        (other) =>
          other !== life &&
          other.incarnation === incarnation &&
          atMs - other.firstMs >= MAX_TRANSIT_MS &&
          other.lastMs - life.firstMs >= MAX_TRANSIT_MS,
      )
    )
  }
}
