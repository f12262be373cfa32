/** Pauses, resumes and kills workloads, and applies the same to pods that start later. Adapter. */
import { cgroupGrip } from './cgroup.ts'
import type { ContainmentConfiguration } from './pod-visibility.ts'
import { type Pods, type PodsOptions, podsInGrip } from './pods.ts'
import { processGroupGrip } from './process-group.ts'
import { type ContainmentResult, type Grip, type Unverified, verified } from './verification.ts'
import { foldersOfPods, watchFolders } from './watch-folders.ts'

export interface ContainmentOptions extends PodsOptions {
  /** The deadline for verifying a pause or kill. */
  readonly killWithinMs: number
  /** How often a contained node is checked for pods that the kubelet has started. */
  readonly lookEveryMs: number
  readonly nowMs: () => number
  /** Called when a periodic check cannot verify the containment. */
  readonly onBreach: (result: ContainmentResult) => void
  /** Called when a periodic check verifies it. */
  readonly onVerified?: (wanted: 'paused' | 'killed') => void
}

export type ContainmentState = 'free' | 'paused' | 'killed'

export interface Resumed {
  /** False if the permit ended meanwhile. Everything is then contained again, with the result in `again`. */
  readonly isResumed: boolean
  readonly failed: readonly Unverified[]
  readonly again: ContainmentResult | undefined
}

export interface Containment {
  /** The last requested state, which may not have been reached. */
  readonly state: () => ContainmentState
  readonly pause: () => Promise<ContainmentResult>
  /** Also allows pods to start after a kill. Checks the permit before each pod and after the last. */
  readonly resume: (mayResume: () => boolean) => Promise<Resumed>
  readonly kill: () => Promise<ContainmentResult>
  /** Applies `pausedVolumes`. The protocol does not rely on this pause, so its failure never causes a reset. */
  readonly pauseVolumeUsers: Pods['pauseVolumeUsers']
  readonly hasPausedVolumes: Pods['hasPausedVolumes']
  /** The uids of workloads that have processes, paused or not. Rejects if the agent is blind. */
  readonly alive: () => Promise<readonly string[]>
  readonly openVolumes: Pods['openVolumes']
  readonly areVmsOnDrbd: Pods['areVmsOnDrbd']
  readonly isEmpty: Pods['isEmpty']
  readonly stop: () => void
}

/** Repeated calls share a result. A pause never weakens a kill, and a kill supersedes a pending pause. No call rejects. */
export function createContainment(configuration: ContainmentConfiguration, options: ContainmentOptions): Containment {
  const { killWithinMs, nowMs, onBreach, onVerified } = options
  const pods = podsOf(configuration, options)
  const turns = createTurns()
  let state: ContainmentState = 'free'
  /** Counts calls, so that superseded work can stop. */
  let latest = 0
  let underWay: { readonly wanted: ContainmentState; readonly result: Promise<ContainmentResult> } | undefined

  const contained = (wanted: 'paused' | 'killed', mine: number, untilMs: number): Promise<ContainmentResult> => {
    const isCurrent = () => latest === mine
    return verified(() => pods.contain(wanted, isCurrent), { nowMs, untilMs, isSuperseded: () => !isCurrent() })
  }
  const contain = (asked: 'paused' | 'killed'): Promise<ContainmentResult> => {
    const wanted = state === 'killed' ? 'killed' : asked
    if (underWay?.wanted === wanted) return underWay.result
    state = wanted
    const mine = ++latest
    // The deadline includes the wait for earlier calls.
    const untilMs = nowMs() + killWithinMs
    const result = turns
      .take(() => contained(wanted, mine, untilMs))
      .finally(() => {
        if (underWay?.result === result) underWay = undefined
      })
    underWay = { wanted, result }
    return result
  }
  const resume = async (asked: number, mayResume: () => boolean): Promise<Resumed> => {
    // A later call supersedes this one.
    if (latest !== asked || !mayResume()) return { isResumed: false, failed: [], again: undefined }
    const mine = ++latest
    const before = state
    state = 'free'
    looks.stopWatching()
    const { isResumed, failed } = await pods.thaw(() => latest === mine && mayResume())
    if (isResumed || latest !== mine) return { isResumed, failed, again: undefined }
    state = before === 'free' ? 'paused' : before
    return { isResumed, failed, again: await contained(state, mine, nowMs() + killWithinMs) }
  }
  const lookAgain = () => {
    if (state === 'free') void pods.notice()
    if (state === 'free' || turns.isBusy()) return
    const wanted = state
    const mine = latest
    void turns.take(async () => {
      if (latest !== mine) return
      const result = await contained(wanted, mine, nowMs() + killWithinMs)
      if (result.isSuperseded) return
      if (result.isVerified) onVerified?.(wanted)
      else onBreach(result)
    })
  }
  void pods.notice()
  const looks = scheduleLooks(configuration, options, lookAgain)
  return {
    state: () => state,
    pause: () => contain('paused'),
    kill: () => contain('killed'),
    hasPausedVolumes: pods.hasPausedVolumes,
    pauseVolumeUsers: (mayResume) =>
      turns
        .take(async () => (state === 'free' ? pods.pauseVolumeUsers(() => state === 'free' && mayResume()) : []))
        .catch((error: unknown) => [{ podUid: 'node', reason: String(error) }]),
    alive: pods.alive,
    openVolumes: pods.openVolumes,
    areVmsOnDrbd: pods.areVmsOnDrbd,
    isEmpty: pods.isEmpty,
    resume: (mayResume) => {
      const asked = latest
      return turns.take(() => resume(asked, mayResume))
    },
    stop: looks.stop,
  }
}

/** After a boot, the agent must freeze new pods as quickly as the boot guard did: one that starts on a mounted volume costs a reset. */
function scheduleLooks(configuration: ContainmentConfiguration, { lookEveryMs, isHeldSinceBoot }: ContainmentOptions, look: () => void) {
  const timer = setInterval(look, lookEveryMs)
  const watching = new AbortController()
  const lookAtChanges = async (): Promise<void> => {
    const watch = watchFolders()
    watching.signal.addEventListener('abort', watch.stop)
    while (!watching.signal.aborted) {
      look()
      await watch.next(await foldersOfPods(configuration).catch(() => []), lookEveryMs)
    }
    watch.stop()
  }
  if (isHeldSinceBoot === true) void lookAtChanges()
  return {
    stopWatching: () => watching.abort(),
    stop: () => {
      watching.abort()
      clearInterval(timer)
    },
  }
}

function podsOf(configuration: ContainmentConfiguration, options: ContainmentOptions): Pods {
  const grip: Grip = configuration.form === 'cgroup' ? cgroupGrip(configuration.cgroupRoot) : processGroupGrip()
  return podsInGrip(grip, configuration, options)
}

interface Turns {
  /** Runs `work` after all earlier work has ended. */
  readonly take: <T>(work: () => Promise<T>) => Promise<T>
  readonly isBusy: () => boolean
}

function createTurns(): Turns {
  let last: Promise<unknown> = Promise.resolve()
  let isBusy = false
  return {
    isBusy: () => isBusy,
    take: (work) => {
      const mine = last.then(async () => {
        isBusy = true
        try {
          return await work()
        } finally {
          isBusy = false
        }
      })
      last = mine.catch(() => undefined)
      return mine
    },
  }
}
