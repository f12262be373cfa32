/** Starts, reports and stops one pod, until the node matches the API. */
import { eventOf } from '../events.ts'
import { isLauncher, vmiUidOf } from '../instances.ts'
import {
  csiVolumesOf,
  isPodFinal,
  isReady,
  isTerminating,
  locationOf,
  type PersistentVolume,
  type Pod,
  read,
  uniqueVolumeName,
  type View,
} from '../objects.ts'
import { textOf, timestamp } from '../work-queue.ts'
import type { NodeContext } from './node-api.ts'
import type { NodeHost } from './node-host.ts'
import { endedStatus, runningStatus } from './pod-status.ts'
import type { VirtHandler } from './virt-handler.ts'

const FIRST_MOUNT_RETRY_MS = 500
const MAX_MOUNT_RETRY_MS = 122_000
const UNKNOWN_CLAIM_MS = 100
/** CrashLoopBackOff: a container that ended is started again at once, and then after twice the time each. */
const FIRST_CRASH_BACKOFF_MS = 10_000
const MAX_CRASH_BACKOFF_MS = 300_000

/** A local pod, and the operation that is running for it. */
export interface LocalPod {
  readonly namespace: string
  readonly name: string
  /** As `node.status.volumesInUse` names them. */
  volumes: readonly string[]
  activity: 'none' | 'starting' | 'stopping'
  hasRun: boolean
  /** Its object was deleted. A cached copy may remain briefly. */
  isRemoved: boolean
  failures: number
  isStartDue: boolean
  /** The pod's crashes during this boot, which set its back-off. */
  crashes: number
  notBeforeMs: number
}

/** What a kubelet's parts share. */
export interface PodWorker {
  readonly context: NodeContext
  readonly host: NodeHost
  readonly address: string
  readonly virtHandler: VirtHandler | undefined
  /** By uid. */
  readonly locals: Map<string, LocalPod>
  readonly hasApi: () => boolean
  readonly nextPodAddress: () => string
  /** After so many ms of the real components' time. */
  readonly requeue: (uid: string, afterMs: number) => void
}

const currentPod = ({ context, host, locals }: PodWorker, uid: string): Pod | undefined => {
  const local = locals.get(uid)
  const pod = local === undefined ? undefined : read(context.api, 'pods', local.namespace, local.name)
  return pod?.metadata.uid === uid && pod.spec.nodeName === host.name ? pod : undefined
}

export async function syncPod(worker: PodWorker, uid: string): Promise<void> {
  const local = worker.locals.get(uid)
  if (local === undefined || !worker.hasApi() || local.activity === 'stopping') return
  const isRunning = worker.host.runningPods().has(uid)
  const pod = currentPod(worker, uid)
  if (pod === undefined || isPodFinal(pod)) {
    if (isRunning) void stopPod(worker, uid, local, undefined)
    else if (local.activity === 'none') worker.locals.delete(uid)
  } else if (isTerminating(pod)) {
    if (local.activity === 'none' && !local.isRemoved) void stopPod(worker, uid, local, pod)
  } else if (isRunning) {
    local.hasRun = true
    await reportRunning(worker, pod)
  } else if (local.activity === 'none') {
    const hasEnded = (local.hasRun || pod.status?.phase === 'Running') && pod.spec.restartPolicy === 'Never'
    if (hasEnded) await reportFailed(worker, pod, local)
    else startPod(worker, pod, local)
  }
}

/** Keeps `syncPod` away from a pod whose process virt-handler replaces or ends. Does nothing if the pod is busy. */
export async function holdPod(worker: PodWorker, { metadata: { uid } }: Pod, work: () => Promise<void>): Promise<void> {
  const local = worker.locals.get(uid)
  if (local?.activity !== 'none') return
  local.activity = 'stopping'
  try {
    await work()
  } finally {
    local.activity = 'none'
    worker.requeue(uid, 10)
  }
}

/** The scheduler saw them bound. A copy of the API's objects may be older than that. */
const areClaimsKnown = (api: View, { metadata, spec }: Pod): boolean =>
  (spec.volumes ?? []).every(({ persistentVolumeClaim: wanted }) => {
    const claim = wanted && read(api, 'persistentvolumeclaims', metadata.namespace, wanted.claimName)
    return wanted === undefined || read(api, 'persistentvolumes', undefined, claim?.spec.volumeName ?? '') !== undefined
  })

/** How long a pod that ended by itself must still wait, in the real components' time. */
function crashBackoffMs({ context: { clock, timeFactor } }: PodWorker, local: LocalPod): number {
  if (local.hasRun) {
    const waitMs = local.crashes === 0 ? 0 : Math.min(FIRST_CRASH_BACKOFF_MS * 2 ** (local.crashes - 1), MAX_CRASH_BACKOFF_MS)
    Object.assign(local, { hasRun: false, crashes: local.crashes + 1, notBeforeMs: clock.nowMs() + waitMs * timeFactor })
  }
  return Math.ceil((local.notBeforeMs - clock.nowMs()) / timeFactor)
}

function startPod(worker: PodWorker, pod: Pod, local: LocalPod): void {
  const { context, host } = worker
  const { uid } = pod.metadata
  const backoffMs = crashBackoffMs(worker, local)
  if (backoffMs > 0) return worker.requeue(uid, backoffMs)
  if (!areClaimsKnown(context.api, pod)) return worker.requeue(uid, UNKNOWN_CLAIM_MS)
  const volumes = csiVolumesOf(context.api, pod)
  // Volumes count as in use before they are attached, so a node that dies now may have written to them.
  local.volumes = volumes.map(uniqueVolumeName)
  const { volumesAttached = [], volumesInUse = [] } = read(context.api, 'nodes', undefined, host.name)?.status ?? {}
  // A volume is mounted only after the next periodic status has reported it as in use. Retried at the node's next change.
  if (!local.volumes.every((name) => volumesInUse.includes(name) && volumesAttached.some((one) => one.name === name))) return
  if (!local.isStartDue) {
    local.isStartDue = true
    return worker.requeue(uid, context.times.podStartMs)
  }
  local.isStartDue = false
  local.activity = 'starting'
  void launchPod(worker, pod, local, volumes)
}

async function launchPod(worker: PodWorker, pod: Pod, local: LocalPod, volumes: readonly PersistentVolume[]): Promise<void> {
  const { context, host } = worker
  const { uid, name, namespace = '', labels } = pod.metadata
  const vmiUid = vmiUidOf(pod)
  // A migration's target holds the guest only after the handover (live-migration.ts). Until then it must not write.
  const isTarget = labels?.['kubevirt.io/migrationJobUID'] !== undefined
  const vmName = labels?.['vm.kubevirt.io/name']
  const vm = isLauncher(pod) && !isTarget && vmiUid !== undefined && vmName !== undefined ? { vm: { name: vmName, vmiUid } } : {}
  const bootAtStart = host.bootId
  try {
    await host.startPod({ uid, namespace, name, volumes: volumes.map(({ spec }) => spec.csi?.volumeHandle ?? ''), ...vm })
    local.failures = 0
    local.hasRun = true
    worker.requeue(uid, 0)
  } catch (error) {
    if (host.bootId !== bootAtStart) return
    const retryMs = Math.min(FIRST_MOUNT_RETRY_MS * 2 ** local.failures, MAX_MOUNT_RETRY_MS)
    local.failures += 1
    worker.requeue(uid, retryMs)
    const event = { about: pod, type: 'Warning', reason: 'FailedMapVolume', component: 'kubelet', message: textOf(error) } as const
    if (worker.hasApi()) await context.api.create('events', eventOf(context, event)).catch(reportTo(worker, 'event'))
  } finally {
    local.activity = 'none'
    local.isStartDue = local.failures > 0
  }
}

async function stopPod(worker: PodWorker, uid: string, local: LocalPod, pod: Pod | undefined): Promise<void> {
  const { context, host } = worker
  local.activity = 'stopping'
  const bootAtStart = host.bootId
  try {
    if (host.runningPods().has(uid)) await host.stopPod(uid)
    local.volumes = []
    if (pod !== undefined && worker.hasApi() && host.bootId === bootAtStart) {
      if (local.hasRun) await worker.virtHandler?.launcherEnded(pod, 'Succeeded')
      await context.api.amend('pods', locationOf(pod), (ended) => {
        if (!isPodFinal(ended)) ended.status = endedStatus(ended, 'Succeeded', timestamp(context))
      })
      await context.api.removePod(pod)
      local.isRemoved = true
    }
  } catch (error) {
    reportTo(worker, `stop of ${local.namespace}/${local.name}`)(error)
  } finally {
    local.activity = 'none'
    worker.requeue(uid, 10)
  }
}

async function reportRunning(worker: PodWorker, pod: Pod): Promise<void> {
  const { api } = worker.context
  const isReported = ({ status }: Pod): boolean => status?.phase === 'Running' && isReady({ status })
  if (isReported(pod)) return
  const podIP = pod.status?.podIP ?? worker.nextPodAddress()
  await api.amend('pods', locationOf(pod), (started) => {
    if (!isReported(started)) started.status = runningStatus(started, worker.address, podIP, timestamp(worker.context))
  })
  const vmiUid = vmiUidOf(pod)
  if (vmiUid !== undefined) worker.virtHandler?.see(vmiUid)
}

async function reportFailed(worker: PodWorker, pod: Pod, local: LocalPod): Promise<void> {
  local.volumes = []
  await worker.virtHandler?.launcherEnded(pod, 'Failed')
  await worker.context.api.amend('pods', locationOf(pod), (failed) => {
    if (!isPodFinal(failed)) failed.status = endedStatus(failed, 'Failed', timestamp(worker.context))
  })
}

const reportTo =
  ({ context, host }: PodWorker, what: string) =>
  (error: unknown): void =>
    context.report(`kubelet ${host.name}`, `${what}: ${textOf(error)}`)
