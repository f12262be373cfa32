/** Which open volumes may hold writes: all of them, unless no pod has run on any since they were opened. Adapter. */
import type { Grip } from './grip.ts'
import type { OpenVolume } from './open-volumes.ts'
import type { Workload } from './workloads.ts'

export interface KernelWrites {
  /** Call after the pods were frozen and before they are killed: dying takes CPU time, which would count as having run. */
  readonly noteUnstarted: (workloads: readonly Workload[]) => Promise<void>
  /** Call while the node is contained. */
  readonly pending: (open: readonly OpenVolume[]) => readonly OpenVolume[]
  readonly onResume: () => void
}

/**
 * The kubelet also mounts volumes for pods that are held, after a boot or in quarantine. A reset would only make it mount them again, so
 * the failover waits for the unmount instead.
 *
 * @param isHeldSinceBoot the boot guard held every pod, and the node has had no permit in this boot
 * @param mayKeepHeldMounts false while the survivors may rely on this node's reset
 */
export function trackKernelWrites(
  { mayHaveRun }: Pick<Grip, 'mayHaveRun'>,
  isHeldSinceBoot: boolean,
  mayKeepHeldMounts = (): boolean => true,
): KernelWrites {
  /** The kubelet may mount before it creates the cgroup. Such a pod is checked again at each look. */
  const unstarted = new Map<string, 'frozen' | 'no-cgroup'>()
  let isClean = isHeldSinceBoot
  return {
    noteUnstarted: async (workloads) => {
      if (!isClean) return
      for (const workload of workloads.filter(({ podUid }) => unstarted.get(podUid) !== 'frozen')) {
        const hasRun = await mayHaveRun(workload)
        if (hasRun === true) unstarted.delete(workload.podUid)
        else unstarted.set(workload.podUid, hasRun === false ? 'frozen' : 'no-cgroup')
      }
    },
    pending: (open) => {
      isClean = open.length === 0 || (isClean && open.every(({ podUid }) => podUid === undefined || unstarted.has(podUid)))
      return isClean && mayKeepHeldMounts() ? [] : open
    },
    onResume: () => {
      isClean = false
      unstarted.clear()
    },
  }
}
