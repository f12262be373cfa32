/** The array's pods, attachments and the leader's Lease as the failover planner reads them, and its steps on them. */
import type { Snapshot } from '../../../domain/failover/plan/snapshot.ts'
import type { Step } from '../../../domain/failover/plan/steps.ts'
import { excuseWrites, runsRelease } from '../observer/array.ts'
import { writeToApi } from '../world/api.ts'
import type { ArrayVolume } from '../world/array.ts'
import type { SimNode, World } from '../world/world.ts'
import { replacePod } from './array-hosts.ts'

const DRIVER = 'array.example.com'
const named = (name: string) => ({ uid: name, name, namespace: 'sim', resourceVersion: '1' })
const uidOf = ({ name, pod }: ArrayVolume): string => `${name}-${pod}`

/** Kubernetes' own eviction is modelled for the VMs on DRBD only, so these pods tolerate it. */
const podOf = (volume: ArrayVolume, nodeName: string): Snapshot['pods'][number] => ({
  ...named(uidOf(volume)),
  nodeName,
  phase: 'Running',
  labels: {},
  annotations: {},
  owner: { kind: 'StatefulSet', name: volume.name, uid: volume.name },
  finalizers: [],
  isTerminating: volume.isTerminating,
  deletionGracePeriodSeconds: undefined,
  tolerations: ['not-ready', 'unreachable', 'out-of-service'].map((key) => ({
    key: `node.kubernetes.io/${key}`,
    operator: 'Exists',
    effect: 'NoExecute',
  })),
  priority: 0,
  volumes: [{ kind: 'claim', claim: volume.name, isReadOnly: false }],
  requests: { cpuMilli: 0, memoryBytes: 0 },
})

export function withArrayObjects({ array, nodes }: World, snapshot: Snapshot): Snapshot {
  if (!array) return snapshot
  const nameOf = (index = -1): string => nodes[index]?.name ?? ''
  const isFenced = ({ node }: { readonly node: number | undefined }): boolean => snapshot.nodes.has(nameOf(node))
  const volumes: Snapshot['volumes'] = new Map(
    array.volumes.map(({ name, isOfVm }) => {
      const accessModes = [isOfVm ? 'ReadWriteMany' : 'ReadWriteOnce']
      return [name, { ...named(name), claim: named(name), accessModes, driver: DRIVER, handle: name, isNodeLocal: false }] as const
    }),
  )
  const { leader } = array
  return {
    ...snapshot,
    pods: [...snapshot.pods, ...array.volumes.filter(isFenced).map((volume) => podOf(volume, nameOf(volume.node)))],
    volumes: new Map([...snapshot.volumes, ...volumes]),
    volumeAttachments: array.mounts.filter(isFenced).map(({ volume: { name }, node }) => ({
      ...named(`${name} ${node}`),
      attacher: DRIVER,
      nodeName: nameOf(node),
      persistentVolume: name,
      isTerminating: false,
      finalizers: [],
    })),
    leases: [{ ...named('leader'), holder: !leader || leader.isReleased ? '' : `${nameOf(leader.node)}_${leader.boot}`, renewTime: '' }],
  }
}

/** @returns whether the step was one of the array's */
export function executeOnArray(world: World, node: SimNode, step: Step): boolean {
  const { array } = world
  const leader = array?.leader
  if (step.kind === 'release-lease' && leader) {
    writeToApi(world, node, { isAsRead: () => array.leader === leader, apply: () => void (leader.isReleased = true) })
    return true
  }
  if (step.kind !== 'delete-pod') return false
  const volume = array?.volumes.find((one) => uidOf(one) === step.pod.uid)
  const holder = world.nodes[volume?.node ?? -1]
  if (!volume || !holder) return false
  if (runsRelease(node) && array?.releasedBoot.get(holder.index) === holder.boot) excuseWrites(world, holder, 'releasedAgents')
  writeToApi(world, node, {
    isAsRead: () => uidOf(volume) === step.pod.uid,
    apply: () => {
      replacePod(volume)
      world.count('array failovers')
      world.note(`${node.name} deletes the pod of ${volume.name} on ${holder.name}`)
    },
  })
  return true
}
