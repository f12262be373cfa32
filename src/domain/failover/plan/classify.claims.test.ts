import { describe, expect, test } from 'vitest'
import { exampleInput, notReadyNodes } from '../../../../test/support/failover-examples.ts'
import { at, instanceOf, liveOf, lostFence } from '../../../../test/support/lost-vms.ts'
import { fencing, first } from '../../../../test/support/protocol-states.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import {
  disk,
  hotplugPodOf,
  LINSTOR,
  type Manifest,
  onHosts,
  storageFactsOf,
  type VmOptions,
  vmOf,
  volumeOf,
} from '../../../../test/support/vm-site.ts'
import { virtualMachineInstanceView, virtualMachineView } from '../../../lib/kubernetes/kubevirt.ts'
import { podView } from '../../../lib/kubernetes/pod.ts'
import { persistentVolumeView, volumeAttachmentView } from '../../../lib/kubernetes/volumes.ts'
import { gateOf } from '../../proofs/proofs.ts'
import { fullName } from '../fence/names.ts'
import type { ProofAnswer } from '../fence/proofs.ts'
import { vmOutcomes } from '../outcome/vm-outcome.ts'
import { planFailover } from './plan.ts'

const unproved: ProofAnswer = { isProved: false, reason: 'no watchdog' }
const off: ProofAnswer = { isProved: true, proof: { kind: 'power' } }
const NFS = { csi: { driver: 'nfs.csi.k8s.io', volumeHandle: 'iso' } }

/** Room b is fenced, and a1 has taken over the DRBD resource `db`. */
function fullPlanOf(objects: readonly Manifest[], ofNode = unproved, reports?: Parameters<typeof storageFactsOf>[2]) {
  const all = <View>(kind: string, view: (object: unknown) => View) => objects.filter((one) => one.kind === kind).map((one) => view(one))
  const facts = storageFactsOf(fencing(first, 'b1', 'b2'), [storageEntry('b1', { resource: 'db', isUnlocked: true })], reports)
  return planFailover(
    exampleInput({
      proofs: {
        node: () => ofNode,
        workload: (_, resources) => (resources.join() === 'db' ? { isProved: true, proof: { kind: 'storage' } } : ofNode),
      },
      dataGate: (volumes) => gateOf(facts, volumes, [LINSTOR]),
      snapshot: {
        nodes: notReadyNodes,
        pods: all('Pod', podView),
        vms: new Map(all('VirtualMachine', virtualMachineView).map((one) => [fullName(one), one])),
        vmis: new Map(all('VirtualMachineInstance', virtualMachineInstanceView).map((one) => [fullName(one), one])),
        volumes: new Map(all('PersistentVolume', persistentVolumeView).map((one) => [one.name, one])),
        volumeAttachments: all('VolumeAttachment', volumeAttachmentView),
      },
    }),
  )
}

function planOf(...site: Parameters<typeof fullPlanOf>) {
  const { verdicts, stages } = fullPlanOf(...site)
  const isOutOfService = stages.some(({ steps }) => steps.some(({ key }) => key === 'taint b1 node.kubernetes.io/out-of-service'))
  return { vm: verdicts.find(({ pod }) => pod.name === 'launcher-db')?.kind, isOutOfService }
}

const attached = (persistentVolumeName: string, nodeName = 'b1'): Manifest => ({
  kind: 'VolumeAttachment',
  spec: { nodeName, source: { persistentVolumeName } },
})

describe('a read-only claim', () => {
  const readOnly = { volumes: [disk('db'), disk('iso', { readOnly: true })] }
  const writable = { volumes: [disk('db'), disk('iso')] }
  const plugged = disk('iso', { readOnly: true, hotpluggable: true })

  test('adds no proof to its VM, but its attachment keeps the node in service', () => {
    expect(planOf([...vmOf('db', { spec: readOnly }), volumeOf('iso', NFS), attached('iso')])).toEqual({
      vm: 'ready',
      isOutOfService: false,
    })
  })

  test.each<readonly [string, VmOptions, readonly Manifest[]]>([
    ['only the guest has it read-only', { spec: readOnly, launcher: writable }, []],
    [
      'a migration target mounts it writable',
      { spec: readOnly },
      vmOf('db', { launcher: { ...writable, nodeName: 'b2' }, launcherMetadata: { name: 'target' } }).slice(2, 3),
    ],
    ['no pod shows how it is mounted', { instance: readOnly }, []],
    ['it is hot-plugged', { instance: { volumes: [disk('db'), plugged] } }, [hotplugPodOf('db', plugged)]],
    ['it was just unplugged', {}, [hotplugPodOf('db', plugged)]],
    ['it is the only disk', { spec: { volumes: readOnly.volumes.slice(1) } }, []],
  ])("leaves the VM waiting for its node's proof if %s", (_, options, more) => {
    const site = [...vmOf('db', options), volumeOf('iso', NFS), ...more]
    expect([planOf(site).vm, planOf(site, off).vm]).toEqual(['waiting', 'ready'])
  })

  test('keeps its data gate', () => {
    expect(planOf([...vmOf('db', { spec: readOnly }), volumeOf('iso')]).vm).toBe('blocked')
  })
})

describe('a LINSTOR volume that no survivor has', () => {
  const siteWith = (...hosts: readonly string[]) => [
    ...vmOf('db', { spec: { volumes: [disk('db'), disk('cache')] } }),
    volumeOf('cache', { nodeAffinity: { required: onHosts(...hosts) } }),
    attached('cache'),
  ]

  test('needs neither a proof nor data if only its lost node can reach it', () => {
    expect(planOf(siteWith('b1'))).toEqual({ vm: 'ready', isOutOfService: true })
  })

  test('lets its VM be reported as down, with the reason of the scheduler', () => {
    const site = siteWith('b1')
    const records = fullPlanOf(site).status.workloads.map((record) => ({ ...record, at: at(10) }))
    const message = '2 node(s) had volume node affinity conflict'
    const conditions = [{ type: 'PodScheduled', status: 'False', reason: 'Unschedulable', message }]
    const next = {
      ...instanceOf({ phase: 'Scheduling', nodeName: '', conditions }),
      metadata: { namespace: 'vms', name: 'db', uid: 'new' },
    }
    const live = liveOf(...site.flatMap((one) => (one.kind === 'VirtualMachine' ? [{ ...one, kind: 'VirtualMachine' }] : [])), next)
    expect(vmOutcomes({ fence: lostFence(records, 'Acting'), live, nowMs: Date.parse(at(25)) })).toMatchObject([
      { name: 'db', state: 'down', reason: { code: 'Unschedulable', message: expect.stringContaining(message) } },
    ])
  })

  test.each<readonly [string, readonly Manifest[], Parameters<typeof storageFactsOf>[2]]>([
    ['two nodes can reach it', siteWith('b1', 'b2'), undefined],
    ['it names another node', siteWith('b2'), undefined],
    ['it is attached to another node too', [...siteWith('b1'), attached('cache', 'b2')], undefined],
    ['a survivor has not reported', siteWith('b1'), {}],
    ['the lost node reported it', siteWith('b1'), { a2: [], b1: [storageEntry('', { resource: 'cache' })] }],
  ])('is not local if %s', (_, site, reports) => {
    expect([planOf(site, unproved, reports), planOf(site, off, reports).vm]).toEqual([{ vm: 'waiting', isOutOfService: false }, 'blocked'])
  })

  test("leaves the proofs of its pod's other volumes", () => {
    const volumes = [disk('db'), disk('cache'), disk('iso')]
    expect(planOf([...vmOf('db', { spec: { volumes } }), ...siteWith('b1').slice(4), volumeOf('iso', NFS)]).vm).toBe('waiting')
  })
})

describe('a hot-plugged claim without a bound volume', () => {
  const vmWith = (phase: string, hotpluggable = true) =>
    vmOf('db', {
      instance: { volumes: [disk('db'), { name: 'import', dataVolume: { name: 'restore', hotpluggable } }] },
      status: { volumeStatus: [{ name: 'import', phase }] },
    })

  test('does not hold its VM if it was never attached', () => {
    expect(planOf(vmWith('Pending')).vm).toBe('ready')
  })

  test.each<readonly [string, readonly Manifest[]]>([
    ['it is not Pending', vmWith('Ready')],
    ['it is not hot-plugged', vmWith('Pending', false)],
    ['a pod mounts it', [...vmWith('Pending'), hotplugPodOf('other', disk('restore'))]],
    ['a released volume names it', [...vmWith('Pending'), volumeOf('restore', {}, 'Released')]],
  ])('holds its VM if %s', (_, site) => {
    expect(planOf(site, off).vm).toBe('blocked')
  })
})
