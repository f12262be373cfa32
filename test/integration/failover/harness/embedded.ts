/** The embedded API server with its stand-ins, at a hundredth of the real times. */
import { createFailoverBed, testConfig } from '../../../support/failover-bed.ts'
import { stretched } from '../../../support/timing.ts'
import type { Backend, ClusterKind } from './backend.ts'

/** ServiceAccounts that a suite may use: the embedded API server takes its tokens when it starts. */
const serviceAccounts = ['roomfence', 'few-rights', 'other'] as const

const kubevirtPlurals = [
  'virtualmachines',
  'virtualmachineinstances',
  'virtualmachineinstancemigrations',
  'virtualmachineinstancereplicasets',
  'virtualmachinepools',
] as const

export async function openEmbedded(kind?: ClusterKind): Promise<Backend> {
  const hasKubeVirt = kind !== 'without-kubevirt'
  const testbed = await createFailoverBed({
    cluster: { hasKubeVirt, timeFactor: stretched(0.01), startBackoffFactor: 0.3 },
    tokens: Object.fromEntries(
      serviceAccounts.map((name) => [`token-${name}`, { name: `system:serviceaccount:roomfence:${name}`, groups: [] }]),
    ),
  })
  if (!hasKubeVirt) for (const plural of kubevirtPlurals) testbed.store.dropResource(plural)
  return {
    name: 'embedded',
    kind,
    access: { url: testbed.server.url, caPem: testbed.server.caPem, token: 'test-token' },
    nodes: [...testbed.hosts.values()].map(({ name, room }) => ({ name, room })),
    config: { ...testConfig, volumeAttachmentDeadlineMs: stretched(2_000), vmDeadlineMs: stretched(20_000) },
    pollMs: 20,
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
    embedded: testbed,
    close: async () => testbed.close(),
  }
}
