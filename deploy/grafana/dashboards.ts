/** The files in deploy/dashboards, which `npm run render` writes. */
import { agentsDashboard } from './agents.ts'
import { fencesDashboard } from './fences.ts'

export const dashboardFiles = (): ReadonlyMap<string, string> =>
  new Map(
    [fencesDashboard(), agentsDashboard()].map((board) => [`dashboards/${board.uid}.json`, `${JSON.stringify(board, undefined, 2)}\n`]),
  )
