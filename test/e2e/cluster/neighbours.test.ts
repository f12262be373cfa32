/**
 * The custom resources of others on a real API server, by their own definitions: Longhorn's objects through the loss of a room, as its code writes them, and
 * CSI-Addons' NetworkFence. What the agents make of them is asked of their own modules.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { parseAllDocuments } from 'yaml'
import { nodeId } from '../../../src/consensus/protocol/ids.ts'
import { readFence } from '../../../src/domain/failover/fence/fence-object.ts'
import {
  driverClientsIn,
  judgeNetworkFence,
  NETWORK_FENCES,
  networkFenceOf,
  newNetworkFence,
} from '../../../src/domain/failover/fence/network-fence.ts'
import { LonghornVolumes } from '../../../src/domain/storage/longhorn/longhorn-volumes.ts'
import { openStorage } from '../../../src/domain/unfence/open-storage.ts'
import { createKubeClient, type KubeClient } from '../../../src/lib/kubernetes/client.ts'
import { longhornChecks } from '../../../src/report/preflight/longhorn.ts'
import { readAddOns } from '../../../src/report/preflight/read-cluster.ts'
import { deployFolder } from '../../integration/deploy/manifests.ts'
import type { ApiObject } from '../../support/api-client.ts'
import { testEnv } from '../../support/env.ts'
import { exampleFence } from '../../support/failover-examples.ts'
import { findingsIn } from '../../support/preflight.ts'
import { agent, first, heartbeat } from '../../support/protocol-states.ts'
import { findShared } from '../../support/recordings.ts'
import { until } from '../../support/timing.ts'
import { type ControlPlane, ensureNamespace, startControlPlane } from './control-plane/start.ts'
import { isClusterSkipped } from './skip.ts'

const definitions = isClusterSkipped() ? undefined : findShared('lab/neighbours-crds')
const NAMESPACE = 'longhorn-system'
const LONGHORN = `/apis/longhorn.io/v1beta2/namespaces/${NAMESPACE}`

/** What one volume goes through. Its engine runs on b1, with a replica on a1 and on b1 unless it says otherwise. */
interface Course {
  readonly engineNode?: string
  /** Of the replica on a1, before the loss. */
  readonly mode?: string
  readonly failedAt?: string
  readonly healthyAt?: string
  /** What Longhorn writes into the replica on a1 once the volume is detached. */
  readonly afterwards?: object
  readonly data: string
  readonly reason: string
}

const AT = '2026-01-01T00:00:00Z'
const courses: Readonly<Record<string, Course>> = {
  healthy: { data: 'usable', reason: 'the replica on a1 was current' },
  degraded: { mode: 'ERR', failedAt: AT, data: 'stale', reason: `a1 failed at ${AT}` },
  rebuilding: { mode: 'WO', healthyAt: '', data: 'stale', reason: 'a1 was never complete' },
  // Longhorn writes neither of both before the engine has told its manager.
  'error-unwritten': { mode: 'ERR', data: 'stale', reason: 'a1 was in mode ERR' },
  faulted: { afterwards: { failedAt: AT }, data: 'stale', reason: `a1 failed at ${AT}` },
  'attached-elsewhere': { engineNode: 'a2', data: 'usable', reason: 'the replica on a1 was current' },
  // Auto-salvage takes the mark away, and would start from it.
  'only-a-stale-one-left': { mode: 'ERR', failedAt: AT, afterwards: { failedAt: '' }, data: 'stale', reason: `a1 failed at ${AT}` },
}

describe.skipIf(definitions === undefined)('third-party custom resources', () => {
  let controlPlane: ControlPlane
  let client: KubeClient

  const apply = async (file: string): Promise<void> => {
    for (const document of parseAllDocuments(readFileSync(file, 'utf8'))) {
      const definition = document.toJS() as ApiObject | undefined
      if (!definition) continue
      const path = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
      await controlPlane.client.create(path, definition)
      await until(`${definition.metadata.name} is served`, 30_000, async () => {
        const { status } = await controlPlane.client.get<{ status?: { conditions?: { type: string; status: string }[] } }>(
          `${path}/${definition.metadata.name}`,
        )
        return status?.conditions?.some((condition) => condition.type === 'Established' && condition.status === 'True')
      })
    }
  }

  beforeAll(async () => {
    controlPlane = await startControlPlane()
    client = createKubeClient({
      credentials: {
        server: controlPlane.url,
        tls: () => ({ ca: Buffer.from(controlPlane.caPem) }),
        authorization: async () => `Bearer ${controlPlane.adminToken}`,
      },
    })
    await apply(join(deployFolder, 'crds/fences.roomfence.io.yaml'))
    for (const file of ['longhorn.yaml', 'csi-addons.yaml']) await apply(join(definitions ?? '', file))
    await ensureNamespace(controlPlane.client, NAMESPACE)
  })

  afterAll(async () => {
    client?.close()
    await controlPlane?.stop()
  })

  /** With every field checked, and its status as its own controller writes it. */
  const put = async (plural: string, kind: string, name: string, spec: object, status?: object): Promise<void> => {
    const body = { apiVersion: 'longhorn.io/v1beta2', kind, metadata: { name, namespace: NAMESPACE }, spec }
    await controlPlane.client.create(`${LONGHORN}/${plural}?fieldValidation=Strict`, body)
    if (status) await controlPlane.client.patch(`${LONGHORN}/${plural}/${name}/status?fieldValidation=Strict`, { status })
  }

  const putVolume = async (volume: string, { engineNode = 'b1', mode = 'RW', failedAt = '', healthyAt = AT }: Course): Promise<void> => {
    const replicaModeMap = { [`${volume}-r-a`]: mode, [`${volume}-r-b`]: 'RW' }
    await put('volumes', 'Volume', volume, { numberOfReplicas: 2, migratable: true, accessMode: 'rwx' }, { state: 'attached' })
    await put('engines', 'Engine', `${volume}-e-0`, { volumeName: volume, nodeID: engineNode }, { currentState: 'running', replicaModeMap })
    const replica = { volumeName: volume, active: true }
    await put('replicas', 'Replica', `${volume}-r-a`, { ...replica, nodeID: 'a1', failedAt, healthyAt })
    await put('replicas', 'Replica', `${volume}-r-b`, { ...replica, nodeID: 'b1', failedAt: '', healthyAt: AT })
  }

  /** An agent in room a, which hears room b or does not. */
  const volumesSeenBy = (isHearing: boolean) => {
    const made = agent('a1')
    made.give({ kind: 'api', isReachable: true }, 0)
    for (const node of ['a2', ...(isHearing ? ['b1', 'b2'] : [])]) made.hear(node, heartbeat(first), 0)
    return new LonghornVolumes(testEnv({ client, state: () => made.state, nowMs: () => 0 }))
  }

  test('Longhorn: the state at the time of the loss decides, even for an agent that started later', async () => {
    for (const [volume, course] of Object.entries(courses)) await putVolume(volume, course)
    const before = volumesSeenBy(true)
    before.review()
    const { id, epoch, clusterId, nodes } = exampleFence
    const fence = { apiVersion: 'roomfence.io/v1', kind: 'Fence', metadata: { name: id }, spec: { epoch, clusterId, nodes } }
    await controlPlane.client.create('/apis/roomfence.io/v1/fences', fence)
    const recorded = await until('what was known is in the Fence', 30_000, async () => {
      before.forFence(exampleFence, client).onRecorded()
      return (await readFence(client, id))?.status.longhorn
    })
    expect(recorded.map(({ volume }) => volume).toSorted()).toEqual(Object.keys(courses).toSorted())

    for (const [volume, { afterwards }] of Object.entries(courses)) {
      // A manager that cannot ask the engine writes neither its end nor new modes.
      await controlPlane.client.patch(`${LONGHORN}/engines/${volume}-e-0/status`, { status: { currentState: 'unknown' } })
      await controlPlane.client.patch(`${LONGHORN}/volumes/${volume}/status`, { status: { robustness: 'unknown' } })
      if (afterwards) await controlPlane.client.patch(`${LONGHORN}/replicas/${volume}-r-a`, { spec: afterwards })
    }
    const after = volumesSeenBy(false).forFence(exampleFence, client)
    for (const [volume, { data, reason }] of Object.entries(courses))
      expect(await after.isDataCurrent(volume), volume).toEqual({ data, reason: expect.stringContaining(reason) as string })
  })

  test('Longhorn: a workstation finds a volume that is attached to two nodes, and one with a share manager', async () => {
    await put(
      'volumes',
      'Volume',
      'shared',
      { migratable: false, accessMode: 'rwx', replicaZoneSoftAntiAffinity: 'enabled' },
      { state: 'attached' },
    )
    await put('volumes', 'Volume', 'twice', { migratable: true }, { state: 'attached' })
    const ticketOf = (nodeID: string) => ({ id: `csi-${nodeID}`, type: 'csi-attacher', nodeID })
    const attachmentTickets = { a: ticketOf('a1'), b: ticketOf('b1'), own: { ...ticketOf('b1'), type: 'share-manager-controller' } }
    await put('volumeattachments', 'VolumeAttachment', 'twice', { volume: 'twice', attachmentTickets })
    const reasons = findingsIn(longhornChecks, await readAddOns(client)).map(({ reason }) => reason)
    for (const start of ['twice is attached to a1 and b1:', 'shared: about a minute after', 'shared: Longhorn may put all replicas'])
      expect(reasons).toContainEqual(expect.stringMatching(`^${start}`))
  })

  test('CSI-Addons: its API accepts the writes of a fence and an un-fence, and reports each node’s address', async () => {
    const DRIVER = 'rbd.csi.example.com'
    const [b1, signal] = [nodeId('b1'), new AbortController().signal]
    const group = '/apis/csiaddons.openshift.io/v1alpha1'
    const nodes = `${group}/namespaces/${NAMESPACE}/csiaddonsnodes`
    const spec = { driver: { name: DRIVER, nodeID: 'b1', endpoint: 'pod://plugin.rook:9070' } }
    await controlPlane.client.create(nodes, {
      apiVersion: 'csiaddons.openshift.io/v1alpha1',
      kind: 'CSIAddonsNode',
      metadata: { name: 'b1' },
      spec,
    })
    const ofClass = { networkFenceClassName: 'rbd', ClientDetails: [{ id: 'x', cidrs: ['192.0.2.1/32'] }] }
    await controlPlane.client.patch(`${nodes}/b1/status?fieldValidation=Strict`, { status: { networkFenceClientStatus: [ofClass] } })
    const { items } = await client.list(`${group}/csiaddonsnodes`, { project: driverClientsIn({ [DRIVER]: 'rbd' }) })
    expect(items).toEqual([{ driver: DRIVER, node: 'b1', cidrs: ['192.0.2.1/32'] }])

    const made = newNetworkFence({ fence: exampleFence, node: b1, driver: DRIVER, fenceClass: 'rbd', cidrs: ['192.0.2.1/32'] })
    const { metadata } = await controlPlane.client.create(`${NETWORK_FENCES}?fieldValidation=Strict`, made)
    const answer = async (message: string): Promise<unknown> =>
      controlPlane.client.patch(`${NETWORK_FENCES}/${metadata.name}/status`, { status: { result: 'Succeeded', message } })
    const fences = async () => (await client.list(NETWORK_FENCES, { project: networkFenceOf })).items
    await answer('fencing operation successful')
    for (const fence of await fences()) expect(judgeNetworkFence(fence, [fence])).toEqual({ isProved: true })

    const open = async () => openStorage(client, new Set([b1]), exampleFence, { signal })
    expect((await open()).get('b1')?.reason).toContain('still blocks it')
    // The result of before says nothing of what is wanted now.
    expect((await open()).get('b1')?.reason).toContain('still blocks it')
    await answer('unfencing operation successful')
    expect(await open()).toEqual(new Map())
    expect(await fences()).toEqual([])
  })
})
