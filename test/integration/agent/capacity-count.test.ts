/** An agent that executes fences and has none to execute: what it counts, and all that it asks of the API server. */
import { afterEach, expect, test } from 'vitest'
import { runAgent } from '../../../src/app/agent/run.ts'
import { clusterId, type Incarnation, nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import { genesis, type Membership, withStanding } from '../../../src/consensus/protocol/membership.ts'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { startApiServer } from '../../../src/testbed/stand-ins/apiserver/server.ts'
import { createTestbed } from '../../support/cluster-testbed.ts'
import { withoutAgent } from '../../support/metrics-page.ts'
import { startApiProxy } from '../../support/proxy.ts'
import { until } from '../../support/timing.ts'
import { createNodeOnDisk } from './node-on-disk.ts'

const endings: (() => void | Promise<void>)[] = []
afterEach(async () => {
  for (const end of endings.splice(0).toReversed()) await end()
})

const TOKEN = 'capacity'

/** Node a1, which has all votes; b1 and b2 run without one, and fencing is paused, so that their silence is nobody's matter. */
async function coordinatorOf(server: { readonly url: string; readonly caPem: string }) {
  const member = (name: string, of: string, incarnation: Incarnation) => ({
    node: nodeId(name),
    room: room(of),
    incarnation,
    addresses: [],
  })
  const absent = 'absent-1' as Incarnation
  const { file, remove } = await createNodeOnDisk({
    node: 'a1',
    server: { ...server, token: TOKEN },
    more: { failover: { capacityEveryMs: 1_000 } },
    membership: (own): Membership => {
      const all = genesis(
        clusterId('capacity'),
        [member('a1', 'room-a', own), member('b1', 'room-b', absent), member('b2', 'room-b', absent)],
        room('room-a'),
        undefined,
      )
      return {
        ...all,
        members: withStanding(all, [nodeId('b1'), nodeId('b2')], 'observing'),
        fencingPausedBy: 'ada',
        votesBefore: all.votesBefore.filter(([voter]) => voter.startsWith('a1/')),
      }
    },
  })
  endings.push(remove)
  const agent = await runAgent(loadConfiguration(file, {}))
  endings.push(() => agent.stop())
  return async () => (await fetch(`http://127.0.0.1:${agent.observePort}/metrics`)).text()
}

test('the coordinator reports what each room’s loss would move, and makes only the expected API calls', async () => {
  const testbed = createTestbed()
  endings.push(() => testbed.cluster.stop())
  const server = await startApiServer({ store: testbed.store, tokens: { [TOKEN]: { name: 'test', groups: ['system:masters'] } } })
  endings.push(async () => server.close())
  const proxy = await startApiProxy({ url: server.url, caPem: server.caPem, token: TOKEN })
  endings.push(async () => proxy.close())
  const containers = [{ name: 'main', image: 'x', resources: { requests: { cpu: '20', memory: '1Gi' } } }]
  testbed.store.create('namespaces', { metadata: { name: 'apps' } })
  for (const [name, nodeName] of Object.entries({ one: 'b1', two: 'b2', three: 'a1', four: 'a2' }))
    testbed.store.create('pods', { metadata: { name, namespace: 'apps' }, spec: { nodeName, containers } })
  const metrics = await coordinatorOf(proxy.access)
  const valueOf = (text: string, name: string): string | undefined =>
    new RegExp(`^roomfence_capacity_${name}\\{room="room-b"\\} (\\S+)`, 'm').exec(text)?.[1]
  const text = await until('two counts are over', 30_000, async () => {
    const found = withoutAgent(await metrics())
    return /^roomfence_capacity_counts_total\{outcome="ok"\} [2-9]/m.test(found) ? found : undefined
  })
  expect(valueOf(text, 'moving_pods')).toBe('2')
  expect(valueOf(text, 'moving_cpu_cores')).toBe('40')
  expect(valueOf(text, 'free_cpu_cores')).toBe('24')
  expect(valueOf(text, 'unplaced_pods')).toBe('2')
  // It writes its Node twice: its addresses at the start, and then the boot in which it has a permit.
  const asked = proxy.requests.map(({ method, path }) => `${method} ${path}`).filter((request) => !request.endsWith('/api/v1/nodes/a1'))
  // The count reads the webhooks. The policies and requests are read because an operator may confirm that a silent node is dead.
  const ofOperators = [
    'admissionregistration.k8s.io/v1/mutatingwebhookconfigurations',
    'admissionregistration.k8s.io/v1/validatingadmissionpolicies',
    'admissionregistration.k8s.io/v1/validatingadmissionpolicybindings',
    'admissionregistration.k8s.io/v1/validatingwebhookconfigurations',
    // Whether there is Longhorn.
    'longhorn.io/v1beta2/engines',
    'roomfence.io/v1/operatorrequests',
  ].map((path) => `GET /apis/${path}`)
  // These are read only because room b has no agents in this test.
  const silent = [
    'GET /apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases',
    'WATCH /api/v1/nodes',
    'GET /api/v1/nodes/b1',
    'GET /api/v1/nodes/b2',
    // The status is published only if its ConfigMap exists.
    'GET /api/v1/namespaces/roomfence/configmaps/roomfence-status',
    // Every agent follows the VMs.
    'GET /apis/kubevirt.io/v1/virtualmachineinstances',
    'WATCH /apis/kubevirt.io/v1/virtualmachineinstances',
  ]
  expect([...new Set(asked)].toSorted().filter((request) => !silent.includes(request))).toEqual([
    'GET /api/v1/nodes',
    'GET /api/v1/pods',
    ...ofOperators,
    'GET /readyz',
  ])
  const onOwnNode = () => proxy.requests.filter(({ path }) => path === '/api/v1/nodes/a1').map(({ method }) => method)
  await expect.poll(() => onOwnNode().join(' '), { timeout: 30_000 }).toBe('GET PATCH GET PATCH')
})
