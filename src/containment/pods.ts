/** One look at the pods of this node, and what is done to all of them in it: paused, killed, resumed, or only seen. Adapter. */
import type { Drbd } from '../storage/drbd/drbdsetup.ts'
import type { Grip } from './grip.ts'
import { demoteAll, killAll } from './kill.ts'
import { type PauseValue, pauseAll, resumeAll } from './pause.ts'
import { type ContainmentConfiguration, whyBlind } from './sight.ts'
import type { Unverified } from './verification.ts'
import { type Workload, workloadFinder } from './workloads.ts'

export interface PodsOptions {
  readonly configuration: ContainmentConfiguration
  readonly pauseValue: (workload: Workload) => PauseValue
  readonly isExempt: ((podUid: string) => boolean) | undefined
  readonly isServing: ((podUid: string) => boolean) | undefined
  readonly drbd: Drbd | undefined
}

export interface Pods {
  /** @returns what is in the way; nothing where a newer call has come meanwhile. */
  readonly contain: (wanted: 'paused' | 'killed', isCurrent: () => boolean) => Promise<readonly Unverified[]>
  readonly thaw: (mayResume: () => boolean) => Promise<{ readonly isResumed: boolean; readonly failed: readonly Unverified[] }>
  /** To be asked at every look that contains nothing. Now and then it sees who would be contained, so that nobody hides later. Never rejects. */
  readonly notice: () => Promise<void>
  /** Who would be contained, as `notice` saw it last. */
  readonly noticed: () => readonly Workload[]
  /** Rejects where nobody can tell. */
  readonly alive: () => Promise<readonly string[]>
}

const NOTICE_EACH = 10

export function podsInGrip(grip: Grip, { configuration, pauseValue, isExempt, isServing, drbd }: PodsOptions): Pods {
  let asked = 0
  let noticed: readonly Workload[] = []
  const find = workloadFinder({ ...configuration, isServing })
  const workloads = async () => (await find()).filter(({ podUid }) => podUid !== configuration.podUid && isExempt?.(podUid) !== true)
  return {
    contain: async (wanted, isCurrent) => {
      const found = await workloads()
      const reason = await grip.survey()
      if (reason !== undefined) return [{ podUid: 'node', reason }]
      // A look that hung must not pause what has been resumed since.
      if (!isCurrent()) return []
      const contained = wanted === 'paused' ? await pauseAll(grip, found, pauseValue) : await killAndDemote(grip, found, drbd)
      // After the rest: what is seen is contained in any case.
      const blind = await whyBlind(configuration)
      return blind === undefined ? contained : [...contained, { podUid: 'node', reason: blind }]
    },
    thaw: async (mayResume) => {
      try {
        const found = await workloads()
        if (found.length > 0) await grip.survey()
        return await resumeAll(grip, found, mayResume)
      } catch (error) {
        return { isResumed: false, failed: [{ podUid: 'node', reason: error instanceof Error ? error.message : String(error) }] }
      }
    },
    notice: async () => {
      if (asked++ % NOTICE_EACH === 0) noticed = await workloads().catch(() => noticed)
    },
    noticed: () => noticed,
    alive: async () => {
      const found = await workloads()
      const reason = (await grip.survey()) ?? (await whyBlind(configuration))
      if (reason !== undefined) throw new Error(reason)
      const states = await Promise.all(
        found.map(async (workload) => ({ workload, isAlive: (await grip.whyNotGone(workload)) !== undefined })),
      )
      return states.filter(({ isAlive }) => isAlive).map(({ workload }) => workload.podUid)
    },
  }
}

const killAndDemote = async (grip: Grip, found: readonly Workload[], drbd: Drbd | undefined): Promise<readonly Unverified[]> =>
  (await Promise.all([killAll(grip, found), drbd === undefined ? [] : demoteAll(drbd)])).flat()
