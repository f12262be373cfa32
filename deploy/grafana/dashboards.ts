/** The files in deploy/dashboards, which `npm run render` writes. */
import { agentsDashboard } from './agents.ts'
import { fencesDashboard } from './fences.ts'

/** The SDK puts links and annotation switches into a menu, where nobody finds them. */
const withoutMenu = (_key: string, value: unknown): unknown => (value === 'inControlsMenu' ? undefined : value)

export const dashboardFiles = (): ReadonlyMap<string, string> =>
  new Map(
    [fencesDashboard(), agentsDashboard()].map((board) => [`dashboards/${board.uid}.json`, `${JSON.stringify(board, withoutMenu, 2)}\n`]),
  )
