/** Makes every DRBD volume Secondary during a kill (docs/protocol/freeze-mode.md, "On a loser"). */
import type { Drbd } from '../drbd/adapter/drbdsetup.ts'
import { commandLine } from '../drbd/commands.ts'
import type { Resource } from '../drbd/model.ts'
import { planDemotion } from '../drbd/plan/loser.ts'
import type { Unverified } from './verification.ts'

/**
 * Demotes until a fresh reading shows no Primary. After that it asks again only when a Primary appears, so a slow `drbdsetup` does not reset a
 * node that is already harmless.
 */
export class Demotion {
  readonly #drbd: Drbd | undefined
  #isDone = false

  constructor(drbd: Drbd | undefined) {
    this.#drbd = drbd
  }

  async run(): Promise<readonly Unverified[]> {
    const snapshot = this.#drbd?.snapshot()
    const hasPrimary = snapshot?.kind === 'known' && snapshot.resources.some(({ role }) => role !== 'Secondary')
    if (!this.#drbd || (this.#isDone && !hasPrimary)) return []
    this.#isDone = false
    const left = await demoteAll(this.#drbd)
    this.#isDone = left.length === 0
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
