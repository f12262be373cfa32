/** Reports this node's volumes and blindness to the protocol, and empties a node that is leaving. Adapter shell. */
import { wantsFence } from '../../../consensus/protocol/consent.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import type { Configuration } from '../../../domain/config/schema.ts'
import type { OpenVolume } from '../../../domain/containment/open-volumes.ts'
import { whyBlind } from '../../../domain/containment/pod-visibility.ts'
import type { Env } from '../../../domain/env.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import { deleteHolders, isEmptied, keepPodsAway } from './own-pods.ts'

interface WorkloadFactsOptions extends Pick<Env, 'state' | 'feed' | 'nowMs' | 'log'> {
  readonly client: KubeClient | undefined
  readonly openVolumes: () => readonly OpenVolume[]
  readonly isBlind: () => boolean
  readonly isEmpty: () => boolean
  readonly longGraceMs: () => number | undefined
}

const ASK_EVERY_MS = 2_000

/** @returns the function to call at every tick. */
export function watchWorkloads(options: WorkloadFactsOptions): () => void {
  const { client, state, feed, nowMs, log, openVolumes, isBlind, isEmpty } = options
  let areHeld = false
  let askAtMs = -Infinity
  const ask = (call: (api: KubeClient, node: string, signal: AbortSignal) => Promise<void>): void => {
    if (!client || nowMs() < askAtMs) return
    askAtMs = Infinity
    void call(client, state().self.node, AbortSignal.timeout(state().timings.apiCallMs))
      .catch((error: unknown) =>
        log.warn(
          { error },
          "cannot list or delete this node's pods, retrying; if a policy refuses, apply this version's deploy/15-admission.yaml",
        ),
      )
      .finally(() => (askAtMs = nowMs() + ASK_EVERY_MS))
  }
  return () => {
    const { process, epoch } = state()
    if (process.containment.isUnmounting && wantsFence(state()) && hasPermit(state(), nowMs()))
      ask(async (api, node, signal) => {
        await keepPodsAway({ state, client: api, log, signal })
        await deleteHolders(api, node, openVolumes(), signal)
      })
    // No voter acks a fenced node, so a blind one cannot withdraw its watchdog. It stays up once the failover has emptied it.
    if (!isBlind() || epoch.own?.standing !== 'fenced') areHeld = false
    else if (!areHeld)
      ask(async (api, node, signal) => {
        areHeld = await isEmptied(api, node, signal)
      })
    const facts = {
      hasOpenVolumes: openVolumes().length > 0,
      isBlind: isBlind(),
      areHeld,
      longGraceMs: options.longGraceMs(),
      ...(isEmpty() && { isEmpty: true }),
    }
    const names = ['hasOpenVolumes', 'isBlind', 'areHeld', 'isEmpty', 'longGraceMs'] as const
    if (names.some((name) => facts[name] !== process.workloads[name])) feed({ kind: 'workloads', facts })
  }
}

// Checks periodically whether the agent sees its node's pods, and logs changes.

export interface Sight {
  /** Why the agent is blind, and what to set. */
  readonly blindness: () => string | undefined
  /** False until the first look has ended. */
  readonly isBlind: () => boolean
  readonly stop: () => void
}

const LOOK_EVERY_MS = 10_000
/** Blindness is often brief, as when a pod starts or ends during the check. */
const POLL_INTERVAL_MS = 500

export function watchSight({ containment }: Pick<Configuration, 'containment'>, log: Log, metrics: Metrics): Sight {
  let blindness: string | undefined = 'the agent has not looked yet'
  let isKnown = false
  let timer: NodeJS.Timeout | undefined
  let isStopped = false
  const look = async (): Promise<void> => {
    const seen = await whyBlind(containment).catch((error: unknown) => (error instanceof Error ? error.message : String(error)))
    if (isStopped) return
    if (seen !== undefined && (seen !== blindness || !isKnown))
      log.error(`this agent cannot verify any pause or kill, and states no watchdog: ${seen}`)
    if (seen === undefined && isKnown && blindness !== undefined) log.info('this agent sees the pods of its node')
    blindness = seen
    isKnown = true
    metrics.containmentBlind.set(seen === undefined ? 0 : 1)
    timer = setTimeout(() => void look(), seen === undefined ? LOOK_EVERY_MS : POLL_INTERVAL_MS).unref()
  }
  void look()
  return {
    blindness: () => blindness,
    isBlind: () => isKnown && blindness !== undefined,
    stop: () => {
      isStopped = true
      clearTimeout(timer)
    },
  }
}
