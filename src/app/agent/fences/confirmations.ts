/** Passes operator confirmations to the protocol and to the other survivors, whose replicas wait for the same proof. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { memberOf } from '../../../consensus/protocol/membership.ts'
import { confirmerOf } from '../../../consensus/protocol/proof.ts'
import type { Confirmations } from '../../../consensus/wire/statements.ts'
import type { Env } from '../../../domain/env.ts'
import { evidenceOfLife } from '../requests/request.ts'

/** Packets and disks can be lost, so confirmations are repeated while the fence lasts. */
const RESEND_MS = 5_000

type RelayEnv = Pick<Env, 'nowMs' | 'state' | 'feed' | 'log'>

export class ConfirmationRelay {
  readonly #env: RelayEnv
  readonly #send: (to: NodeId, message: Confirmations) => void
  #sent = ''
  #sentAtMs = -Infinity

  constructor(env: RelayEnv, send: (to: NodeId, message: Confirmations) => void) {
    this.#env = env
    this.#send = send
  }

  review(): void {
    const { state, nowMs } = this.#env
    const { membership, confirmedDeaths: deaths } = state().durable
    if (deaths.length === 0) return
    const text = JSON.stringify(deaths)
    if (text === this.#sent && nowMs() - this.#sentAtMs < RESEND_MS) return
    this.#sent = text
    this.#sentAtMs = nowMs()
    for (const { node, standing } of membership?.members ?? [])
      if (standing !== 'fenced' && node !== state().self.node) this.#send(node, { kind: 'confirmations', deaths })
  }

  onMessage(from: NodeId, { deaths }: Confirmations): void {
    const { state, nowMs, feed, log } = this.#env
    const { membership } = state().durable
    for (const { node, epoch, by } of deaths) {
      const member = membership && memberOf(membership, node)
      if (member?.standing !== 'fenced' || member.lastFence !== epoch || confirmerOf(state(), node) !== undefined) continue
      if (evidenceOfLife(state(), [node], nowMs()) !== undefined) continue
      log.warn({ node, by, from }, `${by} confirmed ${node} dead, says ${from}`)
      feed({ kind: 'confirm-dead', nodes: [node], by })
    }
  }
}
