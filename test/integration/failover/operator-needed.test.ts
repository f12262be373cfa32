/** The situations in which a failover calls an operator. */
import { expect } from 'vitest'
import { KubeError } from '../../../src/lib/kubernetes/errors.ts'
import { testClock } from '../../support/failover-bed.ts'
import { type Cluster, type ObservedFailover, test } from './harness/cluster.ts'
import { runVms } from './harness/objects.ts'

const never = { isProved: false, reason: 'no watchdog' } as const
const proofs = { node: () => never, workload: () => never }

const statusIn = async (cluster: Cluster, { committed }: ObservedFailover, phase: string) =>
  cluster.until(`the Fence is in phase ${phase}`, async () => {
    const { status } = await cluster.fence(committed.id)
    return status?.phase === phase && status
  })

test('a fence without a proof calls an operator once, on the Fence and on its nodes', async ({ cluster }) => {
  await runVms(cluster, 'waits')
  await cluster.powerOff()
  const one = cluster.failover({ clock: { ...testClock, nowMs: () => 20 * performance.now() }, proofs })
  const next = 'check that they are off; then: roomfence confirm-dead --node b1 --by NAME'
  expect(await statusIn(cluster, one, 'NeedsOperator')).toMatchObject({ operator: { next } })
  await cluster.until('its Events exist', async () => (await cluster.events('OperatorNeeded')).length >= 3)
  const calls = await cluster.events('OperatorNeeded')
  expect(calls.map(({ regarding: { kind, name } }) => `${kind} ${name}`).toSorted()).toEqual(['Fence fence-7', 'Node b1', 'Node b2'])
  expect(calls[0]?.note).toContain(next)
  expect(one.events.filter(({ kind }) => kind === 'operator-needed')).toHaveLength(1)
})

test('a VM that restarts without a proof, because its Node was deleted, calls an operator at once', async ({ cluster }) => {
  await runVms(cluster, 'twice')
  await cluster.powerOff()
  const one = cluster.failover({ proofs })
  await cluster.until('it waits for its proof', async () => (await cluster.recorded(one.committed.id, 'twice'))?.state === 'waiting')
  for (const name of cluster.nodesOf()) await cluster.api.remove(`/api/v1/nodes/${name}`)
  expect(await statusIn(cluster, one, 'NeedsOperator')).toMatchObject({
    workloads: [{ state: 'moved', newNode: 'a1', reason: expect.stringContaining('may run twice') }],
    operator: { next: expect.stringContaining('check immediately whether b1 is off') },
  })
  await cluster.until('it has an Event', async () => (await cluster.events('MovedByOthers'))[0])
})

test('a delete that a policy refuses calls an operator with the message of the policy', async ({ cluster }) => {
  await runVms(cluster, 'one', 'two')
  await cluster.powerOff()
  // No controller may delete the pods instead.
  cluster.standIns.cluster.stop()
  const text = 'admission webhook "validate.example.com" denied the request: forced deletes are not allowed'
  let isDenied = true
  const client: typeof cluster.client = {
    ...cluster.client,
    delete: async (path, options) => {
      if (isDenied && path.includes('virt-launcher-one'))
        throw new KubeError('forbidden', text, { method: 'DELETE', path, status: 403, reason: 'Forbidden' })
      return cluster.client.delete(path, options)
    },
  }
  const isDeleted = (vm: string) =>
    cluster.standIns.store.list('pods').every(({ metadata }) => !metadata.name.startsWith(`virt-launcher-${vm}`))
  const one = cluster.failover({ client })
  await cluster.until('the other pod is deleted', () => isDeleted('two'))
  expect(await statusIn(cluster, one, 'NeedsOperator')).toMatchObject({
    counts: { held: 1 },
    message: expect.stringContaining('1 deletes refused'),
    stuck: [expect.stringContaining(text)],
    operator: { next: expect.stringMatching(/kubectl delete pod --force -n vms virt-launcher-one-\S+$/) },
  })
  expect((await cluster.recorded(one.committed.id, 'one'))?.reason).toContain(text)
  await cluster.until('the pod has an Event', async () => (await cluster.events('FenceBlocked'))[0])
  isDenied = false
  await cluster.until('it is deleted once that is allowed', () => isDeleted('one'))
  await statusIn(cluster, one, 'Acting')
})
