/** Un-fencing on the embedded cluster. */
import { afterEach, describe, expect, test } from 'vitest'
import { createVm, DEMO_NAMESPACE } from '../../../src/testbed/stand-ins/cluster/fixtures.ts'
import type { UnfenceInput } from '../../../src/domain/unfence/unfence.ts'
import { nodeView } from '../../../src/lib/kubernetes/resources.ts'
import { createFailoverBed, eventually, type FailoverBed, roomB, unfenceRoomB } from '../../support/failover-bed.ts'

let bed: FailoverBed
afterEach(async () => {
  await bed.close()
})

const node = (name: string) =>
  bed.store.get('nodes', undefined, name) as
    | { metadata: { annotations?: Record<string, string> }; spec?: { taints?: { key: string }[] } }
    | undefined
const ourTaints = (name: string) =>
  (node(name)?.spec?.taints ?? []).filter(({ key }) => key.includes('fenced') || key.includes('out-of-service'))
const isReady = (name: string): boolean => nodeView(node(name)).isReady
const unfence = (more: Partial<UnfenceInput> = {}) => unfenceRoomB(bed, more)

async function failedOver(): Promise<void> {
  bed = await createFailoverBed()
  createVm(bed.store, { name: 'one', runStrategy: 'Always', replicaNodes: ['a1', 'b1'], preferredRoom: 'room-b' })
  const phase = () =>
    (bed.store.get('virtualmachineinstances', DEMO_NAMESPACE, 'one') as { status?: { phase?: string; nodeName?: string } } | undefined)
      ?.status
  await eventually('one runs in room-b', () => phase()?.phase === 'Running' && phase()?.nodeName === 'b1')
  bed.taint('b1', 'NoSchedule', 'team/own')
  bed.powerOff('room-b')
  await bed.start().done
}

function powerOn(): void {
  for (const host of bed.room('room-b')) {
    host.setPower(true)
    bed.cluster.hostChanged(host.name)
  }
}

describe('un-fencing a room', () => {
  test('removes the taints of the other nodes while the write to one Node is retried', async () => {
    await failedOver()
    powerOn()
    bed.server.faults.set({ answer: { status: 500 }, appliesTo: ({ method, path }) => method === 'PATCH' && path.endsWith('/nodes/b1') })
    const result = unfence()
    await eventually('the other one has none', () => ourTaints('b2').length === 0)
    expect(ourTaints('b1')).toHaveLength(2)
    bed.server.faults.set()
    expect(await result).toMatchObject({ outcome: 'unfenced' })
    expect(ourTaints('b1')).toEqual([])
  })

  test('does not wait for a Lease that was renewed since the previous read', async () => {
    await failedOver()
    powerOn()
    await eventually('its kubelets are there', () => roomB.nodes.every(isReady))
    expect(await unfence({ freshnessMs: 0 })).toMatchObject({ outcome: 'rejected' })
    expect(await unfence({ freshnessMs: 0, renewedBefore: () => 'earlier' })).toMatchObject({ outcome: 'unfenced' })
  })

  test('accepts the attachments of a blocked pod, but is rejected for any other', async () => {
    bed = await createFailoverBed()
    for (const name of ['one', 'kept'])
      createVm(bed.store, { name, runStrategy: 'Always', replicaNodes: ['a1', 'b1'], preferredRoom: 'room-b' })
    const phase = (name: string) =>
      (bed.store.get('virtualmachineinstances', DEMO_NAMESPACE, name) as { status?: { phase?: string; nodeName?: string } } | undefined)
        ?.status
    const runsOn = (name: string, first: string) => phase(name)?.phase === 'Running' && phase(name)?.nodeName?.startsWith(first)
    await eventually('both run in room-b', () => runsOn('one', 'b') && runsOn('kept', 'b'))
    const handle = bed.store
      .list('persistentvolumes')
      .map(({ spec }) => spec as { claimRef: { name: string }; csi: { volumeHandle: string } })
      .find(({ claimRef }) => claimRef.name === 'kept')?.csi.volumeHandle
    expect(handle).toBeDefined()
    bed.powerOff('room-b')
    const failover = bed.start({
      dataGate: (volumes) =>
        volumes.some((one) => one.handle === handle) ? { isOpen: false, reason: 'no good replica' } : { isOpen: true },
    })
    await eventually('one runs elsewhere, kept is held', () => runsOn('one', 'a') && bed.events.some(({ kind }) => kind === 'blocked'))
    const attachmentsOf = () => bed.store.list('volumeattachments').filter(({ spec }) => (spec as { nodeName: string }).nodeName === 'b1')
    await eventually('only the attachment of the held one is left', () => attachmentsOf().length === 1)
    failover.stop()
    await failover.done
    const volumeChecks = async () => {
      const result = await unfence({ freshnessMs: 100 })
      return result.outcome === 'rejected' ? result.checks.filter(({ check }) => check === 'volume-attachments') : result
    }
    expect(await volumeChecks()).toEqual([])
    const spec = { attacher: 'gone.example', nodeName: 'b1', source: { persistentVolumeName: 'other' } }
    bed.store.create('volumeattachments', { metadata: { name: 'left-over', finalizers: ['gone.example/attached'] }, spec })
    expect(await volumeChecks()).toMatchObject([{ node: 'b1', reason: 'VolumeAttachment left-over still attached to it' }])
  })

  test('changes nothing when the epoch is not chosen', async () => {
    await failedOver()
    powerOn()
    const result = await unfence({ chooseEpoch: async () => ({ isChosen: false, reason: 'no majority' }) })
    expect(result).toEqual({ outcome: 'not-chosen', reason: 'no majority' })
    expect(ourTaints('b1')).toHaveLength(2)
  })

  test('of one node keeps the other fenced, and a restarted executor does not taint it again', async () => {
    await failedOver()
    powerOn()
    const [first] = roomB.nodes
    if (first === undefined) throw new Error('no node')
    await unfence({ nodes: [first] })
    expect([ourTaints('b1').length, ourTaints('b2').length]).toEqual([0, 2])
    await bed.start().done
    expect([ourTaints('b1').length, ourTaints('b2').length]).toEqual([0, 2])
  })
})
