/** How a kubelet stand-in makes its Node known: registration, the lease in kube-node-lease, and the status when it changed. */
import { CSI_DRIVER } from '../fixtures.ts'
import { type Condition, isReady, read } from '../objects.ts'
import { every, microTimestamp, stopAll, textOf, timestamp } from '../work-queue.ts'
import type { NodeContext } from './node-api.ts'
import type { NodeHost } from './node-host.ts'

const LEASE_DURATION_SECONDS = 40
/** An unchanged status is rewritten at this interval. */
const STATUS_REPORT_MS = 300_000
const LEASE_NAMESPACE = 'kube-node-lease'

const ROOM_LABEL = 'topology.kubernetes.io/zone'

/** A part of what virt-handler's node-labeller finds out about the processor. */
const processorLabels = {
  'machine-type.node.kubevirt.io/q35': 'true',
  'machine-type.node.kubevirt.io/pc-q35-rhel9.6.0': 'true',
  'cpu-vendor.node.kubevirt.io/Intel': 'true',
  'cpu-model.node.kubevirt.io/Skylake-Server': 'true',
  'cpu-model-migration.node.kubevirt.io/Skylake-Server': 'true',
  'host-model-cpu.node.kubevirt.io/Skylake-Server': 'true',
}

const capacity = {
  cpu: '32',
  memory: '256Gi',
  pods: '250',
  'ephemeral-storage': '500Gi',
  'devices.kubevirt.io/kvm': '1k',
  'devices.kubevirt.io/tun': '1k',
  'devices.kubevirt.io/vhost-net': '1k',
}

export interface NodeReporter {
  readonly address: string
  /** Rejects when the API refuses it. */
  register(): Promise<void>
  stop(): void
}

/** The status as a kubelet posts it. Conditions of others stay. */
async function writeStatus(context: NodeContext, host: NodeHost, address: string, inUse: readonly string[]): Promise<void> {
  const now = timestamp(context)
  const conditions: Condition[] = [
    { type: 'MemoryPressure', status: 'False', reason: 'KubeletHasSufficientMemory' },
    { type: 'DiskPressure', status: 'False', reason: 'KubeletHasNoDiskPressure' },
    { type: 'PIDPressure', status: 'False', reason: 'KubeletHasSufficientPID' },
    { type: 'Ready', status: 'True', reason: 'KubeletReady', message: 'kubelet is posting ready status' },
  ]
  await context.api.amend('nodes', { name: host.name }, (changed) => {
    const before = changed.status?.conditions ?? []
    const own = conditions.map((condition) => {
      const known = before.find(({ type }) => type === condition.type)
      const since = known?.status === condition.status ? known.lastTransitionTime : now
      return { ...condition, lastHeartbeatTime: now, lastTransitionTime: since ?? now }
    })
    const foreign = before.filter(({ type }) => !conditions.some((condition) => condition.type === type))
    const { volumesInUse: _before, ...status } = changed.status ?? {}
    changed.status = {
      ...status,
      capacity,
      allocatable: capacity,
      addresses: [
        { type: 'InternalIP', address },
        { type: 'Hostname', address: host.name },
      ],
      nodeInfo: {
        machineID: host.name,
        systemUUID: host.name,
        bootID: host.bootId,
        kernelVersion: '6.1.0',
        osImage: 'simulated',
        containerRuntimeVersion: 'simulated://1',
        kubeletVersion: 'v1.36.2',
        kubeProxyVersion: '',
        operatingSystem: 'linux',
        architecture: 'amd64',
      },
      ...(inUse.length === 0 ? {} : { volumesInUse: [...inUse] }),
      conditions: [...own, ...foreign],
    }
  })
}

async function renewLease({ api, ...timing }: NodeContext, { name }: NodeHost, nodeUid: string): Promise<void> {
  const spec = { holderIdentity: name, leaseDurationSeconds: LEASE_DURATION_SECONDS, renewTime: microTimestamp(timing) }
  const renewed = await api.amend('leases', { namespace: LEASE_NAMESPACE, name }, (lease) => {
    lease.spec = spec
  })
  if (renewed !== undefined) return
  const owner = { apiVersion: 'v1', kind: 'Node', name, uid: nodeUid }
  await api.create('leases', { metadata: { name, namespace: LEASE_NAMESPACE, ownerReferences: [owner] }, spec })
}

/** @returns the uid of the Node */
async function registerNode({ api, virtHandlerApi }: NodeContext, { name, room }: NodeHost): Promise<string> {
  const labels = {
    'kubernetes.io/hostname': name,
    'kubernetes.io/os': 'linux',
    'kubernetes.io/arch': 'amd64',
    [ROOM_LABEL]: room,
    ...(virtHandlerApi === undefined ? {} : processorLabels),
  }
  // Without the first, attach-detach ignores the node.
  const annotations = { 'volumes.kubernetes.io/controller-managed-attach-detach': 'true', 'node.alpha.kubernetes.io/ttl': '0' }
  const known = await api.label(name, { labels, annotations })
  const { uid } = (known ?? (await api.create('nodes', { metadata: { name, labels, annotations }, spec: {} }))).metadata
  await api.create('csinodes', {
    metadata: { name, ownerReferences: [{ apiVersion: 'v1', kind: 'Node', name, uid }] },
    spec: { drivers: [{ name: CSI_DRIVER, nodeID: name, topologyKeys: [] }] },
  })
  return uid
}

export function createNodeReporter(
  context: NodeContext,
  host: NodeHost,
  ordinal: number,
  hasApi: () => boolean,
  volumesInUse: () => string[],
): NodeReporter {
  const { api, clock, times } = context
  const address = `127.0.${ordinal}.1`
  let nodeUid = ''
  let reported = ''
  let reportedAtMs = 0

  const report = async (isForced: boolean): Promise<void> => {
    if (!hasApi()) return
    const inUse = volumesInUse()
    const state = JSON.stringify([inUse, host.bootId])
    const isDue = clock.nowMs() - reportedAtMs >= STATUS_REPORT_MS * context.timeFactor
    const node = read(api, 'nodes', undefined, host.name)
    const isListed = inUse.every((name) => node?.status?.volumesInUse?.includes(name))
    if (!isForced && (node === undefined || (!isDue && state === reported && isListed && isReady(node)))) return
    reported = state
    reportedAtMs = clock.nowMs()
    await writeStatus(context, host, address, inUse)
  }
  const renew = async (): Promise<void> => {
    if (hasApi() && nodeUid !== '') await renewLease(context, host, nodeUid)
  }
  const attempt = (what: string, work: () => Promise<void>) => (): void =>
    void work().catch((error: unknown) => context.report(`kubelet ${host.name}`, `${what}: ${textOf(error)}`))
  const reportIfChanged = attempt('status', async () => report(false))

  return {
    address,
    async register() {
      nodeUid = await registerNode(context, host)
      await report(true)
      await renew()
    },
    stop: stopAll(every(context, times.leaseMs, attempt('lease', renew), 25), every(context, times.statusMs, reportIfChanged, 25)),
  }
}
