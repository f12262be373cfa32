/**
 * Replay protection for one peer (docs/develop/wire-format.md, "Replay"). A packet is valid only if it echoes this process's nonce and has an
 * unseen counter. A peer's retired nonce is never accepted again.
 */
import { NO_NONCE, type Nonce, type Packet } from './packet.ts'

/** Counters this far behind the newest still count: packets overtake each other on several paths. */
export const WINDOW = 1024
/** After this many restarts of a peer, we change our own nonce, which invalidates all earlier packets. */
export const MAX_RETIRED = 256

export interface Session {
  /** The peer's boot nonce; NO_NONCE before the first packet that counted. */
  readonly peerNonce: Nonce
  readonly newest: number
  /** Bit n: counter `newest - n` was seen. */
  readonly seen: bigint
  readonly retired: readonly Nonce[]
}

/** The sequence number of a peer process's newest heartbeat, and the counter of its consent. */
export interface LatestStatements {
  readonly life: Nonce
  readonly sequence: number
  readonly consentCounter: number
}

/**
 * Returns undefined for a packet that a newer one overtook. A delayed heartbeat must not undo a later statement, for example that the
 * watchdog is closed (docs/protocol/proofs.md).
 */
export function withStatement(
  latest: LatestStatements | undefined,
  { senderNonce: life, counter, message }: Pick<Packet, 'senderNonce' | 'counter' | 'message'>,
): LatestStatements | undefined {
  const known = latest?.life === life ? latest : { life, sequence: 0, consentCounter: 0 }
  const { sequence, consentCounter } = known
  if (message.kind === 'consent') return { life, sequence, consentCounter: Math.max(consentCounter, counter) }
  if (message.kind !== 'heartbeat') return known
  if (message.sequence < sequence || counter < consentCounter) return undefined
  return { life, sequence: message.sequence, consentCounter }
}

export const NEW_SESSION: Session = { peerNonce: NO_NONCE, newest: 0, seen: 0n, retired: [] }

const MASK = (1n << BigInt(WINDOW)) - 1n

/** `taken`: valid evidence. `unverified`: lacks our nonce, and only gets a hello. `replayed`: seen before. `retired`: from an earlier process. */
export type Verdict =
  | { readonly kind: 'taken'; readonly session: Session; readonly isNewLife: boolean; readonly isNonceUsedUp: boolean }
  | { readonly kind: 'unverified' | 'replayed' | 'retired' }

export function judge(session: Session, packet: Pick<Packet, 'senderNonce' | 'receiverNonce' | 'counter'>, ownNonce: Nonce): Verdict {
  const { senderNonce, receiverNonce, counter } = packet
  const { peerNonce, newest, seen, retired } = session
  if (senderNonce === NO_NONCE || retired.includes(senderNonce)) return { kind: 'retired' }
  if (receiverNonce !== ownNonce) return { kind: 'unverified' }
  if (senderNonce !== peerNonce) {
    const over = peerNonce === NO_NONCE ? retired : [...retired, peerNonce]
    return {
      kind: 'taken',
      session: { peerNonce: senderNonce, newest: counter, seen: 1n, retired: over.slice(-MAX_RETIRED) },
      isNewLife: true,
      isNonceUsedUp: over.length > MAX_RETIRED,
    }
  }
  if (counter > newest) {
    const ahead = counter - newest
    const all = ahead >= WINDOW ? 1n : ((seen << BigInt(ahead)) | 1n) & MASK
    return { kind: 'taken', session: { peerNonce, newest: counter, seen: all, retired }, isNewLife: false, isNonceUsedUp: false }
  }
  const behind = newest - counter
  if (behind >= WINDOW) return { kind: 'replayed' }
  const bit = 1n << BigInt(behind)
  if ((seen & bit) !== 0n) return { kind: 'replayed' }
  return { kind: 'taken', session: { peerNonce, newest, seen: seen | bit, retired }, isNewLife: false, isNonceUsedUp: false }
}
