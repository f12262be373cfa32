/** Where the page gets its overview: from the agent of this node, or from the status that the coordinator publishes. Adapter. */
import { nowMs } from '../../../lib/time/clock.ts'
import { CachedRead } from '../../../lib/time/poll.ts'
import { timeText } from '../../../report/conditions/vm-lines.ts'
import type { AgentStatus } from '../../agent/queries/status.ts'
import { readAgent } from '../../agent/requests/client.ts'
import { readPublished, type Viewer } from '../published.ts'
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

export const publishedSource = (viewer: Viewer): PageSource =>
  new CachedRead(PUBLISHED_FRESH_MS, nowMs, async () => {
    const { overview, at } = await readPublished(viewer)
    return partsOf(overview, `published at ${timeText(at)}`)
  }).get
