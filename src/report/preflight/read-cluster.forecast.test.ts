import { expect, test } from 'vitest'
import { clientOf, disk, type Manifest, vmOf, volumeOf, ZONE } from '../../../test/support/vm-site.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { runChecks } from '../check.ts'
import { preflightChecks } from './checks.ts'
import { readForPreflight, readInstalledSettings } from './read-cluster.ts'

const DRIVER = 'drbd.example.com'
const LINSTOR_ANSWERS: Readonly<Record<string, unknown>> = {
  'resource-definitions': [{ name: 'data' }],
  'view/resources': [{ name: 'data', node_name: 'b1' }],
  'controller/properties': {},
}

/** @param installed the configuration of the agents */
async function findings(id: string, site: readonly Manifest[], installed = ''): Promise<string> {
  const client: KubeClient = { ...clientOf(site), get: async () => ({ data: { 'roomfence.yaml': installed } }) }
  const settings = { ...(await readInstalledSettings(client, 'roomfence')), roomLabel: ZONE }
  const results = runChecks(preflightChecks, await readForPreflight(client, settings, async (path) => LINSTOR_ANSWERS[path] ?? []))
  return results.flatMap((result) => (result.id === id ? result.findings.map(({ next }) => next) : [])).join()
}

test('a DRBD volume of an unlisted driver is reported with the setting', async () => {
  const site = [...vmOf('db', { spec: { volumes: [disk('data')] } }), volumeOf('data', { csi: { driver: DRIVER, volumeHandle: 'data' } })]
  expect(await findings('DrbdDriverUnlisted', site)).toBe(`add ${DRIVER} to config.failover.drbdDrivers`)
  expect(await findings('DrbdDriverUnlisted', site, `failover: { drbdDrivers: [${DRIVER}] }`)).toBe('')
})

test('the installed statement about the control plane counts', async () => {
  expect(await findings('ControlPlaneLost', [])).toContain('state where it runs')
  expect(await findings('ControlPlaneLost', [], 'cluster: { controlPlane: { etcd: [a, b, outside], apiServers: [a, b] } }')).toBe('')
})

async function resultOf(id: string, client: KubeClient, roomLabel = ZONE) {
  const settings = { roomLabel, stated: {}, hasTakeover: false }
  const cluster = await readForPreflight({ ...client, get: async () => ({}) }, settings, async (path) => LINSTOR_ANSWERS[path] ?? [])
  return runChecks(preflightChecks, cluster).find((result) => result.id === id)
}

test('if the third etcd member is no Node, the NO says how to state it', async () => {
  const labels = { tier: 'control-plane', component: 'etcd' }
  const members = ['a1', 'b1'].map((nodeName) => ({
    kind: 'Pod',
    metadata: { namespace: 'kube-system', name: `etcd-${nodeName}`, labels },
    spec: { nodeName },
  }))
  expect((await resultOf('ControlPlaneLost', clientOf(members)))?.findings[0]).toMatchObject({
    level: 'fail',
    next: expect.stringContaining('--etcd-rooms'),
  })
})

test.each(['ControlPlaneLost', 'NoCapacity', 'VmUnprotected', 'DependencyInOneRoom'])('%s is not checked without rooms', async (id) => {
  expect((await resultOf(id, clientOf(vmOf('db')), 'no-such-label'))?.detail).toBe('not checked: no node has a room label')
})

test('VMs are not checked if none runs, or if their forecast fails', async () => {
  const site = clientOf(vmOf('db', { spec: { volumes: [disk('data')] } }).concat(volumeOf('data')))
  const watch = (): never => {
    throw new Error('timeout')
  }
  const details = await Promise.all(
    [site, clientOf([]), { ...site, watch }].map(async (one) => (await resultOf('VmUnprotected', one))?.detail),
  )
  expect(details).toEqual(['', 'not checked: no VM runs', 'not checked: the VMs could not be read: timeout'])
})
