/** A small Piraeus installation as its operator creates it by default, with the fields that roomfence reads. */
import type { ApiObject, Piraeus } from '../../src/domain/piraeus/objects.ts'

export const PIRAEUS_NODES = ['a1', 'b1']

export const conditionsOf = (generation: number, applied = 'True', configured = 'True') => ({
  conditions: Object.entries({ Applied: applied, Configured: configured }).map(([type, status]) => ({
    type,
    status,
    reason: 'Test',
    message: `${type} is ${status}`,
    observedGeneration: generation,
    lastTransitionTime: '2026-01-01T00:00:00Z',
  })),
})

export const piraeusObject = (kind: string, name: string, spec: ApiObject['spec'] = {}, metadata: object = {}): ApiObject => ({
  apiVersion: 'piraeus.io/v1',
  kind,
  metadata: { name, generation: 1, ...metadata },
  spec,
  status: conditionsOf(1),
})

export function workload(kind: 'Deployment' | 'DaemonSet', name: string, podSpec: object): ApiObject {
  const selector = { 'app.kubernetes.io/component': name.replace(/\..*/, '') }
  const labels = { ...selector, 'app.kubernetes.io/instance': 'linstorcluster', 'app.kubernetes.io/managed-by': 'piraeus-operator' }
  const spec = { containers: [{ name: 'main', image: 'example.com/main' }], ...podSpec }
  return {
    apiVersion: 'apps/v1',
    kind,
    metadata: { name, namespace: 'default', labels },
    spec: { selector: { matchLabels: selector }, template: { metadata: { labels: selector }, spec } },
    status: { replicas: 1, updatedReplicas: 1, availableReplicas: 1 },
  }
}

export const csiController = (driver: object = {}, attacher: object = {}): ApiObject =>
  workload('Deployment', 'linstor-csi-controller', {
    containers: [
      { name: 'linstor-csi', image: 'example.com/piraeus-csi:v1.11.2', args: ['--csi-endpoint=unix:///csi.sock'], ...driver },
      { name: 'csi-attacher', image: 'example.com/csi-attacher:v4', args: ['--timeout=1m'], ...attacher },
    ],
  })

/** @param isPrepared the satellites already use the host network, and tolerate a fence */
export function defaultPiraeus(isPrepared = false): Piraeus {
  const startupProbe = { httpGet: { port: 3370 }, periodSeconds: 10, failureThreshold: 30 }
  const satellite = isPrepared ? { hostNetwork: true, tolerations: [{ operator: 'Exists' }] } : {}
  return {
    cluster: piraeusObject('LinstorCluster', 'linstorcluster'),
    hasTolerationsField: false,
    configurations: [piraeusObject('LinstorSatelliteConfiguration', 'storage', { storagePools: [{ name: 'pool1', lvmPool: {} }] })],
    satellites: PIRAEUS_NODES.map((node) => piraeusObject('LinstorSatellite', node)),
    workloads: [
      workload('Deployment', 'linstor-controller', {
        containers: [{ name: 'linstor-controller', image: 'example.com/server', startupProbe }],
      }),
      csiController(),
      workload('DaemonSet', 'linstor-csi-node', { tolerations: [{ key: 'drbd.linbit.com/lost-quorum', effect: 'NoSchedule' }] }),
      ...PIRAEUS_NODES.map((node) => workload('DaemonSet', `linstor-satellite.${node}`, satellite)),
    ],
    satellitePods: PIRAEUS_NODES.map((node) => ({ node, isInHostNetwork: isPrepared })),
    storageClasses: [],
  }
}
