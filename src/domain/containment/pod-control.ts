/** The operations on one pod's processes, implemented for cgroups and for process groups. */
import type { Workload } from './workloads.ts'

/** All operations are idempotent. The `why` functions return undefined when verified, and a reason otherwise, also when they cannot tell. */
export interface Grip {
  readonly pause: (workload: Workload) => Promise<void>
  readonly whyNotPaused: (workload: Workload) => Promise<string | undefined>
  readonly resume: (workload: Workload) => Promise<void>
  readonly kill: (workload: Workload) => Promise<void>
  readonly whyNotGone: (workload: Workload) => Promise<string | undefined>
  /** False only if the pod was frozen before any of its programs ran. Undefined if it has no cgroup. */
  readonly mayHaveRun: (workload: Workload) => Promise<boolean | undefined>
  /** Locates the pods' processes; call it first in each check. Returns a reason if this form of containment cannot work here. */
  readonly survey: () => Promise<string | undefined>
}
