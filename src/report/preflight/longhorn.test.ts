import { expect, test } from 'vitest'
import { clusterWith, named } from '../../../test/support/preflight.ts'
import { runChecks } from '../check.ts'
import type { Cluster } from './cluster.ts'
import { longhornChecks } from './longhorn.ts'

const settings = (values: object = {}) =>
  Object.entries({ 'replica-zone-soft-anti-affinity': 'false', 'auto-salvage': 'false', ...values }).map(([name, value]) =>
    named(name, { value }),
  )
const replicas = (...specs: readonly object[]) => specs.map((spec) => ({ spec: { volumeName: 'pvc-1', ...spec } }))
const volume = (spec: object) => ({ longhornVolumes: [named('pvc-1', { spec })] })
const tickets = (type: string) => ({
  longhornAttachments: [
    { spec: { volume: 'pvc-1', attachmentTickets: { a: { type: 'csi-attacher', nodeID: 'a1' }, b: { type, nodeID: 'b1' } } } },
  ],
})
const good = { longhornSettings: settings(), longhornReplicas: replicas({ nodeID: 'a1' }, { nodeID: 'b1', failedAt: '' }) }

test('a cluster without Longhorn has none of its checks', () => {
  expect(runChecks(longhornChecks, clusterWith())).toEqual([])
})

test.each<[string, Partial<Cluster>, string]>([
  ['safe settings', {}, ''],
  ['the default settings', { longhornSettings: [] }, 'warn LonghornSettings'],
  ['the fast failover of share managers', { longhornSettings: settings({ 'rwx-volume-fast-failover': 'true' }) }, 'fail LonghornSettings'],
  [
    'salvage for one data engine',
    { longhornSettings: settings({ 'auto-salvage': '{"v1":"true","v2":"false"}' }) },
    'warn LonghornSettings',
  ],
  ['a volume that ignores the zones', volume({ replicaZoneSoftAntiAffinity: 'enabled' }), 'warn LonghornSettings'],
  ['a volume with a share manager', volume({ accessMode: 'rwx' }), 'warn LonghornShared'],
  ['a migratable volume', volume({ accessMode: 'rwx', migratable: true }), ''],
  ['two attachments', { ...volume({ migratable: true }), ...tickets('csi-attacher') }, 'warn LonghornAttachedTwice'],
  ['a second ticket of Longhorn itself', { ...volume({ migratable: true }), ...tickets('share-manager-controller') }, ''],
  ['both replicas in one room', { longhornReplicas: replicas({ nodeID: 'a1' }, { nodeID: 'a2' }) }, 'fail LonghornInOneRoom'],
  ['an unscheduled replica', { longhornReplicas: replicas({ nodeID: 'a1' }, {}) }, 'fail LonghornInOneRoom'],
  ['a failed replica', { longhornReplicas: replicas({ nodeID: 'a1' }, { nodeID: 'b1', failedAt: '2026' }) }, 'fail LonghornInOneRoom'],
])('judges %s', (_, change, expected) => {
  const results = runChecks(longhornChecks, clusterWith({ ...good, ...change }))
  expect(results.flatMap(({ id, outcome }) => (outcome === 'pass' ? [] : `${outcome} ${id}`)).join()).toBe(expected)
})
