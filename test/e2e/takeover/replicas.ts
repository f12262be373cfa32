/**
 * DRBD under the virtual machines, two replicas each: the demo's stand-in for its kernel module, in this process. One volume has no freeze mode, so that its
 * machine waits for the timed proof while the others do not.
 */
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Network } from '../../../src/testbed/stand-ins/link/network.ts'
import { installDrbd, showModule } from '../../../src/testbed/stand-ins/nodes/drbd-files.ts'
import { type NodePaths, nodePaths } from '../../../src/testbed/stand-ins/nodes/paths.ts'
import type { Opener, Resource } from '../../../src/testbed/stand-ins/storage/device.ts'
import { type Kernel, startKernel } from '../../../src/testbed/stand-ins/storage/kernel.ts'
import { pairReplicas } from '../../../src/testbed/stand-ins/storage/pair.ts'
import type { ResourceConfig } from '../../../src/testbed/stand-ins/storage/state.ts'
import type { HostVolumes } from '../cluster/nodes/fake-host.ts'

const EVENTS2 = fileURLToPath(new URL('../../../src/testbed/stand-ins/storage/events2.ts', import.meta.url))

/** Each belongs to the virtual machine of this name, and has a replica on this node of each room. */
export const DISKS = [
  { machine: 'one', node: 'n1', hasFreezeMode: true },
  { machine: 'two', node: 'n2', hasFreezeMode: true },
  { machine: 'three', node: 'n1', hasFreezeMode: false },
] as const

interface Opened {
  readonly resource: Resource
  readonly opener: Opener
}

export interface Replicas extends HostVolumes {
  /** What the agent of this node has to know: `drbd` of its configuration. */
  readonly configurationOf: (node: string) => object
  /** Cuts the power of a room or a node. */
  readonly powerOff: (where: string) => Promise<void>
  /** Before its agents start. */
  readonly powerOn: (where: string) => Promise<void>
}

/** The replicas of all rooms, which have power. `directory` has a folder for each node. */
export async function startReplicas(network: Network, rooms: readonly [string, string], directory: string): Promise<Replicas> {
  const [first, second] = rooms
  const nodes = new Map<string, { readonly room: string; readonly paths: NodePaths; readonly resources: ResourceConfig[] }>()
  for (const room of rooms)
    for (const number of new Set(DISKS.map(({ node }) => node))) {
      const paths = nodePaths(join(directory, `${room}-${number}`))
      nodes.set(`${room}-${number}`, { room, paths, resources: [] })
    }
  for (const [index, { machine, node, hasFreezeMode }] of DISKS.entries()) {
    const place = (room: string) => ({
      room,
      node: `${room}-${node}`,
      peerSocket: nodePaths(join(directory, `${room}-${node}`)).kernelPeerSocket,
    })
    const pair = await pairReplicas(network, {
      name: `vol-${machine}`,
      minor: 1_000 + index,
      first: place(first),
      second: place(second),
      freeze: hasFreezeMode,
    })
    nodes.get(`${first}-${node}`)?.resources.push(pair.first)
    nodes.get(`${second}-${node}`)?.resources.push(pair.second)
  }
  const kernels = new Map<string, Kernel>()
  const opened = new Map<string, Opened>()
  const nodesAt = (where: string) => [...nodes].filter(([name, { room }]) => where === room || where === name)
  const powerOn = async (where: string): Promise<void> => {
    for (const [name, { paths, resources }] of nodesAt(where)) {
      const { replicas, kernelSocket, kernelPeerSocket } = paths
      const config = { directory: replicas, localSocket: kernelSocket, peerSocket: kernelPeerSocket, resources }
      kernels.set(name, await startKernel(config))
      installDrbd(paths, EVENTS2)
      showModule(paths)
    }
  }
  for (const room of rooms) await powerOn(room)
  return {
    powerOn,
    powerOff: async (where) => {
      await Promise.all(nodesAt(where).map(async ([name]) => kernels.get(name)?.close()))
    },
    configurationOf: (node) => {
      const { drbdsetup, procDrbd, usermodeHelper } = nodePaths(join(directory, node))
      return { program: drbdsetup, procDrbd, usermodeHelperFile: usermodeHelper }
    },
    open: async (node, podUid, volume) => {
      const resource = kernels.get(node)?.resources.get(volume)
      if (!resource) throw new Error(`${node} has no replica of ${volume}`)
      const opener = { command: 'qemu', pid: process.pid, openedAt: new Date() }
      const refusal = await resource.open(opener)
      if (refusal) throw new Error(`${volume} on ${node}: ${refusal.text}`)
      opened.set(podUid, { resource, opener })
    },
    close: (podUid) => {
      const one = opened.get(podUid)
      opened.delete(podUid)
      one?.resource.close(one.opener)
    },
    canWrite: (podUid) => {
      const state = opened.get(podUid)?.resource.state()
      return state === undefined || (state.role === 'Primary' && !state.suspendedFencing)
    },
  }
}
