/** A coordinator whose lost room has no watchdogs: its nodes are proved never, and their storage refuses them. */
import { afterEach, expect, test } from 'vitest'
import { createCoordinator } from '../../../../test/support/coordinator.ts'
import { FENCE_CLASS, installCsiAddons, type StandInStorage } from '../../../../test/support/csi-addons.ts'
import { createFailoverBed, eventually, type FailoverBed, testClock, testConfig } from '../../../../test/support/failover-bed.ts'
import { fencing, first } from '../../../../test/support/protocol-states.ts'
import { epoch, nodeId } from '../../../consensus/protocol/ids.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import { finishUnfence } from '../../../domain/unfence/unfence.ts'
import { createVm, CSI_DRIVER, DEMO_NAMESPACE } from '../../../testbed/stand-ins/cluster/fixtures.ts'
import type { Coordinator } from './coordinator.ts'

let bed: FailoverBed
let coordinator: Coordinator
let stop: () => void
let storage: StandInStorage
let reviews: NodeJS.Timeout
afterEach(async () => {
  clearInterval(reviews)
  storage.stop()
  stop()
  await bed.close()
})

const clients = { a1: ['192.0.2.1/32'], a2: ['192.0.2.2/32'], b1: ['192.0.2.11/32'], b2: ['192.0.2.12/32'] }

/** The driver of the demo's volumes is none of DRBD's here. */
const configuration = {
  failover: { ...testConfig, drbdDrivers: [], events: false },
  networkFence: { classes: { [CSI_DRIVER]: FENCE_CLASS } },
}

const vmOn = (): string | undefined => {
  const status = bed.store.get('virtualmachineinstances', DEMO_NAMESPACE, 'one')?.['status'] as
    | { readonly phase?: string; readonly nodeName?: string }
    | undefined
  return status?.phase === 'Running' ? status.nodeName : undefined
}
const taintsOf = (node: string): readonly string[] =>
  ((bed.store.get('nodes', undefined, node)?.['spec'] as { taints?: { key: string }[] } | undefined)?.taints ?? []).map(({ key }) => key)
const waitingFor = (): string =>
  (bed.store.get('fences', undefined, 'fence-1')?.['status'] as { nodes?: { waitingFor: string }[] } | undefined)?.nodes?.[0]?.waitingFor ??
  ''

/** A VM runs in room b, which then loses its power. */
async function loseRoom(named: Readonly<Record<string, readonly string[]>> = clients): Promise<State> {
  bed = await createFailoverBed()
  storage = installCsiAddons(bed.store, named)
  createVm(bed.store, { name: 'one', runStrategy: 'Always', replicaNodes: ['a1', 'b1'], preferredRoom: 'room-b' })
  await eventually('it runs in room b', () => vmOn() === 'b1')
  const { state, ...made } = createCoordinator(bed, first, configuration)
  coordinator = made.coordinator
  stop = made.stop
  reviews = setInterval(() => coordinator.review(), 50)
  await eventually('the addresses are read', () => coordinator.failovers.storageProblems())
  bed.powerOff('room-b')
  // The plugins' objects go soon after their nodes.
  for (const node of ['b1', 'b2']) bed.store.remove('csiaddonsnodes', 'default', `${node}-daemonset-plugin`)
  state.durable = { ...state.durable, membership: fencing(first, 'b1', 'b2') }
  return state
}

test('a VM restarts once its storage blocks its node, which stays in service, and the un-fence lifts the block', async () => {
  const { durable } = await loseRoom()
  await eventually('it runs in room a', () => vmOn() === 'a1')
  expect([...storage.refused]).toEqual(['192.0.2.11/32'])
  expect(taintsOf('b1')).toContain('roomfence.io/fenced')
  expect(taintsOf('b1')).not.toContain('node.kubernetes.io/out-of-service')
  expect(bed.store.get('fences', undefined, 'fence-1')?.['status']).toMatchObject({
    workloads: [{ name: 'one', proof: 'network', reason: expect.stringContaining('no storage hook checks') as string }],
  })

  storage.isAnswering = false
  const reasons: string[] = []
  const done = finishUnfence({
    lastFence: 1,
    epoch: epoch(2),
    clusterId: durable.membership?.clusterId ?? first.clusterId,
    nodes: [nodeId('b1')],
    by: 'ada',
    client: bed.client,
    clock: testClock,
    isClosingStorage: true,
    overridden: [],
    signal: new AbortController().signal,
    onProgress: (event) => event.kind === 'storage-closed' && reasons.push(event.reason),
  })
  await eventually('the driver fails', () => reasons.some((reason) => reason.includes('no leader')))
  expect(taintsOf('b1')).toContain('roomfence.io/fenced')
  storage.isAnswering = true
  await done
  expect(taintsOf('b1')).not.toContain('roomfence.io/fenced')
  expect([...storage.refused]).toEqual([])
  expect(storage.fences()).toEqual([])
})

test('nothing is blocked or restarted if the driver names no address of the node', async () => {
  const { b1: _, ...others } = clients
  await loseRoom(others)
  await eventually('the Fence says why', () => waitingFor().includes(`${CSI_DRIVER} has reported no address for b1`))
  expect(vmOn()).toBe('b1')
  expect(storage.fences()).toEqual([])
})
