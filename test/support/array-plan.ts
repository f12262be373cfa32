/** The failover plan for one VM on b1 whose volume is on a storage array. */
import type { Proofs } from '../../src/domain/failover/fence/proofs.ts'
import { planFailover } from '../../src/domain/failover/plan/plan.ts'
import type { Snapshot } from '../../src/domain/failover/plan/snapshot.ts'
import { exampleInput, exampleVolume } from './failover-examples.ts'

export function inputOnArray(node: Proofs['node'], isReady: boolean, more: Partial<Snapshot> = {}) {
  const attacher = 'array.example.com'
  const nodes = new Map([...exampleInput().snapshot.nodes].map(([name, view]) => [name, { ...view, isReady }]))
  const volumes = new Map([['pv-till', exampleVolume('till', { driver: attacher, accessModes: ['ReadWriteOnce'] })]])
  const volumeAttachments = [
    {
      uid: 'va',
      name: 'va',
      resourceVersion: '1',
      attacher,
      nodeName: 'b1',
      persistentVolume: 'pv-till',
      isTerminating: false,
      finalizers: [],
    },
  ]
  return exampleInput({
    vms: ['till'],
    snapshot: { nodes, volumes, volumeAttachments, ...more },
    proofs: { node, workload: (name) => node(name) },
  })
}

export function planOnArray(...given: Parameters<typeof inputOnArray>) {
  const keys = planFailover(inputOnArray(...given)).stages.flatMap(({ steps }) => steps.map(({ key }) => key))
  return { isDeleted: keys.includes('delete uid-launcher-till'), isDetached: keys.includes('taint b1 node.kubernetes.io/out-of-service') }
}
