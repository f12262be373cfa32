/** What a fence calls an operator for, on the embedded API server. */
import { afterEach, beforeEach, expect, test } from 'vitest'
import { createVm, DEMO_NAMESPACE } from '../../../src/testbed/stand-ins/cluster/fixtures.ts'
import type { VirtualMachineInstance } from '../../../src/testbed/stand-ins/cluster/objects.ts'
import type { FenceStatus } from '../../../src/domain/failover/fence/fence.ts'
import { KubeError } from '../../../src/lib/kubernetes/errors.ts'
import { createFailoverBed, eventually, type FailoverBed, roomB, testClock } from '../../support/failover-bed.ts'

/** For what a busy machine takes long for. */
const PATIENCE_MS = 60_000

interface CallEvent {
  readonly involvedObject: { readonly kind: string; readonly name: string }
  readonly message: string
}

let bed: FailoverBed
beforeEach(async () => {
  bed = await createFailoverBed()
})
afterEach(async () => bed.close())

const fence = () => bed.store.get('fences', undefined, roomB.id) as { readonly status?: FenceStatus } | undefined
const workload = (name: string) => fence()?.status?.workloads.find((recorded) => recorded.name === name)

/** They run in room b, which then loses its power. */
async function lose(...names: readonly string[]): Promise<void> {
  for (const name of names) createVm(bed.store, { name, runStrategy: 'Always', replicaNodes: ['a1', 'b1'], preferredRoom: 'room-b' })
  const isRunning = (name: string): boolean =>
    (bed.store.get('virtualmachineinstances', DEMO_NAMESPACE, name) as VirtualMachineInstance | undefined)?.status?.phase === 'Running'
  await eventually(`${names.join(', ')} run`, () => names.every(isRunning), PATIENCE_MS)
  bed.powerOff('room-b')
}

test('a fence without a proof calls an operator, once, on itself and on its nodes', async () => {
  await lose('waits')
  const never = { isProved: false, reason: 'no watchdog' } as const
  // Ten seconds in half a one.
  const clock = { ...testClock, nowMs: () => 20 * performance.now() }
  const failover = bed.start({ clock, proofs: { node: () => never, workload: () => never } })
  await eventually('the fence needs an operator', () => fence()?.status?.phase === 'NeedsOperator', PATIENCE_MS)
  const next = 'check that they are off; then: roomfence confirm-dead --node b1 --by NAME'
  expect(fence()?.status).toMatchObject({ operator: { next } })
  const calls = () => bed.store.list('events').filter(({ reason }) => reason === 'OperatorNeeded') as unknown as readonly CallEvent[]
  await eventually('its events', () => calls().length === 3)
  failover.poke()
  await eventually('it looked again', () => bed.events.filter(({ kind }) => kind === 'operator-needed').length === 1)
  expect(
    calls()
      .map(({ involvedObject: { kind, name } }) => `${kind} ${name}`)
      .toSorted(),
  ).toEqual(['Fence fence-7', 'Node b1', 'Node b2'])
  expect(calls()[0]?.message).toContain(next)
})

test('a machine that starts elsewhere since somebody deleted its Node, without a proof, calls an operator at once', async () => {
  await lose('twice')
  const never = { isProved: false, reason: 'no watchdog' } as const
  bed.start({ proofs: { node: () => never, workload: () => never } })
  await eventually('it waits for its proof', () => workload('twice')?.state === 'waiting', PATIENCE_MS)
  for (const name of ['b1', 'b2']) bed.store.remove('nodes', undefined, name)
  await eventually('the fence needs an operator', () => fence()?.status?.phase === 'NeedsOperator', PATIENCE_MS)
  expect(workload('twice')).toMatchObject({ state: 'moved', newNode: 'a1', reason: expect.stringContaining('may run twice') })
  expect(fence()?.status?.operator.next).toContain('check immediately whether b1 is off')
  await eventually('an event on it', () => bed.store.list('events').some(({ reason }) => reason === 'MovedByOthers'), PATIENCE_MS)
})

test('a delete that a policy refuses is a wait, with the words of the policy', async () => {
  await lose('one', 'two')
  // Nobody else deletes them.
  bed.cluster.stop()
  const text = 'admission webhook "validate.example.com" denied the request: forced deletes are not allowed'
  let isDenied = true
  const client: typeof bed.client = {
    ...bed.client,
    delete: async (path, options) => {
      if (isDenied && path.includes('virt-launcher-one'))
        throw new KubeError('forbidden', text, { method: 'DELETE', path, status: 403, reason: 'Forbidden' })
      return bed.client.delete(path, options)
    },
  }
  const launchers = (): readonly string[] => bed.store.list('pods').map(({ metadata }) => metadata.name.slice(0, 17))
  bed.start({ client })
  await eventually('the fence needs an operator', () => fence()?.status?.phase === 'NeedsOperator', PATIENCE_MS)
  await eventually('the other one is cleared', () => !launchers().includes('virt-launcher-two'), PATIENCE_MS)
  expect(workload('one')?.reason).toContain(text)
  expect(fence()?.status).toMatchObject({
    counts: { held: 1 },
    message: expect.stringContaining('1 deletes refused'),
    stuck: [expect.stringContaining(text)],
    operator: { next: expect.stringMatching(/kubectl delete pod --force -n vms virt-launcher-one-\S+$/) },
  })
  await eventually('an event on the pod', () => bed.store.list('events').some(({ reason }) => reason === 'FenceBlocked'), PATIENCE_MS)
  isDenied = false
  await eventually('it goes when it may', () => !launchers().includes('virt-launcher-one'), PATIENCE_MS)
  await eventually('nobody is needed', () => fence()?.status?.phase === 'Acting', PATIENCE_MS)
})
