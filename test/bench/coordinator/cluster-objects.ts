/** A simulated cluster for one agent: its objects, what KubeVirt and the ReplicaSets make of pods that go, and kubelets that say that they live. */
import { randomUUID } from 'node:crypto'
import type { Store } from '../../../src/testbed/stand-ins/apiserver/store.ts'
import { roomOf } from '../node/simulated-peers.ts'

export interface ClusterSize {
  readonly nodes: number
  /** Launchers among them. */
  readonly pods: number
  readonly vms: number
}

const NAMESPACE = 'vms'
const DRIVER = 'rbd.csi.ceph.com'
/** What a real object has besides the few fields that matter here. */
const filler = 'x'.repeat(5_000)
const annotations = { filler }
const ROOM_LABEL = 'topology.kubernetes.io/zone'
/** KubeVirt and the scheduler take longer. */
const REPLACED_AFTER_MS = 1_000

export const nodeNames = (count: number): readonly string[] =>
  Array.from({ length: count }, (_, index) => `n${String(index).padStart(3, '0')}`)

const ownedBy = (kind: string, name: string, uid: string): object => ({
  ownerReferences: [{ apiVersion: 'v1', kind, name, uid, controller: true, blockOwnerDeletion: true }],
})

/** Kubernetes gives them to every pod. */
const tolerations = ['not-ready', 'unreachable'].map((condition) => ({
  key: `node.kubernetes.io/${condition}`,
  operator: 'Exists',
  effect: 'NoExecute',
  tolerationSeconds: 300,
}))

const containers = [{ name: 'c', resources: { requests: { cpu: '10m', memory: '16Mi' } } }]

function runVm(store: Store, name: string, nodeName: string): void {
  const vm = store.get('virtualmachines', NAMESPACE, name)
  const vmi = store.create('virtualmachineinstances', {
    metadata: { name, namespace: NAMESPACE, annotations, ...ownedBy('VirtualMachine', name, vm?.metadata.uid ?? '') },
    spec: { domain: { devices: {} }, volumes: [{ name: 'root', persistentVolumeClaim: { claimName: name } }] },
    status: { phase: 'Running', nodeName },
  })
  store.create('pods', {
    metadata: {
      generateName: `virt-launcher-${name}-`,
      namespace: NAMESPACE,
      annotations,
      labels: { 'kubevirt.io': 'virt-launcher', 'vm.kubevirt.io/name': name },
      ...ownedBy('VirtualMachineInstance', name, vmi.metadata.uid),
    },
    spec: { nodeName, tolerations, containers, volumes: [{ name: 'root', persistentVolumeClaim: { claimName: name } }] },
    status: { phase: 'Running' },
  })
  store.create('volumeattachments', {
    metadata: { name: `csi-${name}-${nodeName}` },
    spec: { attacher: DRIVER, nodeName, source: { persistentVolumeName: name } },
    status: { attached: true },
  })
}

function createVm(store: Store, index: number, nodeName: string): void {
  const name = `vm-${String(index).padStart(4, '0')}`
  const claimRef = { apiVersion: 'v1', kind: 'PersistentVolumeClaim', namespace: NAMESPACE, name }
  store.create('persistentvolumes', {
    metadata: { name, annotations },
    spec: { accessModes: ['ReadWriteMany'], claimRef, csi: { driver: DRIVER, volumeHandle: name } },
    status: { phase: 'Bound' },
  })
  store.create('virtualmachines', {
    metadata: { name, namespace: NAMESPACE, annotations },
    spec: { runStrategy: 'Always', template: { spec: { domain: { devices: {} } } } },
  })
  runVm(store, name, nodeName)
}

function createPod(store: Store, nodeName: string, kind: 'DaemonSet' | 'ReplicaSet'): void {
  store.create('pods', {
    // Five characters are too few for so many.
    metadata: { name: `app-${randomUUID()}`, namespace: 'default', annotations, ...ownedBy(kind, 'app', 'app') },
    spec: { nodeName, tolerations, containers },
    status: { phase: 'Running' },
  })
}

/** Every tenth pod that is no VM belongs to a DaemonSet. */
export function createObjects(store: Store, { nodes, pods, vms }: ClusterSize): void {
  const names = nodeNames(nodes)
  const nodeOf = (index: number): string => names[index % nodes] ?? ''
  store.create('namespaces', { metadata: { name: NAMESPACE } })
  for (const [index, name] of names.entries())
    store.create('nodes', {
      metadata: { name, annotations, labels: { [ROOM_LABEL]: roomOf(index) } },
      status: { conditions: [{ type: 'Ready', status: 'True' }], allocatable: { cpu: '64', memory: '256Gi', pods: '250' } },
    })
  for (let index = 0; index < vms; index += 1) createVm(store, index, nodeOf(index))
  for (let index = 0; index < pods - vms; index += 1)
    createPod(store, nodeOf(index), Math.floor(index / nodes) % 10 === 0 ? 'DaemonSet' : 'ReplicaSet')
}

export interface Replaced {
  /** Wall-clock time at which the Fence was there. */
  readonly fencedAtMs: number | undefined
  /** Wall-clock times at which the old pods of VMs were gone. */
  readonly vmsAtMs: readonly number[]
  /** Others that were gone. */
  readonly others: number
}

/** Recreates deleted pods on a survivor. */
export function replaceWhatGoes(store: Store, survivors: readonly string[]): () => Replaced {
  const vmsAtMs: number[] = []
  let others = 0
  let fencedAtMs: number | undefined
  store.onChange(({ type, plural, object }) => {
    if (plural === 'fences') fencedAtMs ??= Date.now()
    if (type !== 'DELETED' || plural !== 'pods') return
    const survivor = survivors[(vmsAtMs.length + others) % survivors.length] ?? ''
    const name = object.metadata.labels?.['vm.kubevirt.io/name']
    if (name === undefined) {
      others += 1
      setTimeout(() => createPod(store, survivor, 'ReplicaSet'), REPLACED_AFTER_MS)
      return
    }
    vmsAtMs.push(Date.now())
    const { nodeName } = object['spec'] as { readonly nodeName: string }
    store.remove('volumeattachments', undefined, `csi-${name}-${nodeName}`)
    store.remove('virtualmachineinstances', NAMESPACE, name)
    setTimeout(() => runVm(store, name, survivor), REPLACED_AFTER_MS)
  })
  return () => ({ fencedAtMs, vmsAtMs, others })
}

const LEASES = 'kube-node-lease'
const RENEWED_EVERY_MS = 10_000

export interface Kubelets {
  /** Those of the room that is lost. */
  readonly lose: () => void
  readonly bringBack: () => void
}

/** The kubelets renew their Leases at different times, as real ones do. */
export function startKubelets(store: Store, names: readonly string[], isToBeLost: (name: string) => boolean): Kubelets {
  let isLost = false
  const setReady = (name: string, status: string): void => {
    const node = store.get('nodes', undefined, name)
    if (node)
      store.update('nodes', { ...node, status: { ...(node['status'] as object), conditions: [{ type: 'Ready', status }] } }, 'status')
  }
  const renew = (name: string): void => {
    const lease = store.get('leases', LEASES, name)
    const spec = { holderIdentity: name, leaseDurationSeconds: 40, renewTime: new Date().toISOString().replace('Z', '000Z') }
    if (lease) store.update('leases', { ...lease, spec })
    else store.create('leases', { metadata: { name, namespace: LEASES }, spec })
  }
  for (const [index, name] of names.entries()) {
    renew(name)
    const beginMs = (index * RENEWED_EVERY_MS) / names.length
    setTimeout(() => setInterval(() => (isLost && isToBeLost(name) ? undefined : renew(name)), RENEWED_EVERY_MS), beginMs)
  }
  const setLost = (isLostNow: boolean): void => {
    isLost = isLostNow
    for (const name of names.filter(isToBeLost)) setReady(name, isLostNow ? 'Unknown' : 'True')
  }
  return { lose: () => setLost(true), bringBack: () => setLost(false) }
}

export function annotateNode(store: Store, name: string, annotation: string, value: string): void {
  const node = store.get('nodes', undefined, name)
  if (!node) throw new Error(`there is no node ${name}`)
  store.update('nodes', { ...node, metadata: { ...node.metadata, annotations: { ...node.metadata.annotations, [annotation]: value } } })
}
