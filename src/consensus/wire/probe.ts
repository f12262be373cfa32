/** A maximum-size packet that peers echo. It tests the path's MTU in both directions and measures the other clock's rate. */
import type { NodeId } from '../protocol/ids.ts'

export interface Probe {
  readonly kind: 'probe'
  /** False for a request. */
  readonly isEcho: boolean
  /** The sender's clock, ms. */
  readonly atMs: number
  /** For an echo: the request's `atMs`. */
  readonly askedAtMs: number
  /** The number of trailing zero bytes. */
  readonly padding: number
}

/** The answer to one of our probes. */
export interface Echo {
  readonly from: NodeId
  /** Identifies the sender's process, because each process has its own clock. */
  readonly life: string
  readonly path: string
  readonly askedAtMs: number
  readonly theirMs: number
  readonly atMs: number
}

export interface ClockSample {
  readonly life: string
  readonly atMs: number
  /** The other clock's reading less ours. */
  readonly aheadMs: number
  /** Half of the round-trip time. */
  readonly errorMs: number
}

/** How much faster than ours another clock runs, as a share. */
export interface ClockRate {
  readonly share: number
  readonly error: number
}

export function clockSample({ life, askedAtMs, theirMs, atMs }: Omit<Echo, 'from' | 'path'>): ClockSample {
  const halfMs = (atMs - askedAtMs) / 2
  return { life, atMs, aheadMs: theirMs - askedAtMs - halfMs, errorMs: halfMs }
}

/** @returns undefined if the two samples are not comparable */
export function clockRate(before: ClockSample, after: ClockSample): ClockRate | undefined {
  const passedMs = after.atMs - before.atMs
  if (before.life !== after.life || passedMs <= 0) return undefined
  return { share: (after.aheadMs - before.aheadMs) / passedMs, error: (before.errorMs + after.errorMs) / passedMs }
}
