/** When `roomfence piraeus` prints freeze mode, and when it stops. test/e2e/cluster has the real API server and the real operator. */
import { expect, test } from 'vitest'
import { conditionsOf, defaultPiraeus, PIRAEUS_NODES, piraeusObject } from '../../../test/support/piraeus.ts'
import type { KubeClient, ListOptions } from '../../lib/kubernetes/client.ts'
import type { Piraeus } from '../../domain/piraeus/objects.ts'
import { type PiraeusOptions, type PiraeusRun, printPiraeus } from './piraeus.ts'

const members = PIRAEUS_NODES.map((node) => ({ node, isInMaintenance: false }))
const armed: PiraeusRun['statusOf'] = async ({ node }) => ({ node, isDryRun: false, members })

function clientOf(read: () => Piraeus, agents: readonly string[]): KubeClient {
  const objectsAt = (path: string, selector = ''): readonly object[] => {
    if (path.endsWith('/nodes')) return PIRAEUS_NODES.map((name) => ({ metadata: { name, labels: { zone: name[0] } } }))
    if (selector.includes('agent')) return agents.map((nodeName) => ({ spec: { nodeName } }))
    const { cluster, configurations, satellites, workloads, satellitePods } = read()
    if (path.endsWith('/pods')) return satellitePods.map(({ isInHostNetwork: hostNetwork }) => ({ spec: { hostNetwork } }))
    return [cluster, ...configurations, ...satellites, ...workloads].filter(({ kind }) => path.endsWith(`/${kind.toLowerCase()}s`))
  }
  const list = async (path: string, { project, labelSelector }: ListOptions<unknown>) => ({
    items: objectsAt(path, labelSelector).map((object) => project(object)),
  })
  return { list, get: async () => ({}) } as unknown as KubeClient
}

interface Site extends Partial<PiraeusOptions> {
  readonly read?: () => Piraeus
  readonly agents?: readonly string[]
  readonly statusOf?: PiraeusRun['statusOf']
  readonly askLinstor?: PiraeusRun['askLinstor']
}

async function printed({ read = () => defaultPiraeus(true), agents = PIRAEUS_NODES, statusOf = armed, askLinstor, ...options }: Site = {}) {
  const seen = { output: '', notes: '' }
  const run: PiraeusRun = {
    client: clientOf(read, agents),
    statusOf,
    askLinstor,
    write: (text) => void (seen.output += text),
    note: (line) => void (seen.notes += `${line}\n`),
    pollMs: 1,
    commands: { self: 'roomfence piraeus', kubectl: 'kubectl' },
  }
  const code = await printPiraeus(run, { roomLabel: 'zone', output: 'diff', ...options }).catch(
    (error: unknown) => (error as Error).message,
  )
  return { code, ...seen }
}

const withStatus =
  (status: object, metadata: object = {}) =>
  () => ({
    ...defaultPiraeus(true),
    cluster: { ...piraeusObject('LinstorCluster', 'linstorcluster', {}, metadata), status },
  })

test('freeze mode and the removal of the HA controller are printed once all agents are armed', async () => {
  const { code, output, notes } = await printed()
  expect(code).toBe(0)
  expect(output).toMatch(
    /resource-and-stonith[^]*ping-int[^]*value: "off"\n.*on-suspended-primary-outdated\n.*value: disconnect\n\+ {2}highAvailabilityController:\n\+ {4}enabled: false\n$/,
  )
  expect(notes).toMatch(/Freeze mode replaces[^]*roomfence piraeus -o yaml \| kubectl apply -f -/)
})

test.each<[string, Site]>([
  ['roomfence is not installed yet', { agents: [] }],
  ['the agents on b1 are in dry run', { statusOf: async ({ node }) => ({ node, isDryRun: node === 'b1', members }) }],
  ['the agents have no membership yet', { statusOf: async ({ node }) => ({ node, isDryRun: false, members: [] }) }],
  ['b1 has no agent', { agents: ['a1'] }],
  ['not every satellite uses the host network', { read: () => defaultPiraeus() }],
  [
    'not every satellite uses the host network',
    { read: () => ({ ...defaultPiraeus(true), satellitePods: defaultPiraeus().satellitePods }) },
  ],
  [
    'not every satellite has been created',
    { read: () => ({ ...defaultPiraeus(true), workloads: defaultPiraeus(true).workloads.slice(0, -1) }) },
  ],
])('both are withheld while %s', async (reason, site) => {
  const { code, output, notes } = await printed({ ...site, output: 'yaml' })
  expect([code, notes]).toEqual([0, expect.stringContaining(`armed agents, but ${reason}`)])
  expect(output).not.toMatch(/DrbdOptions|highAvailabilityController/)
})

test('nothing is printed if an agent cannot be asked', async () => {
  const statusOf: Site['statusOf'] = async (agent) => (agent.node === 'b1' ? Promise.reject(new Error('no answer')) : armed(agent))
  expect(await printed({ statusOf })).toMatchObject({
    output: '',
    code: expect.stringMatching(/agent on b1 is armed.*no answer/) as string,
  })
})

test('nothing is printed while the operator fails, or has not processed the last change', async () => {
  const failed = await printed({ read: withStatus(conditionsOf(1, 'False')) })
  expect(failed).toMatchObject({ code: 1, output: '', notes: expect.stringContaining('Applied=False: Applied is False') as string })
  expect(await printed({ read: withStatus(conditionsOf(1), { generation: 2 }) })).toMatchObject({ code: 3, output: '' })
})

test('--wait ends when LINSTOR is configured, and otherwise says what is missing', async () => {
  let reads = 0
  const read = () => withStatus(conditionsOf(1, 'True', reads++ < 20 ? 'Unknown' : 'True'))()
  expect(await printed({ read, wait: 30 })).toMatchObject({
    code: 0,
    notes: expect.stringMatching(/^waiting: .*Configured=Unknown/) as string,
  })
  expect((await printed({ read: withStatus(conditionsOf(1, 'True', 'Unknown')), wait: 0 })).code).toBe(3)
  expect((await printed({ read: withStatus(conditionsOf(1, 'True', 'False')), wait: 0 })).code).toBe(1)
})

test('nothing is printed for a room label that the nodes lack', async () => {
  expect(await printed({ roomLabel: 'typo' })).toMatchObject({ output: '', code: expect.stringContaining('--room-label') as string })
})

test('kubectl is not advised for an object that Helm manages', async () => {
  const { notes } = await printed({ read: withStatus(conditionsOf(1), { annotations: { 'meta.helm.sh/release-name': 'site' } }) })
  expect(notes).toContain('Helm (release site) manages LinstorCluster linstorcluster')
  expect(notes).not.toContain('kubectl apply')
})

test('the commands for existing volumes follow the plan, and stay out of the manifest', async () => {
  const answers: Readonly<Record<string, object>> = {
    'view/resources': [{ name: 'db', node_name: 'a1', props: { StorPoolName: 'pool1' } }],
    'view/storage-pools': [{ node_name: 'b1', storage_pool_name: 'pool1' }],
    'resource-definitions': [{ name: 'db' }],
    nodes: [{ name: 'b1' }],
  }
  const { output, notes } = await printed({ askLinstor: async (path) => answers[path] ?? [], output: 'yaml' })
  expect(notes).toContain('\n  kubectl -n default exec deploy/linstor-controller -- linstor resource create b1 db --storage-pool pool1\n')
  expect(output).not.toContain('resource create')
  expect((await printed()).notes).toContain('Existing volumes were not checked')
})
