/** Un-fencing on the embedded cluster. */
import { describe, expect } from 'vitest'
import { isOurs } from '../../../src/domain/failover/fence/taints.ts'
import { nodeView } from '../../../src/lib/kubernetes/node.ts'
import { roomB } from '../../support/failover-bed.ts'
import { SURVIVING_ROOM } from './harness/backend.ts'
import { type Cluster, test } from './harness/cluster.ts'
import { nodesReady, runVms, staleVolume } from './harness/objects.ts'

const nodeOf = ({ standIns }: Cluster, name: string) => nodeView(standIns.store.get('nodes', undefined, name))
const ourTaints = (cluster: Cluster, name: string) => nodeOf(cluster, name).taints.filter(isOurs)

async function failOverAndReturn(cluster: Cluster): Promise<void> {
  await runVms(cluster, 'one')
  cluster.standIns.taint('b1', 'NoSchedule', 'team/own')
  await cluster.powerOff()
  await cluster.failedOver({ committed: roomB })
  await cluster.powerOn()
}

describe('un-fencing a room', () => {
  test('removes the taints of the other nodes while the write to one Node is retried', async ({ cluster }) => {
    await failOverAndReturn(cluster)
    cluster.standIns.server.faults.set({
      answer: { status: 500 },
      appliesTo: ({ method, path }) => method === 'PATCH' && path.endsWith('/nodes/b1'),
    })
    const result = cluster.unfence(roomB)
    await cluster.until('the other one has none', () => ourTaints(cluster, 'b2').length === 0)
    expect(ourTaints(cluster, 'b1')).toHaveLength(2)
    cluster.standIns.server.faults.set()
    expect(await result).toMatchObject({ outcome: 'unfenced' })
    expect(ourTaints(cluster, 'b1')).toEqual([])
  })

  test('does not wait for a Lease that was renewed since the previous read', async ({ cluster }) => {
    await failOverAndReturn(cluster)
    await nodesReady(cluster, roomB.nodes)
    expect(await cluster.unfence(roomB, { freshnessMs: 0 })).toMatchObject({ outcome: 'rejected' })
    expect(await cluster.unfence(roomB, { freshnessMs: 0, renewedBefore: () => 'earlier' })).toMatchObject({ outcome: 'unfenced' })
  })

  test('accepts the attachments of a blocked pod, but is rejected for any other', async ({ cluster }) => {
    await runVms(cluster, 'one', 'kept')
    await cluster.powerOff()
    const { failover, events, done } = cluster.failover({ committed: roomB, dataGate: staleVolume('kept') })
    await cluster.vmiRuns('one', SURVIVING_ROOM)
    await cluster.until('the other VM is held', () => events.some(({ kind }) => kind === 'blocked'))
    const attachmentsOf = () =>
      cluster.standIns.store.list('volumeattachments').filter(({ spec }) => (spec as { nodeName: string }).nodeName === 'b1')
    await cluster.until('only the attachment of the held one is left', () => attachmentsOf().length === 1)
    failover.stop()
    await done
    const volumeChecks = async () => {
      const result = await cluster.unfence(roomB, { freshnessMs: 100 })
      return result.outcome === 'rejected' ? result.checks.filter(({ check }) => check === 'volume-attachments') : result
    }
    expect(await volumeChecks()).toEqual([])
    const spec = { attacher: 'gone.example', nodeName: 'b1', source: { persistentVolumeName: 'other' } }
    cluster.standIns.store.create('volumeattachments', { metadata: { name: 'left-over', finalizers: ['gone.example/attached'] }, spec })
    expect(await volumeChecks()).toMatchObject([{ node: 'b1', reason: 'VolumeAttachment left-over still attached to it' }])
  })

  test('changes nothing when the epoch is not chosen', async ({ cluster }) => {
    await failOverAndReturn(cluster)
    const result = await cluster.unfence(roomB, { chooseEpoch: async () => ({ isChosen: false, reason: 'no majority' }) })
    expect(result).toEqual({ outcome: 'not-chosen', reason: 'no majority' })
    expect(ourTaints(cluster, 'b1')).toHaveLength(2)
  })

  test('keeps the other node fenced if only one is named, and a restarted executor does not taint that one again', async ({ cluster }) => {
    await failOverAndReturn(cluster)
    const [first] = roomB.nodes
    if (first === undefined) throw new Error('no node')
    await cluster.unfence(roomB, { nodes: [first] })
    expect([ourTaints(cluster, 'b1').length, ourTaints(cluster, 'b2').length]).toEqual([0, 2])
    await cluster.failedOver({ committed: roomB })
    expect([ourTaints(cluster, 'b1').length, ourTaints(cluster, 'b2').length]).toEqual([0, 2])
  })
})
