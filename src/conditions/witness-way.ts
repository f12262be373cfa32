/** Whether the way to the witness leads through another room, by what fell silent together. Nothing is decided by it. Pure. */
import { isHeard } from '../protocol/contact.ts'
import type { State } from '../protocol/state.ts'
import { isWitnessInReach } from '../protocol/witness-view.ts'
import type { Known } from './known.ts'

/** So long a room is silent before it is judged: the witness is asked less often than nodes are heard. */
const SETTLED_MS = 10_000

export interface WitnessWay {
  /** Asked often. */
  readonly review: (state: State, nowMs: number) => void
  readonly lostWith: () => Known['witnessLostWith']
}

export function createWitnessWay(): WitnessWay {
  const silentSinceMs = new Map<string, number>()
  let lostWith: Known['witnessLostWith']
  return {
    review: (state, nowMs) => {
      const { membership } = state.durable
      if (!membership?.witness) return
      const others = membership.members.filter(({ node, isInMaintenance }) => node !== state.self.node && !isInMaintenance)
      const byRoom = Map.groupBy(others, ({ room }) => room)
      const isSilent = (room: string): boolean =>
        [...byRoom].some(([name, members]) => name === room && members.every(({ node }) => !isHeard(state, node, nowMs)))
      // Who hears nobody at all is cut off itself.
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
        // One that was away before says nothing of the way.
        if (!isAnswering && state.process.witness.answeredAtMs > sinceMs - SETTLED_MS) lostWith = { room, atMs: sinceMs }
      }
    },
    lostWith: () => lostWith,
  }
}
