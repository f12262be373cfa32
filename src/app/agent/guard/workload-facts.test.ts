import { expect, onTestFinished, test, vi } from 'vitest'
import { createFailoverBed } from '../../../../test/support/failover-bed.ts'
import { ackedBy, type Agent, agent, fencing, first } from '../../../../test/support/protocol-states.ts'
import { OPT_OUT_ANNOTATION } from '../../../domain/failover/fence/names.ts'
import { fencedTaint } from '../../../domain/failover/fence/taints.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { createLog } from '../../../lib/observe/log.ts'
import { isEmptied } from './own-pods.ts'
import { watchWorkloads } from './workload-facts.ts'

async function createNode(made: Agent, isBlind: boolean) {
  const bed = await createFailoverBed()
  onTestFinished(() => bed.close())
  const holders: string[] = []
  const remove = vi.fn(bed.client.delete.bind(bed.client))
  const review = watchWorkloads({
    client: { ...bed.client, delete: remove },
    state: () => made.state,
    feed: (input) => void made.give(input, 0),
    nowMs: () => 0,
    log: createLog('fatal', 'b1'),
    openVolumes: () => holders.map((podUid) => ({ name: 'pvc-1', podUid })),
    isBlind: () => isBlind,
    isEmpty: () => false,
    longGraceMs: () => undefined,
  })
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
