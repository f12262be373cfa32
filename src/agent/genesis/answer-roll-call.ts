/** What an agent without a membership says of whom it hears, while `roomfence init` asks. Until then nothing is sent and nothing listed. */
import type { Message } from '../../protocol/messages.ts'
import type { NodeId } from '../../protocol/ids.ts'
import type { Self, State } from '../../protocol/state.ts'
import type { CalledAgent, RollCall, RollCallAnswer } from '../state/roll-call.ts'

export interface AnsweringOptions {
  readonly self: Self
  readonly nowMs: () => number
  readonly state: () => State
  readonly introduce: (agents: readonly CalledAgent[]) => void
  /** When a packet of that node came last, whether it hears us or not; -Infinity: never. */
  readonly arrivedAtMs: (node: NodeId) => number
  readonly send: (to: NodeId, message: Message) => void
  /** What fails of this node alone. */
  readonly failing: () => readonly string[]
}

/** An init that was killed left its call behind: nobody reads the answers any more. */
const ANSWER_FOR_MS = 60_000

/** Asked once a second. @returns undefined where there is nothing to say, or nothing yet */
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
    // A node that is no member asks to be one: that is what it does later, too.
    for (const { node } of others) send(node, { kind: 'join', room: self.room, addresses: self.addresses })
    const { process, timings } = state()
    const heardAtMs = (node: NodeId): number => Math.max(arrivedAtMs(node), process.contacts.get(node)?.heardAtMs ?? -Infinity)
    const unheard = others.map(({ node }) => node).filter((node) => now - heardAtMs(node) > timings.detectMs)
    // The others have to learn of the call first.
    return unheard.length > 0 && now - sinceMs < timings.detectMs ? undefined : { id, unheard, failing: failing() }
  }
}
