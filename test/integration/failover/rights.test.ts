/** The rights in src/domain/failover/executor/rbac.ts suffice for a failover and an un-fence, and a missing one is named. */
import { expect } from 'vitest'
import { epoch } from '../../../src/consensus/protocol/ids.ts'
import { rbacRules } from '../../../src/domain/failover/executor/rbac.ts'
import { finishUnfence } from '../../../src/domain/unfence/unfence.ts'
import { roomB, testClock } from '../../support/failover-bed.ts'
import { test } from './harness/cluster.ts'
import { runVms, staleVolume } from './harness/objects.ts'

const readOnlyNodes = rbacRules.map((rule) => (rule.resources.includes('nodes') ? { ...rule, verbs: ['get', 'list', 'watch'] } : rule))

test('with the shipped rights, no step fails and no Event is dropped', async ({ cluster }) => {
  await runVms(cluster, 'always', 'held', { name: 'manual', runStrategy: 'Manual' }, { name: 'once', runStrategy: 'Once' })
  cluster.standIns.store.create('leases', { metadata: { name: 'kcm', namespace: 'kube-system' }, spec: { holderIdentity: 'b1_5f' } })
  await cluster.powerOff()
  let stale = 'held'
  const { committed, failover, events, done } = cluster.failover({
    config: { onceVms: 'restart' },
    dataGate: (volumes) => staleVolume(stale)(volumes),
  })
  await cluster.until('the held pod is protected', () => events.some((event) => event.kind === 'step-done' && event.step === 'tolerate'))
  stale = ''
  failover.poke()
  expect((await done).running.toSorted()).toEqual(['vms/always', 'vms/held', 'vms/manual', 'vms/once'])
  expect(events.filter(({ kind }) => kind === 'step-failed' || kind === 'event-dropped')).toEqual([])
  expect(await cluster.events('FenceRecovered')).toHaveLength(4)
  await cluster.powerOn()
  expect(await cluster.unfence(committed)).toMatchObject({ outcome: 'unfenced' })
  expect((await cluster.fence(committed.id)).status).toMatchObject({
    phase: 'Unfenced',
    nodes: [{ bootId: expect.stringMatching(/./) as string }, {}],
    leases: [{ holder: 'b1_5f', released: true }],
    startedAt: expect.stringMatching(/./) as string,
  })
})

test('a failover that may not taint calls an operator, and continues once it may', async ({ cluster }) => {
  await cluster.powerOff()
  const { committed, done } = cluster.failover({ client: await cluster.clientWith('few-rights', readOnlyNodes) })
  const status = async () => (await cluster.fence(committed.id)).status
  await cluster.until('an operator is called', async () => (await status())?.phase === 'NeedsOperator')
  expect((await status())?.operator.next).toContain(`kubectl taint node b1 b2 roomfence.io/fenced=${committed.epoch}:NoSchedule`)
  await cluster.clientWith('few-rights', rbacRules)
  expect(await done).toMatchObject({ outcome: 'finished' })
  expect((await status())?.phase).toBe('Finished')
})

test('an un-fence that lacks a right names the rule, and continues once it has it', async ({ cluster }) => {
  const events: string[] = []
  const stopping = new AbortController()
  const done = finishUnfence({
    clusterId: roomB.clusterId,
    lastFence: roomB.epoch,
    nodes: roomB.nodes,
    by: 'ada',
    client: await cluster.clientWith('few-rights', readOnlyNodes),
    clock: testClock,
    epoch: epoch(8),
    overridden: [],
    signal: stopping.signal,
    onProgress: (event) => {
      if (event.kind === 'api-unavailable') events.push(event.reason)
    },
  })
  await cluster.until('the rule is named', () =>
    events.includes('the ServiceAccount lacks a rule: apiGroups: [""], resources: ["nodes"], verbs: [patch]'),
  )
  await cluster.clientWith('few-rights', rbacRules)
  expect(await done).toBe(true)
})
