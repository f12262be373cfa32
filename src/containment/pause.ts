/** Pauses and resumes workloads (docs/protocol/containment.md). Adapter. */
import type { Grip } from './grip.ts'
import type { Unverified } from './verification.ts'
import type { Workload } from './workloads.ts'

/** Pauses each pod, and returns those that have not stopped. One pod's failure never keeps the others running. */
export const pauseAll = (grip: Grip, workloads: readonly Workload[]): Promise<readonly Unverified[]> =>
  inTwoSteps(workloads, grip.pause, grip.whyNotPaused)

/** Resumes the pods one by one, and checks the permit before each and after the last. If `isResumed` is false, the caller must pause them again. */
export async function resumeAll(
  grip: Grip,
  workloads: readonly Workload[],
  mayResume: () => boolean,
): Promise<{ readonly isResumed: boolean; readonly failed: readonly Unverified[] }> {
  const failed: Unverified[] = []
  for (const workload of workloads) {
    if (!mayResume()) return { isResumed: false, failed }
    try {
      await grip.resume(workload)
    } catch (error) {
      failed.push({ podUid: workload.podUid, reason: reasonOf(error) })
    }
  }
  return { isResumed: mayResume(), failed }
}

/** Acts on all pods before it checks any, so that one reading of the host serves them all. */
export async function inTwoSteps(
  workloads: readonly Workload[],
  act: (workload: Workload) => Promise<void>,
  why: (workload: Workload) => Promise<string | undefined>,
): Promise<readonly Unverified[]> {
  const failed = await collect(workloads, (workload) => act(workload).then(() => undefined))
  const acted = workloads.filter(({ podUid }) => !failed.some((one) => one.podUid === podUid))
  return [...failed, ...(await collect(acted, why)).map((one) => ({ ...one, waitsFor: 'tasks' as const }))]
}

/** Runs concurrently, and reports each failure separately. */
async function collect(
  workloads: readonly Workload[],
  why: (workload: Workload) => Promise<string | undefined>,
): Promise<readonly Unverified[]> {
  const reasons = await Promise.all(workloads.map((workload) => why(workload).catch(reasonOf)))
  return workloads.flatMap(({ podUid }, index) => {
    const reason = reasons[index]
    return reason === undefined ? [] : [{ podUid, reason }]
  })
}

const reasonOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))
