import { expect, onTestFinished, test } from 'vitest'
import { createFailoverBed, eventually, roomB, unfenceRoomB } from '../../../../test/support/failover-bed.ts'
import { readFence } from '../../../domain/failover/fence/fence-object.ts'
import { createVm, DEMO_NAMESPACE } from '../../../testbed/stand-ins/cluster/fixtures.ts'
import { createFollowedLosses } from './follow-losses.ts'
import { VmWatch } from './vm-watch.ts'

test('the coordinator follows the VMs through a failover, and another agent reads the same record after the un-fence', async () => {
  const bed = await createFailoverBed()
  const stopping = new AbortController()
  const world = { epoch: 7, standing: 'fenced', isExecuting: true }
  const instances = new VmWatch({ client: bed.client, nowMs: () => performance.now(), wallMs: Date.now, signal: stopping.signal })
  instances.review()
  const agentOf = (isCoordinator: boolean) =>
    createFollowedLosses({
      client: bed.client,
      nowMs: () => performance.now(),
      wallMs: Date.now,
      membership: () => ({ epoch: world.epoch, members: [{ standing: world.standing, lastFence: 7 }] }) as never,
      isCoordinator: () => isCoordinator,
      isExecuting: () => world.isExecuting,
      proofWithinMs: () => 0,
      instances,
      stalls: () => [],
      signal: stopping.signal,
      log: { debug: () => undefined },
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
  await unfenceRoomB(bed)
  Object.assign(world, { epoch: 8, standing: 'voting' })
  const other = agentOf(false)
  other.review()
  expect(other.losses().fences).toEqual([])
  await expect
    .poll(async () => other.refresh().then(other.losses))
    .toMatchObject({ fences: [{ fence: 'fence-7', unfenced: { by: 'operator' } }] })
  expect(other.losses().vms.map(({ downSeconds }) => downSeconds)).toEqual(vms.map(({ downSeconds }) => downSeconds))
}, 60_000)
