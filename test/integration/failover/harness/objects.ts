/** The workloads of the tests, for both backends. */
import type { DataGate } from '../../../../src/domain/failover/fence/proofs.ts'
import { BOOT_ANNOTATION } from '../../../../src/testbed/stand-ins/cluster/node/virt-handler.ts'
import { amend } from '../../../../src/testbed/stand-ins/cluster/objects.ts'
import { type AccessMode, createClaim } from '../../../e2e/cluster/objects/volumes.ts'
import { type ApiClient, type ApiObject, isApiError } from '../../../support/api-client.ts'
import { LOST_ROOM, SURVIVING_ROOM } from './backend.ts'
import type { Cluster } from './cluster.ts'
import type { AnyObject } from './recording.ts'

export interface PodRequest {
  readonly name: string
  /** Where the scheduler puts it while that room has a node for it; undefined: anywhere. */
  readonly room?: string | undefined
  readonly labels?: Readonly<Record<string, string>>
  readonly annotations?: Readonly<Record<string, string>>
  /** Merged into the pod's spec. */
  readonly podSpec?: Readonly<Record<string, unknown>>
}

const ZONE_LABEL = 'topology.kubernetes.io/zone'

const preferring = (key: string, value: string): Readonly<Record<string, unknown>> => {
  const preference = { matchExpressions: [{ key, operator: 'In', values: [value] }] }
  return { affinity: { nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, preference }] } } }
}
const preferringRoom = (room: string | undefined): object => (room === undefined ? {} : preferring(ZONE_LABEL, room))
export const preferringNode = (node: string): Readonly<Record<string, unknown>> => preferring('kubernetes.io/hostname', node)

const podTemplate = ({ name, room, labels, annotations, podSpec }: PodRequest): { metadata: object; spec: object } => ({
  metadata: { labels: { app: name, ...labels }, annotations: annotations ?? {} },
  spec: {
    terminationGracePeriodSeconds: 1,
    containers: [{ name: 'main', image: 'registry.example/pause:1', resources: { requests: { cpu: '10m', memory: '8Mi' } } }],
    ...preferringRoom(room),
    ...podSpec,
  },
})

const ensure = async (api: ApiClient, path: string, object: unknown): Promise<void> => {
  await api.create(path, object).catch((error: unknown) => {
    if (!isApiError(error, 409)) throw error
  })
}

const appsPath = (namespace: string, plural: string): string => `/apis/apps/v1/namespaces/${namespace}/${plural}`

const createApp = async (api: ApiClient, namespace: string, plural: string, wanted: PodRequest, spec: object): Promise<ApiObject> =>
  api.create(appsPath(namespace, plural), {
    metadata: { name: wanted.name },
    spec: { selector: { matchLabels: { app: wanted.name } }, template: podTemplate(wanted), ...spec },
  })

export const createDeployment = async (api: ApiClient, namespace: string, wanted: PodRequest & { readonly replicas?: number }) =>
  createApp(api, namespace, 'deployments', wanted, { replicas: wanted.replicas ?? 1 })

export const createDaemonSet = async (api: ApiClient, namespace: string, wanted: PodRequest) =>
  createApp(api, namespace, 'daemonsets', wanted, {})

/** With `accessMode` each pod has a claim `disk-<name>-<ordinal>`, made ahead. */
export async function createStatefulSet(
  api: ApiClient,
  namespace: string,
  wanted: PodRequest & { readonly replicas?: number; readonly accessMode?: AccessMode },
): Promise<ApiObject> {
  const { name, replicas = 1, accessMode } = wanted
  if (accessMode !== undefined)
    for (let ordinal = 0; ordinal < replicas; ordinal++)
      await createClaim(api, { namespace, name: `disk-${name}-${ordinal}`, accessMode, volumeMode: 'Filesystem' })
  const claim = { accessModes: [accessMode], storageClassName: 'replicated', resources: { requests: { storage: '1Gi' } } }
  return createApp(api, namespace, 'statefulsets', wanted, {
    serviceName: name,
    replicas,
    podManagementPolicy: 'Parallel',
    ...(accessMode === undefined ? {} : { volumeClaimTemplates: [{ metadata: { name: 'disk' }, spec: claim }] }),
  })
}

export const createJob = async (api: ApiClient, namespace: string, wanted: PodRequest & { readonly spec?: object }): Promise<ApiObject> => {
  const template = podTemplate({ ...wanted, podSpec: { restartPolicy: 'Never', ...wanted.podSpec } })
  return api.create(`/apis/batch/v1/namespaces/${namespace}/jobs`, {
    metadata: { name: wanted.name },
    spec: { completions: 1, parallelism: 1, backoffLimit: 10, podReplacementPolicy: 'Failed', template, ...wanted.spec },
  })
}

/** A pod without an owner. */
export const createPod = async (
  api: ApiClient,
  namespace: string,
  wanted: PodRequest & { readonly node?: string; readonly finalizers?: readonly string[] },
): Promise<ApiObject> => {
  const { metadata, spec } = podTemplate(wanted)
  return api.create(`/api/v1/namespaces/${namespace}/pods`, {
    metadata: { ...metadata, name: wanted.name, ...(wanted.finalizers === undefined ? {} : { finalizers: wanted.finalizers }) },
    spec: { ...spec, ...(wanted.node === undefined ? {} : { nodeName: wanted.node }) },
  })
}

export interface VmRequest {
  readonly name: string
  readonly room?: string | undefined
  readonly runStrategy?: 'Always' | 'RerunOnFailure' | 'Manual' | 'Once' | 'Halted' | 'WaitAsReceiver'
  /** The access mode of its disk, or `none`. Defaults to ReadWriteMany. */
  readonly disk?: AccessMode | 'none'
  /** Only these nodes may run it. The default is all. */
  readonly replicaNodes?: readonly string[]
  readonly labels?: Readonly<Record<string, string>>
  readonly annotations?: Readonly<Record<string, string>>
  /** On the instance. */
  readonly instanceAnnotations?: Readonly<Record<string, string>>
  readonly instanceLabels?: Readonly<Record<string, string>>
  readonly priorityClassName?: string
  /** The guest boots so long; `never`: it hangs in Scheduled. */
  readonly bootMs?: number | 'never'
  /** Merged into the instance's spec. */
  readonly spec?: Readonly<Record<string, unknown>>
}

const bootAnnotations = (bootMs: VmRequest['bootMs']): Record<string, string> =>
  bootMs === undefined ? {} : { [BOOT_ANNOTATION]: String(bootMs) }

const instanceSpec = ({ name, room, disk = 'ReadWriteMany', priorityClassName, spec }: VmRequest): object => ({
  evictionStrategy: disk === 'ReadWriteMany' ? 'LiveMigrate' : 'None',
  terminationGracePeriodSeconds: 30,
  ...(priorityClassName === undefined ? {} : { priorityClassName }),
  ...preferringRoom(room),
  domain: {
    cpu: { cores: 1 },
    memory: { guest: '128Mi' },
    devices: {
      disks: disk === 'none' ? [] : [{ name: 'root', disk: { bus: 'virtio' } }],
      interfaces: [{ name: 'default', masquerade: {} }],
    },
  },
  networks: [{ name: 'default', pod: {} }],
  volumes: disk === 'none' ? [] : [{ name: 'root', persistentVolumeClaim: { claimName: name } }],
  ...spec,
})

const ensureDisk = async (api: ApiClient, namespace: string, { name, disk = 'ReadWriteMany', replicaNodes }: VmRequest): Promise<void> => {
  if (disk !== 'none') await createClaim(api, { namespace, name, accessMode: disk, replicaNodes })
}

export const kubevirtPath = (namespace: string, plural: string): string => `/apis/kubevirt.io/v1/namespaces/${namespace}/${plural}`

/** With its disk. A Manual VM needs its start asked for. */
export async function createVm(api: ApiClient, namespace: string, wanted: VmRequest): Promise<ApiObject> {
  await ensureDisk(api, namespace, wanted)
  const { name, runStrategy = 'Always', labels, annotations, instanceAnnotations, instanceLabels, bootMs } = wanted
  return api.create(kubevirtPath(namespace, 'virtualmachines'), {
    apiVersion: 'kubevirt.io/v1',
    kind: 'VirtualMachine',
    metadata: { name, labels: labels ?? {}, annotations: annotations ?? {} },
    spec: {
      runStrategy,
      template: {
        metadata: {
          labels: { 'test.roomfence.io/vm': name, ...instanceLabels },
          annotations: { ...bootAnnotations(bootMs), ...instanceAnnotations },
        },
        spec: instanceSpec(wanted),
      },
    },
  })
}

/** Resolves with their instances when they run on the first node of the lost room. They can move to the first surviving node. */
export async function runVms(cluster: Cluster, ...vms: readonly (string | VmRequest)[]): Promise<readonly AnyObject[]> {
  const replicaNodes = [SURVIVING_ROOM, LOST_ROOM].flatMap((room) => cluster.nodesOf(room).slice(0, 1))
  const requests = vms.map((vm): VmRequest => ({ room: LOST_ROOM, replicaNodes, ...(typeof vm === 'string' ? { name: vm } : vm) }))
  for (const request of requests) {
    await createVm(cluster.api, cluster.namespace, request)
    if (request.runStrategy === 'Manual') await cluster.startVm(request.name)
  }
  return Promise.all(requests.map(async ({ name, room = LOST_ROOM }) => cluster.vmiRuns(name, room)))
}

/** An instance that no VirtualMachine made. */
export async function createVmi(
  api: ApiClient,
  namespace: string,
  wanted: Omit<VmRequest, 'runStrategy' | 'annotations'>,
): Promise<ApiObject> {
  await ensureDisk(api, namespace, wanted)
  return api.create(kubevirtPath(namespace, 'virtualmachineinstances'), {
    apiVersion: 'kubevirt.io/v1',
    kind: 'VirtualMachineInstance',
    metadata: {
      name: wanted.name,
      labels: wanted.labels ?? {},
      annotations: { ...bootAnnotations(wanted.bootMs), ...wanted.instanceAnnotations },
    },
    spec: instanceSpec(wanted),
  })
}

export const createPriorityClass = async (api: ApiClient, name: string, value: number): Promise<void> =>
  ensure(api, '/apis/scheduling.k8s.io/v1/priorityclasses', {
    apiVersion: 'scheduling.k8s.io/v1',
    kind: 'PriorityClass',
    metadata: { name },
    value,
  })

export interface SetRequest {
  readonly name: string
  readonly room: string
  readonly replicas: number
}

const template = ({ name, room }: SetRequest): object => ({
  metadata: { labels: { 'test.roomfence.io/set': name } },
  spec: instanceSpec({ name, room, disk: 'none' }),
})
const selectorOf = (name: string): object => ({ matchLabels: { 'test.roomfence.io/set': name } })

/** A VirtualMachinePool: VMs `<name>-0` and so on, without disks. */
export const createPool = async ({ api, namespace }: Cluster, wanted: SetRequest): Promise<ApiObject> =>
  api.create(`/apis/pool.kubevirt.io/v1beta1/namespaces/${namespace}/virtualmachinepools`, {
    apiVersion: 'pool.kubevirt.io/v1beta1',
    kind: 'VirtualMachinePool',
    metadata: { name: wanted.name },
    spec: {
      replicas: wanted.replicas,
      selector: selectorOf(wanted.name),
      virtualMachineTemplate: {
        metadata: { labels: { 'test.roomfence.io/set': wanted.name } },
        spec: { runStrategy: 'Always', template: template(wanted) },
      },
    },
  })

/** A VirtualMachineInstanceReplicaSet: instances with names at random, without disks. */
export const createReplicaSet = async ({ api, namespace }: Cluster, wanted: SetRequest): Promise<ApiObject> =>
  api.create(kubevirtPath(namespace, 'virtualmachineinstancereplicasets'), {
    apiVersion: 'kubevirt.io/v1',
    kind: 'VirtualMachineInstanceReplicaSet',
    metadata: { name: wanted.name },
    spec: { replicas: wanted.replicas, selector: selectorOf(wanted.name), template: template(wanted) },
  })

export const vmisOf = async ({ api, namespace }: Cluster): Promise<readonly AnyObject[]> =>
  api.list<AnyObject>(kubevirtPath(namespace, 'virtualmachineinstances'))

export const phaseOf = ({ status }: AnyObject): string => (status as { phase?: string } | undefined)?.phase ?? ''
export const nodeOf = ({ status }: AnyObject): string => (status as { nodeName?: string } | undefined)?.nodeName ?? ''
export const controllerOf = ({ metadata }: ApiObject): string | undefined =>
  (metadata as { ownerReferences?: readonly { uid: string; controller?: boolean }[] }).ownerReferences?.find(({ controller }) => controller)
    ?.uid

/** The set's instances that are Running in that room, once there are so many. */
export const setRuns = async (cluster: Cluster, set: string, room: string, count: number): Promise<readonly AnyObject[]> =>
  cluster.until(`${count} instances of ${set} run in ${room}`, async () => {
    const running = (await vmisOf(cluster)).filter(
      (vmi) =>
        vmi.metadata.labels?.['test.roomfence.io/set'] === set &&
        vmi.metadata.deletionTimestamp === undefined &&
        phaseOf(vmi) === 'Running' &&
        cluster.roomOf(nodeOf(vmi)) === room,
    )
    return running.length === count ? running : undefined
  })

const migrations = ({ namespace }: Cluster): string => kubevirtPath(namespace, 'virtualmachineinstancemigrations')
export const migrationOf = async (cluster: Cluster, vm: string): Promise<AnyObject | undefined> =>
  (await cluster.api.list<AnyObject>(migrations(cluster))).find(({ metadata }) => metadata.name === `move-${vm}`)

/** Starts a live migration to that node; resolves when the target is there and the guest's memory would be on its way: it never ends by itself. */
export async function migrateTo(cluster: Cluster, vm: string, node: string): Promise<void> {
  await cluster.api.create(migrations(cluster), {
    apiVersion: 'kubevirt.io/v1',
    kind: 'VirtualMachineInstanceMigration',
    metadata: { name: `move-${vm}` },
    spec: { vmiName: vm, addedNodeSelector: { 'kubernetes.io/hostname': node } },
  })
  await cluster.until(
    `the migration of ${vm} runs`,
    async () => phaseOf((await migrationOf(cluster, vm)) ?? ({} as AnyObject)) === 'Running',
    60_000,
  )
}

/** Plugs a volume of its own into the running VM; resolves when the guest could use it. */
export async function plug(cluster: Cluster, vm: string, volume: string): Promise<void> {
  const { api, namespace, backend } = cluster
  await createClaim(api, { namespace, name: volume, accessMode: 'ReadWriteMany' })
  const source = { persistentVolumeClaim: { claimName: volume, hotpluggable: true } }
  if (backend.embedded === undefined)
    await api.replace(`/apis/subresources.kubevirt.io/v1/namespaces/${namespace}/virtualmachines/${vm}/addvolume`, {
      name: volume,
      disk: { name: volume, disk: { bus: 'scsi' } },
      volumeSource: source,
    })
  else {
    // The embedded API server has no such call: what virt-api writes.
    const { store } = backend.embedded
    amend(
      store,
      'virtualmachines',
      { namespace, name: vm },
      ({ spec }) => void spec.template.spec.volumes?.push({ name: volume, ...source }),
    )
    amend(store, 'virtualmachineinstances', { namespace, name: vm }, ({ spec }) => void spec.volumes?.push({ name: volume, ...source }))
  }
  await cluster.until(`${volume} is plugged into ${vm}`, async () =>
    isPlugged(await api.get(`${kubevirtPath(namespace, 'virtualmachineinstances')}/${vm}`), volume),
  )
}

export const isPlugged = ({ status }: AnyObject, volume: string): boolean =>
  ((status as { volumeStatus?: readonly { name: string; phase?: string }[] } | undefined)?.volumeStatus ?? []).some(
    ({ name, phase }) => name === volume && phase === 'Ready',
  )

/** PUT virtualmachines/NAME/stop, as an operator does. */
export const stopVm = async ({ api, namespace }: Cluster, name: string): Promise<void> => {
  await api.replace(`/apis/subresources.kubevirt.io/v1/namespaces/${namespace}/virtualmachines/${name}/stop`, {})
}

/** Kubernetes' own eviction, which is quick in both backends, leaves them to the fence. */
export const patience = {
  tolerations: ['node.kubernetes.io/unreachable', 'node.kubernetes.io/not-ready'].map((key) => ({
    key,
    operator: 'Exists',
    effect: 'NoExecute',
    tolerationSeconds: 36_000,
  })),
}

/** Names of the pods `<group>-<number>`, with label `app=<group>`. */
export async function addDeadPods(
  cluster: Cluster,
  group: string,
  count: number,
  options: {
    readonly labels?: Readonly<Record<string, string>>
    readonly claim?: string
  } = {},
): Promise<readonly string[]> {
  const { api, namespace } = cluster
  const nodes = cluster.nodesOf()
  if (options.claim !== undefined)
    await createClaim(api, { namespace, name: options.claim, accessMode: 'ReadWriteMany', volumeMode: 'Filesystem' })
  const names = Array.from({ length: count }, (_, number) => `${group}-${String(number).padStart(2, '0')}`)
  for (const [number, name] of names.entries())
    await createPod(api, namespace, {
      name,
      node: nodes[number % nodes.length] ?? '',
      labels: { app: group, ...options.labels },
      podSpec: {
        ...patience,
        ...(options.claim === undefined ? {} : { volumes: [{ name: 'disk', persistentVolumeClaim: { claimName: options.claim } }] }),
      },
    })
  return names
}

/** How many pods of the group the API server has. */
export const countPods = async (cluster: Cluster, group: string): Promise<number> =>
  (await cluster.api.list(`/api/v1/namespaces/${cluster.namespace}/pods?labelSelector=app%3D${group}`)).length

export const nodesReady = async (cluster: Cluster, names: readonly string[]): Promise<unknown> =>
  cluster.until(
    `${names.join(', ')} are Ready`,
    async () => {
      const nodes = await Promise.all(names.map(async (name) => cluster.api.get<AnyObject>(`/api/v1/nodes/${name}`)))
      return nodes.every(({ status }) =>
        (status as { conditions: readonly { type: string; status: string }[] }).conditions.some(
          (condition) => condition.type === 'Ready' && condition.status === 'True',
        ),
      )
    },
    60_000,
  )

/** A data gate that blocks the disk of one VM. */
export const staleVolume =
  (name: string): DataGate =>
  (volumes) =>
    volumes.some(({ handle }) => handle === `vol-${name}`) ? { isOpen: false, reason: 'Outdated on every survivor' } : { isOpen: true }
