import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { testEnv } from '../../../../test/support/env.ts'
import { createFailoverBed } from '../../../../test/support/failover-bed.ts'
import { createOwnPod, OWN_POD_UID } from '../../../../test/support/own-pod.ts'
import { ackedBy, type Agent, agent, fencing, first } from '../../../../test/support/protocol-states.ts'
import { OPT_OUT_ANNOTATION } from '../../../domain/failover/fence/names.ts'
import { fencedTaint } from '../../../domain/failover/fence/taints.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { isEmptied } from './own-pods.ts'
import { WorkloadFacts } from './workload-facts.ts'
import { realPodHost } from '../../../domain/containment/pod-host.ts'

async function createNode(made: Agent, isBlind: boolean) {
  const bed = await createFailoverBed()
  onTestFinished(() => bed.close())
  const stopping = new AbortController()
  const kubeletDirectory = mkdtempSync(join(tmpdir(), 'roomfence-workloads-'))
  onTestFinished(() => {
    stopping.abort()
    rmSync(kubeletDirectory, { recursive: true })
  })
  if (!isBlind) createOwnPod(kubeletDirectory)
  const holders: string[] = []
  const remove = vi.fn(bed.client.delete.bind(bed.client))
  const env = testEnv({
    configuration: { containment: { form: 'processGroup', kubeletDirectory, podUid: OWN_POD_UID } },
    client: { ...bed.client, delete: remove },
    state: () => made.state,
    feed: (input) => void made.give(input, 0),
    nowMs: () => 0,
    signal: stopping.signal,
  })
  const pods = { isEmpty: false, openVolumes: [] as object[] }
  const facts = new WorkloadFacts(env, pods as never, { review: () => undefined } as never, realPodHost(env.configuration.containment))
  const review = (): void => {
    pods.openVolumes = holders.map((podUid) => ({ name: 'pvc-1', podUid }))
    facts.review()
  }
  const addPod = (name: string, metadata: object = {}): string =>
    bed.store.create('pods', {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name, namespace: 'default', ...metadata },
      spec: {
        nodeName: 'b1',
        containers: [{ name: 'one', image: 'one' }],
        volumes: [{ name: 'data', persistentVolumeClaim: { claimName: name } }],
      },
    }).metadata.uid
  return { client: bed.client, holders, remove, review, addPod }
}

test('a host that shuts down gracefully deletes the pods that keep volumes open, unless they opted out', async () => {
  const made = agent('b1')
  const { holders, remove, review, addPod } = await createNode(made, false)
  holders.push(addPod('db'), addPod('pinned', { annotations: { [OPT_OUT_ANNOTATION]: 'true' } }))
  addPod('on-drbd')
  ackedBy(made, ['a1', 'a2', 'b2'], 0)
  made.give({ kind: 'leaving', isHostStopping: true }, 0)
  made.give({ kind: 'contained', level: 'kill', isVerified: false, isUnmounting: true }, 0)
  review()
  await vi.waitFor(() => expect(remove.mock.calls).toMatchObject([[paths.pod('default', 'db'), { gracePeriodSeconds: 1 }]]), 20_000)
})

test('the workloads of a blind, fenced node count as held only when it is tainted and has none', async () => {
  const made = agent('b1', { durable: { membership: fencing(first, 'b1') } })
  const { client, review, addPod } = await createNode(made, true)
  const { signal } = new AbortController()
  expect(await isEmptied(client, 'b1', signal)).toBe(false)
  await client.patchMerge(paths.node('b1'), { spec: { taints: [fencedTaint(1)] } })
  await vi.waitFor(() => {
    review()
    expect(made.state.process.workloads).toMatchObject({ isBlind: true, areHeld: true })
  }, 20_000)
  addPod('pinned', { annotations: { [OPT_OUT_ANNOTATION]: 'true' } })
  expect(await isEmptied(client, 'b1', signal)).toBe(true)
  addPod('db')
  expect(await isEmptied(client, 'b1', signal)).toBe(false)
})
