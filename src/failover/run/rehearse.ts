/** Reads what a failover of some nodes would see. It reads the cluster once, and writes nothing. */
import type { KubeClient } from '../../kubernetes/client.ts'
import { sleepUnless } from '../../kubernetes/watch.ts'
import { emptyFenceStatus } from '../fence/fence.ts'
import type { Snapshot } from '../plan/snapshot.ts'
import { startObservation } from './observation.ts'

const LOOK_EVERY_MS = 50
const SEEN_WITHIN_MS = 8_000

/** Rejects if the cluster cannot be read. */
export async function rehearsalSnapshot(client: KubeClient, nodes: readonly string[], signal: AbortSignal): Promise<Snapshot> {
  const missing: string[] = []
  const observation = startObservation({
    client,
    nodes,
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
