/**
 * One authenticated packet (docs/develop/wire-format.md). All numbers big-endian.
 *
 * | offset | size | field |
 * |---|---|---|
 * | 0 | 2 | magic `RF` |
 * | 2 | 1 | version, 1 |
 * | 3 | 1 | message type |
 * | 4 | 4 | key id: first bytes of SHA-256("roomfence key id" and the key) |
 * | 8 | 8 | boot nonce of the sender: random in each life of its process |
 * | 16 | 8 | boot nonce of the receiver as the sender last heard it; zeros: never |
 * | 24 | 6 | counter: up from 1 for each packet of this nonce to this receiver |
 * | 30 | 1 | length S of the sender's node name, 1 to 253 |
 * | 31 | 1 | length I of the sender's incarnation, 1 to 253 |
 * | 32 | 1 | length P of the path's name, 1 to 32 |
 * | 33 | 1 | 0 |
 * | 34 | 2 | length L of the payload |
 * | 36 | S + I + P + L | sender, incarnation, path, payload |
 * | end - 32 | 32 | HMAC-SHA256 over "roomfence packet 1", the receiver's node name with a length byte before it, and all bytes above |
 *
 * The receiver's name is in the HMAC and not in the packet: one that is sent on to another node does not verify there. Pure.
 */
import { createHash, createHmac, createSecretKey, type KeyObject, timingSafeEqual } from 'node:crypto'
import { incarnation as incarnationOf, type Incarnation, type NodeId, nodeId } from '../protocol/ids.ts'
import type { YesOrNo } from '../protocol/reasons.ts'
import { decodedUtf8 } from './bytes.ts'
import type { PeerVersions } from './first-release.ts'
import { MAX_PACKET_BYTES } from './fragments.ts'
import { decodeMessage, encodeMessage, kindOf, TYPE_OF, type WireMessage } from './message-codec.ts'

const VERSION = 1
/** What a UDP datagram can carry. A membership of a thousand nodes deflates to about half of it. */
export const MAX_PAYLOAD_BYTES = 60_000
const HEADER = 36
const MAC = 32
export const NONCE_BYTES = 8

export interface Key {
  readonly id: number
  /** With raw bytes instead of a KeyObject, Node throws and catches an internal error for each HMAC, which is six times slower. */
  readonly secret: KeyObject
}

export const keyOf = (secret: Buffer): Key => ({
  id: createHash('sha256').update('roomfence key id').update(secret).digest().readUInt32BE(0),
  secret: createSecretKey(secret),
})

/** Eight bytes as 16 hexadecimal digits. */
export type Nonce = string & { readonly __brand: 'Nonce' }
export const NO_NONCE = '0000000000000000' as Nonce

export interface Packet {
  readonly sender: NodeId
  readonly incarnation: Incarnation
  readonly senderNonce: Nonce
  readonly receiverNonce: Nonce
  readonly counter: number
  readonly path: string
  readonly message: WireMessage
}

/** Reasons to refuse a packet, in the order of the checks. */
export type PacketRefusal = 'short' | 'magic' | 'version' | 'length' | 'key' | 'authentication' | 'type' | 'payload'

export type Decoded = YesOrNo<'isTaken', { readonly packet: Packet }, { readonly reason: PacketRefusal }>

export type Encoded = YesOrNo<'isWhole', { readonly bytes: Buffer }, { readonly reason: 'too-large' | 'not-encodable' }>

/** Undefined if the message cannot be encoded. */
export function payloadOf(message: WireMessage, isFirstRelease = false): Buffer | undefined {
  try {
    return encodeMessage(message, isFirstRelease)
  } catch {
    return undefined
  }
}

const SIGNED_FIRST = 'roomfence packet 1'

/** The receiver's name is signed as a prefix, but is not sent. */
function writeReceiver(into: Buffer, receiver: NodeId): void {
  into.write(SIGNED_FIRST, 'latin1')
  into[SIGNED_FIRST.length] = into.length - SIGNED_FIRST.length - 1
  into.write(receiver, SIGNED_FIRST.length + 1)
}

const sizeOfReceiver = (receiver: NodeId): number => SIGNED_FIRST.length + 1 + Buffer.byteLength(receiver)

/** The overhead of a piece, and the longest path name. */
const PIECE_HEADER = 11
/** The size of a probe without its padding. */
const PROBE_HEADER = 17
const MAX_PATH_LENGTH = 32

/** The payload size of one piece, which is the same on every path. */
export function pieceBytesOf(sender: NodeId, incarnation: Incarnation): number {
  const names = Buffer.byteLength(sender) + Buffer.byteLength(incarnation) + MAX_PATH_LENGTH
  return MAX_PACKET_BYTES - HEADER - MAC - PIECE_HEADER - names
}

/** So that a probe is as large as a piece. */
export const probePaddingOf = (sender: NodeId, incarnation: Incarnation): number =>
  pieceBytesOf(sender, incarnation) + PIECE_HEADER - PROBE_HEADER

/** @param payload the encoded message, if the caller already has it */
export function encodePacket(packet: Packet, receiver: NodeId, key: Key, payload = payloadOf(packet.message)): Encoded {
  if (!payload) return { isWhole: false, reason: 'not-encodable' }
  if (payload.length > MAX_PAYLOAD_BYTES) return { isWhole: false, reason: 'too-large' }
  const names = [packet.sender, packet.incarnation, packet.path]
  const lengths = names.map((name) => Buffer.byteLength(name))
  if (lengths.some((length) => length < 1 || length > 253)) return { isWhole: false, reason: 'not-encodable' }
  const before = sizeOfReceiver(receiver)
  const end = lengths.reduce((at, length) => at + length, HEADER) + payload.length
  // One allocation for the signed prefix and the packet, because this runs for every packet.
  const whole = Buffer.allocUnsafe(before + end + MAC)
  writeReceiver(whole.subarray(0, before), receiver)
  const bytes = whole.subarray(before)
  bytes.write('RF', 0, 'latin1')
  bytes[2] = VERSION
  bytes[3] = TYPE_OF[packet.message.kind]
  bytes.writeUInt32BE(key.id, 4)
  bytes.write(packet.senderNonce, 8, NONCE_BYTES, 'hex')
  bytes.write(packet.receiverNonce, 16, NONCE_BYTES, 'hex')
  bytes.writeUIntBE(packet.counter, 24, 6)
  bytes.set(lengths, 30)
  bytes[33] = 0
  bytes.writeUInt16BE(payload.length, 34)
  let at = HEADER
  for (const name of names) at += bytes.write(name, at)
  bytes.set(payload, at)
  writeMac(key, whole.subarray(0, before + end), bytes, end)
  return { isWhole: true, bytes }
}

/** The digest is taken as text. As a Buffer it gets memory outside the heap, which costs half as much again as the HMAC itself. */
function writeMac(key: Key, signed: Buffer, into: Buffer, at: number): void {
  into.write(createHmac('sha256', key.secret).update(signed).digest('binary'), at, 'latin1')
}

function macOf(key: Key, receiver: NodeId, packet: Buffer): Buffer {
  const before = sizeOfReceiver(receiver)
  const end = before + packet.length
  const whole = Buffer.allocUnsafe(end + MAC)
  writeReceiver(whole.subarray(0, before), receiver)
  whole.set(packet, before)
  writeMac(key, whole.subarray(0, end), whole, end)
  return whole.subarray(end)
}

export const keyIdOf = (packet: Buffer): number => packet.readUInt32BE(4)

/** Returns a packet or a refusal for any input. The payload is read only after the HMAC is verified. */
export function decodePacket(bytes: Buffer, receiver: NodeId, keys: readonly Key[], versions?: PeerVersions): Decoded {
  const refuse = (refusal: PacketRefusal): Decoded => ({ isTaken: false, reason: refusal })
  if (bytes.length < HEADER + MAC + 3) return refuse('short')
  if (bytes.toString('latin1', 0, 2) !== 'RF') return refuse('magic')
  if (bytes.readUInt8(2) !== VERSION) return refuse('version')
  const nameLengths = [bytes.readUInt8(30), bytes.readUInt8(31), bytes.readUInt8(32)]
  const payloadLength = bytes.readUInt16BE(34)
  const end = nameLengths.reduce((at, length) => at + length, HEADER) + payloadLength
  if (end + MAC !== bytes.length || payloadLength > MAX_PAYLOAD_BYTES || nameLengths.includes(0)) return refuse('length')
  const keyId = keyIdOf(bytes)
  const key = keys.find(({ id }) => id === keyId)
  if (!key) return refuse('key')
  if (!timingSafeEqual(macOf(key, receiver, bytes.subarray(0, end)), bytes.subarray(end))) return refuse('authentication')
  const kind = kindOf(bytes.readUInt8(3))
  if (kind === undefined || bytes.readUInt8(33) !== 0) return refuse('type')
  try {
    let at = HEADER
    const [sender = '', incarnation = '', path = ''] = nameLengths.map((length) => {
      at += length
      return decodedUtf8(bytes, at - length, at)
    })
    const senderNonce = bytes.toString('hex', 8, 16) as Nonce
    const decoded = decodeMessage(kind, bytes.subarray(at, end), versions?.isFirstRelease(senderNonce))
    const message = versions?.read(senderNonce, decoded) ?? decoded
    return {
      isTaken: true,
      packet: {
        sender: nodeId(sender),
        incarnation: incarnationOf(incarnation),
        senderNonce,
        receiverNonce: bytes.toString('hex', 16, 24) as Nonce,
        counter: bytes.readUIntBE(24, 6),
        path,
        message,
      },
    }
  } catch {
    // The sender has the key, so this is another version or a bug. It must not stop the agent.
    return refuse('payload')
  }
}
