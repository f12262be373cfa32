/** virt-controller, which leads, and a virt-api are lost with the room. */
import { describe, expect } from 'vitest'
import type { FailoverResult } from '../../../src/domain/failover/executor/stored-fence.ts'
import { isApiError } from '../../support/api-client.ts'
import { LOST_ROOM, SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, isReal, type ObservedFailover, sharedCluster } from './harness/cluster.ts'
import { createControlPod, kubevirtControl } from './harness/kubevirt-control.ts'
import { createVm } from './harness/objects.ts'

const vms = { first: 'Always', second: 'RerunOnFailure', third: 'Manual' } as const
const [lostApi, spareController] = ['virt-api-lost', 'virt-controller-spare']

interface ControlLost extends ObservedFailover {
  readonly result: FailoverResult
  /** Addresses that the Service of virt-api's pods leads to: before the room was lost, after the pod was cleared. */
  readonly endpoints: readonly [readonly string[], readonly string[]] | undefined
  /** When every launcher of the lost room was gone, virt-api still hung; what the executor had reported by then. */
  readonly eventWhileHanging: readonly string[]
  readonly lostController: string
  readonly leader: string
}

interface EndpointSlice {
  readonly metadata: { readonly name: string; readonly uid: string }
  readonly endpoints?: readonly { readonly addresses: readonly string[] }[]
}

const SLICES_PATH =
  '/apis/discovery.k8s.io/v1/namespaces/kubevirt/endpointslices?labelSelector=kubernetes.io%2Fservice-name%3Dvirt-api-pods'
const addresses = async ({ api }: Cluster): Promise<readonly string[]> =>
  (await api.list<EndpointSlice>(SLICES_PATH)).flatMap(({ endpoints }) => (endpoints ?? []).flatMap((endpoint) => endpoint.addresses))

async function createService(cluster: Cluster): Promise<void> {
  const path = '/api/v1/namespaces/kubevirt/services'
  await cluster.api.create(path, {
    metadata: { name: 'virt-api-pods' },
    spec: { selector: { 'kubevirt.io': 'virt-api' }, ports: [{ port: 443 }] },
  })
  cluster.onEnd(async () => {
    await cluster.api.remove(`${path}/virt-api-pods`)
  })
}

async function setup(cluster: Cluster): Promise<ControlLost> {
  const { api, namespace } = cluster
  const control = await kubevirtControl(cluster)
  const lostController = await control.holder()
  const [node = ''] = cluster.nodesOf()
  for (const [name, runStrategy] of Object.entries(vms)) await createVm(api, namespace, { name, room: LOST_ROOM, runStrategy })
  await cluster.startVm('third')
  for (const name of Object.keys(vms)) await cluster.vmiRuns(name, LOST_ROOM)
  if (isReal()) await createService(cluster)
  await createControlPod(cluster, lostController, 'virt-controller', node)
  await createControlPod(cluster, lostApi, 'virt-api', node)
  const before = isReal() ? await cluster.until('virt-api’s pod is an endpoint', async () => nonEmpty(await addresses(cluster))) : []
  await control.killController()
  control.hangApi()
  await control.standBy(spareController)
  await cluster.powerOff()
  const observed = cluster.failover()
  const launchersLeft = async (): Promise<number> =>
    (
      await api.list<{ metadata: { name: string; uid: string }; spec: { nodeName?: string } }>(`/api/v1/namespaces/${namespace}/pods`)
    ).filter(({ metadata, spec }) => metadata.name.startsWith('virt-launcher') && cluster.roomOf(spec.nodeName) === LOST_ROOM).length
  await cluster.until('the launchers are cleared though virt-api hangs', async () => (await launchersLeft()) === 0)
  await cluster.until('virt-api’s pod is cleared', async () =>
    api.get(`/api/v1/namespaces/kubevirt/pods/${lostApi}`).then(
      () => false,
      (error: unknown) => isApiError(error, 404),
    ),
  )
  const after = isReal()
    ? await cluster.until('the endpoint is gone', async () => ((await addresses(cluster)).length === 0 ? [] : undefined))
    : []
  const eventWhileHanging = observed.events.map(({ kind }) => kind)
  // What a cluster network does when the endpoint is gone: calls reach the virt-api that lives.
  control.resumeAnswers()
  const result = await cluster.ended(observed)
  await cluster.log.settled()
  return {
    ...observed,
    result,
    endpoints: isReal() ? [before, after] : undefined,
    eventWhileHanging: eventWhileHanging,
    lostController,
    leader: await control.holder(),
  }
}

const nonEmpty = <T>(items: readonly T[]): readonly T[] | undefined => (items.length > 0 ? items : undefined)

describe('the loss of virt-controller and virt-api', () => {
  const test = sharedCluster('kubevirt-control-lost', setup)

  test('kubevirt-control-pods-first: the pods of virt-api and virt-controller are deleted before any VM', async ({
    observed: { writes, lostController },
  }) => {
    const cleared = writes.flatMap(({ verb, path }) =>
      verb === 'delete' && path.includes('/pods/') ? [path.slice(path.lastIndexOf('/') + 1)] : [],
    )
    expect(cleared.slice(0, 2)).toEqual([lostApi, lostController])
    expect(cleared.slice(2).every((name) => name.startsWith('virt-launcher'))).toBe(true)
    expect(cleared.length).toBeGreaterThanOrEqual(5)
  })

  test('kubevirt-virt-controller-lost: the Lease of the lost virt-controller is released, and its standby restarts the VMs', async ({
    observed: { events, lostController, leader, result },
    cluster,
  }) => {
    expect(events).toContainEqual(
      expect.objectContaining({ kind: 'lease-released', lease: 'kubevirt/virt-controller', holder: lostController }),
    )
    expect(leader).toBe(spareController)
    expect(result).toMatchObject({ outcome: 'finished', failed: [], blocked: [] })
    expect(result.running.toSorted()).toEqual(Object.keys(vms).map((name) => `${cluster.namespace}/${name}`))
    for (const name of Object.keys(vms)) await cluster.vmiRuns(name, SURVIVING_ROOM)
  })

  test('kubevirt-virt-api-hangs: launchers are deleted while calls to the lost virt-api hang', async ({
    observed: { eventWhileHanging },
  }) => {
    expect(eventWhileHanging.filter((kind) => kind === 'pod-cleared').length).toBeGreaterThanOrEqual(5)
    expect(eventWhileHanging).not.toContain('finished')
  })

  // The embedded cluster has no EndpointSlice controller.
  if (isReal())
    test('kubevirt-virt-api-endpoint-goes: deleting the lost virt-api pod removes its endpoint from the Service', async ({
      observed: { endpoints },
    }) => {
      expect(endpoints?.[0]).toHaveLength(1)
      expect(endpoints?.[1]).toEqual([])
    })
})
