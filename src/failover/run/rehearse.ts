/** Plans a failover that does not happen, as if its fence were chosen and proved. Reads the cluster once, and writes nothing. */
import type { KubeClient } from '../../kubernetes/client.ts'
import { sleepUnless } from '../../kubernetes/watch.ts'
import { emptyFenceStatus } from '../fence/fence.ts'
import type { CommittedFence } from '../fence/committed-fence.ts'
import type { DataGate, Proofs } from '../fence/proofs.ts'
import type { FailoverConfig } from '../plan/config.ts'
import { type Plan, planFailover } from '../plan/plan.ts'
import type { Snapshot } from '../plan/snapshot.ts'
import { startObservation } from './observation.ts'

export interface RehearsalInput {
  readonly client: KubeClient
  readonly committed: CommittedFence
  readonly dataGate: DataGate
  readonly config: FailoverConfig
  readonly signal: AbortSignal
}

const LOOK_EVERY_MS = 50
const SEEN_WITHIN_MS = 8_000

/** Rejects if the cluster cannot be read. */
export async function rehearse(input: RehearsalInput): Promise<Plan> {
  const isProved = { isProved: true, proof: { kind: 'timed', sinceMs: 0 } } as const
  const proofs: Proofs = { node: () => isProved, workload: () => isProved }
  return planFailover({
    committed: { ...input.committed, isDryRun: true },
    snapshot: await lookOnce(input),
    proofs,
    dataGate: input.dataGate,
    frozenVolumes: () => [],
    // All waves are shown, whether one waits for the other or not.
    config: { ...input.config, waveReadinessGate: false },
    nowMs: 0,
    sinceMs: new Map(),
    isoTime: '',
  })
}

async function lookOnce({ client, committed, signal }: RehearsalInput): Promise<Snapshot> {
  const missing: string[] = []
  const observation = startObservation({
    client,
    nodes: committed.nodes,
    onChange: () => undefined,
    onNotSeen: (path, reason) => missing.push(`${path}: ${reason}`),
  })
  try {
    await observation.refreshLeases(signal)
    for (let waitedMs = 0; !observation.isFresh(); waitedMs += LOOK_EVERY_MS) {
      if (waitedMs > SEEN_WITHIN_MS || signal.aborted)
        throw new Error(`the API server does not show what runs there. ${missing.join('; ')}`)
      await sleepUnless(LOOK_EVERY_MS, signal)
    }
    // There is no fence, so no unscheduled pod counts.
    return { ...observation.snapshot(emptyFenceStatus, ''), unbound: [] }
  } finally {
    observation.stop()
  }
}
