/** Stand-in of virt-handler on one node: its heartbeat, and what becomes of the instances whose launcher runs here. */
import { enterPhase, isLauncher, vmiUidOf } from '../instances.ts'
import { isVmiFinal, locationOf, type Pod, readAll, type VirtualMachineInstance, type VolumeStatus } from '../objects.ts'
import { createWorkQueue, later, type Stop, textOf, timestamp, type WorkQueue } from '../work-queue.ts'
import { handOver, type MigratingNode, MIGRATION_ANNOTATION, takeOver } from './live-migration.ts'

/** The time the guest of this instance takes to boot, ms of the real components' time; `never` hangs in Scheduled. */
export const BOOT_ANNOTATION = 'demo.roomfence.io/boot-ms'
/** Why this instance cannot migrate. The real virt-handler derives that from its disks and devices. */
export const UNMIGRATABLE_ANNOTATION = 'demo.roomfence.io/unmigratable'
const HEARTBEAT_MS = 60_000
const STEP_MS = 300

export interface VirtHandler {
  /** Looks at the instance again. */
  see(vmiUid: string): void
  /** The launcher's process has ended here: cleanly, or not. */
  launcherEnded(pod: Pod, outcome: 'Succeeded' | 'Failed'): Promise<void>
  connected(): void
  stop(): void
}

interface Handler extends MigratingNode {
  readonly isConnected: () => boolean
  /** Does the step of an instance after a while. */
  readonly plan: (step: Step, vmi: VirtualMachineInstance, afterMs: number) => void
}
type Step = 'target' | 'migrate' | 'boot' | 'hotplug'

const change = async ({ context }: Handler, vmi: VirtualMachineInstance, how: (vmi: VirtualMachineInstance) => void): Promise<void> =>
  void (await context.api.amend('virtualmachineinstances', locationOf(vmi), how))

const CAPABILITIES = ['LiveMigratable', 'StorageLiveMigratable']

/** The status fields of a running guest that the demo needs. */
function becomeRunning(vmi: VirtualMachineInstance, podIP: string | undefined, now: string): void {
  if (vmi.status?.phase !== 'Scheduled') return
  enterPhase(vmi, 'Running', now)
  const { uid } = vmi.metadata
  const mac = `52:54:00:${uid.slice(0, 2)}:${uid.slice(2, 4)}:${uid.slice(4, 6)}`
  const address = podIP === undefined ? { ipAddresses: [] } : { ipAddress: podIP, ipAddresses: [podIP] }
  const retained = (vmi.status.conditions ?? []).filter(({ type }) => ![...CAPABILITIES, 'DataVolumesReady'].includes(type))
  const refusal = vmi.metadata.annotations?.[UNMIGRATABLE_ANNOTATION]
  const verdict =
    refusal === undefined ? ({ status: 'True' } as const) : ({ status: 'False', reason: 'NotMigratable', message: refusal } as const)
  const capable = CAPABILITIES.map((type) => ({ type, ...verdict, lastProbeTime: null, lastTransitionTime: null }))
  Object.assign(vmi.status, {
    conditions: [...retained, ...capable],
    migrationMethod: 'LiveMigration',
    guestOSInfo: {},
    machine: { type: 'pc-q35-rhel9.6.0' },
    interfaces: [{ name: 'default', podInterfaceName: 'eth0', mac, infoSource: 'domain', queueCount: 1, linkState: 'up', ...address }],
    runtimeUser: vmi.status.runtimeUser ?? 107,
    // Without it virt-controller makes no attachment pod.
    selinuxContext: 'none',
  })
  for (const volume of vmi.status.volumeStatus ?? []) if (volume.hotplugVolume === undefined) volume.target ??= 'vda'
}

const isUnderWay = ({ hotplugVolume, phase }: VolumeStatus): boolean =>
  hotplugVolume?.attachPodUID !== undefined && (phase === 'AttachedToNode' || phase === 'MountedToPod')

/** AttachedToNode -> MountedToPod -> Ready, one step at a time. */
function mountStep({ status }: VirtualMachineInstance): void {
  const hotplugged = (status?.volumeStatus ?? []).filter(({ hotplugVolume }) => hotplugVolume !== undefined)
  for (const [index, volume] of hotplugged.entries()) {
    if (!isUnderWay(volume)) continue
    const { name, phase } = volume
    const mounted = { phase: 'MountedToPod', reason: 'VolumeMountedToPod', message: `Volume ${name} has been mounted in virt-launcher pod` }
    const target = `sd${'abcdefgh'[index] ?? 'z'}`
    const ready = { phase: 'Ready', reason: 'VolumeReady', target, message: `Successfully attach hotplugged volume ${name} to VM` }
    Object.assign(volume, phase === 'AttachedToNode' ? mounted : ready)
  }
}

const launcherOf = ({ context, host }: Handler, vmi: VirtualMachineInstance): Pod | undefined =>
  readAll(context.api, 'pods', vmi.metadata.namespace).find(
    (pod) => pod.spec.nodeName === host.name && vmiUidOf(pod) === vmi.metadata.uid && host.runningPods().has(pod.metadata.uid),
  )

/** This node is where the instance migrates to. */
async function prepareTarget(handler: Handler, vmi: VirtualMachineInstance, step: string | undefined): Promise<void> {
  if (launcherOf(handler, vmi) === undefined) return
  if (step !== 'target') return handler.plan('target', vmi, STEP_MS)
  const seen = vmi.status?.migrationState?.migrationUid
  await change(handler, vmi, ({ status }) => {
    if (status?.migrationState?.migrationUid === seen && status?.migrationState) status.migrationState.targetNodeAddress = handler.host.name
  })
}

/** Ends the migration of an instance that has `MIGRATION_ANNOTATION`, if this node is its source or its target. */
async function finishMigration(handler: Handler, vmi: VirtualMachineInstance, step: string | undefined): Promise<void> {
  const [state, takes] = [vmi.status?.migrationState, vmi.metadata.annotations?.[MIGRATION_ANNOTATION]]
  if (state?.startTimestamp === undefined || takes === undefined) return
  const launcher = launcherOf(handler, vmi)
  if (launcher === undefined) return
  if (state.endTimestamp === undefined && state.sourceNode === handler.host.name) {
    if (step === 'migrate') await handOver(handler, vmi, launcher)
    else handler.plan('migrate', vmi, takes === 'fail' ? STEP_MS : Number(takes))
  }
  const isDue = state.endTimestamp !== undefined && (state.completed !== true || state.failed === true)
  if (isDue && launcher.metadata.name === state.targetPod) await takeOver(handler, vmi, launcher)
}

async function advance(handler: Handler, vmi: VirtualMachineInstance, step: string | undefined): Promise<void> {
  const { context, host, plan } = handler
  const migration = vmi.status?.migrationState?.completed === true ? undefined : vmi.status?.migrationState
  if (migration?.targetNode === host.name && migration.targetNodeAddress === undefined) return prepareTarget(handler, vmi, step)
  await finishMigration(handler, vmi, step)
  if (vmi.metadata.labels?.['kubevirt.io/nodeName'] !== host.name) return
  const launcher = launcherOf(handler, vmi)
  if (vmi.status?.phase === 'Scheduled' && launcher !== undefined) {
    const boot = vmi.metadata.annotations?.[BOOT_ANNOTATION]
    if (boot === 'never') return
    if (step !== 'boot') return plan('boot', vmi, boot === undefined ? context.times.vmBootMs : Number(boot))
    await change(handler, vmi, (started) => becomeRunning(started, launcher.status?.podIP, timestamp(context)))
  }
  if (migration?.targetNodeAddress !== undefined && migration.startTimestamp === undefined)
    await change(handler, vmi, ({ status }) => {
      if (status?.migrationState) Object.assign(status.migrationState, { startTimestamp: timestamp(context), mode: 'PreCopy' })
    })
  if (!(vmi.status?.volumeStatus ?? []).some(isUnderWay)) return
  if (step !== 'hotplug') return plan('hotplug', vmi, STEP_MS)
  await change(handler, vmi, mountStep)
}

function createHeartbeat(handler: Handler): { beat(): void; stop(): void } {
  const { context, host, isConnected } = handler
  let cancel: Stop | undefined
  const beat = (): void => {
    cancel?.()
    // JitterUntil(1.2): 60 s to 2 min 12 s apart.
    cancel = later(context, HEARTBEAT_MS * (1 + 1.2 * Math.random()), beat)
    if (!isConnected()) return
    const labels = { 'kubevirt.io/schedulable': 'true', cpumanager: 'false', 'kubevirt.io/cpumanager': 'false' }
    context.api
      .label(host.name, { labels, annotations: { 'kubevirt.io/heartbeat': timestamp(context) } })
      .catch((error: unknown) => context.report(`virt-handler ${host.name}`, `heartbeat: ${textOf(error)}`))
  }
  return { beat, stop: () => cancel?.() }
}

/** @param node its context has the API as virt-handler itself */
export function createVirtHandler(node: MigratingNode, isConnected: () => boolean): VirtHandler {
  const { context, host } = node
  const plan = (step: Step, vmi: VirtualMachineInstance, afterMs: number): void => queueOf(vmi.metadata.uid).addAfter(step, afterMs)
  const handler: Handler = { ...node, isConnected, plan }
  const heartbeat = createHeartbeat(handler)
  const instanceOf = (uid: string | undefined): VirtualMachineInstance | undefined =>
    readAll(context.api, 'virtualmachineinstances').find(({ metadata }) => metadata.uid === uid)

  // A frozen guest holds up its handover, which must not delay the other instances.
  const queues = new Map<string, WorkQueue>()
  let isStopped = false
  function queueOf(uid: string): WorkQueue {
    const work = async (step: string): Promise<void> => {
      const vmi = instanceOf(uid)
      if (vmi !== undefined && !isStopped && isConnected() && !isVmiFinal(vmi)) await advance(handler, vmi, step)
    }
    const queue = queues.get(uid) ?? createWorkQueue(context, `virt-handler ${host.name}`, work)
    queues.set(uid, queue)
    return queue
  }

  return {
    see: (vmiUid) => queueOf(vmiUid).add('see'),
    async launcherEnded(pod, outcome) {
      const vmi = instanceOf(vmiUidOf(pod))
      if (vmi === undefined || isVmiFinal(vmi) || vmi.status?.nodeName !== host.name || !isLauncher(pod)) return
      await change(handler, vmi, (ended) => {
        if (!isVmiFinal(ended)) enterPhase(ended, outcome, timestamp(context))
      })
    },
    connected() {
      heartbeat.beat()
      for (const vmi of readAll(context.api, 'virtualmachineinstances')) queueOf(vmi.metadata.uid).add('see')
    },
    stop() {
      heartbeat.stop()
      isStopped = true
      for (const queue of queues.values()) queue.stop()
    },
  }
}
