/** The sending side of the transport: addresses, nonces, counters and send errors. */
import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:dgram'
import type { Incarnation, NodeId } from '../protocol/ids.ts'
import type { Address } from '../protocol/membership.ts'
import { isKnownToFirstRelease, PeerVersions } from './first-release.ts'
import { cut } from './fragments.ts'
import type { KeyRing } from './keys.ts'
import { TYPE_OF, type WireMessage } from './message-codec.ts'
import { encodePacket, type Key, MAX_PAYLOAD_BYTES, type Nonce, NONCE_BYTES, payloadOf, pieceBytesOf } from './packet.ts'
import type { PeerAddresses } from './peer-addresses.ts'
import { addressFor } from './sockets.ts'

/** `no-address`: the peer's name is not resolved yet. */
export type UnsentReason = 'no-peer' | 'no-path' | 'no-address' | 'too-large' | 'not-encodable' | 'system'

export interface SenderOptions {
  readonly node: NodeId
  readonly incarnation: Incarnation
  readonly keys: Pick<KeyRing, 'current'>
  /** Monotonic ms. */
  readonly clock: () => number
}

interface Part {
  readonly message: WireMessage
  readonly payload: Buffer | undefined
}

/** The minimum interval between hellos to one peer, so that replays cannot cause a flood. */
const HELLO_EVERY_MS = 100

/** The first release knows no pieces. */
const forFirstRelease = (message: WireMessage): readonly Part[] =>
  isKnownToFirstRelease(message) ? [{ message, payload: payloadOf(message, true) }] : []

const freshNonce = (): Nonce => randomBytes(NONCE_BYTES).toString('hex') as Nonce

export class Sender {
  /** Tells which peers need the first release's encoding. */
  readonly versions = new PeerVersions()
  readonly unsent: { [R in UnsentReason]?: number } = {}
  sent = 0
  ownNonce = freshNonce()
  readonly #options: SenderOptions
  readonly #sockets: ReadonlyMap<string, Socket>
  readonly #peers: PeerAddresses
  readonly #counters = new Map<NodeId, number>()
  readonly #helloAtMs = new Map<NodeId, number>()
  readonly #pieceBytes: number
  #lastSplitId = 0
  #last: { readonly message: WireMessage; readonly parts: readonly Part[] } | undefined
  #isStopped = false

  constructor(options: SenderOptions, sockets: ReadonlyMap<string, Socket>, peers: PeerAddresses) {
    this.#options = options
    this.#sockets = sockets
    this.#peers = peers
    this.#pieceBytes = pieceBytesOf(options.node, options.incarnation)
  }

  /** Sends on all of the peer's paths, unless one is given. */
  send(to: NodeId, message: WireMessage, path: string | undefined, receiverNonce: Nonce, key = this.#options.keys.current(to)): void {
    if (this.#isStopped) return
    const known = this.#peers.of(to)
    if (!known) return this.countUnsent('no-peer')
    const addresses = path === undefined ? known : known.filter((address) => address.path === path)
    if (addresses.length === 0) return this.countUnsent('no-path')
    const parts = this.versions.isFirstRelease(receiverNonce) ? forFirstRelease(message) : this.#partsOf(message)
    for (const address of addresses) for (const part of parts) this.#transmit(to, address, part, receiverNonce, key)
  }

  /** Sends our nonce to a peer. `echo` is the peer's nonce, which makes this packet valid for it. */
  sendHello(to: NodeId, path: string, echo: Nonce): void {
    const nowMs = this.#options.clock()
    if (nowMs - (this.#helloAtMs.get(to) ?? -Infinity) < HELLO_EVERY_MS) return
    this.#helloAtMs.set(to, nowMs)
    this.send(to, { kind: 'hello' }, path, echo)
  }

  renewNonce(): void {
    this.ownNonce = freshNonce()
    this.#counters.clear()
  }

  countUnsent(reason: UnsentReason): void {
    this.unsent[reason] = (this.unsent[reason] ?? 0) + 1
  }

  /** Stops sending, and ignores errors while the sockets close. */
  stop(): void {
    this.#isStopped = true
  }

  #transmit(to: NodeId, address: Address, { message, payload }: Part, receiverNonce: Nonce, key: Key): void {
    const socket = this.#sockets.get(address.path)
    if (!socket) return this.countUnsent('no-path')
    const host = this.#peers.numberOf(address.host)
    if (host === undefined) return this.countUnsent('no-address')
    const counter = (this.#counters.get(to) ?? 0) + 1
    this.#counters.set(to, counter)
    const { node, incarnation } = this.#options
    const encoded = encodePacket(
      { sender: node, incarnation, senderNonce: this.ownNonce, receiverNonce, counter, path: address.path, message },
      to,
      key,
      payload,
    )
    if (!encoded.isWhole) return this.countUnsent(encoded.reason)
    try {
      socket.send(encoded.bytes, address.port, addressFor(socket, host), (error) => {
        if (error && !this.#isStopped) this.countUnsent('system')
      })
      this.sent += 1
    } catch {
      this.countUnsent('system')
    }
  }

  /** The same heartbeat goes to every peer, so it is encoded once. */
  #partsOf(message: WireMessage): readonly Part[] {
    if (message !== this.#last?.message) this.#last = { message, parts: this.#split(message) }
    return this.#last.parts
  }

  /** Splits a message that is too large for one packet. */
  #split(message: WireMessage): readonly Part[] {
    const payload = payloadOf(message)
    if (!payload || payload.length <= this.#pieceBytes || payload.length > MAX_PAYLOAD_BYTES || message.kind === 'probe')
      return [{ message, payload }]
    this.#lastSplitId += 1
    return cut(TYPE_OF[message.kind], this.#lastSplitId, payload, this.#pieceBytes).map((piece) => ({
      message: piece,
      payload: payloadOf(piece),
    }))
  }
}
