import { expect, test } from 'vitest'
import { exampleRecord } from '../../../test/support/failover-examples.ts'
import { migratableView } from '../../lib/kubernetes/kubevirt.ts'
import { nodeView } from '../../lib/kubernetes/node.ts'
import { emptyFenceStatus, type Fence } from '../failover/fence/fence.ts'
import type { Guest } from './cluster.ts'
import { type MemberStatus, planHomecoming } from './home.ts'

const MODEL = 'cpu-model-migration.node.kubevirt.io/'
const NODES = ['a1', 'b1', 'b2']
const nodes = NODES.map((name) => nodeView({ metadata: { name, labels: { room: name[0], [`${MODEL}Old`]: 'true' } } }))
const fence = (epoch: number, node: string) =>
  ({ spec: { epoch }, status: { ...emptyFenceStatus, workloads: [exampleRecord('db', { node, state: 'running' })] } }) as unknown as Fence
const earlyFence = { spec: { epoch: 1 }, status: { ...emptyFenceStatus, report: { earlyVms: [exampleRecord('db')] } } } as unknown as Fence
const preferring = (...terms: readonly (readonly [weight: number, operator: string, room: string])[]): Partial<Guest> => {
  const preferences = terms.map(([weight, operator, room]) => ({
    weight,
    preference: { matchExpressions: [{ key: 'room', operator, values: [room] }] },
  }))
  return { preferences }
}

/** One VM, which runs on a1. */
function planFor(more: Partial<Guest>, fences: readonly Fence[] = [], standings: Readonly<Record<string, string>> = {}, hosts = nodes) {
  const guest: Guest = {
    ...migratableView({ metadata: { namespace: 'apps', name: 'db', uid: 'db' }, status: { phase: 'Running', nodeName: 'a1' } }),
    notedHome: '',
    launcher: undefined,
    ...more,
  }
  const members = NODES.map(
    (node): MemberStatus => ({ node, room: node.slice(0, 1), standing: standings[node] ?? 'voting', isInMaintenance: false }),
  )
  return planHomecoming({ site: { roomLabel: 'room', nodes: hosts, pods: [], guests: [guest] }, fences, members })
}

test.each<[string, Partial<Guest>, Fence[], string | undefined]>([
  ['nothing', {}, [], undefined],
  ['the newest fence', {}, [fence(7, 'b2'), fence(1, 'a1')], 'b'],
  ['the record of a VM that stopped before its fence', {}, [earlyFence], 'b'],
  ['the annotation before a fence', { notedHome: 'a' }, [fence(7, 'b2')], undefined],
  ['the affinity before the annotation', { notedHome: 'a', ...preferring([1, 'In', 'b']) }, [], 'b'],
  ['the heavier affinity', preferring([10, 'In', 'a'], [50, 'NotIn', 'a']), [], 'b'],
  ['the annotation if the affinities tie', { notedHome: 'b', ...preferring([5, 'In', 'a'], [5, 'In', 'b']) }, [], 'b'],
])('the home of a VM follows from %s', (_, guest, fences, away) => {
  expect(planFor(guest, fences).vms[0]?.home).toBe(away)
})

test('a VM returns once every unfenced node of its room votes', () => {
  const waitsFor = (standings: Readonly<Record<string, string>>) => planFor({ notedHome: 'b' }, [], standings).vms[0]?.waitsFor
  expect(waitsFor({ b1: 'fenced', b2: 'fenced' })).toBe('b1 is fenced')
  expect(waitsFor({ b2: 'observing' })).toContain('b2 does not vote yet')
  expect(waitsFor({ b2: 'fenced' })).toBe('')
})

test('a VM cannot return to processors that are older than the one it started on', () => {
  const waitsFor = (model: string) =>
    planFor({ notedHome: 'b', launcher: { name: 'launcher', nodeSelector: { [`${MODEL}${model}`]: 'true' } } }).vms[0]?.waitsFor
  expect([waitsFor('Old'), waitsFor('New')]).toEqual(['', `no target node has a compatible processor (missing label: ${MODEL}New)`])
})

test('the annotation of a VM at home stays while an old fence names another room', () => {
  expect(planFor({ notedHome: 'a' }).settled).toHaveLength(1)
  expect(planFor({ notedHome: 'a' }, [fence(7, 'b1')]).settled).toEqual([])
})

test('a virt-handler that restarts is awaited only if a VM cannot return without it', () => {
  const hosts = nodes.map((node) => ({ ...node, labels: { ...node.labels, 'kubevirt.io/schedulable': String(node.name !== 'b1') } }))
  const awaited = (model: string) =>
    planFor({ notedHome: 'b', launcher: { name: 'launcher', nodeSelector: { [`${MODEL}${model}`]: 'true' } } }, [], {}, hosts).awaited
  expect([awaited('Old'), awaited('New')]).toEqual([[], ['virt-handler on b1 is not ready']])
})
