/** Reports this node's volumes and blindness to the protocol, and empties a node that is leaving. Adapter shell. */
import type { OpenVolume } from '../../containment/open-volumes.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { wantsFence } from '../../protocol/consent.ts'
import { hasPermit } from '../../protocol/running.ts'
import type { ContainingOptions } from './containing.ts'
import { keepPodsAway } from './keep-pods-away.ts'
import { deleteHolders, isEmptied } from './own-pods.ts'

interface WorkloadFactsOptions extends Pick<ContainingOptions, 'state' | 'feed' | 'nowMs' | 'log'> {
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
    const { process, epoch, timings } = state()
    if (process.containment.isUnmounting && wantsFence(state()) && hasPermit(state(), nowMs()))
      ask(async (api, node, signal) => {
        await keepPodsAway(state(), { client: api, log, signal, timeoutMs: timings.apiCallMs })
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
