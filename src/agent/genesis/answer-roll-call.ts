/** Answers the roll call of `roomfence init` with the peers that this agent hears. Before that, an agent without a membership sends nothing. */
import type { Message } from '../../protocol/messages.ts'
import type { NodeId } from '../../protocol/ids.ts'
import type { Self, State } from '../../protocol/state.ts'
import type { CalledAgent, RollCall, RollCallAnswer } from '../state/roll-call.ts'

export interface AnsweringOptions {
  readonly self: Self
  readonly nowMs: () => number
  readonly state: () => State
  readonly introduce: (agents: readonly CalledAgent[]) => void
  /** When the node's last packet arrived, or -Infinity. */
  readonly arrivedAtMs: (node: NodeId) => number
  readonly send: (to: NodeId, message: Message) => void
  /** The local checks that fail. */
  readonly failing: () => readonly string[]
}

/** A killed `init` leaves its roll call behind, so the answers end after this time. */
const ANSWER_FOR_MS = 60_000

/** Called once a second. @returns undefined if there is nothing to report yet */
export type AnswerRollCall = (call: RollCall | undefined) => RollCallAnswer | undefined

export function createAnswering({ self, nowMs, state, introduce, arrivedAtMs, send, failing }: AnsweringOptions): AnswerRollCall {
  let id = ''
  let sinceMs = 0
  return (call) => {
    if (!call) return undefined
    const now = nowMs()
    const others = call.agents.filter(({ node }) => node !== self.node)
    if (call.id !== id) {
      id = call.id
      sinceMs = now
      introduce(others)
    }
    if (now - sinceMs > ANSWER_FOR_MS) return undefined
    // Sends the same join request as any node that is not a member.
    for (const { node } of others) send(node, { kind: 'join', room: self.room, addresses: self.addresses })
    const { process, timings } = state()
    const heardAtMs = (node: NodeId): number => Math.max(arrivedAtMs(node), process.contacts.get(node)?.heardAtMs ?? -Infinity)
    const unheard = others.map(({ node }) => node).filter((node) => now - heardAtMs(node) > timings.detectMs)
    // The other agents need time to see the roll call.
    return unheard.length > 0 && now - sinceMs < timings.detectMs ? undefined : { id, unheard, failing: failing() }
  }
}
