/** A webhook that fails closed and died with the room. The agent's clock runs 20 times as fast. */
import { expect } from 'vitest'
import type { FenceStatus } from '../../../src/domain/failover/fence/fence.ts'
import { capacityAfterLoss } from '../../../src/domain/scheduling/capacity.ts'
import type { KubeClient } from '../../../src/lib/kubernetes/client.ts'
import { errorOfAnswer } from '../../../src/lib/kubernetes/errors.ts'
import { withSeverity } from '../../../src/report/room-loss/problems.ts'
import { clusterProblems, readSurvey } from '../../../src/report/room-loss/survey.ts'
import { roomB, testClock } from '../../support/failover-bed.ts'
import { type Cluster, test } from './harness/cluster.ts'

const SPEED = 20
const WEBHOOK = 'nodes.tenants.example.com'
const rules = [{ apiGroups: [''], operations: ['UPDATE'], resources: ['nodes'] }]
const service = { namespace: 'vms', name: 'tenants' }
const listed: Readonly<Record<string, readonly object[]>> = {
  validatingwebhookconfigurations: [
    { metadata: { name: 'tenants' }, webhooks: [{ name: WEBHOOK, rules, clientConfig: { service } }] },
    { metadata: { name: 'lenient' }, webhooks: [{ name: 'lenient', rules, failurePolicy: 'Ignore', clientConfig: { service } }] },
  ],
  mutatingwebhookconfigurations: [],
  endpointslices: [{ metadata: service, endpoints: [{ nodeName: 'b2', targetRef: { kind: 'Pod', name: 'tenants-1' } }] }],
}

function siteWith(cluster: Cluster, refusedPath: string) {
  cluster.standIns.cluster.stop()
  const ownerUids = new Map<string, string>()
  const addPod = (name: string, owner: string, kind = 'ReplicaSet', spec: object = {}): void => {
    // The stand-in collects a pod whose owner does not exist.
    const uid =
      ownerUids.get(owner) ?? cluster.standIns.store.create('configmaps', { metadata: { name: owner, namespace: 'vms' } }).metadata.uid
    ownerUids.set(owner, uid)
    const metadata = { name, namespace: 'vms', ownerReferences: [{ apiVersion: 'v1', kind, name: owner, uid, controller: true }] }
    cluster.standIns.store.create('pods', { metadata, spec: { nodeName: 'b2', containers: [{ name: 'main', image: 'x' }], ...spec } })
  }
  const webhook = { isDead: true }
  const refusing =
    <Rest extends unknown[]>(write: (path: string, ...rest: Rest) => Promise<unknown>) =>
    async (path: string, ...rest: Rest) => {
      if (!webhook.isDead || !path.startsWith(refusedPath)) return write(path, ...rest)
      const message = `Internal error occurred: failed calling webhook "${WEBHOOK}": no endpoints available`
      throw errorOfAnswer({ method: 'PATCH', path }, 500, JSON.stringify({ kind: 'Status', code: 500, message }), undefined)
    }
  const real = cluster.standIns.client
  const client: KubeClient = {
    ...real,
    patchJson: refusing(real.patchJson.bind(real)),
    patchMerge: refusing(real.patchMerge.bind(real)),
    list: async (path, options) => {
      const items = listed[path.slice(path.lastIndexOf('/') + 1)]
      return items ? { items: items.flatMap((item) => options.project(item) ?? []), resourceVersion: '1' } : real.list(path, options)
    },
  }
  const sleep = async (ms: number, signal?: AbortSignal) => testClock.sleep(ms / SPEED, signal)
  const statuses: FenceStatus[] = []
  const start = () =>
    cluster.failover({
      client,
      clock: { ...testClock, nowMs: () => SPEED * performance.now(), sleep },
      onStatus: (status) => statuses.push(status),
    })
  const need = async () => cluster.until('an operator is called', () => statuses.find(({ phase }) => phase === 'NeedsOperator')?.operator)
  return { client, webhook, addPod, start, need, pods: () => cluster.standIns.store.list('pods').map(({ metadata }) => metadata.name) }
}

test('the pod of a dead webhook is deleted before the taints, and so is a replacement on a fenced node', async ({ cluster }) => {
  const { webhook, addPod, start, pods } = siteWith(cluster, '/api/v1/nodes/')
  addPod('tenants-1', 'tenants')
  addPod('other', 'other')
  const failover = start()
  await cluster.until('the pod is deleted', () => !pods().includes('tenants-1'))
  addPod('tenants-2', 'tenants')
  await cluster.until('the replacement is deleted', () => !pods().includes('tenants-2'))
  expect(pods()).toEqual(['other'])
  webhook.isDead = false
  expect(await failover.done).toMatchObject({ outcome: 'finished' })
})

test('a pod that needs a proof waits for the taints, and an operator is called with the name of the webhook', async ({ cluster }) => {
  const { addPod, start, need, pods } = siteWith(cluster, '/api/v1/nodes/')
  addPod('tenants-1', 'tenants', 'StatefulSet')
  start()
  expect(await need()).toMatchObject({ waitingFor: expect.stringContaining(WEBHOOK), next: expect.stringContaining(WEBHOOK) })
  expect(pods()).toEqual(['tenants-1'])
})

test('an operator is also called if the Fence itself cannot be written', async ({ cluster }) => {
  const { start, need } = siteWith(cluster, '/apis/roomfence.io/')
  start()
  expect((await need()).waitingFor).toContain(WEBHOOK)
})

test('before a loss, the webhook is found, and so is a controller that tolerates the fence', async ({ cluster }) => {
  const { client, addPod } = siteWith(cluster, '/none')
  addPod('network-1', 'network', 'ReplicaSet', { tolerations: [{ operator: 'Exists', effect: 'NoSchedule' }] })
  addPod('other', 'other')
  const survey = await readSurvey(client, { roomLabel: '', rooms: [], stated: {}, hasTakeover: false })
  const namesWithout = (nodes: readonly string[]) => {
    const lost = new Set(nodes)
    const prediction = { capacity: capacityAfterLoss(survey.nodes, survey.pods, lost), vms: [], operator: undefined }
    return withSeverity('warning', clusterProblems('', lost, survey, prediction)).flatMap(({ subject }) => subject)
  }
  expect([namesWithout(roomB.nodes), namesWithout(['a1', 'a2'])]).toEqual([['validatingwebhookconfigurations/tenants', 'vms/network'], []])
})
