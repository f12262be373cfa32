/** What `roomfence status` shows of the other agents during an upgrade, from their identities on the Nodes. Adapter shell. */
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { nodeView, paths } from '../../../lib/kubernetes/resources.ts'
import { cachedFor } from '../../../lib/time/poll.ts'
import type { OtherAgent } from '../../../report/conditions/agent-facts.ts'
import { agentsOn } from '../state/membership-source.ts'

interface Options {
  readonly client: KubeClient
  readonly isApiReachable: () => boolean
  readonly nowMs: () => number
  readonly wallMs: () => number
  readonly signal: AbortSignal
}

/** All releases that publish no version were called this. */
const UNPUBLISHED_VERSION = '0.1.0'
const FRESH_MS = 5_000
/** `roomfence status` must not wait long for a slow API server. */
const READ_TIMEOUT_MS = 1_000

/** @returns a function that gives no agents if the Nodes cannot be read. */
export function createOtherAgents({ client, isApiReachable, nowMs, wallMs, signal }: Options): () => Promise<readonly OtherAgent[]> {
  const read = cachedFor(FRESH_MS, nowMs, async () => {
    const { items } = await client.list(paths.nodes, { project: nodeView, signal, timeoutMs: READ_TIMEOUT_MS })
    return agentsOn(items).map(({ node, version = UNPUBLISHED_VERSION, raisesFormatAt }) => ({
      node,
      version,
      raisesFormatAtMs: raisesFormatAt === undefined ? undefined : nowMs() + raisesFormatAt * 1_000 - wallMs(),
    }))
  })
  return async () => (isApiReachable() ? read().catch(() => []) : [])
}
