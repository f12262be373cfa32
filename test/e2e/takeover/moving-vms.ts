/** Virtual machines of real KubeVirt controllers on the simulated nodes. */
import { nodesPath, type VirtualMachineInstance, vmisPath } from '../cluster/api/objects.ts'
import { ensureNamespace } from '../cluster/control-plane/start.ts'
import { createVm } from '../cluster/objects/virtual-machines.ts'
import { type Recorder, startRecorder } from '../cluster/recorder.ts'
import type { ApiClient } from '../../support/api-client.ts'
import { until } from '../../support/timing.ts'
import { DISKS } from './replicas.ts'
import { type RoomName, ROOMS, type Rooms } from './rooms.ts'

const NAMESPACE = 'vms'

/** All of them run there, as this API server says. */
export const untilMachinesRunIn = async (client: ApiClient, room: RoomName): Promise<unknown> =>
  until(`all virtual machines run in ${room}`, 120_000, async () => {
    const all = await client.list<VirtualMachineInstance>(vmisPath(NAMESPACE))
    const there = all.filter(({ status }) => status.phase === 'Running' && status.nodeName?.startsWith(room))
    if (there.length === DISKS.length) return true
    throw new Error(all.map(({ metadata, status }) => `${metadata.name}: ${status.phase} on ${status.nodeName}`).join('; '))
  })

/**
 * They run in `first`, and prefer `next`, which takes none until they run: so none goes back by itself to a room that is back.
 *
 * @param seenBy the room by whose API server the recorder sees what happens
 */
export async function startMachines(
  { of, nodes }: Rooms,
  { first, next, seenBy }: Readonly<Record<'first' | 'next' | 'seenBy', RoomName>>,
): Promise<Recorder> {
  const { client } = of[first]
  const setClosed = async (isClosed: boolean): Promise<void> => {
    for (const { name, room } of nodes.nodes) if (room === next) await client.patch(nodesPath(name), { spec: { unschedulable: isClosed } })
  }
  await ensureNamespace(client, NAMESPACE)
  const recorder = await startRecorder(of[seenBy].client, nodes, NAMESPACE)
  await setClosed(true)
  for (const { machine, node } of DISKS)
    await createVm(client, {
      namespace: NAMESPACE,
      name: machine,
      runStrategy: 'Always',
      room: next,
      replicaNodes: ROOMS.map((room) => `${room}-${node}`),
    })
  await untilMachinesRunIn(client, first)
  await setClosed(false)
  return recorder
}

interface Return {
  readonly orderedMs: number
  readonly runningMs: number
}

/** Once the recorder has seen each of them run again. @returns milliseconds from the loss of their room, of the first machine by each proof */
export async function returnOfMachines(recorder: Recorder): Promise<Readonly<Record<'inFreezeMode' | 'timed', Return>>> {
  const all = await until('the recorder has seen all virtual machines run', 10_000, () => {
    const times = recorder.times().filter(({ runningMs }) => runningMs !== undefined)
    return times.length === DISKS.length && times
  })
  const first = (hasFreezeMode: boolean): Return => {
    const names = new Set<string>(DISKS.filter((disk) => disk.hasFreezeMode === hasFreezeMode).map(({ machine }) => machine))
    const least = (of: 'orderedMs' | 'runningMs'): number =>
      Math.min(...all.flatMap((times) => (names.has(times.name) ? (times[of] ?? []) : [])))
    return { orderedMs: least('orderedMs'), runningMs: least('runningMs') }
  }
  return { inFreezeMode: first(true), timed: first(false) }
}
