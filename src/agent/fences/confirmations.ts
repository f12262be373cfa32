/** Passes operator confirmations to the protocol and to the other survivors, whose replicas wait for the same proof. Adapter shell. */
import type { Confirmations } from '../../evidence/confirmations.ts'
import type { Configuration } from '../../config/schema.ts'
import type { FailoverClock } from '../../failover/run/clock.ts'
import type { Log } from '../../observe/log.ts'
import type { Metrics } from '../../observe/metrics.ts'
import type { NodeId } from '../../protocol/ids.ts'
import { memberOf } from '../../protocol/membership.ts'
import { confirmerOf } from '../../protocol/proof.ts'
import type { Input, State } from '../../protocol/state.ts'
import { createPolicyLook } from '../requests/policies.ts'
import { createWritten, type Written, type WrittenOptions } from '../requests/written.ts'
import { evidenceOfLife } from '../requests/checks.ts'

export interface PassingOptions {
  readonly nowMs: () => number
  readonly state: () => State
  readonly feed: (input: Input) => void
  readonly send: (to: NodeId, message: Confirmations) => void
  readonly log: Log
}

export interface KnownConfirmations {
  /** Called several times a second. */
  readonly review: () => void
  readonly onMessage: (from: NodeId, message: Confirmations) => void
}

/** Packets and disks can be lost, so confirmations are repeated while the fence lasts. */
const AGAIN_MS = 5_000

export interface Confirming extends KnownConfirmations, Pick<Written, 'open'> {
  /** Written confirmations count only if none is missing. Undefined until they have been read. */
  readonly missingPolicies: () => readonly string[] | undefined
}

interface ConfirmingOptions extends PassingOptions, Omit<WrittenOptions, 'isoTime' | 'isDryRun'> {
  readonly configuration: Pick<Configuration, 'isDryRun'>
  readonly clock: Pick<FailoverClock, 'isoTime'>
  readonly metrics: Metrics
}

/** Also reads confirmations from the cluster's objects. */
export function createConfirmations(options: ConfirmingOptions): Confirming {
  const { clock, configuration } = options
  const passing = createPassing(options)
  const policies = createPolicyLook(options)
  const written = createWritten({ ...options, isoTime: clock.isoTime, isDryRun: configuration.isDryRun })
  return {
    ...passing,
    open: written.open,
    missingPolicies: policies.missing,
    review: () => {
      policies.review()
      passing.review()
      written.review()
    },
  }
}

export function createPassing({ nowMs, state, feed, send, log }: PassingOptions): KnownConfirmations {
  let sent = ''
  let sentAtMs = -Infinity

  return {
    review: () => {
      const { membership, confirmedDeaths: deaths } = state().durable
      const text = JSON.stringify(deaths)
      if (deaths.length === 0 || (text === sent && nowMs() - sentAtMs < AGAIN_MS)) return
      sent = text
      sentAtMs = nowMs()
      for (const { node, standing } of membership?.members ?? [])
        if (standing !== 'fenced' && node !== state().self.node) send(node, { kind: 'confirmations', deaths })
    },
    onMessage: (from, { deaths }) => {
      const { membership } = state().durable
      for (const { node, epoch, by } of deaths) {
        const member = membership && memberOf(membership, node)
        if (member?.standing !== 'fenced' || member.lastFence !== epoch || confirmerOf(state(), node) !== undefined) continue
        if (evidenceOfLife(state(), [node], nowMs()) !== undefined) continue
        log.warn({ node, by, from }, `${by} confirmed ${node} dead, says ${from}`)
        feed({ kind: 'confirm-dead', nodes: [node], by })
      }
    },
  }
}
