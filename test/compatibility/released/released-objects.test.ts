/** This version works with the Kubernetes objects of each release, as after `kubectl set image`. */
import { describe, expect, onTestFinished, test } from 'vitest'
import { startApiServer } from '../../../src/testbed/stand-ins/apiserver/server.ts'
import { ensureFence, readFence, writeFenceStatus } from '../../../src/domain/failover/fence/fence-object.ts'
import { createKubeClient } from '../../../src/lib/kubernetes/client.ts'
import { paths } from '../../../src/lib/kubernetes/resources.ts'
import { applyManifests } from '../../integration/deploy/manifests.ts'
import { createTestbed } from '../../support/cluster-testbed.ts'
import { createFailoverBed, roomB } from '../../support/failover-bed.ts'
import { exampleRecord } from '../../support/failover-examples.ts'
import { releasedLines, releasedManifests, releases } from './releases.ts'

async function agentClientIn(release: string) {
  const { store, cluster } = createTestbed()
  const tokens = {
    admin: { name: 'admin', groups: ['system:masters'] },
    agent: { name: 'system:serviceaccount:roomfence:roomfence', groups: [] },
  }
  const server = await startApiServer({ store, tokens })
  const client = createKubeClient({
    credentials: { server: server.url, tls: () => ({ ca: Buffer.from(server.caPem) }), authorization: async () => 'Bearer agent' },
  })
  onTestFinished(async () => {
    client.close()
    cluster.stop()
    await server.close()
  })
  const applied = await applyManifests({ url: server.url, caPem: server.caPem, token: 'admin' }, releasedManifests(release))
  expect(applied.filter(({ reply }) => reply.status !== 201)).toEqual([])
  return client
}

describe.each(releases)('release %s', (release) => {
  test('its Fences fit the current CRD, and survive a read and a write', async () => {
    const bed = await createFailoverBed()
    onTestFinished(() => bed.close())
    for (const [index, line] of releasedLines(release, 'fences.jsonl').entries()) {
      const { spec, status } = JSON.parse(line) as { spec: object; status: object }
      const name = `fence-${index}`
      await bed.client.create(paths.fences, { apiVersion: 'roomfence.io/v1', kind: 'Fence', metadata: { name }, spec })
      await bed.client.patchMerge(`${paths.fence(name)}/status`, { status })
      const fence = await readFence(bed.client, name)
      if (fence) await writeFenceStatus(bed.client, fence, fence.status)
      expect(await readFence(bed.client, name)).toMatchObject({ spec, status })
    }
  })

  test('its CRD and RBAC rules let this version record a fence that needs an operator', async () => {
    const client = await agentClientIn(release)
    const { fence } = await ensureFence(client, roomB)
    const workloads = [{ ...exampleRecord('db'), state: 'moved' as const }]
    await writeFenceStatus(client, fence, { ...fence.status, phase: 'NeedsOperator', message: 'why', workloads })
    expect((await readFence(client, fence.name))?.status).toMatchObject({ message: 'why', workloads: [{ name: 'db' }] })
  })
})
