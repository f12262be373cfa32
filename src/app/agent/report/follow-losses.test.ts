import { expect, onTestFinished, test } from 'vitest'
import { createFailoverBed, eventually, roomB, unfenceOf } from '../../../../test/support/failover-bed.ts'
import { testEnv } from '../../../../test/support/env.ts'
import { at, instanceOf, inventoryOf, liveOf, lostFence, vmOf } from '../../../../test/support/lost-vms.ts'
import { agent, fencing, first } from '../../../../test/support/protocol-states.ts'
import { storageEntry } from '../../../../test/support/storage-entry.ts'
import { readFence } from '../../../domain/failover/fence/fence-object.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { createVm, DEMO_NAMESPACE } from '../../../testbed/stand-ins/cluster/fixtures.ts'
import { Failovers } from '../fences/failovers.ts'
import { IncidentFollower } from './follow-losses.ts'
import { VmWatch } from './vm-watch.ts'

test('the coordinator follows the VMs through a failover, and another agent reads the same record after the un-fence', async () => {
  const bed = await createFailoverBed()
  const stopping = new AbortController()
  const world = { epoch: 7, standing: 'fenced', isExecuting: true }
  const { state } = agent('a1', { durable: { membership: first } })
  const membership = () => ({ ...first, epoch: world.epoch, members: [{ standing: world.standing, lastFence: 7 }] })
  const env = testEnv({
    client: bed.client,
    signal: stopping.signal,
    state: () => ({ ...state, durable: { membership: membership() } }) as never,
  })
  const instances = new VmWatch(env)
  instances.review()
  const writer = new Failovers(env, { plugins: [], storageFacts: () => undefined })
  const failovers = {
    underWay: () => (world.isExecuting ? [roomB.id] : []),
    record: async (...values: Parameters<Failovers['record']>) => !world.isExecuting && writer.record(...values),
  }
  const suspension = { kind: 'suspend', epoch: 6, by: 'ada', at: new Date(0).toISOString() } as const
  // Only the coordinator has seen the suspension.
  const agentOf = (isCoordinator: boolean) =>
    new IncidentFollower(env, {
      isCoordinator: () => isCoordinator,
      failovers,
      instances,
      stalls: () => [],
      actions: () => (isCoordinator ? [suspension] : []),
    })
  const coordinator = agentOf(true)
  const timer = setInterval(coordinator.review, 50)
  onTestFinished(async () => {
    clearInterval(timer)
    stopping.abort()
    await bed.close()
  })
  const strategies = { db: 'Always', job: 'Once' } as const
  for (const [name, runStrategy] of Object.entries(strategies))
    createVm(bed.store, { name, runStrategy, replicaNodes: ['a1', 'b1'], preferredRoom: 'room-b' })
  const phaseOf = (name: string) =>
    (bed.store.get('virtualmachineinstances', DEMO_NAMESPACE, name)?.['status'] as { phase?: string })?.phase
  await eventually('both run', () => Object.keys(strategies).every((name) => phaseOf(name) === 'Running'))
  bed.powerOff('room-b')
  await bed.start().done
  world.isExecuting = false
  const stored = async () => (await readFence(bed.client, roomB.id))?.status.workloads.map(({ outcome }) => outcome?.state)
  await expect.poll(stored, { timeout: 20_000 }).toEqual(['running', 'off'])
  const { vms } = coordinator.losses()
  expect(vms).toMatchObject([
    { name: 'job', state: 'off', reason: { code: 'RunStrategy' } },
    { name: 'db', state: 'running', newNode: 'a1', downSeconds: expect.any(Number) },
  ])

  for (const host of bed.room('room-b')) {
    host.setPower(true)
    bed.cluster.hostChanged(host.name)
  }
  await unfenceOf(roomB, { client: bed.client })
  Object.assign(world, { epoch: 8, standing: 'voting' })
  const other = agentOf(false)
  other.review()
  expect(other.losses().fences).toEqual([])
  await expect
    .poll(async () => other.refresh().then(other.losses))
    .toMatchObject({ fences: [{ fence: 'fence-7', unfenced: { by: 'operator' }, actions: [suspension] }] })
  expect(other.losses().vms.map(({ downSeconds }) => downSeconds)).toEqual(vms.map(({ downSeconds }) => downSeconds))
}, 60_000)

test('the watch remembers a VM that failed, and not one that was stopped on purpose', async () => {
  const bed = await createFailoverBed()
  const stopping = new AbortController()
  onTestFinished(async () => {
    stopping.abort()
    await bed.close()
  })
  const { state } = agent('a1', { durable: { membership: first } })
  const watch = new VmWatch(testEnv({ client: bed.client, signal: stopping.signal, state: () => state }))
  const isRunning = (name: string): boolean => watch.inventory()?.instances.get(`${DEMO_NAMESPACE}/${name}`)?.phase === 'Running'
  createVm(bed.store, { name: 'stopped', runStrategy: 'Always', replicaNodes: ['a1'] })
  createVm(bed.store, { name: 'killed', runStrategy: 'Once', replicaNodes: ['b1'] })
  watch.review()
  await eventually('both run', () => isRunning('stopped') && isRunning('killed'))
  await bed.client.patchMerge(paths.virtualMachine(DEMO_NAMESPACE, 'stopped'), { spec: { runStrategy: 'Halted' } })
  for (const pod of bed.host('b1').runningPods()) bed.host('b1').kill(pod)
  bed.cluster.hostChanged('b1')
  await eventually('both have ended', () => !isRunning('stopped') && !isRunning('killed'))
  expect(watch.stopped()).toMatchObject([{ name: 'killed', node: 'b1', kind: 'VirtualMachine' }])
  watch.review()
  await expect.poll(() => watch.inventory()?.drbdResources.size).toBeGreaterThan(0)
})

test('an attachment that is undone and repeated is no progress, so its VM does not start for ever', async () => {
  const { state } = agent('a1', { durable: { membership: fencing(first, 'b1', 'b2') } })
  const waiting = { ...instanceOf({ phase: 'Scheduling' }), spec: { volumes: [{ persistentVolumeClaim: { claimName: 'db' } }] } }
  const { vms, instances } = liveOf(vmOf(), waiting)
  const fence = lostFence([{ state: 'ordered' }], 'Acting')
  const world = { second: 20, hasDevice: false }
  const env = testEnv({
    state: () => state,
    nowMs: () => 1_000 * world.second,
    isoTime: () => at(world.second),
    client: { list: async () => ({ items: [fence] }), get: async () => new Promise(() => {}) } as never,
    cluster: { vms: { subscribe: () => ({ isFresh: () => true, items: () => vms, stop: () => {} }) } } as never,
  })
  const follower = new IncidentFollower(env, {
    isCoordinator: () => true,
    failovers: { underWay: () => [], record: async () => true },
    instances: { inventory: () => ({ ...inventoryOf({ db: 'b1' }), instances }), stopped: () => [], version: () => 0 },
    stalls: () => [],
    actions: () => [],
    reported: (node) => (node === 'a2' && world.hasDevice ? [storageEntry('a1', { resource: 'db', isClient: true })] : []),
  })
  const stateAt = (second: number, hasDevice: boolean) => {
    Object.assign(world, { second, hasDevice })
    follower.review()
    return follower.losses().vms[0]?.state
  }
  await expect.poll(() => stateAt(world.second + 1, false)).toBe('starting')
  const states = [stateAt(100, true), stateAt(150, false), stateAt(200, true), stateAt(220, true)]
  expect(states).toEqual(['starting', 'starting', 'starting', 'down'])
})
