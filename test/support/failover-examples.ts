/** Objects for the tests of the failover, as small as can be. */
import { clusterId, epoch, nodeId, room } from '../../src/consensus/protocol/ids.ts'
import { type CommittedFence, emptyFenceStatus, type VmRecord } from '../../src/domain/failover/fence/fence.ts'
import type { FailoverConfig } from '../../src/domain/failover/plan/config.ts'
import type { PlanInput } from '../../src/domain/failover/plan/plan-input.ts'
import { newRecord } from '../../src/domain/failover/plan/record.ts'
import type { Snapshot } from '../../src/domain/failover/plan/snapshot.ts'
import type { VirtualMachineInstanceView, VirtualMachineView } from '../../src/lib/kubernetes/kubevirt.ts'
import type { PodView } from '../../src/lib/kubernetes/pod.ts'
import type { PersistentVolumeView } from '../../src/lib/kubernetes/volumes.ts'

/** What the configuration makes of nothing: test/conventions/configuration.test.ts compares the two. */
export const defaultFailoverConfig: FailoverConfig = {
  controlPods: [
    { labels: { 'kubevirt.io': 'virt-api' } },
    { labels: { 'kubevirt.io': 'virt-controller' } },
    { labels: { 'app.kubernetes.io/component': 'linstor-csi-controller' } },
    { labels: { 'app.kubernetes.io/component': 'linstor-controller' } },
    { labels: { app: 'csi-controller' } },
    { namespace: 'kube-system', labels: { 'k8s-app': 'kube-dns' } },
    { labels: { 'roomfence.io/control': '' } },
  ],
  drbdDrivers: ['linstor.csi.linbit.com'],
  localDrivers: [
    'csi.cert-manager.io',
    'csi.spiffe.io',
    'hostpath.csi.k8s.io',
    'kubevirt.io.hostpath-provisioner',
    'local.csi.openebs.io',
    'secrets-store.csi.k8s.io',
    'spiffe.csi.cert-manager.io',
    'topolvm.cybozu.com',
    'topolvm.io',
    'zfs.csi.openebs.io',
  ],
  waveSize: 20,
  waveReadinessGate: false,
  waveReadyMs: 120_000,
  onceVms: 'leave',
  skipStartBackoff: true,
  touchAfterMs: 5_000,
  startSafetyNetMs: 15_000,
  vmDeadlineMs: 600_000,
  volumeAttachmentDeadlineMs: 60_000,
  flapWindowMs: 21_600_000,
  unfenceBackoffMs: 300_000,
  unfenceBackoffMaxMs: 3_600_000,
  maxConcurrency: 24,
  apiCallMs: 15_000,
  lookEveryMs: 5_000,
  events: true,
}

export const exampleFence: CommittedFence = {
  id: 'fence-7',
  epoch: epoch(7),
  clusterId: clusterId('test'),
  nodes: [nodeId('b1'), nodeId('b2')],
  rooms: [room('room-b')],
  reason: 'silent',
  carriedOutBy: nodeId('a1'),
  isDryRun: false,
}

export const examplePod = (name: string, more: Partial<PodView> = {}): PodView => ({
  uid: `uid-${name}`,
  name,
  namespace: 'apps',
  resourceVersion: '1',
  nodeName: 'b1',
  phase: 'Running',
  labels: {},
  annotations: {},
  owner: undefined,
  finalizers: [],
  isTerminating: false,
  deletionGracePeriodSeconds: undefined,
  tolerations: [],
  priority: 0,
  volumes: [],
  requests: { cpuMilli: 0, memoryBytes: 0 },
  ...more,
})

export const exampleVm = (name: string, more: Partial<VirtualMachineView> = {}): VirtualMachineView => ({
  uid: `vm-${name}`,
  name,
  namespace: 'apps',
  resourceVersion: '1',
  runStrategy: 'Always',
  annotations: {},
  isTerminating: false,
  printableStatus: 'Running',
  stateChanges: [],
  startFailure: undefined,
  isManualRecoveryNeeded: false,
  failure: undefined,
  ...more,
})

export const exampleVmi = (name: string, more: Partial<VirtualMachineInstanceView> = {}): VirtualMachineInstanceView => ({
  uid: `vmi-${name}`,
  name,
  namespace: 'apps',
  resourceVersion: '1',
  annotations: {},
  owner: { kind: 'VirtualMachine', name, uid: `vm-${name}` },
  createdAt: '2025-12-31T00:00:00Z',
  phase: 'Running',
  nodeName: 'b1',
  isTerminating: false,
  claims: [name],
  unschedulable: undefined,
  syncFailure: undefined,
  pause: undefined,
  notReady: undefined,
  runningAt: '',
  readyAt: '',
  ...more,
})

export const exampleVolume = (claim: string, more: Partial<PersistentVolumeView> = {}): PersistentVolumeView => ({
  uid: `pv-${claim}`,
  name: `pv-${claim}`,
  resourceVersion: '1',
  claim: { namespace: 'apps', name: claim },
  accessModes: ['ReadWriteMany'],
  driver: 'linstor.csi.linbit.com',
  handle: `drbd-${claim}`,
  attributes: [],
  isNodeLocal: false,
  ...more,
})

export const exampleVolumes = (...claims: readonly string[]): ReadonlyMap<string, PersistentVolumeView> =>
  new Map(claims.map((claim) => [`pv-${claim}`, exampleVolume(claim)]))

export const exampleLauncher = (vm: string, more: Partial<PodView> = {}): PodView =>
  examplePod(`launcher-${vm}`, {
    owner: { kind: 'VirtualMachineInstance', name: vm, uid: `vmi-${vm}` },
    volumes: [{ kind: 'claim', claim: vm, isReadOnly: false }],
    ...more,
  })

export const exampleRecord = (name: string, more: Partial<VmRecord> = {}): VmRecord => ({
  ...newRecord({ kind: 'VirtualMachine', namespace: 'apps', name, uid: `vmi-${name}`, node: 'b1', at: '' }),
  runStrategy: 'Always',
  state: 'ordered',
  proof: 'storage',
  ...more,
})

const emptySnapshot: Snapshot = {
  nodes: new Map(
    ['b1', 'b2'].map((name) => [
      name,
      {
        name,
        uid: `node-${name}`,
        resourceVersion: '1',
        labels: {},
        annotations: {},
        taints: [],
        bootId: `boot-${name}`,
        isReady: true,
        system: { osImage: '', architecture: '', kernel: '' },
        cordon: 'none',
        amounts: {},
        volumesInUse: [],
      },
    ]),
  ),
  pods: [],
  unbound: [],
  volumes: new Map(),
  vms: new Map(),
  vmis: new Map(),
  volumeAttachments: [],
  since: '2026-01-01T00:00:00Z',
  leases: [],
  recorded: emptyFenceStatus,
}

/** A plan's input with VMs named here (VM, instance, launcher and volume each), and everything proved and open. */
export function exampleInput(
  more: Partial<Omit<PlanInput, 'snapshot'>> & { readonly vms?: readonly string[]; readonly snapshot?: Partial<Snapshot> } = {},
): PlanInput {
  const { vms = [], snapshot = {}, ...rest } = more
  const byName = <T extends { readonly name: string }>(items: readonly T[]): ReadonlyMap<string, T> =>
    new Map(items.map((item) => [`apps/${item.name}`, item]))
  return {
    committed: exampleFence,
    proofs: {
      node: () => ({ isProved: true, proof: { kind: 'killed' } }),
      workload: () => ({ isProved: true, proof: { kind: 'storage' } }),
    },
    dataGate: () => ({ isOpen: true }),
    frozenVolumes: () => [],
    config: defaultFailoverConfig,
    nowMs: 0,
    sinceMs: new Map(),
    isoTime: '2026-01-01T00:00:00Z',
    ...rest,
    snapshot: {
      ...emptySnapshot,
      pods: vms.map((name) => exampleLauncher(name)),
      vms: byName(vms.map((name) => exampleVm(name))),
      vmis: byName(vms.map((name) => exampleVmi(name))),
      volumes: exampleVolumes(...vms),
      ...snapshot,
    },
  }
}

/** The fenced nodes, once Kubernetes has noticed their loss. */
export const notReadyNodes: Snapshot['nodes'] = new Map([...emptySnapshot.nodes].map(([name, node]) => [name, { ...node, isReady: false }]))
