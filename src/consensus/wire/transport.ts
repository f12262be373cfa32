/**
 * Authenticated UDP messages between agents. Packets go only to configured addresses, never to a packet's source. Unverified, replayed and
 * malformed packets are counted and dropped.
 */
import type { Socket } from 'node:dgram'
import type { Incarnation, NodeId } from '../protocol/ids.ts'
import type { Address } from '../protocol/membership.ts'
import type { Join } from '../protocol/messages.ts'
import { Joiner, type Piece } from './fragments.ts'
import type { KeyRing } from './keys.ts'
import { decodeMessage, kindOf, type OfTransport, type WireMessage } from './message-codec.ts'
import { decodePacket, keyIdOf, NO_NONCE, type Nonce, type Packet, type PacketRefusal, probePaddingOf } from './packet.ts'
import { type Peer, PeerAddresses } from './peer-addresses.ts'
import type { Echo, Probe } from './probe.ts'
import { Sender, type UnsentReason } from './sender.ts'
import { judge, NEW_SESSION, type LatestStatements, type Session, withStatement } from './session.ts'
import { boundAll, DropCounter, type ListenPath, plainAddress } from './sockets.ts'
import { CopyDetector } from './copy-detector.ts'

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

export class Transport {
  readonly #options: TransportOptions
  readonly #sockets: ReadonlyMap<string, Socket>
  readonly #peers: PeerAddresses
  readonly #sender: Sender
  readonly #dropCounter: DropCounter
  readonly #memberBudget = new TokenBucket(MAX_MEMBER_PACKETS_PER_SECOND)
  readonly #strangerBudget = new TokenBucket(MAX_STRANGER_PACKETS_PER_SECOND)
  readonly #joiner = new Joiner()
  readonly #copies = new CopyDetector()
  readonly #sessions = new Map<NodeId, Session>()
  readonly #noncePairs = new NoncePairs()
  readonly #statements = new Map<NodeId, LatestStatements>()
  readonly #unheardSinceMs = new Map<NodeId, number>()
  /** Keyed by process, because a second process may claim the name of a connected node. */
  readonly #firstGreetedMs = new Map<Nonce, number>()
  readonly #refused: { [R in ReceiveRefusal]?: number } = {}
  #listener: (received: Received) => void = () => undefined
  #received = 0
  #drops = { atMs: -Infinity, count: 0 }
  #isStopped = false

  private constructor(options: TransportOptions, sockets: ReadonlyMap<string, Socket>) {
    this.#options = options
    this.#sockets = sockets
    this.#peers = new PeerAddresses(options.node, options.clock, options.namesFile)
    this.#sender = new Sender(options, sockets, this.#peers)
    this.#dropCounter = new DropCounter([...sockets.values()])
    for (const [path, socket] of sockets) {
      socket.on('message', (bytes, { address }) => this.#verify(bytes, { path, atMs: options.clock(), address }))
      socket.on('error', () => this.#sender.countUnsent('system'))
    }
  }

  /** @throws the system's error when a path's address cannot be bound. */
  static async open(options: TransportOptions): Promise<Transport> {
    return new Transport(options, await boundAll(options.paths))
  }

  /** Sends on all of the peer's paths, or only on `path`. Lost packets are not retransmitted. */
  send(to: NodeId, message: AgentMessage, path?: string): void {
    this.#sender.send(to, message, path, this.#nonceOf(to))
  }

  /** Sends a maximum-size packet on each path. `onEcho` reports the answer. */
  probe(to: NodeId): void {
    this.#sender.send(to, this.#newProbe(false, 0), undefined, this.#nonceOf(to))
  }

  /** Shows a peer that this node has the newest key, in a packet that may be lost without harm. */
  offerKey(to: NodeId): void {
    this.#sender.send(to, { kind: 'hello' }, undefined, this.#nonceOf(to), this.#options.keys.current())
  }

  /** Replaces all peers. Replay protection is kept for removed peers. */
  setPeers(peers: readonly Peer[]): void {
    this.#peers.set(peers)
  }

  onMessage(listener: (received: Received) => void): void {
    this.#listener = listener
  }

  stats(): TransportStats {
    return {
      sent: this.#sender.sent,
      received: this.#received,
      refused: { ...this.#refused },
      unsent: { ...this.#sender.unsent },
      receiveBufferBytes: Math.min(...[...this.#sockets.values()].map((socket) => socket.getRecvBufferSize())),
    }
  }

  /** The total of packets lost to a full receive buffer, updated at most once a second. Check it before treating peers as silent. */
  dropped(): number {
    const nowMs = this.#options.clock()
    if (nowMs - this.#drops.atMs >= COUNT_DROPS_EVERY_MS) this.#drops = { atMs: nowMs, count: this.#dropCounter.count() }
    return this.#drops.count
  }

  /** Where it listens: path, host and the port in use. */
  addresses(): readonly Address[] {
    return this.#options.paths.flatMap(({ name }) => {
      const socket = this.#sockets.get(name)
      return socket ? [{ path: name, host: socket.address().address, port: socket.address().port }] : []
    })
  }

  async stop(): Promise<void> {
    if (this.#isStopped) return
    this.#isStopped = true
    this.#sender.stop()
    this.#peers.stop()
    await Promise.all([...this.#sockets.values()].map((socket) => new Promise<void>((resolve) => socket.close(() => resolve()))))
  }

  #verify(bytes: Buffer, arrival: Arrival): void {
    const { node, keys } = this.#options
    if (!this.#mayVerify(bytes, arrival)) return this.#refuse('over-budget', undefined, arrival.path)
    // A packet for this node's previous process has that process's form, and says nothing about its sender's version.
    const isForThisProcess = bytes.toString('hex', 16, 24) === this.#sender.ownNonce
    const decoded = decodePacket(bytes, node, keys.accepted(), isForThisProcess ? this.#sender.versions : undefined)
    if (!decoded.isTaken) return this.#refuse(decoded.reason, undefined, arrival.path)
    if (this.#peers.of(decoded.packet.sender)) keys.onUsed?.(decoded.packet.sender, keyIdOf(bytes))
    this.#take(decoded.packet, arrival)
  }

  #mayVerify(bytes: Buffer, { address, atMs }: Arrival): boolean {
    if (this.#noncePairs.has(bytes)) return true
    return (this.#peers.isOfPeer(plainAddress(address)) ? this.#memberBudget : this.#strangerBudget).take(atMs)
  }

  /** Delivers an authentic packet if it is new. */
  #take(packet: Packet, arrival: Arrival): void {
    const { node, onStranger, onCopied } = this.#options
    const { sender: from, message } = packet
    const { path, atMs } = arrival
    const { ownNonce } = this.#sender
    if (from === node) return this.#refuse('self', from, path)
    if (packet.path !== path) return this.#refuse('wrong-path', from, path)
    if (!this.#peers.of(from)) {
      this.#refuse('stranger', from, path)
      if (message.kind === 'join') onStranger?.(from, packet.incarnation, message)
      return
    }
    if (packet.receiverNonce === ownNonce && this.#copies.isOneOfTwo(packet, atMs)) {
      onCopied?.(from, packet.incarnation)
      return this.#refuse('copied', from, path)
    }
    const verdict = judge(this.#sessions.get(from) ?? NEW_SESSION, packet, ownNonce)
    if (verdict.kind !== 'taken') {
      this.#refuse(verdict.kind, from, path)
      if (verdict.kind === 'unverified') this.#greet(packet, arrival)
      return
    }
    this.#unheardSinceMs.delete(from)
    this.#sessions.set(from, verdict.session)
    this.#noncePairs.set(from, verdict.session.peerNonce, ownNonce)
    if (verdict.isNonceUsedUp) {
      this.#sender.renewNonce()
      this.#noncePairs.clear()
    }
    // The peer knows our nonce, and we now know its nonce. One answer completes the exchange.
    if (message.kind === 'hello') return verdict.isNewLife ? this.#sender.sendHello(from, path, packet.senderNonce) : undefined
    if (message.kind === 'probe') return this.#takeProbe(packet, message, arrival)
    if (message.kind !== 'piece') return this.#deliver(packet, message, arrival)
    const joined = this.#joiner.add(from, packet.senderNonce, message, atMs)
    const whole = joined && wholeOf(message, joined.payload)
    if (whole) this.#deliver(packet, whole, { ...arrival, atMs: joined.sinceMs })
    else if (joined) this.#refuse('payload', from, path)
  }

  #deliver(packet: Packet, message: AgentMessage, { path, atMs }: Arrival): void {
    const { sender: from, incarnation, senderNonce: life } = packet
    const latest = withStatement(this.#statements.get(from), message === packet.message ? packet : { ...packet, message })
    if (!latest) return this.#refuse('overtaken', from, path)
    this.#statements.set(from, latest)
    this.#received += 1
    this.#listener({ from, incarnation, life, path, message, atMs })
  }

  /** Answers a peer that lacks this process's nonce, and detects that it has moved. */
  #greet({ sender: from, senderNonce, incarnation, message }: Packet, { path, atMs, address }: Arrival): void {
    const sinceMs = this.#unheardSinceMs.get(from) ?? atMs
    this.#unheardSinceMs.set(from, sinceMs)
    if (this.#firstGreetedMs.size > MAX_UNHEARD) this.#firstGreetedMs.clear()
    const firstMs = this.#firstGreetedMs.get(senderNonce) ?? atMs
    this.#firstGreetedMs.set(senderNonce, firstMs)
    const known = this.#peers.numbersOf(from)
    const seen = plainAddress(address)
    if (atMs - sinceMs > MOVED_AFTER_MS && message.kind === 'join') this.#options.onStranger?.(from, incarnation, message)
    if (atMs - firstMs > LOST_AFTER_MS && !known.includes(seen)) this.#options.onMoved?.(from, seen, known)
    this.#sender.sendHello(from, path, senderNonce)
  }

  /** Echoes a probe, or reports the echo of our own. */
  #takeProbe({ sender: from, senderNonce: life }: Packet, { isEcho, askedAtMs, atMs: theirMs }: Probe, { path, atMs }: Arrival): void {
    if (isEcho) this.#options.onEcho?.({ from, life, path, askedAtMs, theirMs, atMs })
    else this.#sender.send(from, this.#newProbe(true, theirMs), path, life)
  }

  #newProbe(isEcho: boolean, askedAtMs: number): Probe {
    const { node, incarnation, clock } = this.#options
    const padding = probePaddingOf(node, incarnation)
    return { kind: 'probe', isEcho, atMs: clock(), askedAtMs, padding }
  }

  /** The peer's latest nonce, which outgoing packets echo. */
  #nonceOf(peer: NodeId): Nonce {
    return this.#sessions.get(peer)?.peerNonce ?? NO_NONCE
  }

  #refuse(reason: ReceiveRefusal, from: NodeId | undefined, path: string): void {
    this.#refused[reason] = (this.#refused[reason] ?? 0) + 1
    this.#options.onRefused?.(reason, from, path)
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

interface Arrival {
  readonly path: string
  readonly atMs: number
  readonly address: string
}

/** The nonce pair of each session, as it appears in packets. */
class NoncePairs {
  readonly #pairs = new Set<string>()
  readonly #nonces = new Map<NodeId, Nonce>()

  /** Checks only the header. The HMAC is verified later. */
  has(packet: Buffer): boolean {
    return this.#pairs.has(packet.toString('hex', 8, 24))
  }

  set(peer: NodeId, nonce: Nonce, ownNonce: Nonce): void {
    const before = this.#nonces.get(peer)
    if (before === nonce) return
    this.#pairs.delete(`${before}${ownNonce}`)
    this.#pairs.add(`${nonce}${ownNonce}`)
    this.#nonces.set(peer, nonce)
  }

  /** Call it when this process has a new nonce. */
  clear(): void {
    this.#pairs.clear()
    this.#nonces.clear()
  }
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

/** Limits the rate at which packets from outside a known session are verified. It holds one second's worth. */
class TokenBucket {
  readonly #perSecond: number
  #left
  #atMs = -Infinity

  constructor(perSecond: number) {
    this.#perSecond = perSecond
    this.#left = perSecond
  }

  /** False when the budget is used up. */
  take(nowMs: number): boolean {
    this.#left = Math.min(this.#perSecond, this.#left + (Math.max(0, nowMs - this.#atMs) / 1_000) * this.#perSecond)
    this.#atMs = nowMs
    if (this.#left < 1) return false
    this.#left -= 1
    return true
  }
}
