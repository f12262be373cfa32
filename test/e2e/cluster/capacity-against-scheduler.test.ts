/** The capacity count against the real scheduler, on generated clusters without kubelets. ROOMFENCE_CLUSTERS sets their number. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { fencedTaint } from '../../../src/domain/failover/fence/taints.ts'
import { migrationFits } from '../../../src/domain/migration/obstacles.ts'
import type { ApiObject } from '../../support/api-client.ts'
import {
  countAfterLoss,
  type GeneratedCluster,
  generatedClusters,
  type GeneratedPod,
  PRIORITIES,
  readObjects,
} from '../../support/generated-clusters.ts'
import { stretched, until } from '../../support/timing.ts'
import { podsPath } from './api/objects.ts'
import { type ControlPlane, startControlPlane } from './control-plane/start.ts'
import { isClusterSkipped } from './skip.ts'

const CLUSTERS = Number(process.env['ROOMFENCE_CLUSTERS'] ?? 20)
/** The clusters of a batch share their waits for the scheduler's back-off. */
const AT_ONCE = 20
/** A pod that has preempted others is tried again after a back-off of a second or two. */
const NOMINATED_MS = 5_000

interface Pod extends ApiObject {
  readonly spec: { readonly nodeName?: string }
  readonly status: { readonly nominatedNodeName?: string; readonly conditions?: readonly { readonly reason?: string }[] }
}

const nameOf = ({ metadata }: Pod | GeneratedPod): string => `${metadata.namespace}/${metadata.name}`
/** A pod that has preempted others may still be refused afterwards. It then keeps its nominated node, so that field says nothing. */
const isRefused = ({ status }: Pod): boolean => status.conditions?.some(({ reason }) => reason === 'Unschedulable') === true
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

  // With no grace period, a preempted pod is gone at once.
  const createPod = async ({ metadata, spec: { nodeName, ...spec } }: GeneratedPod, isBound: boolean) =>
    plane.client.create(podsPath(metadata.namespace), {
      metadata,
      spec: { ...spec, terminationGracePeriodSeconds: 0, ...(isBound && { nodeName }) },
    })

  /** Creates the cluster as it is after the fence, without the pods of the lost room. */
  async function createSurvivors({ nodes, pods, volumes, lost }: GeneratedCluster): Promise<void> {
    const { client } = plane
    const namespace = pods[0]?.metadata.namespace ?? ''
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
    for (const pod of pods) if (!lost.has(pod.spec.nodeName)) await createPod(pod, true)
  }

  /**
   * @param promised pods that are waited for, because the scheduler tries a refused pod again after a back-off
   * @param hasSources a copy of each moving pod keeps running on its node, as in a migration
   * @returns the names of the pods that have a node once the scheduler has judged all of them
   */
  async function loseRooms(
    clusters: readonly GeneratedCluster[],
    promised: ReadonlySet<string>,
    hasSources = false,
  ): Promise<ReadonlySet<string>> {
    await Promise.all(clusters.map(createSurvivors))
    await Promise.all(
      clusters.map(async ({ pods, lost }, index) => {
        const moving = pods.filter(({ spec }) => lost.has(spec.nodeName))
        for (const pod of hasSources ? moving : [])
          await createPod({ ...pod, metadata: { ...pod.metadata, name: `${pod.metadata.name}-source` } }, true)
        for (const pod of index % 3 === 1 ? moving.toReversed() : moving) await createPod(pod, false)
      }),
    )
    const patientUntilMs = performance.now() + stretched(30_000)
    let preemptedAtMs = performance.now()
    const judge = async (): Promise<readonly Pod[] | undefined> => {
      const found = await plane.client.list<Pod>(podsPath())
      const names = new Set(found.map(nameOf))
      // Like a controller, the test creates a preempted pod again.
      const gone = clusters.flatMap(({ pods }) => pods).filter((pod) => !names.has(nameOf(pod)))
      for (const pod of gone) await createPod(pod, false)
      const isPatient = performance.now() < patientUntilMs
      if (gone.length > 0) preemptedAtMs = performance.now()
      const isAwaited = (pod: Pod): boolean =>
        !isRefused(pod) ||
        (isPatient && promised.has(nameOf(pod))) ||
        (pod.status.nominatedNodeName !== undefined && performance.now() - preemptedAtMs < stretched(NOMINATED_MS))
      const open = found.filter((pod) => pod.spec.nodeName === undefined && isAwaited(pod))
      if (open.length > 0) throw new Error(JSON.stringify(open.map((pod) => [nameOf(pod), pod.status])))
      return gone.length === 0 ? found : undefined
    }
    const settled = await until('the scheduler has judged every pod', 60_000, judge, 500)
    return new Set(settled.flatMap((pod) => (pod.spec.nodeName === undefined ? [] : [nameOf(pod)])))
  }

  async function remove(clusters: readonly GeneratedCluster[]): Promise<void> {
    await Promise.all(clusters.map(async ({ pods }) => plane.client.remove(podsPath(pods[0]?.metadata.namespace))))
    await plane.client.remove('/api/v1/nodes')
  }

  test(
    '"fits" is never wrong, in either order of arrival, and at most one answer in ten is "unknown"',
    async () => {
      const answers: { readonly pod: string; readonly answer: string; readonly isPlaced: boolean }[] = []
      const all = generatedClusters(CLUSTERS, 42)
      for (let first = 0; first < CLUSTERS; first += AT_ONCE) {
        const clusters = all.slice(first, first + AT_ONCE)
        const fits = (await Promise.all(clusters.map(countOf))).flatMap((count) => [...count.fits])
        const placed = await loseRooms(clusters, new Set(fits.flatMap(([pod, { answer }]) => (answer === 'fits' ? [pod] : []))))
        for (const [pod, { answer }] of fits) answers.push({ pod, answer, isPlaced: placed.has(pod) })
        if (first + AT_ONCE < CLUSTERS) await remove(clusters)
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
    stretched(CLUSTERS * 10_000),
  )

  test(
    'the same holds for the target pod of a migration, whose source pod keeps running',
    async () => {
      await remove(generatedClusters(CLUSTERS, 42))
      // Half of the clusters evacuate one node, and half a room. A migration never preempts, so all pods get the same priority.
      const clusters = generatedClusters(AT_ONCE, 7, 'migrating').map((cluster, index) => ({
        ...cluster,
        pods: cluster.pods.map(({ metadata, spec }) => ({
          metadata,
          spec: { ...spec, priority: undefined, priorityClassName: undefined },
        })),
        lost: index % 2 === 0 ? cluster.lost : new Set([...cluster.lost].slice(0, 1)),
      }))
      const fits: [string, string][] = []
      for (const cluster of clusters) {
        const seen = await readObjects({ ...cluster, persistentvolumes: cluster.volumes })
        const sources = cluster.pods.filter(({ spec }) => cluster.lost.has(spec.nodeName))
        const targets = seen.nodes.map(({ name }) => name).filter((name) => !cluster.lost.has(name))
        for (const [pod, { answer }] of migrationFits(seen, new Map(sources.map((one) => [nameOf(one), {}])), new Set(targets)))
          fits.push([pod, answer])
      }
      const placed = await loseRooms(clusters, new Set(fits.flatMap(([pod, answer]) => (answer === 'fits' ? [pod] : []))), true)
      const count = (answer: string, isPlaced: boolean): number =>
        fits.filter(([pod, given]) => given === answer && placed.has(pod) === isPlaced).length
      console.info(
        ['fits', 'unknown', 'does-not-fit'].map((one) => `${one}: ${count(one, true)} placed, ${count(one, false)} pending`).join('\n'),
      )
      expect(fits.filter(([pod, answer]) => answer === 'fits' && !placed.has(pod))).toEqual([])
      expect(count('fits', true)).toBeGreaterThan(AT_ONCE)
      expect(count('does-not-fit', false)).toBeGreaterThan(Math.max(AT_ONCE / 2, count('does-not-fit', true)))
    },
    stretched(AT_ONCE * 10_000),
  )
})
