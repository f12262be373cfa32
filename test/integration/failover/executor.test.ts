/** How the executor reports and survives a missing right, a missing CRD, a rollback and a busy API server. */
import { describe, expect } from 'vitest'
import { rbacRules } from '../../../src/domain/failover/executor/rbac.ts'
import type { FenceStatus } from '../../../src/domain/failover/fence/fence.ts'
import { testClock } from '../../support/failover-bed.ts'
import { SURVIVING_ROOM } from './harness/backend.ts'
import { type ObservedFailover, test } from './harness/cluster.ts'
import { nodeOf, runVms, staleVolume } from './harness/objects.ts'

const doubled = ({ events }: ObservedFailover) => events.filter(({ kind }) => kind === 'doubled')

describe('the executor of a fence', () => {
  test('names a missing rule for reading, and continues once only optional ones are missing', async ({ cluster }) => {
    const without = async (...missing: readonly string[]) =>
      cluster.clientWith(
        'few-rights',
        rbacRules.filter(({ resources }) => !resources.some((one) => missing.includes(one))),
      )
    await runVms(cluster, 'always')
    await cluster.powerOff()
    const { events, writes, done } = cluster.failover({ client: await without('leases', 'pods') })
    const isReported = (resource: string) =>
      events.some((event) => event.kind === 'not-seen' && event.reason.includes(`resources: ["${resource}"], verbs: [list, watch]`))
    await cluster.until('pods and Leases are reported', () => isReported('pods') && isReported('leases'))
    expect(writes.filter(({ path }) => path.includes('/nodes/'))).toEqual([])
    await without('leases')
    expect((await done).running).toEqual(['vms/always'])
    expect(events.filter((event) => event.kind === 'not-seen' && event.path.endsWith('/leases'))).toHaveLength(1)
  })

  test('reports a VM that may run twice after a rollback of the API server', async ({ cluster }) => {
    const { faults } = cluster.standIns.server
    await runVms(cluster, 'moved', 'blocked')
    const before = faults.snapshot()
    await cluster.powerOff()
    const one = cluster.failover({ dataGate: staleVolume('blocked') })
    await cluster.until('one VM runs', async () => (await cluster.recorded(one.committed.id, 'moved'))?.state === 'running')
    const node = nodeOf(await cluster.vmiRuns('moved', SURVIVING_ROOM))
    expect(doubled(one)).toEqual([])
    faults.rollback(before)
    await cluster.until('it is reported', () => doubled(one).length > 0)
    expect(doubled(one)).toEqual([expect.objectContaining({ workload: 'vms/moved', node })])
  })

  test('also reports that for a fence that this agent had already finished', async ({ cluster }) => {
    const { faults } = cluster.standIns.server
    await runVms(cluster, 'moved')
    const before = faults.snapshot()
    await cluster.powerOff()
    const statuses: FenceStatus[] = []
    const { committed } = await cluster.failedOver({ onStatus: (status) => void statuses.push(status) })
    const finished = statuses.at(-1)
    expect(doubled(await cluster.failedOver({ committed, finished }))).toEqual([])
    faults.rollback(before)
    const second = cluster.failover({ committed, finished })
    await cluster.until('it is reported', () => doubled(second).length > 0)
  })

  test('reports a missing CRD, changes nothing, and continues once it is installed', async ({ cluster }) => {
    const { store } = cluster.standIns
    const name = 'fences.roomfence.io'
    await runVms(cluster, 'always')
    await cluster.powerOff()
    const spec = store.get('customresourcedefinitions', undefined, name)?.['spec']
    store.remove('customresourcedefinitions', undefined, name)
    const { events, writes, done } = cluster.failover()
    await cluster.until('the CRD is reported', () =>
      events.some((event) => event.kind === 'api-unavailable' && event.reason.includes('deploy/crds')),
    )
    expect(writes.filter(({ path }) => !path.includes('/fences'))).toEqual([])
    store.create('customresourcedefinitions', { metadata: { name }, spec })
    expect((await done).running).toEqual(['vms/always'])
  })

  test.for([
    ['as long as a 429 asks', { status: 429, retryAfterSeconds: 1 }, 1_000],
    ['briefly after a 503, because other calls succeed', { status: 503 }, 500],
  ] as const)('waits %s', async ([, answer, maxMs], { cluster }) => {
    await runVms(cluster, ...Array.from({ length: 8 }, (_, index) => `vm-${index}`))
    let deletes = 0
    cluster.standIns.server.faults.set({ answer, appliesTo: ({ method }) => method === 'DELETE' && ++deletes % 2 === 0 })
    await cluster.powerOff()
    const clock: typeof testClock = { ...testClock, sleep: async (ms, signal) => testClock.sleep(Math.min(ms, 50), signal) }
    const { events } = await cluster.failedOver({ clock, config: { maxConcurrency: 1 } })
    const waitsMs = events.flatMap((event) => (event.kind === 'api-unavailable' ? [event.retryInMs] : []))
    expect(waitsMs.length).toBeGreaterThan(2)
    expect(Math.max(...waitsMs)).toBeLessThanOrEqual(maxMs)
  })

  test('restarts 40 VMs while every fifth call gets a 429, and waits only as long as those ask', async ({ cluster }) => {
    await runVms(cluster, ...Array.from({ length: 40 }, (_, index) => `vm-${index}`))
    await cluster.powerOff()
    const { client, proxy } = await cluster.throughProxy()
    let calls = 0
    proxy.set({ answer: { status: 429, retryAfterSeconds: 1 }, appliesTo: () => ++calls % 5 === 0 })
    const clock: typeof testClock = { ...testClock, sleep: async (ms, signal) => testClock.sleep(Math.min(ms, 50), signal) }
    const { events, result } = await cluster.failedOver({ client, clock })
    const waitsMs = events.flatMap((event) => (event.kind === 'api-unavailable' ? [event.retryInMs] : []))
    expect(result.running).toHaveLength(40)
    expect(new Set(waitsMs)).toEqual(new Set([1_000]))
    expect(waitsMs.length).toBeLessThanOrEqual(proxy.requests.filter(({ status }) => status === 429).length)
  })
})

describe('a VM that stays down', () => {
  test('gets an Event with its own kind and uid if it is blocked, so that consoles find it', async ({ cluster }) => {
    await runVms(cluster, 'stale')
    await cluster.powerOff()
    cluster.failover({ dataGate: staleVolume('stale') })
    const { metadata } = await cluster.api.get('/apis/kubevirt.io/v1/namespaces/vms/virtualmachines/stale')
    const { regarding } = await cluster.until('the Event exists', async () => (await cluster.events('FenceBlocked'))[0])
    expect(regarding).toMatchObject({ kind: 'VirtualMachine', uid: metadata.uid })
  })

  test('fails at its deadline with the reason if it cannot be scheduled', async ({ cluster }) => {
    await runVms(cluster, { name: 'nowhere', replicaNodes: ['b1'] })
    await cluster.powerOff()
    const { result, events } = await cluster.failedOver({ config: { vmDeadlineMs: 1_500 } })
    const reason = expect.stringContaining('it cannot be scheduled') as string
    expect(events.find((event) => event.kind === 'vm-unplaced')).toMatchObject({ vm: 'vms/nowhere', reason })
    expect(result.failed).toMatchObject([{ workload: 'vms/nowhere', reason }])
  })
})
