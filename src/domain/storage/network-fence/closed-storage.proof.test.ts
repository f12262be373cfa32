/** When a storage that refuses a node proves something, on an API server of a few lists. */
import { expect, it } from 'vitest'
import { testEnv } from '../../../../test/support/env.ts'
import { exampleFence } from '../../../../test/support/failover-examples.ts'
import { agent, fencing, first } from '../../../../test/support/protocol-states.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { defaultTimings } from '../../../consensus/protocol/timings.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { CSI_ADDONS_NODES, NETWORK_FENCE_CLASSES, NETWORK_FENCES, newNetworkFence } from '../../failover/fence/network-fence.ts'
import { openStorage } from '../../unfence/open-storage.ts'
import { ClosedStorage } from './closed-storage.ts'

const DRIVER = 'rbd.csi.ceph.com'
const b1 = nodeId('b1')
const cidrs = ['192.0.2.11/32']

interface Stored {
  readonly metadata: { readonly name: string; readonly annotations?: object }
  readonly spec: object
  readonly status?: object
}

/** Each NetworkFence succeeds at once. */
function createBed(volumeAttributes: object = { clusterID: 'one' }, netNamespaceFilePath = '') {
  const data = { 'config.json': JSON.stringify([{ clusterID: 'one', rbd: { netNamespaceFilePath } }]) }
  const config = { metadata: { name: 'ceph-csi-config' }, spec: {}, data }
  const membership = fencing(first, 'b1')
  const committed = { ...exampleFence, epoch: membership.epoch, clusterId: membership.clusterId, nodes: [b1] }
  const lists = new Map<string, Stored[]>([
    [NETWORK_FENCES, []],
    ['/api/v1/configmaps', [config]],
    [NETWORK_FENCE_CLASSES, [{ metadata: { name: 'rbd' }, spec: { parameters: { clusterID: 'one', secret: 'x' } } }]],
    [paths.persistentVolumes, [{ metadata: { name: 'pv-1' }, spec: { csi: { driver: DRIVER, volumeHandle: 'v', volumeAttributes } } }]],
    [
      CSI_ADDONS_NODES,
      [
        {
          metadata: { name: 'b1' },
          spec: { driver: { name: DRIVER, nodeID: 'b1' } },
          status: { networkFenceClientStatus: [{ networkFenceClassName: 'rbd', ClientDetails: [{ id: 'x', cidrs }] }] },
        },
      ],
    ],
  ])
  const fences = lists.get(NETWORK_FENCES) ?? []
  let atMs = 0
  let lookedAtMs = 0
  const client = {
    list: async (path: string, { project }: { readonly project: (object: unknown) => unknown }) => {
      if (path === NETWORK_FENCES) lookedAtMs = atMs
      return { items: (lists.get(path) ?? []).map(project).filter((item) => item !== undefined) }
    },
    create: async (_: string, made: Stored) => {
      fences.push({ ...made, status: { result: 'Succeeded', message: 'fencing operation successful' } })
    },
    patchMerge: async (
      path: string,
      { metadata = {}, spec = {} }: { readonly metadata?: { annotations?: object }; readonly spec?: object },
    ) => {
      const at = fences.findIndex((one) => path.endsWith(one.metadata.name))
      const before = fences[at]
      if (!before) throw new Error(`nothing at ${path}`)
      const annotations = { ...before.metadata.annotations, ...metadata.annotations }
      fences[at] = { ...before, metadata: { ...before.metadata, annotations }, spec: { ...before.spec, ...spec } }
    },
  } as unknown as KubeClient
  const { state } = agent('a1', { durable: { membership } })
  Object.assign(state.process, { isApiReachable: true })
  const { signal } = new AbortController()
  const sleep = async (ms: number): Promise<void> => {
    atMs += ms
  }
  const configuration = { networkFence: { classes: { [DRIVER]: 'rbd' } } }
  const closedStorage = new ClosedStorage(testEnv({ configuration, client, nowMs: () => atMs, sleep, state: () => state, signal }))
  /** What is said after so many looks that nothing changes any more. */
  const answer = async () => {
    const { isBlocked: isClosed } = closedStorage.forFence(committed, client, () => {})
    for (let looks = 0; looks < 5; looks++) {
      isClosed(b1, DRIVER)
      await new Promise((resolve) => setImmediate(resolve))
    }
    return isClosed(b1, DRIVER)
  }
  /** How long after the look that found it closed it is a proof. */
  const residueMs = async () =>
    new Promise<number>((resolve) => {
      const { isBlocked: isClosed } = closedStorage.forFence(committed, client, () => {
        if (isClosed(b1, DRIVER).isProved) resolve(atMs - lookedAtMs)
      })
      isClosed(b1, DRIVER)
    })
  /** What `roomfence check` warns of. */
  const unnamed = async () => {
    closedStorage.review(false)
    await new Promise((resolve) => setImmediate(resolve))
    return closedStorage.problems()
  }
  return { committed, client, fences, answer, residueMs, unnamed }
}

it('a late un-fence from an earlier fence does not open the storage to a node that is fenced again', async () => {
  const { committed, client, fences, answer } = createBed()
  const before = { epoch: committed.epoch - 1, clusterId: committed.clusterId }
  await client.create(NETWORK_FENCES, newNetworkFence({ fence: before, node: b1, driver: DRIVER, fenceClass: 'rbd', cidrs }))
  expect(await answer()).toEqual({ isProved: true })
  await openStorage(client, new Set([b1]), before, {})
  expect(fences).toMatchObject([{ spec: { fenceState: 'Fenced' } }, { spec: { fenceState: 'Fenced' } }])
  await openStorage(client, new Set([b1]), committed, {})
  expect(fences).toMatchObject([{ spec: { fenceState: 'Unfenced' } }, { spec: { fenceState: 'Unfenced' } }])
})

it('a block proves nothing if its driver has a volume on a storage system outside its class', async () => {
  const { fences, answer, unnamed } = createBed({ clusterID: 'two' })
  expect(await unnamed()).toEqual([expect.stringContaining('does not cover all volumes of rbd.csi.ceph.com: pv-1')])
  expect(await answer()).toMatchObject({
    isProved: false,
    reason: expect.stringContaining('pv-1 has clusterID two, and not one') as string,
  })
  expect(fences).toEqual([])
})

it('the proof waits for writes that were in flight when the block took effect', async () => {
  expect(await createBed().residueMs()).toBe(defaultTimings.ioResidueMs)
})

it('ceph-csi in another network namespace proves nothing, and check says why', async () => {
  const { answer, unnamed } = createBed(undefined, '/var/lib/kubelet/plugins/rbd/net')
  expect(await unnamed()).toEqual([expect.stringContaining('sets netNamespaceFilePath')])
  expect((await answer()).isProved).toBe(false)
})
