/** Notices when the witness and another room fall silent together. This only causes a warning. Pure. */
import { isHeard } from '../protocol/contact.ts'
import type { State } from '../protocol/state.ts'
import { isWitnessInReach } from '../protocol/witness-view.ts'
import type { AgentFacts } from './agent-facts.ts'

/** The witness is polled less often than heartbeats arrive, so wait before comparing them. */
const SETTLED_MS = 10_000

export interface WitnessWay {
  readonly review: (state: State, nowMs: number) => void
  readonly lostWith: () => AgentFacts['witnessLostWith']
}

export function createWitnessWay(): WitnessWay {
  const silentSinceMs = new Map<string, number>()
  let lostWith: AgentFacts['witnessLostWith']
  return {
    review: (state, nowMs) => {
      const { membership } = state.durable
      if (!membership?.witness) return
      const others = membership.members.filter(({ node, isInMaintenance }) => node !== state.self.node && !isInMaintenance)
      const byRoom = Map.groupBy(others, ({ room }) => room)
      const isSilent = (room: string): boolean =>
        [...byRoom].some(([name, members]) => name === room && members.every(({ node }) => !isHeard(state, node, nowMs)))
      // A node that hears nobody is itself isolated.
      if (isSilent(state.self.room) || !byRoom.has(state.self.room)) return silentSinceMs.clear()
      for (const room of byRoom.keys()) {
        if (!isSilent(room)) {
          silentSinceMs.delete(room)
          continue
        }
        const sinceMs = silentSinceMs.get(room) ?? nowMs
        silentSinceMs.set(room, sinceMs)
        if (nowMs - sinceMs < SETTLED_MS) continue
        const isAnswering = isWitnessInReach(state, nowMs)
        if (isAnswering && lostWith?.room === room) lostWith = undefined
        // A witness that was already unreachable says nothing about the route.
        if (!isAnswering && state.process.witness.answeredAtMs > sinceMs - SETTLED_MS) lostWith = { room, atMs: sinceMs }
      }
    },
    lostWith: () => lostWith,
  }
}
