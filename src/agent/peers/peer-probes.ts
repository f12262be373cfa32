/** Periodically sends each peer a full-size packet, to check the MTU and the clock rate. Adapter shell. */
import { type ClockRate, clockRate, type ClockSample, clockSample, type Echo } from '../../evidence/probe.ts'
import type { Peer } from '../../evidence/transport.ts'
import type { NodeId } from '../../protocol/ids.ts'

const EVERY_MS = 30_000
/** The interval between two clock samples must be much longer than a round trip. */
const LEAST_BETWEEN_MS = 20_000
/** A peer that is silent on a path says nothing about its MTU. */
const HEARD_WITHIN_MS = 5_000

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
          if (atMs - (heardOnMs.get(key) ?? -Infinity) > HEARD_WITHIN_MS) unansweredSinceMs.delete(key)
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
