import { describe, expect, test } from 'vitest'
import { exampleInput, exampleLauncher, examplePod, exampleVolume, notReadyNodes } from '../../../../test/support/failover-examples.ts'
import type { PodView } from '../../../lib/kubernetes/pod.ts'
import { type PersistentVolumeView, persistentVolumeView } from '../../../lib/kubernetes/volumes.ts'
import type { ProofAnswer } from '../fence/proofs.ts'
import { planFailover } from './plan.ts'
import type { Snapshot } from './snapshot.ts'

const LINSTOR = 'linstor.csi.linbit.com'
const pending: ProofAnswer = { isProved: false, reason: 'its watchdog has not fired yet', readyInMs: 40_000 }
const off: ProofAnswer = { isProved: true, proof: { kind: 'power' } }

const linstorVolume = (claim: string, volumeHandle: string, attribute = 'mount-options'): PersistentVolumeView =>
  persistentVolumeView({
    metadata: { name: `pv-${claim}` },
    spec: {
      accessModes: ['ReadWriteMany'],
      claimRef: { namespace: 'apps', name: claim },
      csi: {
        driver: LINSTOR,
        volumeHandle,
        volumeAttributes: { [`${LINSTOR}/${attribute}`]: '', [`${LINSTOR}/uses-volume-context`]: 'true', owner: 'x' },
      },
    },
    status: { phase: 'Bound' },
  })

/** The VM `db` runs on b1, where all volumes are attached. The survivors have only the DRBD resource `data`. */
function planWith(volumes: readonly PersistentVolumeView[], ofNode: ProofAnswer, more: Partial<Snapshot> = {}) {
  const volumeAttachments = volumes.map(({ name }) => {
    const named = { uid: name, name, resourceVersion: '1' }
    return { ...named, attacher: LINSTOR, nodeName: 'b1', persistentVolume: name, isTerminating: false, finalizers: [] }
  })
  const { stages, verdicts, status } = planFailover(
    exampleInput({
      vms: ['db'],
      snapshot: { nodes: notReadyNodes, volumes: new Map(volumes.map((one) => [one.name, one])), volumeAttachments, ...more },
      proofs: {
        node: () => ofNode,
        workload: (_, resources) => (resources.every((one) => one === 'data') ? { isProved: true, proof: { kind: 'storage' } } : ofNode),
      },
      dataGate: (asked) => (asked.every(({ handle }) => handle === 'data') ? { isOpen: true } : { isOpen: false, reason: 'no replica' }),
    }),
  )
  const keys = stages.flatMap(({ steps }) => steps.map(({ key }) => key))
  return {
    vm: verdicts.find(({ pod }) => pod.name === 'launcher-db')?.kind,
    isOutOfService: keys.includes('taint b1 node.kubernetes.io/out-of-service'),
    workloads: status.workloads,
  }
}

const restarts = { vm: 'ready', isOutOfService: true }
const disk = linstorVolume('db', 'data')

describe('a LINSTOR volume', () => {
  test.each(['data', 'data/1'])('with the handle %s has the proof and the data of its resource', (handle) => {
    expect(planWith([linstorVolume('db', handle)], pending)).toMatchObject(restarts)
  })

  test.each([
    ['is exported over NFS', 'data', 'nfs-export'],
    ['has an unknown attribute', 'data', 'iscsi-export'],
    ['has an unknown handle', 'data/left', 'mount-options'],
  ])('that %s needs the proof of the kernel', (_, handle, attribute) => {
    const volumes = [linstorVolume('db', handle, attribute)]
    expect(planWith(volumes, pending)).toMatchObject({ vm: 'waiting', isOutOfService: false })
    expect(planWith(volumes, pending, { pods: [] }).isOutOfService).toBe(false)
    expect(planWith(volumes, off)).toMatchObject(restarts)
  })

  test('that is exported over NFS still needs a current replica', () => {
    expect(planWith([linstorVolume('db', 'stale', 'nfs-export')], off).vm).toBe('blocked')
  })
})

describe('a finished pod', () => {
  const nfs = { kind: 'inline', driver: 'nfs', isReadOnly: false } as const
  const ended = (kind: string, more: Partial<PodView>): Partial<Snapshot> => ({
    pods: [exampleLauncher('db'), examplePod('backup', { owner: { kind, name: 'backup', uid: 'backup' }, volumes: [nfs], ...more })],
  })

  test.each(['Succeeded', 'Failed'])('in phase %s does not keep its node in service', (phase) => {
    expect(planWith([disk], pending, ended('Job', { phase, hasDevices: true }))).toMatchObject(restarts)
  })

  test('still needs its proof if a StatefulSet replaces it, or while the kubelet unmounts it', () => {
    expect(planWith([disk], pending, ended('StatefulSet', { phase: 'Failed' })).isOutOfService).toBe(false)
    const unmounting = { phase: 'Failed', isTerminating: true, deletionGracePeriodSeconds: 1 }
    expect(planWith([disk], pending, ended('Job', unmounting)).isOutOfService).toBe(false)
  })

  test.each([
    ['b2', 'Running'],
    ['b1', 'Running'],
    ['b1', 'Failed'],
  ])('of an earlier migration on %s does not hold the VM, whose launcher is %s', (nodeName, phase) => {
    const volumes = [{ kind: 'claim', claim: 'old', isReadOnly: false }] as const
    const source = exampleLauncher('db', { uid: 'source', name: 'source', nodeName, phase: 'Succeeded', volumes })
    const plan = planWith([disk, linstorVolume('old', 'stale')], off, { pods: [source, exampleLauncher('db', { phase })] })
    expect(plan).toMatchObject({ ...restarts, workloads: [{ name: 'db', node: 'b1', state: 'ordered', proof: 'storage' }] })
  })

  test('that is the current launcher of its VM still passes the data gate', () => {
    expect(planWith([linstorVolume('db', 'stale')], off, { pods: [exampleLauncher('db', { phase: 'Failed' })] }).vm).toBe('blocked')
  })
})

describe('an attached volume without a pod', () => {
  test.each([
    [['ReadWriteOnce'], false],
    [['ReadOnlyMany', 'ReadWriteOnce'], false],
    [['ReadOnlyMany'], true],
  ])('with the access modes %j lets its node go out of service: %s', (accessModes, isOutOfService) => {
    const other = exampleVolume('other', { driver: 'array.example.com', accessModes })
    expect(planWith([disk, other], pending).isOutOfService).toBe(isOutOfService)
  })

  test('needs the proof of the kernel if it has no CSI driver', () => {
    const nodes = new Map([...notReadyNodes].map(([name, node]) => [name, { ...node, hasInTreeVolumes: true } as const]))
    expect([pending, off].map((answer) => planWith([disk], answer, { nodes }).isOutOfService)).toEqual([false, true])
  })
})
