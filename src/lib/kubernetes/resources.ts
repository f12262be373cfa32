/**
 * The paths of API objects, and the fields that all kinds share. Each kind has one parser, whose result is its view: a few fields, so that
 * a room of thousands of pods stays small in memory.
 */
import { at, listAt, mapAt, numberAt, textAt } from './reading.ts'

export const paths = {
  nodes: '/api/v1/nodes',
  node: (name: string) => `/api/v1/nodes/${name}`,
  pods: '/api/v1/pods',
  pod: (namespace: string, name: string) => `/api/v1/namespaces/${namespace}/pods/${name}`,
  configMaps: (namespace: string) => `/api/v1/namespaces/${namespace}/configmaps`,
  persistentVolumes: '/api/v1/persistentvolumes',
  leases: '/apis/coordination.k8s.io/v1/leases',
  leasesIn: (namespace: string) => `/apis/coordination.k8s.io/v1/namespaces/${namespace}/leases`,
  lease: (namespace: string, name: string) => `/apis/coordination.k8s.io/v1/namespaces/${namespace}/leases/${name}`,
  volumeAttachments: '/apis/storage.k8s.io/v1/volumeattachments',
  events: (namespace: string) => `/apis/events.k8s.io/v1/namespaces/${namespace}/events`,
  fences: '/apis/roomfence.io/v1/fences',
  fence: (name: string) => `/apis/roomfence.io/v1/fences/${name}`,
  operatorRequests: '/apis/roomfence.io/v1/operatorrequests',
  operatorRequest: (name: string) => `/apis/roomfence.io/v1/operatorrequests/${name}`,
  admissionPolicies: '/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies',
  admissionPolicyBindings: '/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings',
  virtualMachines: '/apis/kubevirt.io/v1/virtualmachines',
  virtualMachine: (namespace: string, name: string) => `/apis/kubevirt.io/v1/namespaces/${namespace}/virtualmachines/${name}`,
  virtualMachineInstances: '/apis/kubevirt.io/v1/virtualmachineinstances',
  virtualMachineInstance: (namespace: string, name: string) =>
    `/apis/kubevirt.io/v1/namespaces/${namespace}/virtualmachineinstances/${name}`,
  startVirtualMachine: (namespace: string, name: string) =>
    `/apis/subresources.kubevirt.io/v1/namespaces/${namespace}/virtualmachines/${name}/start`,
} as const

export const nameOf = (object: unknown): string => textAt(object, 'metadata', 'name')
export const namespaceOf = (object: unknown): string => textAt(object, 'metadata', 'namespace')
export const fullNameOf = (object: unknown): string => `${namespaceOf(object)}/${nameOf(object)}`

export const named = (object: unknown) => ({
  uid: textAt(object, 'metadata', 'uid'),
  name: nameOf(object),
  resourceVersion: textAt(object, 'metadata', 'resourceVersion'),
})
export const namespaced = (object: unknown) => ({ ...named(object), namespace: namespaceOf(object) })
export const isTerminating = (object: unknown): boolean => textAt(object, 'metadata', 'deletionTimestamp') !== ''

export function controllerOf(object: unknown) {
  const owner = listAt(object, 'metadata', 'ownerReferences').find((reference) => at(reference, 'controller') === true)
  return owner === undefined ? undefined : { kind: textAt(owner, 'kind'), name: textAt(owner, 'name'), uid: textAt(owner, 'uid') }
}

/** Our own annotations only (`roomfence.io/...`) and the few of others we read: annotations can be a quarter of a megabyte. */
export const annotationsOf = (object: unknown): { readonly [key: string]: string } =>
  Object.fromEntries(
    Object.entries(mapAt(object, 'metadata', 'annotations')).filter(
      ([key]) => key.startsWith('roomfence.io/') || key === 'kubernetes.io/config.mirror',
    ),
  )

/** The entry of `status.conditions` with this type and status. */
export const findCondition = (object: unknown, type: string, status: 'True' | 'False'): unknown =>
  listAt(object, 'status', 'conditions').find((one) => textAt(one, 'type') === type && textAt(one, 'status') === status)

/** Of the condition PodScheduled, which KubeVirt copies to its instances: `0/4 nodes are available: ...`. */
export function unschedulable(object: unknown): string | undefined {
  const unscheduled = findCondition(object, 'PodScheduled', 'False')
  return textAt(unscheduled, 'reason') === 'Unschedulable' ? textAt(unscheduled, 'message') : undefined
}

export type LeaseView = Readonly<ReturnType<typeof leaseView>>

export const leaseView = (object: unknown) => ({
  ...namespaced(object),
  holder: textAt(object, 'spec', 'holderIdentity'),
  renewTime: textAt(object, 'spec', 'renewTime'),
  durationMs: 1_000 * (numberAt(object, 'spec', 'leaseDurationSeconds') ?? 0),
})

const suffixes: { readonly [suffix: string]: number } = {
  m: 1e-3,
  '': 1,
  k: 1e3,
  M: 1e6,
  G: 1e9,
  T: 1e12,
  P: 1e15,
  Ki: 2 ** 10,
  Mi: 2 ** 20,
  Gi: 2 ** 30,
  Ti: 2 ** 40,
  Pi: 2 ** 50,
}

/** Parses a quantity such as `250m` or `2Gi`. Invalid input gives 0. */
export function quantity(text: string): number {
  const match = /^([0-9.]+(?:e[0-9]+)?)([a-zA-Z]*)$/.exec(text)
  const factor = suffixes[match?.[2] ?? '']
  return match === null || factor === undefined ? 0 : Number(match[1]) * factor
}

/** By resource name, as whole numbers: `cpu` in thousandths of a core. Every pod requests one of `pods`. */
export type Amounts = { readonly [resource: string]: number }

export const wholeAmount = (resource: string, amount: number): number =>
  Math.ceil(resource === 'cpu' ? Math.round(1e6 * amount) / 1_000 : amount)
