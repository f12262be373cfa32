/** Notices when the witness and another room fall silent together. This only causes a warning. Pure. */
import { isHeard } from '../../consensus/protocol/contact.ts'
import type { State } from '../../consensus/protocol/state.ts'
import { isWitnessInReach } from '../../consensus/protocol/witness-view.ts'
import type { AgentFacts } from './agent-facts.ts'

/** The witness is polled less often than heartbeats arrive, so wait before comparing them. */
const SETTLED_MS = 10_000

export class WitnessRoute {
  lostWith: AgentFacts['witnessLostWith']
  readonly #silentSinceMs = new Map<string, number>()

  review(state: State, nowMs: number): void {
    const { membership } = state.durable
    if (!membership?.witness) return
    const others = membership.members.filter(({ node, isInMaintenance }) => node !== state.self.node && !isInMaintenance)
    const byRoom = Map.groupBy(others, ({ room }) => room)
    const isSilent = (room: string): boolean =>
      [...byRoom].some(([name, members]) => name === room && members.every(({ node }) => !isHeard(state, node, nowMs)))
    // A node that hears nobody is itself isolated.
    if (isSilent(state.self.room) || !byRoom.has(state.self.room)) return this.#silentSinceMs.clear()
    for (const room of byRoom.keys()) {
      if (!isSilent(room)) {
        this.#silentSinceMs.delete(room)
        continue
      }
      const sinceMs = this.#silentSinceMs.get(room) ?? nowMs
      this.#silentSinceMs.set(room, sinceMs)
      if (nowMs - sinceMs < SETTLED_MS) continue
      const isAnswering = isWitnessInReach(state, nowMs)
      if (isAnswering && this.lostWith?.room === room) this.lostWith = undefined
      // A witness that fell silent much earlier or later says nothing about the route.
      if (!isAnswering && Math.abs(state.process.witness.answeredAtMs - sinceMs) < SETTLED_MS) this.lostWith = { room, atMs: sinceMs }
    }
  }
}
