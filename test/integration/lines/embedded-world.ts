/** The embedded API server with its stand-ins of scheduler, controllers, kubelets and KubeVirt, at a hundredth of the real times, stretched: one for each scene. */
import { startApiServer } from '../../../src/testbed/stand-ins/apiserver/server.ts'
import { createTestbed } from '../../support/cluster-testbed.ts'
import { defaultFailoverConfig } from '../../support/failover-examples.ts'
import { stretched } from '../../support/timing.ts'
import type { ClusterKind, World } from './world.ts'

const ADMIN_TOKEN = 'lines-admin'
/** ServiceAccounts that a scene may use: the embedded API server takes its tokens when it starts. */
const serviceAccounts = ['roomfence', 'few-rights', 'other'] as const

const kubevirtPlurals = [
  'virtualmachines',
  'virtualmachineinstances',
  'virtualmachineinstancemigrations',
  'virtualmachineinstancereplicasets',
  'virtualmachinepools',
] as const

export async function openEmbeddedWorld(cluster?: ClusterKind): Promise<World> {
  const hasKubeVirt = cluster !== 'without-kubevirt'
  const testbed = createTestbed({ hasKubeVirt, timeFactor: stretched(0.01), startBackoffFactor: 0.3 })
  if (!hasKubeVirt) for (const plural of kubevirtPlurals) testbed.store.dropResource(plural)
  const server = await startApiServer({
    store: testbed.store,
    tokens: {
      [ADMIN_TOKEN]: { name: 'lines', groups: ['system:masters'] },
      ...Object.fromEntries(
        serviceAccounts.map((name) => [`token-${name}`, { name: `system:serviceaccount:roomfence:${name}`, groups: [] }]),
      ),
    },
  })
  return {
    name: 'embedded',
    cluster,
    access: { url: server.url, caPem: server.caPem, token: ADMIN_TOKEN },
    nodes: [...testbed.hosts.values()].map(({ name, room }) => ({ name, room })),
    config: {
      ...defaultFailoverConfig,
      lookEveryMs: 500,
      touchAfterMs: 300,
      startSafetyNetMs: 1_000,
      volumeAttachmentDeadlineMs: stretched(2_000),
      vmDeadlineMs: stretched(20_000),
    },
    lookEveryMs: 20,
    evictedAfterMs: stretched(4_500),
    tokenOf: async (name) => {
      if (!serviceAccounts.some((known) => known === name))
        throw new Error(`ServiceAccount ${name}: allowed are ${serviceAccounts.join(', ')}`)
      return `token-${name}`
    },
    power: async (nodes, to) => {
      for (const name of nodes) testbed.host(name).setPower(to === 'on')
      for (const name of nodes) testbed.cluster.hostChanged(name)
    },
    bootId: (node) => testbed.host(node).bootId,
    embedded: { testbed, server },
    close: async () => {
      testbed.cluster.stop()
      await server.close()
    },
  }
}
