/** Where the page gets its overview: from the agent of this node, or from the status that the coordinator publishes. Adapter. */
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { textAt } from '../../../lib/kubernetes/reading.ts'
import { cachedFor } from '../../../lib/time/poll.ts'
import type { Overview } from '../../../report/conditions/overview.ts'
import { timeText } from '../../../report/conditions/vm-lines.ts'
import type { AgentStatus } from '../../agent/queries/status.ts'
import { OUTDATED_MS, publishedPath } from '../../agent/report/published-status.ts'
import { readAgent } from '../../agent/requests/client.ts'
import { type PageParts, partsOf } from './parts.ts'

/** Rejects if there is no current overview. */
export type PageSource = () => Promise<PageParts>

const TIMEOUT_MS = 4_000
const PUBLISHED_FRESH_MS = 5_000

export const agentSource =
  (stateDirectory: string): PageSource =>
  async () => {
    const { overview } = (await readAgent(stateDirectory, '/status', TIMEOUT_MS)) as Partial<AgentStatus>
    if (!overview) throw new Error('the agent is older than this command. Use its own: /var/lib/roomfence/roomfence ui')
    return partsOf(overview, timeText(new Date().toISOString()))
  }

export const publishedSource = (client: Pick<KubeClient, 'get'>, namespace: string): PageSource =>
  cachedFor(
    PUBLISHED_FRESH_MS,
    () => performance.now(),
    async () => {
      const published = await client.get(publishedPath(namespace), { timeoutMs: TIMEOUT_MS })
      const { overview } = JSON.parse(textAt(published, 'data', 'status.json') || '{}') as { readonly overview?: Overview }
      if (!overview) throw new Error('no agent of this version has published a status yet')
      const at = new Date(1_000 * Number(textAt(published, 'data', 'publishedAt')))
      if (Date.now() - at.getTime() > OUTDATED_MS)
        throw new Error(`no coordinator has published a status since ${timeText(at.toISOString())}`)
      return partsOf(overview, `published at ${timeText(at.toISOString())}`)
    },
  )
