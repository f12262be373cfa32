/**
 * Detects a copied state directory. Two processes then use the same node name and incarnation at the same time
 * (docs/protocol/membership.md, "A copied state directory").
 */
import type { Incarnation, NodeId } from '../protocol/ids.ts'
import { type Nonce, type Packet } from './packet.ts'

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

export class CopyDetector {
  readonly #peers = new Map<NodeId, Map<Nonce, Life>>()

  /** Whether a packet's sender is one of two concurrent processes. Call it for retired senders too. */
  isOneOfTwo({ sender, senderNonce, incarnation, counter }: Shown, atMs: number): boolean {
    const lives = this.#peers.get(sender) ?? new Map<Nonce, Life>()
    this.#peers.set(sender, lives)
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
