/**
 * How virt-handler ends a live migration. No memory is copied: the guest's process stops on the source, and one for the same instance
 * then starts in the target pod. The pause between them is therefore a property of this stand-in, and not of KubeVirt.
 */
import pRetry from 'p-retry'
import { csiVolumesOf, isPodFinal, locationOf, type MigrationState, type Pod, type VirtualMachineInstance } from '../objects.ts'
import { timestamp } from '../work-queue.ts'
import type { NodeContext } from './node-api.ts'
import type { NodeHost } from './node-host.ts'
import { endedStatus } from './pod-status.ts'

/** On an instance: how many ms its migrations take, or `fail`. Without it they never end, so that a test can interrupt one. */
export const MIGRATION_ANNOTATION = 'demo.roomfence.io/migration-ms'
export const MIGRATION_FAILURE = 'the connection to the target was lost'
const UNTIL_DEMOTED = { retries: 20, minTimeout: 200, factor: 1, unref: true }

export interface MigratingNode {
  readonly context: NodeContext
  readonly host: NodeHost
  /** Runs `work` while the kubelet leaves this pod alone. */
  readonly holding: (pod: Pod, work: () => Promise<void>) => Promise<void>
  readonly kubeletApi: NodeContext['api']
}

const changeState = async ({ context }: MigratingNode, vmi: VirtualMachineInstance, change: Partial<MigrationState>, node?: string) =>
  context.api.amend('virtualmachineinstances', locationOf(vmi), ({ metadata, status }) => {
    if (!status?.migrationState || status.migrationState.migrationUid !== vmi.status?.migrationState?.migrationUid) return
    Object.assign(status.migrationState, change)
    if (node === undefined || status.migrationState.failed === true) return
    status.nodeName = node
    metadata.labels = { ...metadata.labels, 'kubevirt.io/nodeName': node }
  })

async function endPod({ context, kubeletApi }: MigratingNode, pod: Pod, phase: 'Succeeded' | 'Failed'): Promise<void> {
  await kubeletApi.amend('pods', locationOf(pod), (ended) => {
    if (!isPodFinal(ended)) ended.status = endedStatus(ended, phase, timestamp(context))
  })
}

/** In a real migration both nodes are Primary. The stand-in for DRBD allows only one, so this waits for the other node's demotion. */
async function startGuest({ host, kubeletApi }: MigratingNode, vmi: VirtualMachineInstance, pod: Pod): Promise<void> {
  const { uid, name, namespace = '' } = pod.metadata
  const volumes = csiVolumesOf(kubeletApi, pod).map(({ spec }) => spec.csi?.volumeHandle ?? '')
  const vm = { name: vmi.metadata.name, vmiUid: vmi.metadata.uid }
  await pRetry(() => host.startPod({ uid, namespace, name, volumes, vm }), UNTIL_DEMOTED)
}

/** On the source, when the time of the migration has passed. */
export async function handOver(node: MigratingNode, vmi: VirtualMachineInstance, launcher: Pod): Promise<void> {
  if (vmi.metadata.annotations?.[MIGRATION_ANNOTATION] === 'fail') {
    const endTimestamp = timestamp(node.context)
    await changeState(node, vmi, { endTimestamp, completed: true, failed: true, failureReason: MIGRATION_FAILURE })
    return
  }
  await node.holding(launcher, async () => {
    await node.host.stopPod(launcher.metadata.uid)
    const ended = await changeState(node, vmi, { endTimestamp: timestamp(node.context) }, vmi.status?.migrationState?.targetNode)
    // If the target has failed meanwhile, the guest continues here.
    await (ended?.status?.nodeName === node.host.name ? startGuest(node, vmi, launcher) : endPod(node, launcher, 'Succeeded'))
  })
}

/** On the target, when the source has ended the migration. */
export async function takeOver(node: MigratingNode, vmi: VirtualMachineInstance, target: Pod): Promise<void> {
  await node.holding(target, async () => {
    await node.host.stopPod(target.metadata.uid)
    if (vmi.status?.migrationState?.failed === true) {
      await endPod(node, target, 'Failed')
      return
    }
    await startGuest(node, vmi, target)
    await changeState(node, vmi, { completed: true })
  })
}
