/** The shell of the protocol: it takes inputs in order, one step at a time, and hands on the effects. */
import type { Effect, Input, State, StepResult } from '../../consensus/protocol/state.ts'

export const TICK_MS = 100

export interface LoopPorts {
  /** Calls the protocol's `step()` with the current time. The agent records its inputs here, and the simulator checks its results. */
  readonly step: (state: State, input: Input) => StepResult
  readonly execute: (effects: readonly Effect[]) => void
}

export class Loop {
  readonly #ports: LoopPorts
  readonly #queue: Input[] = []
  #state: State
  #isStepping = false

  constructor(first: State, ports: LoopPorts) {
    this.#state = first
    this.#ports = ports
  }

  readonly state = (): State => this.#state

  /** An input that an effect gives waits until all effects of that step have been executed. */
  readonly feed = (input: Input): void => {
    this.#queue.push(input)
    if (this.#isStepping) return
    this.#isStepping = true
    try {
      for (let next = this.#queue.shift(); next; next = this.#queue.shift()) {
        const { state, effects } = this.#ports.step(this.#state, next)
        this.#state = state
        if (effects.length > 0) this.#ports.execute(effects)
      }
    } finally {
      this.#isStepping = false
    }
  }
}
