/** The kubelet stand-in: what runs on a node is the host's truth, what the API says may be old. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { createTestbed, eventually, type Testbed } from '../../../../../test/support/cluster-testbed.ts'
import { createVm, DEMO_NAMESPACE } from '../fixtures.ts'
import { isReady, type Lease, read } from '../objects.ts'

let bed: Testbed
beforeEach(() => {
  bed = createTestbed()
  createVm(bed.store, { name: 'vm', runStrategy: 'Always', replicaNodes: ['a1', 'b1'], preferredRoom: 'room-b' })
})
afterEach(() => bed.cluster.stop())

const vmi = () => read(bed.store, 'virtualmachineinstances', DEMO_NAMESPACE, 'vm')
const runsOn = (node: string) => () => vmi()?.status?.nodeName === node && isReady(vmi() ?? {}) && vmi()
const podOn = (node: string) => bed.podsOf(node)[0]
const lease = (node: string) => (bed.store.get('leases', 'kube-node-lease', node) as Lease | undefined)?.spec.renewTime
const setLink = (isUp: boolean): void => {
  for (const host of bed.room('room-b')) {
    host.setLink(isUp)
    bed.cluster.hostChanged(host.name)
  }
}

describe('a node', () => {
  test('registers with its room, boot id, capacity and the attach-detach annotation', async () => {
    const node = await eventually('virt-handler’s heartbeat on b1', () => {
      const seen = read(bed.store, 'nodes', undefined, 'b1')
      return seen?.metadata.annotations?.['kubevirt.io/heartbeat'] !== undefined && seen
    })
    expect(node.metadata.labels).toMatchObject({ 'topology.kubernetes.io/zone': 'room-b', 'kubevirt.io/schedulable': 'true' })
    expect(node.metadata.annotations).toHaveProperty(['volumes.kubernetes.io/controller-managed-attach-detach'], 'true')
    expect(node.status?.nodeInfo?.['bootID']).toBe('b1-boot-1')
    expect(node.status?.allocatable?.['cpu']).toBe('32')
  })

  test('starts a pod only after its periodic status has reported the volume as in use', async () => {
    const host = bed.host('b1')
    const startsAtReport = new Promise((resolve) => {
      bed.store.onChange(() => read(bed.store, 'nodes', undefined, 'b1')?.status?.volumesInUse && resolve(host.started.length))
    })
    expect(await startsAtReport).toBe(0)
    await eventually('vm runs', runsOn('b1'))
  })

  test('renews its Lease only while it has power and reaches the API server', async () => {
    const first = await eventually('a lease', () => lease('b1'))
    await eventually('it is renewed', () => lease('b1') !== first)
    bed.powerOff('room-b')
    const last = lease('b1')
    const other = lease('a1')
    await eventually('a node with power goes on', () => lease('a1') !== other)
    expect(lease('b1')).toBe(last)
  })
})

describe('a partitioned node', () => {
  test('keeps its pods running beside their replacements, and kills them when it sees their deletion', async () => {
    await eventually('vm runs', runsOn('b1'))
    const old = podOn('b1')
    setLink(false)
    for (const { name } of bed.room('room-b')) bed.taint(name, 'NoSchedule')
    if (old !== undefined) bed.forceDelete(old)
    await eventually('vm runs in room-a', runsOn('a1'))
    expect(bed.host('b1').runningPods()).toContain(old?.metadata.uid)
    expect(bed.host('a1').runningPods().size).toBe(1)
    setLink(true)
    await eventually('the old copy is killed', () => bed.host('b1').runningPods().size === 0)
    expect(bed.host('a1').runningPods().size).toBe(1)
  })

  test('makes its pods ready again if they were not deleted', async () => {
    await eventually('vm runs', runsOn('b1'))
    setLink(false)
    await eventually('the pod is not ready', () => !isReady(podOn('b1') ?? {}))
    const before = podOn('b1')?.metadata.uid
    setLink(true)
    await eventually('the pod is ready', () => isReady(podOn('b1') ?? {}))
    expect(podOn('b1')?.metadata.uid).toBe(before)
    expect(bed.host('b1').started).toHaveLength(1)
  })
})

describe('a launcher whose process has ended', () => {
  test('fails its instance if it was killed, and the VM restarts', async () => {
    const before = await eventually('vm runs', runsOn('b1'))
    bed.host('b1').kill(podOn('b1')?.metadata.uid ?? '')
    const after = await eventually('vm runs again', () => vmi()?.metadata.uid !== before.metadata.uid && runsOn('b1')())
    expect(after.status?.phase).toBe('Running')
  })

  test('is not reported as running after a power cycle of its node', async () => {
    const before = await eventually('vm runs', runsOn('b1'))
    const host = bed.host('b1')
    host.setPower(false)
    host.setPower(true)
    bed.cluster.hostChanged('b1')
    await eventually('vm runs again', () => vmi()?.metadata.uid !== before.metadata.uid && runsOn('b1')())
    expect(host.runningPods().size).toBe(1)
  })
})

test('a crashing pod restarts at once, and then after ten seconds', async () => {
  bed.store.create('pods', {
    metadata: { name: 'server', namespace: DEMO_NAMESPACE },
    spec: { nodeName: 'a1', restartPolicy: 'Always', containers: [{ name: 'one', image: 'one' }] },
  })
  const server = () => bed.podsOf('a1').find(({ metadata }) => metadata.name === 'server')?.metadata.uid ?? ''
  const runs = () => bed.host('a1').runningPods().has(server())
  for (const leastMs of [0, 10_000, 20_000]) {
    await eventually('it runs', runs)
    bed.host('a1').kill(server())
    const killedMs = performance.now()
    await eventually('it runs again', runs)
    expect(performance.now() - killedMs).toBeGreaterThanOrEqual(leastMs * 0.01)
  }
})

describe('a volume that cannot be opened', () => {
  test('blocks its pod, emits an event, and is retried', async () => {
    await eventually('vm runs', runsOn('b1'))
    bed.host('a1').refuseStarts('drbd vm: open for writing refused: another node is Primary')
    bed.powerOff('room-b')
    for (const { name } of bed.room('room-b')) bed.taint(name, 'NoSchedule')
    const old = podOn('b1')
    if (old !== undefined) bed.forceDelete(old)
    const refusals = () => bed.store.list('events').filter(({ reason }) => reason === 'FailedMapVolume')
    await eventually('it was tried twice', () => refusals().length >= 2)
    expect(podOn('a1')?.status?.phase).toBe('Pending')
    expect(vmi()?.status?.phase).toBe('Scheduling')
    bed.host('a1').refuseStarts(undefined)
    await eventually('vm runs in room-a', runsOn('a1'))
  })
})
