/** Steps 3 and 7 of docs/install.md with the real Piraeus operator. See ../README.md for how to run it. */
import { readFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { listAt, textAt } from '../../../../src/lib/kubernetes/reading.ts'
import { allBlocks } from '../../../support/page-blocks.ts'
import { until } from '../../../support/timing.ts'
import { NAMESPACE, PiraeusSite, WORKERS } from './site.ts'

const page = readFileSync(new URL('../../../../docs/install.md', import.meta.url), 'utf8')
const [PREPARE = '', FREEZE = ''] = allBlocks('', page).flatMap(({ text }) => (text.includes('roomfence piraeus -o yaml') ? [text] : []))

const piraeus = (kind: string, name: string, spec: object) => ({ apiVersion: 'piraeus.io/v1', kind, metadata: { name }, spec })
const pool = { storagePools: [{ name: 'pool1', fileThinPool: { directory: '/var/lib/pool1' } }] }
/** The tainted control plane gets no satellite. Piraeus 2.9 and later need no such patch. */
const noSatelliteOnControlPlane = {
  target: { kind: 'LinstorSatellite', name: 'c[12]' },
  patch: JSON.stringify({ $patch: 'delete', apiVersion: 'piraeus.io/v1', kind: 'LinstorSatellite', metadata: { name: 'any' } }),
}

async function siteWith(spec: object, configuration: object = {}): Promise<PiraeusSite> {
  const site = await PiraeusSite.start()
  onTestFinished(async () => site.stop())
  if ('apiTLS' in spec) await site.turnOnTls()
  await site.apply(
    piraeus('LinstorSatelliteConfiguration', 'storage', { ...pool, ...configuration }),
    piraeus('LinstorCluster', 'linstorcluster', spec),
  )
  await succeed(site, 'roomfence piraeus --wait 180')
  return site
}

async function succeed(site: PiraeusSite, line: string): Promise<string> {
  const { code, stdout, stderr } = await site.type(line)
  expect(code, `${line}\n${stdout}\n${stderr}`).toBe(0)
  return stdout + stderr
}

const including = (...values: readonly unknown[]): unknown => expect.arrayContaining([...values])

const podSpec = async (site: PiraeusSite, workload: string): Promise<unknown> =>
  JSON.parse(await site.plane.kubectl('-n', NAMESPACE, 'get', workload, '-o', 'jsonpath={.spec.template.spec}'))

async function containers(site: PiraeusSite, workload: string): Promise<Readonly<Record<string, unknown>>> {
  return Object.fromEntries(listAt(await podSpec(site, workload), 'containers').map((one) => [textAt(one, 'name'), one]))
}

const nodesOf = async (site: PiraeusSite, component: string): Promise<readonly string[]> =>
  (await site.plane.client.list(`/api/v1/pods?labelSelector=app.kubernetes.io/component=${component}`))
    .map((pod) => textAt(pod, 'spec', 'nodeName'))
    .toSorted()

/** Types the page's commands, and checks what every site must have afterwards. */
async function followThePage(site: PiraeusSite): Promise<void> {
  expect(await succeed(site, PREPARE)).toContain('armed agents, but roomfence is not installed yet')
  expect(await site.type('roomfence piraeus')).toMatchObject({ code: 0, stdout: '' })
  await site.setAgents(true)
  expect(await succeed(site, 'roomfence piraeus -o yaml')).not.toContain('resource-and-stonith')
  expect(await nodesOf(site, 'ha-controller')).toEqual(including(...WORKERS))

  await site.setAgents(false)
  expect(await succeed(site, FREEZE)).toContain('Applied=True and Configured=True. Freeze mode is on.')
  expect(await site.type('roomfence piraeus')).toMatchObject({ code: 0, stdout: '' })
  expect(site.linstor.properties).toMatchObject({
    'DrbdOptions/Net/fencing': 'resource-and-stonith',
    'DrbdOptions/Net/ping-int': '1',
    'DrbdOptions/Resource/quorum': 'off',
    'DrbdOptions/Resource/on-suspended-primary-outdated': 'disconnect',
  })
  await until('the HA controller is gone', 60_000, async () => (await nodesOf(site, 'ha-controller')).length === 0)
  expect(await nodesOf(site, 'linstor-csi-node')).toEqual(await nodesOf(site, 'linstor-satellite'))
  expect((await nodesOf(site, 'linstor-csi-controller')).map((node) => node[0])).toEqual(['a', 'b'])
  const report = await succeed(site, 'roomfence check --pre')
  for (const claim of [
    'the Piraeus operator has applied',
    'Piraeus has the recommended',
    "DRBD uses the hosts'",
    'the pods that a fenced node',
  ])
    expect(report).toContain(`√ ${claim}`)
}

test('the default objects get every setting, and a failing patch is reported', async () => {
  const site = await siteWith({})
  await followThePage(site)
  const timeout = { name: 'HTTP2_PING_TIMEOUT_SECONDS', value: '2' }
  expect(await containers(site, 'deployment/linstor-csi-controller')).toMatchObject({
    'linstor-csi': { args: including('--property-namespace=Aux/topology', '--node-cache-timeout=2s', '--resource-cache-timeout=2s') },
    'csi-attacher': { args: including('--leader-election=true', '--retry-interval-max=5s'), env: including(timeout) },
  })
  expect(await containers(site, 'deployment/linstor-controller')).toMatchObject({
    'linstor-controller': {
      env: including(timeout),
      startupProbe: { periodSeconds: 1, failureThreshold: 300, httpGet: { path: '/health' } },
    },
  })

  const patch = '[{"op": "test", "path": "/spec/template/spec/containers/ATTACHER/name", "value": "csi-attacher"}]'
  const added = [{ op: 'add', path: '/spec/patches/-', value: { target: { kind: 'Deployment', name: 'linstor-csi-controller' }, patch } }]
  await site.plane.kubectl('patch', 'linstorcluster', 'linstorcluster', '--type=json', '-p', JSON.stringify(added))
  const stopped = expect.stringContaining('LinstorCluster linstorcluster has Applied=False') as string
  expect(await site.type('roomfence piraeus --wait')).toMatchObject({ code: 1, stdout: '', stderr: stopped })
  expect(await site.type('roomfence check --pre')).toMatchObject({ code: 1, stdout: stopped })
})

test('a custom room label reaches LINSTOR', async () => {
  const site = await siteWith({})
  for (const node of WORKERS) await site.plane.kubectl('label', 'node', node, `example.com/room=${node[0]}`)
  await succeed(site, 'roomfence piraeus --room-label example.com/room -o yaml | kubectl apply -f -')
  await until('LINSTOR has the label', 180_000, async () => site.linstor.topologyKeys('b1')?.includes('example.com/room'))
})

test('a site keeps its TLS, properties, tolerations, pod templates and positional patches', async () => {
  const storageTaint = { key: 'storage', operator: 'Exists' }
  const ownPatch = [
    { op: 'test', path: '/spec/template/spec/containers/0/name', value: 'csi-attacher' },
    { op: 'add', path: '/spec/template/spec/containers/0/args/-', value: '--retry-interval-max=9s' },
  ]
  const own = {
    apiTLS: {},
    csiNode: { podTemplate: { spec: { tolerations: [storageTaint] } } },
    csiController: {
      podTemplate: { spec: { containers: [{ name: 'csi-attacher', env: [{ name: 'HTTP2_PING_TIMEOUT_SECONDS', value: '7' }] }] } },
    },
  }
  const site = await siteWith(
    {
      ...own,
      properties: [{ name: 'DrbdOptions/Net/max-buffers', value: '8000' }],
      patches: [
        { target: { kind: 'Deployment', name: 'linstor-csi-controller' }, patch: JSON.stringify(ownPatch) },
        noSatelliteOnControlPlane,
      ],
    },
    { podTemplate: { spec: { tolerations: [storageTaint] } } },
  )
  await followThePage(site)
  expect(await site.plane.client.get('/apis/piraeus.io/v1/linstorclusters/linstorcluster')).toMatchObject({ spec: own })
  expect(await nodesOf(site, 'linstor-csi-node')).toEqual(WORKERS)
  expect(site.linstor.properties['DrbdOptions/Net/max-buffers']).toBe('8000')
  const { 'csi-attacher': attacher, 'linstor-csi': driver } = await containers(site, 'deployment/linstor-csi-controller')
  expect(listAt(attacher, 'args').filter((flag) => String(flag).includes('retry'))).toEqual(['--retry-interval-max=9s'])
  expect(listAt(attacher, 'env')).toContainEqual({ name: 'HTTP2_PING_TIMEOUT_SECONDS', value: '7' })
  expect(listAt(driver, 'args')).toContain('--resource-cache-timeout=2s')
  for (const workload of ['daemonset/linstor-csi-node', 'daemonset/linstor-satellite.a1'])
    expect(listAt(await podSpec(site, workload), 'tolerations')).toEqual(
      including(storageTaint, { key: 'roomfence.io/fenced', operator: 'Exists' }),
    )
  expect(await succeed(site, 'roomfence check --pre')).toMatch(/- every volume has a replica in each room: not checked/)
})
