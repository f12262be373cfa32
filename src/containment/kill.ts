/** Killing: the pods that can write shared storage are gone, and DRBD is Secondary (docs/protocol/containment.md, docs/protocol/freeze-mode.md, "On a loser"). Adapter. */
import { commandLine } from '../storage/drbd/commands.ts'
import type { Drbd } from '../storage/drbd/drbdsetup.ts'
import { planDemotion } from '../storage/drbd/loser.ts'
import type { Resource } from '../storage/drbd/model.ts'
import type { Grip } from './grip.ts'
import { inTwoSteps } from './pause.ts'
import type { Unverified } from './verification.ts'
import type { Workload } from './workloads.ts'

/** Kills each pod, and returns those that still have processes. */
export const killAll = (grip: Grip, workloads: readonly Workload[]): Promise<readonly Unverified[]> =>
  inTwoSteps(workloads, grip.kill, grip.whyNotGone)

/**
 * Demotes until a fresh reading shows no Primary. After that it asks again only when a Primary appears, so a slow `drbdsetup` does not reset a
 * node that is already harmless.
 */
export function createDemotion(drbd: Drbd | undefined): () => Promise<readonly Unverified[]> {
  let isDone = false
  return async () => {
    const snapshot = drbd?.snapshot()
    const hasPrimary = snapshot?.kind === 'known' && snapshot.resources.some(({ role }) => role !== 'Secondary')
    if (!drbd || (isDone && !hasPrimary)) return []
    isDone = false
    const left = await demoteAll(drbd)
    isDone = left.length === 0
    return left
  }
}

/**
 * Demotes each Primary and reads its role back. It runs concurrently with the kill, because a process cannot die until its suspended write
 * has failed.
 */
async function demoteAll(drbd: Drbd): Promise<readonly Unverified[]> {
  const before = await drbd.refresh()
  if (before.kind === 'absent') return []
  if (before.kind === 'unknown') return [{ podUid: 'drbd', reason: `DRBD's state is unknown: ${before.reason}` }]
  // A forced Secondary fails all I/O, so it is harmless even while a mount holds it open.
  const isInUse = ({ role }: Resource) => role !== 'Secondary'
  const left = await Promise.all(
    before.resources.filter(isInUse).map(async (resource): Promise<Unverified[]> => {
      const step = planDemotion(resource)
      if (step.kind !== 'run') return step.kind === 'done' ? [] : [{ podUid: 'drbd', reason: step.reason }]
      const { message, snapshot } = await drbd.execute(step.command)
      const after = snapshot.kind === 'known' ? snapshot.resources.find(({ name }) => name === resource.name) : undefined
      // A resource that has disappeared is down.
      if (snapshot.kind === 'known' && (after === undefined || after.role === 'Secondary')) return []
      const role = after?.role ?? 'unknown'
      return [{ podUid: 'drbd', reason: `${resource.name} is ${role} after drbdsetup ${commandLine(step.command).join(' ')}: ${message}` }]
    }),
  )
  return left.flat()
}
