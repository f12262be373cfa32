/** Operator confirmations that a node is dead. They are forwarded to all survivors, whose replicas wait for the same proof. */
import type { ConfirmedDeath } from '../protocol/messages.ts'

export interface Confirmations {
  readonly kind: 'confirmations'
  readonly deaths: readonly ConfirmedDeath[]
}
