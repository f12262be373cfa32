/** What the coordinator's agent makes of a fence that it has executed already. */
import { afterEach, expect, test } from 'vitest'
import { createCoordinator } from '../../../../test/support/coordinator.ts'
import { createFailoverBed, eventually, type FailoverBed } from '../../../../test/support/failover-bed.ts'
import { fencing, first, unfencing } from '../../../../test/support/protocol-states.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import { FIRST_BACKOFF_MS } from '../../../domain/failover/executor/failover.ts'
import { realClock } from '../../../lib/time/clock.ts'
import { createVm } from '../../../testbed/stand-ins/cluster/fixtures.ts'
import type { Coordinator } from './coordinator.ts'

let bed: FailoverBed
let coordinator: Coordinator
let stop: () => void
let reviews: NodeJS.Timeout
afterEach(async () => {
  clearInterval(reviews)
  stop()
  await bed.close()
})

const taints = (node: string): readonly string[] =>
  ((bed.store.get('nodes', undefined, node)?.['spec'] as { taints?: { key: string }[] } | undefined)?.taints ?? []).map(({ key }) => key)
const isFenced = (node: string): boolean => taints(node).includes('roomfence.io/fenced')
const phase = (): string | undefined =>
  (bed.store.get('fences', undefined, 'fence-1') as { status?: { phase?: string } } | undefined)?.status?.phase
const podsOn = (node: string): readonly string[] =>
  bed.store
    .list('pods')
    .filter(({ spec }) => (spec as { nodeName?: string }).nodeName === node)
    .map(({ metadata }) => metadata.name)

function startCoordinator(membership = fencing(first, 'b1', 'b2'), isReviewed = true, sleep = realClock.sleep): State {
  const made = createCoordinator(bed, membership, {}, { sleep })
  coordinator = made.coordinator
  stop = made.stop
  if (isReviewed)
    reviews = setInterval(() => {
      coordinator.review()
    }, 50)
  return made.state
}

test('a fence is executed again after a rollback of the API server, but not after an un-fence', async () => {
  bed = await createFailoverBed()
  const snapshot = bed.server.faults.snapshot()
  startCoordinator()
  expect(coordinator.isActive()).toBe(true)
  await eventually('it is carried out', () => phase() === 'Finished' && isFenced('b1') && isFenced('b2'))
  await eventually('nothing is under way', () => coordinator.failovers.underWay().length === 0)
  bed.server.faults.rollback(snapshot)
  expect(isFenced('b1')).toBe(false)
  await eventually('and again', () => phase() === 'Finished' && isFenced('b1') && isFenced('b2'))
  await eventually('nothing is under way', () => coordinator.failovers.underWay().length === 0)
  const b1 = structuredClone(bed.store.get('nodes', undefined, 'b1'))
  if (b1 === undefined) throw new Error('no node b1')
  bed.store.update('nodes', {
    ...b1,
    metadata: { ...b1.metadata, annotations: { ...b1.metadata.annotations, 'roomfence.io/unfenced-epoch': '2' } },
    spec: { ...(b1['spec'] as object), taints: [] },
  })
  await isLookedAt()
  expect(isFenced('b1')).toBe(false)
  expect(coordinator.failovers.underWay()).toEqual([])
})

const completed = async (): Promise<void> => {
  await eventually('it is carried out', () => phase() === 'Finished' && isFenced('b1') && isFenced('b2'))
  await eventually('nothing is under way', () => coordinator.failovers.underWay().length === 0)
}
/** For a few reviews, which share this process's timers. */
const apiWasAway = async (state: State, meanwhile: () => void = () => {}): Promise<void> => {
  Object.assign(state.process, { isApiReachable: false })
  await new Promise((resolve) => setTimeout(resolve, 200))
  meanwhile()
  Object.assign(state.process, { isApiReachable: true })
}
const answerOn = (node: string): string | undefined =>
  bed.store.get('nodes', undefined, node)?.metadata.annotations?.['roomfence.io/unfence-answer']
const annotate = (node: string, annotations: Record<string, string>): void => {
  const found = structuredClone(bed.store.get('nodes', undefined, node))
  if (found === undefined) throw new Error(`no node ${node}`)
  bed.store.update('nodes', { ...found, metadata: { ...found.metadata, annotations: { ...found.metadata.annotations, ...annotations } } })
}

/** What was changed before is known, too: changes come in their order. */
const isLookedAt = async (): Promise<void> => {
  annotate('b2', { 'roomfence.io/unfence': 'fence-9,ada' })
  await eventually('it is answered', () => answerOn('b2') !== undefined)
}

test('a running failover leaves an un-fenced node alone before the API server shows the un-fence', async () => {
  bed = await createFailoverBed()
  // Without a proof, this VM keeps the failover running.
  createVm(bed.store, { name: 'one', runStrategy: 'Always', replicaNodes: ['a1', 'b2'], preferredRoom: 'room-b' })
  await eventually('the VM has a pod on b2', () => podsOn('b2').some((name) => name.startsWith('virt-launcher-one')))
  bed.cluster.stopController('taint-eviction')
  bed.powerOff('room-b')
  const state = startCoordinator()
  await eventually('both nodes are tainted', () => isFenced('b1') && isFenced('b2'))
  state.durable = { ...state.durable, membership: unfencing(fencing(first, 'b1', 'b2'), 'b1') }
  for (const nodeName of ['b1', 'b2'])
    bed.store.create('pods', {
      metadata: { namespace: 'vms', name: `web-${nodeName}` },
      spec: { nodeName, containers: [{ name: 'web', image: 'web' }] },
    })
  await eventually('the pod on the fenced node is deleted', () => !podsOn('b2').includes('web-b2'))
  expect(podsOn('b1')).toContain('web-b1')
})

test('fenced Nodes are not polled', async () => {
  bed = await createFailoverBed()
  startCoordinator()
  await completed()
  let reads = 0
  bed.server.faults.set({ appliesTo: ({ method, path }) => (method === 'GET' && path.endsWith('/nodes/b1') ? ++reads : reads) < 0 })
  await isLookedAt()
  expect(reads).toBe(0)
})

test('requests on other nodes are handled after one Node was deleted', async () => {
  bed = await createFailoverBed()
  startCoordinator()
  await completed()
  bed.store.remove('nodes', undefined, 'b1')
  annotate('b2', { 'roomfence.io/unfence': 'true,ada' })
  await eventually('it is answered', () => answerOn('b2') !== undefined)
})

test.each([
  ['no taint', []],
  ['the taint of an earlier fence', [{ key: 'roomfence.io/fenced', value: '0', effect: 'NoSchedule' }]],
])('an un-fence that was written before the fence, beside %s, is removed and never considered', async (_, before) => {
  bed = await createFailoverBed()
  await bed.client.patchMerge('/api/v1/nodes/b1', { spec: { taints: before } })
  annotate('b1', { 'roomfence.io/unfence': 'true,force,ada' })
  bed.server.faults.set({ answer: { status: 500 }, appliesTo: ({ method, path }) => method === 'PATCH' && path.endsWith('/nodes/b1') })
  let replies = 0
  const patchMerge = bed.client.patchMerge.bind(bed.client)
  Object.assign(bed.client, {
    patchMerge: async (...call: Parameters<typeof patchMerge>) => {
      if (call[0].endsWith('/b1') && JSON.stringify(call[1]).includes('unfence-answer')) replies++
      return patchMerge(...call)
    },
  })
  startCoordinator()
  await eventually('the other node is tainted', () => isFenced('b2'))
  await isLookedAt()
  bed.server.faults.set()
  await completed()
  expect(bed.store.get('nodes', undefined, 'b1')?.metadata.annotations?.['roomfence.io/unfence']).toBeUndefined()
  expect(replies).toBe(0)
})

test('an un-fence request for another fence is answered on its Node', async () => {
  bed = await createFailoverBed()
  startCoordinator()
  await completed()
  annotate('b2', { 'roomfence.io/unfence': 'fence-9,ada' })
  await eventually('it is answered', () => answerOn('b2') !== undefined)
  expect(answerOn('b2')).toContain('node b2 roomfence.io/unfence=fence-1,YOUR-NAME')
})

test('a failed reply does not block the requests of other nodes', async () => {
  bed = await createFailoverBed()
  startCoordinator()
  await completed()
  bed.server.faults.set({ answer: { status: 500 }, appliesTo: ({ method, path }) => method === 'PATCH' && path.endsWith('/nodes/b1') })
  annotate('b1', { 'roomfence.io/unfence': 'fence-9,ada' })
  annotate('b2', { 'roomfence.io/unfence': 'fence-9,ada' })
  await eventually('the other one is answered', () => answerOn('b2') !== undefined)
  expect(answerOn('b1')).toBeUndefined()
})

test('the taints of an ended fence are removed, and those of an unknown fence are kept', async () => {
  bed = await createFailoverBed()
  const state = startCoordinator()
  await completed()
  state.durable = { ...state.durable, membership: unfencing(fencing(first, 'b1', 'b2'), 'b1') }
  // As if another agent had chosen that epoch and died: nobody here learned it just now.
  await apiWasAway(state)
  await eventually('its taints are gone', () => !isFenced('b1'))
  expect(isFenced('b2')).toBe(true)
  const b1 = structuredClone(bed.store.get('nodes', undefined, 'b1'))
  if (b1 === undefined) throw new Error('no node b1')
  bed.store.update('nodes', {
    ...b1,
    spec: { ...(b1['spec'] as object), taints: [{ key: 'roomfence.io/fenced', value: '9', effect: 'NoSchedule' }] },
  })
  let lists = 0
  bed.server.faults.set({ appliesTo: ({ method, path }) => (method === 'GET' && path.endsWith('/nodes') ? ++lists : lists) < 0 })
  await apiWasAway(state)
  await eventually('it was looked for', () => lists >= 1)
  await new Promise((resolve) => setTimeout(resolve, 300))
  expect(isFenced('b1')).toBe(true)
})

test('a failover ends its back-off when the API server returns', async () => {
  bed = await createFailoverBed()
  bed.server.faults.set({ answer: { status: 500 }, appliesTo: ({ method, path }) => method === 'POST' && path.endsWith('/fences') })
  let isBackingOff = false
  // The first back-off outlasts the test, unless it is ended.
  const state = startCoordinator(undefined, true, (ms, signal) => {
    if (isBackingOff || ms !== FIRST_BACKOFF_MS) return realClock.sleep(ms, signal)
    isBackingOff = true
    return realClock.sleep(3_600_000, signal)
  })
  await eventually('the failover backs off', () => isBackingOff)
  await apiWasAway(state, () => bed.server.faults.set())
  await completed()
})

test('a finished fence is executed again after an outage of the API server', async () => {
  bed = await createFailoverBed()
  const state = startCoordinator()
  await completed()
  const fence = structuredClone(bed.store.get('fences', undefined, 'fence-1'))
  if (fence === undefined) throw new Error('no fence')
  bed.store.update('fences', { ...fence, status: { ...(fence['status'] as object), phase: 'Acting', finishedAt: '' } }, 'status')
  await apiWasAway(state, () => expect(phase()).toBe('Acting'))
  await eventually('it is finished again', () => phase() === 'Finished')
})

/** As the protocol does: the state has it before the event comes. */
const learn = (state: State, membership: Membership): void => {
  const before = state.durable.membership
  state.durable = { ...state.durable, membership }
  coordinator.onLearned(membership, before)
}

test('a fence starts when it is learned, and its un-fence ends it, without a periodic review', async () => {
  bed = await createFailoverBed()
  const state = startCoordinator(first, false)
  learn(state, fencing(first, 'b1', 'b2'))
  expect(coordinator.failovers.underWay()).toEqual(['fence-1'])
  // It does not end by itself.
  await bed.server.faults.refuse()
  learn(state, unfencing(fencing(first, 'b1', 'b2'), 'b1', 'b2'))
  await eventually('it is over', () => coordinator.failovers.underWay().length === 0)
})

test('a fence that is learned while the state is being written is executed once it is written', async () => {
  bed = await createFailoverBed()
  const state = startCoordinator(first, false)
  state.disk.version = state.disk.persistedVersion + 1
  learn(state, fencing(first, 'b1', 'b2'))
  expect(coordinator.failovers.underWay()).toEqual([])
  state.disk.persistedVersion = state.disk.version
  coordinator.review()
  expect(coordinator.failovers.underWay()).toEqual(['fence-1'])
})

test('a running failover continues during a save, without listing again', async () => {
  bed = await createFailoverBed()
  const state = startCoordinator(fencing(first, 'b1', 'b2'), false)
  let reads = 0
  bed.server.faults.set({ appliesTo: ({ path }) => (path.endsWith('/persistentvolumes') ? ++reads : reads) < 0 })
  coordinator.review()
  await eventually('volumes are listed and watched', () => reads === 2)
  state.disk.version = state.disk.persistedVersion + 1
  coordinator.review()
  state.disk.persistedVersion = state.disk.version
  reviews = setInterval(() => coordinator.review(), 50)
  await completed()
  expect(reads).toBe(2)
})

test('an un-fence request that this agent has written is handled at once', async () => {
  bed = await createFailoverBed()
  startCoordinator(fencing(first, 'b1', 'b2'), false)
  coordinator.review()
  await eventually('it is carried out', () => phase() === 'Finished')
  annotate('b1', { 'roomfence.io/unfence': 'true,ada' })
  coordinator.onRequestWritten()
  await eventually('the coordinator replies', () => answerOn('b1')?.includes('rejected') === true)
})

test('a running failover stores what was observed, and afterwards it is written directly', async () => {
  bed = await createFailoverBed()
  startCoordinator(fencing(first, 'b1', 'b2'), false)
  coordinator.review()
  const record = async (down: number) => coordinator.failovers.record(1, { outcomes: {}, report: { down, earlyVms: [], stalls: [] } })
  const stored = () => bed.store.get('fences', undefined, 'fence-1')?.['status']
  expect(await record(2)).toBe(false)
  await completed()
  expect(stored()).toMatchObject({ report: { down: 2 } })
  expect(await record(1)).toBe(true)
  expect(stored()).toMatchObject({ phase: 'Finished', report: { down: 1 } })
})
