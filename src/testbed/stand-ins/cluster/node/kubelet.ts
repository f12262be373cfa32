/** A stand-in for the kubelet and virt-handler of one node. Without the API server it does nothing, and its pods keep running. */
import { type Node, type Pod, readAll, type VirtualMachineInstance } from '../objects.ts'
import { type Change, createWorkQueue, every, stopAll, textOf } from '../work-queue.ts'
import type { NodeContext } from './node-api.ts'
import type { NodeHost } from './node-host.ts'
import { createNodeReporter, type NodeReporter } from './node-reporter.ts'
import { holdPod, type LocalPod, type PodWorker, syncPod } from './pod-worker.ts'
import { createVirtHandler, type VirtHandler } from './virt-handler.ts'

/** How often the runtime is asked what runs (PLEG), and the host whether it has power and link. */
const RELIST_MS = 1_000

export interface Kubelet {
  /** The host's power, link or processes changed: look now, not at the next relist. Resolves when the node has made itself known. */
  hostChanged(): Promise<void>
  stop(): void
}

const newLocal = (namespace: string, name: string): LocalPod => ({
  namespace,
  name,
  volumes: [],
  activity: 'none',
  hasRun: false,
  isRemoved: false,
  failures: 0,
  isStartDue: false,
  crashes: 0,
  notBeforeMs: 0,
})

function learn({ locals, requeue }: PodWorker, { metadata: { uid, namespace = '', name } }: Pod): void {
  if (!locals.has(uid)) locals.set(uid, newLocal(namespace, name))
  requeue(uid, 0)
}

/** Reconciles all pods that the API assigns to this node, and all that run here. */
function resync(worker: PodWorker): void {
  const { context, host, locals, requeue } = worker
  for (const pod of readAll(context.api, 'pods')) if (pod.spec.nodeName === host.name) learn(worker, pod)
  // Its pod was deleted while this node was disconnected.
  for (const uid of host.runningPods()) if (!locals.has(uid)) locals.set(uid, { ...newLocal('', ''), hasRun: true })
  for (const uid of locals.keys()) requeue(uid, 0)
}

function onChange(worker: PodWorker, { type, plural, object }: Change): void {
  const { host, locals, virtHandler, requeue } = worker
  if (plural === 'nodes') {
    if (object.metadata.name !== host.name || (object as Node).status?.volumesAttached === undefined) return
    for (const [uid, { hasRun, activity }] of locals) if (!hasRun && activity === 'none') requeue(uid, 0)
  } else if (plural === 'virtualmachineinstances') {
    const vmi = object as VirtualMachineInstance
    const isHere = vmi.metadata.labels?.['kubevirt.io/nodeName'] === host.name || vmi.status?.migrationState?.targetNode === host.name
    if (isHere && type !== 'DELETED') virtHandler?.see(vmi.metadata.uid)
  } else if ((object as Pod).spec.nodeName === host.name) {
    if (type === 'DELETED') requeue(object.metadata.uid, 0)
    else learn(worker, object as Pod)
  }
}

/** Registers the node and syncs its pods after a boot, or when the API server is reachable again. */
function createHostFollower(worker: PodWorker, reporter: NodeReporter, virtHandler: VirtHandler | undefined) {
  const { context, host, locals, hasApi, requeue } = worker
  let isConnected = false
  let bootId = ''
  let connecting = Promise.resolve()

  const connect = async (): Promise<void> => {
    try {
      await reporter.register()
      virtHandler?.connected()
      resync(worker)
    } catch (error) {
      isConnected = false
      context.report(`kubelet ${host.name}`, `registration: ${textOf(error)}`)
    }
  }
  const look = async (): Promise<void> => {
    if (host.isPowered() && host.bootId !== bootId) {
      bootId = host.bootId
      for (const local of locals.values())
        Object.assign(local, { activity: 'none', isStartDue: false, failures: 0, volumes: [], crashes: 0, notBeforeMs: 0 })
      isConnected = false
    }
    const wasConnected = isConnected
    isConnected = hasApi()
    if (isConnected && !wasConnected) connecting = connect()
    // Reconcile all pods, because a process may have exited.
    if (isConnected && wasConnected)
      for (const [uid, { hasRun, activity, failures }] of locals)
        if (activity === 'none' && failures === 0 && hasRun !== host.runningPods().has(uid)) requeue(uid, 0)
    return connecting
  }
  return { look, isConnected: () => isConnected && hasApi() }
}

export function startKubelet(context: NodeContext, host: NodeHost, ordinal: number): Kubelet {
  let isStopped = false
  let podAddresses = 1
  const locals = new Map<string, LocalPod>()
  const hasApi = (): boolean => !isStopped && host.isPowered() && host.reachesApi()
  const volumesInUse = (): string[] => [...new Set([...locals.values()].flatMap(({ volumes }) => volumes))].sort()
  const reporter = createNodeReporter(context, host, ordinal, hasApi, volumesInUse)
  const migrating = { host, kubeletApi: context.api, holding: async (pod: Pod, work: () => Promise<void>) => holdPod(worker, pod, work) }
  const virtHandler =
    context.virtHandlerApi && createVirtHandler({ ...migrating, context: { ...context, api: context.virtHandlerApi } }, hasApi)
  const worker: PodWorker = {
    context,
    host,
    address: reporter.address,
    virtHandler,
    locals,
    hasApi,
    nextPodAddress: () => `10.244.${ordinal}.${podAddresses++}`,
    requeue: (uid, afterMs) => (afterMs === 0 ? queue.add(uid) : queue.addAfter(uid, afterMs)),
  }
  const queue = createWorkQueue(context, `kubelet ${host.name}`, async (uid) => syncPod(worker, uid))
  const follower = createHostFollower(worker, reporter, virtHandler)
  const look = async (): Promise<void> => (isStopped ? undefined : follower.look())
  const watched = ['pods', 'nodes', ...(virtHandler === undefined ? [] : (['virtualmachineinstances'] as const))] as const
  const stopWatch = context.api.watch(watched, (change) => {
    if (follower.isConnected()) onChange(worker, change)
  })
  const stopAllParts = stopAll(
    stopWatch,
    every(context, RELIST_MS, () => void look(), 25),
    reporter,
    queue,
  )
  void look()
  return {
    hostChanged: look,
    stop() {
      isStopped = true
      stopAllParts()
      virtHandler?.stop()
    },
  }
}
