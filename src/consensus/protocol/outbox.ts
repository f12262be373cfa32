/** The effects of a step, in order. Messages wait until the durable state is on disk. */
import type { NodeId } from './ids.ts'
import type { Message, WitnessRequest } from './messages.ts'
import type { ContainmentLevel } from './process.ts'
import type { Durable, Effect, NoteCode, State } from './state.ts'

export type Outbox = Effect[]

/** Sends wait for the disk: a promise, a vote or an epoch that a crash could forget must not have been sent. */
function emit(state: State, out: Outbox, effect: Effect): void {
  if (state.disk.persistedVersion < state.disk.version) state.disk.unsent.push({ version: state.disk.version, effect })
  else out.push(effect)
}

export const send = (state: State, out: Outbox, to: NodeId, message: Message): void => emit(state, out, { kind: 'send', to, message })

export const askWitness = (state: State, out: Outbox, request: WitnessRequest): void => emit(state, out, { kind: 'witness', request })

export const emitLearned = (state: State, out: Outbox, effect: Extract<Effect, { kind: 'learned' }>): void => emit(state, out, effect)

/** An order that a crash could forget must not have been sent. */
export const askPower = (state: State, out: Outbox, effect: Extract<Effect, { kind: 'switch-off' | 'look-power' }>): void =>
  emit(state, out, effect)

/** Containment never waits for a disk. */
export const contain = (out: Outbox, level: ContainmentLevel): void => void out.push({ kind: 'contain', level })

export const note = (out: Outbox, code: NoteCode, text: string, nodes?: readonly NodeId[]): void =>
  void out.push(nodes ? { kind: 'note', code, text, nodes } : { kind: 'note', code, text })

export function changeDurable(state: State, out: Outbox, change: Partial<Durable>): void {
  state.durable = { ...state.durable, ...change }
  state.disk.version += 1
  out.push({ kind: 'persist', version: state.disk.version, durable: state.durable })
}

/** Messages stay in the outbox until a later write succeeds. */
export function persistFailed(state: State, reason: string): void {
  state.disk.failure = reason
}

/** Retries a failed write if a message is waiting for it. */
export function retryPersist(state: State, out: Outbox): void {
  if (state.disk.failure === undefined || state.disk.unsent.length === 0) return
  state.disk.failure = undefined
  changeDurable(state, out, {})
}

export function persisted(state: State, out: Outbox, version: number): void {
  state.disk.persistedVersion = Math.max(state.disk.persistedVersion, version)
  // The success of an older write does not clear the failure of a newer one.
  if (state.disk.persistedVersion >= state.disk.version) state.disk.failure = undefined
  let released = 0
  for (const { version: needed, effect } of state.disk.unsent) {
    if (needed > state.disk.persistedVersion) break
    out.push(effect)
    released += 1
  }
  state.disk.unsent.splice(0, released)
}
