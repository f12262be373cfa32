/** The imperative shell of the protocol: inputs in, one step at a time, effects to the adapters. Decides nothing. */
import type { NodeId } from '../../consensus/protocol/ids.ts'
import type { Membership } from '../../consensus/protocol/membership.ts'
import type { Message, WitnessAnswer, WitnessRequest } from '../../consensus/protocol/messages.ts'
import type { ContainmentLevel } from '../../consensus/protocol/process.ts'
import type { Durable, Effect, Input, NoteCode, State, StepResult } from '../../consensus/protocol/state.ts'
import { step } from '../../consensus/protocol/step.ts'

export interface LoopAdapters {
  readonly nowMs: () => number
  /** Called before each step, so that the steps can be recorded and replayed. */
  readonly onInput: (state: State, input: Input, atMs: number) => void
  /** Resolves when the state is durable. */
  readonly persist: (durable: Durable) => Promise<void>
  /** A state is on disk, and the protocol knows it. */
  readonly onPersisted: () => void
  readonly send: (to: NodeId, message: Message) => void
  readonly askWitness: (request: WitnessRequest) => Promise<WitnessAnswer>
  readonly contain: (level: ContainmentLevel) => void
  readonly reboot: (reason: string) => void
  /** Whether every live pod is still bound to this node. Rejects if that is unknown. */
  readonly isAllBound: () => Promise<boolean>
  /** Resolves with the result, or undefined if it is unknown. Never rejects. */
  readonly askBmc: (effect: Extract<Effect, { kind: 'switch-off' | 'look-power' }>) => Promise<Input | undefined>
  readonly onLearned: (membership: Membership, before: Membership | undefined) => void
  readonly onNote: (code: NoteCode, text: string, nodes: readonly NodeId[]) => void
}

export interface Loop {
  readonly state: () => State
  readonly feed: (input: Input) => void
}

export const TICK_MS = 100

const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))

function stepNow(state: State, input: Input, { nowMs, onInput }: LoopAdapters): StepResult {
  const atMs = nowMs()
  onInput(state, input, atMs)
  return step(state, input, atMs)
}

const askWitness = (request: WitnessRequest, adapters: LoopAdapters): Promise<Input> =>
  adapters.askWitness(request).then(
    (answer) => ({ kind: 'witness', answer }),
    (error: unknown) => ({ kind: 'witness', answer: { kind: 'failed', id: request.id, reason: messageOf(error) } }),
  )

export function createLoop(first: State, adapters: LoopAdapters): Loop {
  let state = first
  const queue: Input[] = []
  let isStepping = false

  const feed = (input: Input): void => {
    queue.push(input)
    if (isStepping) return
    isStepping = true
    try {
      for (let next = queue.shift(); next; next = queue.shift()) {
        const result = stepNow(state, next, adapters)
        state = result.state
        for (const effect of result.effects) execute(effect)
      }
    } finally {
      isStepping = false
    }
  }

  const execute = (effect: Effect): void => {
    switch (effect.kind) {
      case 'persist': {
        const { version } = effect
        adapters.persist(effect.durable).then(
          () => {
            feed({ kind: 'persisted', version })
            adapters.onPersisted()
          },
          (error: unknown) => feed({ kind: 'persist-failed', reason: messageOf(error) }),
        )
        return
      }
      case 'send':
        if (effect.to === state.self.node) {
          const { message } = effect
          queueMicrotask(() => feed({ kind: 'message', from: state.self.node, incarnation: state.self.incarnation, message }))
        } else adapters.send(effect.to, effect.message)
        return
      case 'witness':
        void askWitness(effect.request, adapters).then(feed)
        return
      case 'contain':
        return adapters.contain(effect.level)
      case 'reboot':
        return adapters.reboot(effect.reason)
      case 'check-bound': {
        const { lastFence } = effect
        adapters.isAllBound().then(
          (isAllBound) => {
            if (isAllBound) feed({ kind: 'bound', lastFence })
          },
          // The protocol asks again.
          () => undefined,
        )
        return
      }
      case 'switch-off':
      case 'look-power':
        void adapters.askBmc(effect).then((answer) => answer && feed(answer))
        return
      case 'learned':
        return adapters.onLearned(effect.membership, effect.before)
      case 'note':
        return adapters.onNote(effect.code, effect.text, effect.nodes ?? [])
    }
  }
  return { state: () => state, feed }
}
