/** The capacity count against the real scheduler, on generated clusters without kubelets. ROOMFENCE_CLUSTERS sets their number. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { fencedTaint } from '../../src/failover/fence/taints.ts'
import type { ApiObject } from '../support/api-client.ts'
import { countAfterLoss, type GeneratedCluster, generatedClusters, type GeneratedPod, PRIORITIES } from '../support/generated-clusters.ts'
import { until } from '../support/timing.ts'
import { type ControlPlane, startControlPlane } from './control-plane/start.ts'
import { isClusterSkipped } from './presence.ts'

const CLUSTERS = Number(process.env['ROOMFENCE_CLUSTERS'] ?? 20)

interface Pod extends ApiObject {
  readonly spec: { readonly nodeName?: string }
  readonly status: { readonly nominatedNodeName?: string; readonly conditions?: readonly { readonly reason?: string }[] }
}

const countOf = async (cluster: GeneratedCluster) => countAfterLoss({ ...cluster, persistentvolumes: cluster.volumes }, cluster.lost)

describe.skipIf(isClusterSkipped())('the capacity count and the real scheduler', () => {
  let plane: ControlPlane
  beforeAll(async () => {
    // Without the node controller, nodes stay Ready although no kubelet reports.
    const controllerManager = ['--controllers=serviceaccount']
    const apiServer = ['--disable-admission-plugins=ServiceAccount,TaintNodesByCondition']
    plane = await startControlPlane({ flags: { controllerManager, apiServer, scheduler: ['--kube-api-qps=500', '--kube-api-burst=500'] } })
    for (const [name, value] of Object.entries(PRIORITIES))
      await plane.client.create('/apis/scheduling.k8s.io/v1/priorityclasses', { metadata: { name }, value })
  }, 600_000)
  afterAll(async () => plane.stop())

  /** @returns the names of the pods that have a node once the scheduler has judged all of them. */
  async function loseRoom({ nodes, pods, volumes, lost }: GeneratedCluster, isReversed: boolean): Promise<ReadonlySet<string>> {
    const { client } = plane
    const namespace = pods[0]?.metadata.namespace ?? ''
    const path = `/api/v1/namespaces/${namespace}/pods`
    await client.create('/api/v1/namespaces', { metadata: { name: namespace } })
    for (const node of nodes)
      await client.create('/api/v1/nodes', { ...node, spec: { taints: lost.has(node.metadata.name) ? [fencedTaint(1)] : [] } })
    for (const volume of volumes) {
      await client.create('/api/v1/persistentvolumes', volume)
      await client.create(`/api/v1/namespaces/${namespace}/persistentvolumeclaims`, {
        metadata: { name: volume.metadata.name.slice(namespace.length + 1), annotations: { 'pv.kubernetes.io/bind-completed': 'yes' } },
        spec: { accessModes: ['ReadWriteMany'], volumeName: volume.metadata.name, resources: { requests: { storage: '1Gi' } } },
      })
    }
    // With no grace period, a preempted pod is gone at once. Like a controller, the test then creates it again.
    const create = async ({ metadata, spec: { nodeName, ...spec } }: GeneratedPod, isBound: boolean) =>
      client.create(path, { metadata, spec: { ...spec, terminationGracePeriodSeconds: 0, ...(isBound && { nodeName }) } })
    await Promise.all(pods.filter(({ spec }) => !lost.has(spec.nodeName)).map(async (pod) => create(pod, true)))
    const moving = pods.filter(({ spec }) => lost.has(spec.nodeName))
    for (const pod of isReversed ? moving.toReversed() : moving) await create(pod, false)
    const isRefused = ({ status }: Pod): boolean =>
      status.nominatedNodeName === undefined && status.conditions?.some(({ reason }) => reason === 'Unschedulable') === true
    const { fits } = await countOf({ nodes, pods, volumes, lost })
    const startedMs = performance.now()
    const settled = await until(
      `the scheduler has judged ${namespace}`,
      60_000,
      async () => {
        const found = await client.list<Pod>(path)
        const gone = pods.filter((pod) => !found.some(({ metadata }) => metadata.name === pod.metadata.name))
        for (const pod of gone) await create(pod, false)
        const pending = found.filter(({ spec }) => spec.nodeName === undefined)
        // The scheduler tries a refused pod again after a back-off, for example once it has seen the pod's volume or node.
        const isRetried =
          performance.now() - startedMs < 30_000 &&
          pending.some(({ metadata }) => fits.get(`${namespace}/${metadata.name}`)?.answer === 'fits')
        return gone.length === 0 && pending.every(isRefused) && !isRetried ? found : undefined
      },
      50,
    )
    await client.remove(path, { gracePeriodSeconds: 0 })
    await client.remove('/api/v1/nodes')
    return new Set(settled.flatMap(({ metadata, spec }) => (spec.nodeName === undefined ? [] : [`${namespace}/${metadata.name}`])))
  }

  test(
    '"fits" is never wrong, in either order of arrival, and at most one answer in ten is "unknown"',
    async () => {
      const answers: { readonly pod: string; readonly answer: string; readonly isPlaced: boolean }[] = []
      for (const [index, cluster] of generatedClusters(CLUSTERS, 42).entries()) {
        const placed = await loseRoom(cluster, index % 2 === 1)
        for (const [pod, { answer }] of (await countOf(cluster)).fits) answers.push({ pod, answer, isPlaced: placed.has(pod) })
      }
      const tally = Object.groupBy(answers, ({ answer, isPlaced }) => `${answer}, ${isPlaced ? 'placed' : 'pending'}`)
      console.info(
        Object.entries(tally)
          .map(([key, ones]) => `${key}: ${ones?.length}`)
          .sort()
          .join('\n'),
      )
      expect(tally['fits, pending']).toBeUndefined()
      expect(answers.filter(({ answer }) => answer === 'unknown').length).toBeLessThanOrEqual(answers.length / 10)
      // The clusters must contain real refusals, and the count must name most of them.
      expect(tally['does-not-fit, pending']?.length).toBeGreaterThan(Math.max(CLUSTERS / 2, tally['does-not-fit, placed']?.length ?? 0))
    },
    60_000 + CLUSTERS * 10_000,
  )
})
