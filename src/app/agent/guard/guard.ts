/** Combines containment, the watchdog and the self-reset. Adapter shell. */
import type { ContainmentLevel } from '../../../consensus/protocol/process.ts'
import { mayKeepHeldMounts } from '../../../consensus/protocol/running.ts'
import { type Containment, type ContainmentOptions, createContainment } from '../../../domain/containment/containment.ts'
import { isGuest, watchSleep } from '../../../domain/containment/host.ts'
import { createVolumeMemory, type KernelFiles } from '../../../domain/containment/open-volumes.ts'
import type { Drbd } from '../../../domain/drbd/drbdsetup.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { podView, type Toleration } from '../../../lib/kubernetes/pod.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { endHold, heldBootFile, isOfThisBoot } from '../../boot-guard/host-files.ts'
import { CHECK_INTERVAL_MS, Containing, type GuardEnv } from './containing.ts'
import { clearShutdownMarker, isHostStopping, untilVolumesReleased, watchStoppedGuests } from './host-shutdown.ts'
import { type LongGraceOptions, watchLongGrace } from './long-grace.ts'
import { createResetting, type Resetting } from './reset.ts'
import { type ServingPods, watchServingPods } from './serving-pods.ts'
import { createPetting, type Petting } from './watchdog.ts'
import { type Sight, watchSight, watchWorkloads } from './workload-facts.ts'

export interface Guard extends Pick<Sight, 'blindness'>, Pick<Resetting, 'reboot' | 'lastReset'> {
  readonly watchdog: Petting['testing']
  readonly contain: (level: ContainmentLevel) => void
  /** Call before sending anything that may shorten this node's permit. */
  readonly limitPets: () => void
  /** Call at every tick. */
  readonly review: () => void
  readonly isArmed: Petting['isArmed']
  readonly watchdogFacts: Petting['facts']
  /** The uids of the workloads that have processes. */
  readonly alive: () => Promise<readonly string[]>
  readonly openVolumes: Containment['openVolumes']
  readonly pauseVolumeUsers: () => void
  /** Pauses regardless of the protocol's target. */
  readonly pauseAll: Containment['pause']
  /** Withdraws the watchdog, which needs a majority. Returns true if none is left armed. */
  readonly leave: (withinMs: number) => Promise<boolean>
  readonly isHostStopping: () => Promise<boolean>
  /** Returns false if the kubelet has not reported that in time. */
  readonly untilVolumesReleased: () => Promise<boolean>
  /** Starts the VMs again that the host's shutdown has ended. */
  readonly restartGuests: () => Promise<void>
  readonly stop: () => void
}

export interface GuardOptions extends GuardEnv {
  readonly drbd: Drbd
  readonly distrustReplicas: () => Promise<void>
  readonly kernelFiles?: KernelFiles
  readonly pausedVolumes?: ContainmentOptions['pausedVolumes']
  /** Until when the datastore instance is known to be secured; Infinity if there is none. */
  readonly elseSecuredUntilMs: () => number
  /** Undefined if no API server is used. */
  readonly client: KubeClient | undefined
  readonly reports?: LongGraceOptions['reports']
  /** Absent: the agents lack that right. */
  readonly mayReleaseVolumes?: LongGraceOptions['mayReleaseVolumes']
}

function watchFacts(options: GuardOptions, { openVolumes, isEmpty, areVmsOnDrbd }: Containment, { isBlind }: Sight): () => void {
  const { client, configuration } = options
  const longGraceMs = watchLongGrace({
    mayReleaseVolumes: async () => false,
    reports: () => undefined,
    ...options,
    areVmsOnDrbd,
    openPods: () => openVolumes().flatMap(({ podUid }) => podUid ?? []),
    firstEvictionMs: async (podUids) => client && firstEvictionMs(client, configuration.node, podUids),
  })
  return watchWorkloads({ ...options, openVolumes, isEmpty, isBlind, longGraceMs })
}

function containingOf(options: GuardOptions, { isServing }: ServingPods): Containing {
  const { configuration, nowMs, state, kernelFiles, drbd, pausedVolumes = () => [] } = options
  const { stateDirectory } = configuration
  return new Containing(options, {
    distrustReplicas: options.distrustReplicas,
    onUnmounting: () => void endHold(stateDirectory),
    openPods: (events) =>
      createContainment(configuration.containment, {
        ...events,
        pausedVolumes,
        killWithinMs: configuration.timings.killMs,
        lookEveryMs: CHECK_INTERVAL_MS,
        nowMs,
        isHeldSinceBoot: state().process.isFreshBoot && isOfThisBoot(heldBootFile(stateDirectory)),
        mayKeepHeldMounts: () => mayKeepHeldMounts(state(), nowMs()),
        volumeMemory: createVolumeMemory(stateDirectory, state().self.bootId),
        kernelFiles,
        isServing,
        drbd,
      }),
  })
}

export function createGuard(options: GuardOptions): Guard {
  const serving = watchServingPods(options)
  const containing = containingOf(options, serving)
  const { pods } = containing
  const resetting = createResetting(options)
  const sight = watchSight(options.configuration, options.log, options.metrics)
  const petting = createPetting({
    ...options,
    verifiedAtMs: () => Math.min(containing.verifiedAtMs, options.elseSecuredUntilMs()),
    isBlind: () => sight.blindness() !== undefined,
    isGuest,
  })
  const reviewWorkloads = watchFacts(options, pods, sight)
  const timeSlept = watchSleep(options.nowMs)
  const {
    client,
    configuration: { stateDirectory },
  } = options
  clearShutdownMarker(stateDirectory)
  const host = client && { ...options.state().self, client, stateDirectory }
  const guests = host && watchStoppedGuests(host, options.log)
  return {
    contain: (level) => {
      petting.limit()
      containing.contain(level)
    },
    limitPets: petting.limit,
    reboot: resetting.reboot,
    lastReset: resetting.lastReset,
    review: () => {
      const sleptMs = Math.round(timeSlept())
      if (sleptMs > 0) {
        options.feed({ kind: 'woke' })
        options.log.error({ sleptMs }, 'this host was suspended, so its permit is void; prevent that with: systemctl mask sleep.target')
      }
      reviewWorkloads()
      guests?.review()
      petting.review()
      containing.review()
    },
    isArmed: petting.isArmed,
    watchdogFacts: petting.facts,
    watchdog: petting.testing,
    blindness: sight.blindness,
    alive: pods.alive,
    openVolumes: pods.openVolumes,
    pauseAll: pods.pause,
    pauseVolumeUsers: () => containing.pauseVolumeUsers(),
    leave: async (withinMs) => petting.leave(withinMs, pods.pause),
    isHostStopping: async () => host !== undefined && isHostStopping(host),
    untilVolumesReleased: async () => host === undefined || untilVolumesReleased(host),
    restartGuests: async () => guests?.restart(),
    stop: () => {
      resetting.stop()
      serving.stop()
      sight.stop()
      petting.stop()
      pods.stop()
    },
  }
}

// How soon Kubernetes itself replaces the pods of a node that it cannot reach.

const UNREACHABLE = 'node.kubernetes.io/unreachable'

/** Counted from the taint. A pod without a matching toleration is evicted at once. Pure. */
export function evictedAfterMs(tolerations: readonly Toleration[]): number {
  const matching = tolerations.filter(({ key, effect }) => (!key || key === UNREACHABLE) && (!effect || effect === 'NoExecute'))
  return matching.length === 0 ? 0 : Math.min(...matching.map(({ tolerationSeconds = Infinity }) => tolerationSeconds * 1_000))
}

/** @returns undefined if no API server answers */
async function firstEvictionMs(client: KubeClient, node: string, podUids: readonly string[]): Promise<number | undefined> {
  const listed = await client.list(paths.pods, { project: podView, fieldSelector: `spec.nodeName=${node}` }).catch(() => undefined)
  return (
    listed && Math.min(...listed.items.filter(({ uid }) => podUids.includes(uid)).map(({ tolerations }) => evictedAfterMs(tolerations)))
  )
}

// The guard of the host agent, which cannot see pods. It resumes nothing, verifies nothing and states no watchdog. The boot guard holds the
// pods until the pod's agent takes over.

const WHY = 'this is the host agent, which sees no pods: the boot guard holds them until the agent of the node’s pod takes over'

const nothing = (): void => undefined

export const guardOnHost = (node: string, { state, feed }: Pick<GuardOptions, 'state' | 'feed'>): Guard => ({
  contain: nothing,
  pauseVolumeUsers: nothing,
  limitPets: nothing,
  review: () => {
    const { workloads } = state().process
    if (!workloads.areHeld) feed({ kind: 'workloads', facts: { ...workloads, areHeld: true } })
  },
  reboot: nothing,
  stop: nothing,
  lastReset: undefined,
  blindness: () => WHY,
  isArmed: () => false,
  watchdogFacts: () => ({ problem: WHY, tooShort: undefined, mayDisarm: true }),
  watchdog: { isRunning: () => false, tested: () => ({ node, refusal: WHY, isRunning: false }), test: () => WHY },
  alive: () => Promise.reject(new Error(WHY)),
  openVolumes: () => [],
  pauseAll: async () => ({ isVerified: false, unverified: [{ podUid: 'node', reason: WHY }], atMs: 0, isSuperseded: false }),
  // It cannot consent, because it cannot verify a kill.
  isHostStopping: async () => false,
  untilVolumesReleased: async () => true,
  restartGuests: async () => undefined,
  leave: async () => true,
})
