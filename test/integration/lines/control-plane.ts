/** One room is lost for good, and fence after fence of it meets an API server that misbehaves: out of reach, slow, silent, refusing, or shared with others. */
import { type ExecutorsObserved, executorLines, runExecutors } from './control-plane-executors.ts'
import { type OutageObserved, outageLines, runOutage, runStaleUnfence } from './control-plane-outage.ts'
import { runRefusals, type RefusalsObserved, refusalLines } from './control-plane-refusals.ts'
import { scene } from './lines.ts'

export type ControlPlaneObserved = OutageObserved & ExecutorsObserved & RefusalsObserved

export const controlPlane = scene<ControlPlaneObserved>({
  name: 'control-plane',
  perform: async (bed) => {
    // First, while the API server still says that the nodes are Ready.
    const stale = await runStaleUnfence(bed)
    const executors = await runExecutors(bed)
    const outage = await runOutage(bed)
    return { ...executors, ...outage, stale, ...(await runRefusals(bed)) }
  },
  lines: [...outageLines, ...executorLines, ...refusalLines],
})
