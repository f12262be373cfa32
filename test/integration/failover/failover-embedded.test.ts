/** Failovers on the embedded cluster that no line of test/integration/lines covers. */
import { afterEach, describe, expect, test } from 'vitest'
import { createVm, DEMO_NAMESPACE } from '../../../src/testbed/stand-ins/cluster/fixtures.ts'
import type { VirtualMachineInstance } from '../../../src/testbed/stand-ins/cluster/objects.ts'
import type { FenceStatus } from '../../../src/domain/failover/fence/fence.ts'
import type { Taint } from '../../../src/lib/kubernetes/resources.ts'
import { rbacRules } from '../../../src/domain/failover/executor/rbac.ts'
import { createFailoverBed, eventually, type FailoverBed, roomB, testClock, testConfig } from '../../support/failover-bed.ts'

let bed: FailoverBed
afterEach(async () => {
  await bed.close()
})

const vmi = (name: string): VirtualMachineInstance | undefined =>
  bed.store.get('virtualmachineinstances', DEMO_NAMESPACE, name) as VirtualMachineInstance | undefined
const runsIn = (name: string, room: string): boolean =>
  vmi(name)?.status?.phase === 'Running' && bed.hosts.get(vmi(name)?.status?.nodeName ?? '')?.room === room
const taints = (node: string): readonly Taint[] =>
  (bed.store.get('nodes', undefined, node)?.['spec'] as { taints?: Taint[] } | undefined)?.taints ?? []
const fence = () =>
  bed.store.get('fences', undefined, roomB.id) as
    | { status?: { phase?: string; workloads?: { name: string; state: string; reason: string; proof: string }[]; nodes?: object[] } }
    | undefined
const workload = (name: string) => fence()?.status?.workloads?.find((recorded) => recorded.name === name)

async function runInRoomB(...names: readonly string[]): Promise<void> {
  await eventually(`${names.join(', ')} run in room-b`, () => names.every((name) => runsIn(name, 'room-b')))
}

function vm(name: string, replicaNodes = ['a1', 'b1']): void {
  createVm(bed.store, { name, runStrategy: 'Always', replicaNodes, preferredRoom: 'room-b' })
}

describe('the executor of a fence', () => {
  test('names a missing rule for reading, and continues if the resource is optional', async () => {
    bed = await createFailoverBed({ token: { name: 'system:serviceaccount:roomfence:agent', groups: [] } })
    const rulesWithout = (...missing: readonly string[]) =>
      rbacRules.filter(({ resources }) => !resources.some((one) => missing.includes(one)))
    const setRules = (rules: typeof rbacRules): void => {
      const role = bed.store.get('clusterroles', undefined, 'roomfence')
      if (role === undefined) bed.store.create('clusterroles', { metadata: { name: 'roomfence' }, rules })
      else bed.store.update('clusterroles', { ...role, rules })
    }
    bed.store.create('clusterrolebindings', {
      metadata: { name: 'roomfence' },
      roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'roomfence' },
      subjects: [{ kind: 'ServiceAccount', namespace: 'roomfence', name: 'agent' }],
    })
    setRules(rulesWithout('leases', 'pods'))
    vm('always')
    await runInRoomB('always')
    bed.powerOff('room-b')
    const failover = bed.start()
    const reported = (resource: string) =>
      bed.events.some((event) => event.kind === 'not-seen' && event.reason.includes(`resources: ["${resource}"], verbs: [list, watch]`))
    await eventually('told of pods and leases', () => reported('pods') && reported('leases'))
    // Without pods nothing is decided; without leases the fence can do.
    expect(taints('b1').some(({ key }) => key === 'roomfence.io/fenced')).toBe(false)
    setRules(rulesWithout('leases'))
    expect((await failover.done).running).toEqual(['vms/always'])
    expect(bed.events.filter((event) => event.kind === 'not-seen' && event.path.endsWith('/leases'))).toHaveLength(1)
  })

  test('reports a VM that may run twice after the API server was rolled back', async () => {
    bed = await createFailoverBed()
    vm('moved')
    vm('blocked')
    await runInRoomB('moved', 'blocked')
    const before = bed.server.faults.snapshot()
    bed.powerOff('room-b')
    const isOpen = (volumes: readonly { readonly handle: string }[]) => !volumes.some(({ handle }) => handle.includes('blocked'))
    bed.start({ dataGate: (volumes) => (isOpen(volumes) ? { isOpen: true } : { isOpen: false, reason: 'no replica is UpToDate' }) })
    await eventually('one runs, and one is blocked', () => workload('moved')?.state === 'running' && workload('blocked')?.state === 'held')
    const node = vmi('moved')?.status?.nodeName
    expect(bed.events.filter(({ kind }) => kind === 'doubled')).toEqual([])
    bed.server.faults.rollback(before)
    await eventually('told of it', () => bed.events.some(({ kind }) => kind === 'doubled'))
    expect(bed.events.filter(({ kind }) => kind === 'doubled')).toEqual([expect.objectContaining({ workload: 'vms/moved', node })])
  })

  test('also reports that for a fence that this agent had already finished', async () => {
    bed = await createFailoverBed()
    vm('moved')
    await runInRoomB('moved')
    const before = bed.server.faults.snapshot()
    bed.powerOff('room-b')
    const statuses: FenceStatus[] = []
    await bed.start({ onStatus: (status) => void statuses.push(status) }).done
    const finished = statuses.at(-1)
    if (!finished) throw new Error('it has no status')
    await bed.start({ finished }).done
    expect(bed.events.filter(({ kind }) => kind === 'doubled')).toEqual([])
    bed.server.faults.rollback(before)
    bed.start({ finished })
    await eventually('reported', () => bed.events.some(({ kind }) => kind === 'doubled'))
  })

  test('reports a missing CRD, changes nothing, and continues once it is installed', async () => {
    bed = await createFailoverBed()
    vm('always')
    await runInRoomB('always')
    bed.powerOff('room-b')
    const definition = bed.store.get('customresourcedefinitions', undefined, 'fences.roomfence.io')
    if (definition === undefined) throw new Error('no CRD')
    bed.store.remove('customresourcedefinitions', undefined, 'fences.roomfence.io')
    const failover = bed.start()
    await eventually('told of the CRD', () =>
      bed.events.some((event) => event.kind === 'api-unavailable' && event.reason.includes('deploy/crds')),
    )
    expect(taints('b1').some(({ key }) => key === 'roomfence.io/fenced')).toBe(false)
    bed.store.create('customresourcedefinitions', { metadata: { name: definition.metadata.name }, spec: definition['spec'] })
    expect((await failover.done).running).toEqual(['vms/always'])
  })

  test.each([
    ['as long as a 429 asks', { status: 429, retryAfterSeconds: 1 }, 1_000],
    ['briefly after a 503, because other calls succeed', { status: 503 }, 500],
  ] as const)('waits %s', async (_, answer, maxMs) => {
    bed = await createFailoverBed()
    const names = Array.from({ length: 8 }, (__, index) => `vm-${index}`)
    for (const name of names) vm(name)
    await runInRoomB(...names)
    let deletes = 0
    bed.server.faults.set({ answer, appliesTo: ({ method }) => method === 'DELETE' && ++deletes % 2 === 0 })
    bed.powerOff('room-b')
    const clock: typeof testClock = { ...testClock, sleep: async (ms, signal) => testClock.sleep(Math.min(ms, 50), signal) }
    await bed.start({ clock, config: { ...testConfig, maxConcurrency: 1 } }).done
    const waitsMs = bed.events.flatMap((event) => (event.kind === 'api-unavailable' ? [event.retryInMs] : []))
    expect(waitsMs.length).toBeGreaterThan(2)
    expect(Math.max(...waitsMs)).toBeLessThanOrEqual(maxMs)
  })
})

describe('a VM that stays down', () => {
  test('a VM with stale replicas is blocked and protected from eviction, while the others restart', async () => {
    bed = await createFailoverBed()
    vm('fresh')
    vm('stale')
    await runInRoomB('fresh', 'stale')
    bed.powerOff('room-b')
    bed.start({
      dataGate: (volumes) =>
        volumes.some(({ handle }) => handle === 'stale') ? { isOpen: false, reason: 'stale: Outdated on a1' } : { isOpen: true },
    })
    await eventually('fresh runs in room-a', () => runsIn('fresh', 'room-a'))
    await eventually('stale is held', () => workload('stale')?.state === 'held')
    expect(workload('stale')?.reason).toBe('stale: Outdated on a1')
    const blocked = await eventually('the held pod tolerates without limit', () => {
      const pod = bed.podsOf('b1').find(({ metadata }) => metadata.labels?.['vm.kubevirt.io/name'] === 'stale')
      const tolerations = pod?.spec.tolerations ?? []
      const unlimited = ['node.kubernetes.io/unreachable', 'node.kubernetes.io/not-ready'].every((key) =>
        tolerations.some((one) => one.key === key && one.tolerationSeconds === undefined),
      )
      return unlimited && tolerations.every((one) => one.tolerationSeconds === undefined) ? pod : undefined
    })
    expect(blocked.metadata.deletionTimestamp).toBeUndefined()
    // Consoles find the events of a VM by its kind and uid.
    const stale = bed.store.get('virtualmachines', DEMO_NAMESPACE, 'stale')
    await eventually('an event on the VM', () =>
      bed.store.list('events').some((event) => {
        const { kind, uid } = event['involvedObject'] as { readonly kind: string; readonly uid: string }
        return event['reason'] === 'FenceBlocked' && kind === 'VirtualMachine' && uid === stale?.metadata.uid
      }),
    )
    await eventually('the fence waits', () => /^(?:Waiting|NeedsOperator)$/.test(fence()?.status?.phase ?? ''))
  })

  test('a VM that cannot be scheduled is reported with the reason', async () => {
    bed = await createFailoverBed()
    vm('nowhere', ['b1'])
    await runInRoomB('nowhere')
    bed.powerOff('room-b')
    const result = await bed.start({ config: { ...testConfig, vmDeadlineMs: 1_500 } }).done
    const reason = expect.stringContaining('it cannot be scheduled') as string
    expect(bed.events.find((event) => event.kind === 'vm-unplaced')).toMatchObject({ vm: 'vms/nowhere', reason })
    expect(result.failed).toMatchObject([{ workload: 'vms/nowhere', reason }])
  })
})
