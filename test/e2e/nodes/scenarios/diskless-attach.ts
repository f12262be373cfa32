/** How long LINSTOR needs to attach twelve volumes on a node without a replica after the loss of a room, and what the agents add. */
import { VM_IMAGE } from '../build/images.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { inSatellite, isInSync, linstor } from '../piraeus/linstor-volumes.ts'
import { type Attachment, withTimeline } from '../piraeus/timeline.ts'
import { VMS } from '../vm/disks.ts'
import { createClaim } from '../vm/vm-workload.ts'
import { prepareDiskless } from './diskless.ts'
import { stalledBy } from './drbd.ts'
import { releaseTimesMs } from './many-volumes.ts'
import { inSeconds, type NodeScenario } from './state.ts'
import { unfenceAll } from './steps.ts'

const HOLDER = 'many-disks'
const NAMES = Array.from({ length: 12 }, (_, index) => `extra-${index}`)

/** The volumes stay, so that the scenario can be repeated. Their pod keeps all of them open for writing. */
async function createHolder(lab: Lab): Promise<void> {
  if ((await lab.cluster.kubectl('get', 'statefulset', HOLDER, '--ignore-not-found')) !== '') return
  for (const [index, name] of NAMES.entries()) {
    const volume = { resource_definition_name: `pvc-${name}`, volume_sizes: [4_096] }
    await linstor(`resource-groups/group-${VMS[index % VMS.length]}/spawn`, volume)
    await createClaim(lab.cluster.client, name, 'Block')
  }
  await lab.until('the replicas are in sync', () => isInSync(lab.machine('a1')))
  const command = ['/bin/sh', '-c', 'for disk in /dev/extra-*; do sleep infinity 3<>$disk & done; wait']
  const volumeDevices = NAMES.map((name) => ({ name, devicePath: `/dev/${name}` }))
  const spec = {
    terminationGracePeriodSeconds: 1,
    dnsPolicy: 'Default',
    automountServiceAccountToken: false,
    containers: [{ name: 'holder', image: VM_IMAGE, command, volumeDevices }],
    volumes: NAMES.map((name) => ({ name, persistentVolumeClaim: { claimName: name } })),
  }
  const labels = { holder: HOLDER }
  await lab.cluster.client.create('/apis/apps/v1/namespaces/default/statefulsets', {
    metadata: { name: HOLDER },
    spec: { replicas: 0, serviceName: HOLDER, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  })
}

const untilOpenOn = (lab: Lab, node: string): Promise<number> =>
  lab.until(`all volumes are open on ${node}`, async () => {
    const status = await inSatellite(lab.machine(node), 'drbdsetup status')
    return NAMES.every((name) => status.includes(`pvc-${name} role:Primary`))
  })

async function startOn(lab: Lab, node: string): Promise<void> {
  const others = `--selector=kubernetes.io/hostname!=${node}`
  await lab.cluster.kubectl('cordon', others)
  await lab.cluster.kubectl('scale', 'statefulset', HOLDER, '--replicas=1')
  await untilOpenOn(lab, node)
  await lab.cluster.kubectl('uncordon', others)
}

/** linstor-csi leaves a diskless resource in place if its attach was retried. The next attach would then have nothing to do. */
async function stop(lab: Lab): Promise<void> {
  await lab.cluster.kubectl('scale', 'statefulset', HOLDER, '--replicas=0')
  await lab.until('all volumes are detached', async () => !(await lab.cluster.kubectl('get', 'volumeattachments')).includes('extra-'))
  await Promise.all(NAMES.map((name) => linstor(`resource-definitions/pvc-${name}/resources/b2`, {}, 'DELETE')))
  await lab.until('b2 has none of the volumes', async () => !(await inSatellite(lab.machine('b2'), 'drbdsetup status')).includes('extra-'))
}

/** When the first attach on b2 was requested during the work, and when the last one was done. */
async function timeAttach(lab: Lab, work: () => Promise<unknown>): Promise<{ readonly requestedMs: number; readonly attachedMs: number }> {
  let requestedMs = Infinity
  const attachedMs = new Map<string, number>()
  const watch = lab.cluster.client.watch<Attachment>('/apis/storage.k8s.io/v1/volumeattachments', (_, { metadata, spec, status }) => {
    if (spec.nodeName !== 'b2' || !spec.source.persistentVolumeName.includes('extra-')) return
    requestedMs = Math.min(requestedMs, Date.now())
    if (status.attached && !attachedMs.has(metadata.name)) attachedMs.set(metadata.name, Date.now())
  })
  await work().finally(() => watch.stop())
  return { requestedMs, attachedMs: Math.max(...attachedMs.values()) }
}

export const disklessAttach: NodeScenario = {
  name: 'drbd-diskless-attach',
  run: async (lab) => {
    const b2 = await prepareDiskless(lab)
    const a1 = lab.machine('a1')
    await createHolder(lab)
    await startOn(lab, 'a1')
    await prepareDiskless(lab)
    await lab.cluster.kubectl('cordon', 'b1')
    const lostAt = new Date()
    const { requestedMs, attachedMs } = await withTimeline(lab, (start) => {
      start()
      return timeAttach(lab, () => stalledBy(lab, a1.powerOff).then(() => untilOpenOn(lab, 'b2')))
    })
    const freeMs = Math.max(...(await releaseTimesMs(lab, b2.name, lostAt)))
    await lab.cluster.kubectl('uncordon', 'b1')
    const unfenced = await unfenceAll(lab, [a1])
    await stop(lab)
    const [requested, attached] = [requestedMs, attachedMs].map((atMs) => inSeconds(atMs - lostAt.getTime()))
    return `the attach is requested at ${requested} and done at ${attached}, and the last unlock is at ${inSeconds(freeMs)}; ${unfenced}`
  },
}
