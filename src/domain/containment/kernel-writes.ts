/** Decides which open volumes keep a pause or kill from being verified (docs/protocol/containment.md). */
import type { OpenVolume } from './open-volumes.ts'
import type { ProcessControl } from './process-control.ts'
import type { Workload } from './workloads.ts'

/**
 * Which open volumes may hold writes: all of them, unless no pod has run on any since they were opened. The kubelet also mounts volumes for
 * pods that are held, after a boot or in quarantine. A reset would only make it mount them again, so the failover waits for the unmount.
 */
export class KernelWrites {
  readonly #control: Pick<ProcessControl, 'mayHaveRun'>
  readonly #mayKeepHeldMounts: () => boolean
  /** The kubelet may mount before it creates the cgroup. Such a pod is examined again at each check. */
  readonly #unstarted = new Map<string, 'frozen' | 'no-cgroup'>()
  #isClean: boolean

  constructor(control: Pick<ProcessControl, 'mayHaveRun'>, isHeldSinceBoot: boolean, mayKeepHeldMounts = (): boolean => true) {
    this.#control = control
    this.#isClean = isHeldSinceBoot
    this.#mayKeepHeldMounts = mayKeepHeldMounts
  }

  /** Call it after the pods were frozen and before they are killed: dying takes CPU time, which would count as having run. */
  async noteUnstarted(workloads: readonly Workload[]): Promise<void> {
    if (!this.#isClean) return
    for (const workload of workloads.filter(({ podUid }) => this.#unstarted.get(podUid) !== 'frozen')) {
      const hasRun = await this.#control.mayHaveRun(workload)
      if (hasRun === true) this.#unstarted.delete(workload.podUid)
      else this.#unstarted.set(workload.podUid, hasRun === false ? 'frozen' : 'no-cgroup')
    }
  }

  /** Call it while the node is contained. */
  pending(open: readonly OpenVolume[]): readonly OpenVolume[] {
    this.#isClean = open.length === 0 || (this.#isClean && open.every(({ podUid }) => podUid === undefined || this.#unstarted.has(podUid)))
    return this.#isClean && this.#mayKeepHeldMounts() ? [] : open
  }

  onResume(): void {
    this.#isClean = false
    this.#unstarted.clear()
  }
}
