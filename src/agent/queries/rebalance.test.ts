import { expect, test } from 'vitest'
import { fencing, first, unfencing } from '../../../test/support/protocol-states.ts'
import { emptyFenceStatus, type Fence, type RecordedWorkload } from '../../failover/fence/fence.ts'
import { homecoming, type HomecomingInput } from './rebalance.ts'

const moved = (name: string, node: string) =>
  ({ kind: 'VirtualMachine', namespace: 'shop', name, node, state: 'running' }) as RecordedWorkload
const fence = (epoch: number, ...workloads: readonly RecordedWorkload[]) =>
  ({ spec: { epoch }, status: { ...emptyFenceStatus, workloads } }) as Pick<Fence, 'spec' | 'status'>
const running = (name: string, node: string) => ({ namespace: 'shop', name, node, obstacle: '' })
const back = unfencing(fencing(first, 'b1', 'b2'), 'b1', 'b2')

const returned: HomecomingInput = {
  fences: [fence(1, moved('db', 'a1')), fence(7, moved('db', 'b1'), moved('web', 'b2'))],
  instances: [running('db', 'a1'), running('web', 'b1'), running('other', 'a2')],
  members: back.members,
  isInSync: () => true,
}

test('what runs in another room than before its last fence is planned home; nothing else is', () => {
  expect(homecoming(returned).vms).toEqual([{ namespace: 'shop', name: 'db', runsOn: 'a1', home: 'b1', waitsFor: '' }])
})

test('a VM waits for its node, for its replicas and for what KubeVirt says', () => {
  const waitsFor = (change: Partial<HomecomingInput>) => homecoming({ ...returned, ...change }).vms[0]?.waitsFor
  expect(waitsFor({ members: fencing(first, 'b1').members })).toBe('b1 is fenced')
  expect(waitsFor({ isInSync: () => false })).toBe('the replicas on b1 are being resynchronised')
  expect(waitsFor({ instances: [{ ...running('db', 'a1'), obstacle: 'no live migration: host devices' }] })).toContain('host devices')
})
