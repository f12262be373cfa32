import { describe, expect, test } from 'vitest'
import {
  exampleInput,
  exampleLauncher,
  examplePod,
  exampleRecord,
  exampleVolume,
  notReadyNodes,
} from '../../../../test/support/failover-examples.ts'
import type { PodView } from '../../../lib/kubernetes/pod.ts'
import { inUseName, type PersistentVolumeView } from '../../../lib/kubernetes/volumes.ts'
import { emptyFenceStatus, type VmRecord } from '../fence/fence.ts'
import type { ProofAnswer } from '../fence/proofs.ts'
import { releasedVolumeKey } from './attachments.ts'
import type { PlanInput } from './plan-input.ts'
import { planFailover } from './plan.ts'

const pending: ProofAnswer = { isProved: false, reason: 'its watchdog has not fired yet', readyInMs: 40_000 }
const disk = exampleVolume('db', { accessModes: ['ReadWriteOnce'] })
const nfs = { kind: 'inline', driver: 'nfs', isReadOnly: false } as const
const claim = { kind: 'claim', claim: 'db', isReadOnly: false } as const

interface Situation extends Partial<Omit<PlanInput, 'snapshot'>> {
  readonly volume?: PersistentVolumeView
  readonly pods?: readonly PodView[]
  readonly workloads?: readonly VmRecord[]
  readonly annotations?: Readonly<Record<string, string>>
}

/** A pod with an NFS volume keeps b1 in service. The VM that used `volume` has been deleted with its proof. */
function releases({ volume = disk, pods = [], workloads = [exampleRecord('db')], annotations = {}, ...more }: Situation) {
  const attachment = { uid: 'va', name: 'va', resourceVersion: '1', attacher: '', isTerminating: false, finalizers: [] }
  const { stages } = planFailover(
    exampleInput({
      snapshot: {
        nodes: new Map([...notReadyNodes].map(([name, node]) => [name, { ...node, annotations, volumesInUse: [inUseName(volume)] }])),
        pods: [examplePod('backup', { volumes: [nfs] }), ...pods],
        volumes: new Map([[volume.name, volume]]),
        volumeAttachments: [{ ...attachment, nodeName: 'b1', persistentVolume: volume.name }],
        recorded: { ...emptyFenceStatus, workloads },
      },
      proofs: { node: () => pending, workload: () => ({ isProved: true, proof: { kind: 'storage' } }) },
      ...more,
    }),
  )
  return stages.flatMap(({ steps }) => steps).filter((step) => step.kind === 'release-volumes')
}

describe('a DRBD volume on a node that stays in service', () => {
  test('is released when its pod has been deleted', () => {
    expect(releases({})).toMatchObject([{ node: 'b1', volumes: ['kubernetes.io/csi/linstor.csi.linbit.com^drbd-db'] }])
  })

  test.each<[string, Situation]>([
    ['its pod still exists', { pods: [exampleLauncher('db')] }],
    ['its pod also has an NFS volume', { pods: [examplePod('both', { volumes: [claim, nfs] })] }],
    ['a pod only reads it', { pods: [examplePod('reader', { volumes: [{ ...claim, isReadOnly: true }] })] }],
    ['something else deleted a pod before its proof', { workloads: [exampleRecord('db', { proof: '' })] }],
    ['it has no proof', { proofs: { node: () => pending, workload: () => pending } }],
    ['its data gate is closed', { dataGate: () => ({ isOpen: false, reason: 'Outdated' }) }],
    ['it is an NFS export', { volume: { ...disk, attributes: ['linstor.csi.linbit.com/nfs-export'] } }],
    ['other nodes can attach it anyway', { volume: exampleVolume('db') }],
    ['its node was un-fenced', { annotations: { 'roomfence.io/unfenced-epoch': '9' } }],
    ['the kubelet has listed it again', { released: new Set([releasedVolumeKey('b1', inUseName(disk))]) }],
    ['the agent lacks the permission', { refused: new Map([['release volumes b2 other', 'forbidden']]) }],
  ])('is kept if %s', (_, situation) => {
    expect(releases(situation)).toEqual([])
  })
})
