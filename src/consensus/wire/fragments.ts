/**
 * Splits large messages into packets, each with its own counter and HMAC. Some networks drop IP fragments, which would go unnoticed until a
 * large message is needed during a failover.
 */
import type { NodeId } from '../protocol/ids.ts'

export interface Piece {
  readonly kind: 'piece'
  /** The type byte of the whole message. */
  readonly type: number
  /** Numbers the split messages of one process, from 1. It is the same on all paths, so pieces from different paths combine. */
  readonly id: number
  readonly index: number
  readonly count: number
  readonly bytes: Buffer
}

/** With all headers; IPv6 promises 1280 bytes to every packet. */
export const MAX_PACKET_BYTES = 1_200
export const MAX_PIECES = 250

export function cut(type: number, id: number, payload: Buffer, pieceBytes: number): readonly Piece[] {
  const count = Math.ceil(payload.length / pieceBytes)
  return Array.from({ length: count }, (_, index) => ({
    kind: 'piece',
    type,
    id,
    index,
    count,
    bytes: payload.subarray(index * pieceBytes, (index + 1) * pieceBytes),
  }))
}

interface Unfinished {
  readonly life: string
  readonly id: number
  readonly pieces: (Buffer | undefined)[]
  /** When the first piece arrived. The message's age counts from then. */
  readonly sinceMs: number
  missing: number
}

export interface Joined {
  readonly payload: Buffer
  readonly sinceMs: number
}

/** Per sender. Allows for one late message and those that overtook it. */
const MAX_UNFINISHED = 4

export class Joiner {
  readonly #unfinished = new Map<NodeId, Unfinished[]>()

  /** Adds a verified piece. Returns the payload when it is complete. */
  add(from: NodeId, life: string, { id, index, count, bytes }: Piece, atMs: number): Joined | undefined {
    const ofSender = (this.#unfinished.get(from) ?? []).filter((one) => one.life === life)
    let whole = ofSender.find((one) => one.id === id && one.pieces.length === count)
    if (!whole) {
      whole = { life, id, pieces: Array.from({ length: count }), sinceMs: atMs, missing: count }
      ofSender.push(whole)
    }
    if (whole.pieces[index] === undefined) {
      whole.pieces[index] = bytes
      whole.missing -= 1
    }
    const isWhole = whole.missing === 0
    this.#unfinished.set(from, isWhole ? ofSender.filter((one) => one !== whole) : ofSender.slice(-MAX_UNFINISHED))
    if (!isWhole) return undefined
    return { payload: Buffer.concat(whole.pieces.filter((part) => part !== undefined)), sinceMs: whole.sinceMs }
  }
}
