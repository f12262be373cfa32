import { expect, test } from 'vitest'
import { exampleInput, exampleVolume, notReadyNodes } from '../../../../test/support/failover-examples.ts'
import { HOST_LABELS, type PersistentVolumeView } from '../../../lib/kubernetes/volumes.ts'
import { withLocalVolumes } from './local-volumes.ts'

const [hostLabel = ''] = HOST_LABELS
const nodes = new Map([...notReadyNodes].map(([name, node]) => [name, { ...node, labels: { [hostLabel]: `${name}.example.com` } }]))

test.each<readonly [string, Partial<PersistentVolumeView>, boolean]>([
  ['a lost node by its name', { onlyHost: 'b1' }, true],
  ['a lost node by its host label', { onlyHost: 'b1.example.com' }, true],
  ['a surviving node', { onlyHost: 'a1' }, false],
  ['a lost node, with another driver', { onlyHost: 'b1', driver: 'nfs.csi.k8s.io' }, false],
])('whether an unreported volume is local if it is pinned to %s', (_, change, isLocal) => {
  const input = exampleInput({
    snapshot: { nodes, volumes: new Map([['pv-db', exampleVolume('db', change)]]) },
    dataGate: () => ({ isOpen: false, reason: 'no survivor reports it', isPending: false, isUnreported: true }),
  })
  expect(withLocalVolumes(input).snapshot.volumes.get('pv-db')?.isNodeLocal).toBe(isLocal)
})
