/** Passes operator confirmations to the protocol and to the other survivors, whose replicas wait for the same proof. Adapter shell. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { memberOf } from '../../../consensus/protocol/membership.ts'
import { confirmerOf } from '../../../consensus/protocol/proof.ts'
import type { Input, State } from '../../../consensus/protocol/state.ts'
import type { Confirmations } from '../../../consensus/wire/statements.ts'
import type { Configuration } from '../../../domain/config/schema.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import type { FailoverClock } from '../../../lib/time/clock.ts'
import { evidenceOfLife } from '../requests/checks.ts'
import { createWritten, type Written, type WrittenOptions } from '../requests/cluster-requests.ts'
import { createPolicyLook } from '../requests/policies.ts'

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
const RETRY_MS = 5_000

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
      if (deaths.length === 0 || (text === sent && nowMs() - sentAtMs < RETRY_MS)) return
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
