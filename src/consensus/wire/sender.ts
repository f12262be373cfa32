/** The sending side of the transport: addresses, nonces, counters and send errors. */
import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:dgram'
import type { Incarnation, NodeId } from '../protocol/ids.ts'
import type { Address } from '../protocol/membership.ts'
import { isKnownToFirstRelease, type PeerVersions } from './first-release.ts'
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
  readonly versions: PeerVersions
  /** Monotonic ms. */
  readonly clock: () => number
  readonly onUnsent?: (reason: UnsentReason, to: NodeId, cause?: unknown) => void
}

export interface Sender {
  /** Sends on all of the peer's paths, unless one is given. */
  send(to: NodeId, message: WireMessage, path: string | undefined, receiverNonce: Nonce, key?: Key): void
  /** Sends our nonce to a peer. `echo` is the peer's nonce, which makes this packet valid for it. */
  sendHello(to: NodeId, path: string, echo: Nonce): void
  ownNonce(): Nonce
  renewNonce(): void
  leaveUnsent(reason: UnsentReason, to: NodeId, cause?: unknown): void
  sent(): number
  unsent(): { readonly [R in UnsentReason]?: number }
  /** Stops sending, and ignores errors while the sockets close. */
  stop(): void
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

export function createSender(options: SenderOptions, sockets: ReadonlyMap<string, Socket>, peers: PeerAddresses): Sender {
  const { node, incarnation, keys, clock, versions } = options
  let ownNonce = freshNonce()
  const counters = new Map<NodeId, number>()
  const helloAtMs = new Map<NodeId, number>()
  const unsent: { [R in UnsentReason]?: number } = {}
  const partsOf = createCutter(pieceBytesOf(node, incarnation))
  let sent = 0
  let isStopped = false

  function leaveUnsent(reason: UnsentReason, to: NodeId, cause?: unknown): void {
    unsent[reason] = (unsent[reason] ?? 0) + 1
    options.onUnsent?.(reason, to, cause)
  }

  function transmit(to: NodeId, address: Address, { message, payload }: Part, receiverNonce: Nonce, key: Key): void {
    const socket = sockets.get(address.path)
    if (!socket) return leaveUnsent('no-path', to)
    const host = peers.numberOf(address.host)
    if (host === undefined) return leaveUnsent('no-address', to)
    const counter = (counters.get(to) ?? 0) + 1
    counters.set(to, counter)
    const encoded = encodePacket(
      { sender: node, incarnation, senderNonce: ownNonce, receiverNonce, counter, path: address.path, message },
      to,
      key,
      payload,
    )
    if (!encoded.isWhole) return leaveUnsent(encoded.reason, to)
    try {
      socket.send(encoded.bytes, address.port, addressFor(socket, host), (error) => {
        if (error && !isStopped) leaveUnsent('system', to, error)
      })
      sent += 1
    } catch (error) {
      leaveUnsent('system', to, error)
    }
  }

  function send(to: NodeId, message: WireMessage, path: string | undefined, receiverNonce: Nonce, key = keys.current(to)): void {
    if (isStopped) return
    const known = peers.of(to)
    if (!known) return leaveUnsent('no-peer', to)
    const addresses = path === undefined ? known : known.filter((address) => address.path === path)
    if (addresses.length === 0) return leaveUnsent('no-path', to)
    const parts = versions.isFirstRelease(receiverNonce) ? forFirstRelease(message) : partsOf(message)
    for (const address of addresses) for (const part of parts) transmit(to, address, part, receiverNonce, key)
  }

  return {
    send,
    sendHello(to, path, echo) {
      const nowMs = clock()
      if (nowMs - (helloAtMs.get(to) ?? -Infinity) < HELLO_EVERY_MS) return
      helloAtMs.set(to, nowMs)
      send(to, { kind: 'hello' }, path, echo)
    },
    ownNonce: () => ownNonce,
    renewNonce() {
      ownNonce = freshNonce()
      counters.clear()
    },
    leaveUnsent,
    sent: () => sent,
    unsent: () => ({ ...unsent }),
    stop() {
      isStopped = true
    },
  }
}

/** Splits messages that are too large for one packet. */
function createCutter(pieceBytes: number): (message: WireMessage) => readonly Part[] {
  let lastId = 0
  let last: { readonly message: WireMessage; readonly parts: readonly Part[] } | undefined
  const partsOf = (message: WireMessage): readonly Part[] => {
    const payload = payloadOf(message)
    if (!payload || payload.length <= pieceBytes || payload.length > MAX_PAYLOAD_BYTES || message.kind === 'probe')
      return [{ message, payload }]
    lastId += 1
    return cut(TYPE_OF[message.kind], lastId, payload, pieceBytes).map((piece) => ({ message: piece, payload: payloadOf(piece) }))
  }
  return (message) => {
    // The same heartbeat goes to every peer, so encode it once.
    if (message !== last?.message) last = { message, parts: partsOf(message) }
    return last.parts
  }
}
