/**
 * A volume with a replica on each simulated node, in freeze mode: the demo's stand-in for DRBD. Its drbdsetup runs in the agents' containers, and needs and writes
 * there what the real one does.
 */
import { copyFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { createNetwork } from '../../../src/testbed/stand-ins/link/network.ts'
import { showModule } from '../../../src/testbed/stand-ins/nodes/drbd-files.ts'
import { nodePaths } from '../../../src/testbed/stand-ins/nodes/paths.ts'
import { drbdsetupProgram } from '../../../src/testbed/stand-ins/storage/drbdsetup.ts'
import { type Kernel, startKernel } from '../../../src/testbed/stand-ins/storage/kernel.ts'
import { pairReplicas } from '../../../src/testbed/stand-ins/storage/pair.ts'
import { STAND_IN_FOLDER, type SimulatedNode } from './agent.ts'

const NAME = 'vol-1'

export interface SimulatedVolume {
  /** As a virtual machine does it. */
  open(node: string): Promise<void>
  /** Whether I/O on this node is suspended. */
  isFrozen(node: string): boolean
  powerOff(node: string): Promise<void>
  close(): Promise<void>
}

const sources = ['events2.ts', 'drbdsetup.ts'].map((file) =>
  fileURLToPath(new URL(`../../../src/testbed/stand-ins/storage/${file}`, import.meta.url)),
)

/** For agents in containers. */
export function installDrbdsetup(directory: string): void {
  for (const file of sources) copyFileSync(file, join(directory, basename(file)))
  writeFileSync(join(directory, 'package.json'), '{ "type": "module" }')
  // The image's Node has a cache for its own program, and nothing can be added there.
  const events2 = ['env', '-u', 'NODE_COMPILE_CACHE', '/app/node', `${STAND_IN_FOLDER}/events2.ts`]
  const program = drbdsetupProgram({ kernelSocket: `${STAND_IN_FOLDER}/kernel.sock`, lockFolder: '/var/lock', events2 })
  writeFileSync(join(directory, 'drbdsetup'), program, { mode: 0o755 })
  writeFileSync(join(directory, 'usermode_helper'), 'disabled\n')
}

export async function startVolume(nodes: readonly [SimulatedNode, SimulatedNode]): Promise<SimulatedVolume> {
  const network = createNetwork()
  const [first, second] = nodes.map(({ name, directory }) => ({
    room: name,
    node: name,
    peerSocket: nodePaths(directory).kernelPeerSocket,
  }))
  if (!first || !second) throw new Error('a volume has two replicas')
  const pair = await pairReplicas(network, { name: NAME, minor: 1_000, first, second, freeze: true })
  const kernels = new Map<string, Kernel>()
  for (const [index, { name, directory }] of nodes.entries()) {
    const paths = nodePaths(directory)
    const resources = [index === 0 ? pair.first : pair.second]
    const places = { directory: paths.replicas, localSocket: paths.kernelSocket, peerSocket: paths.kernelPeerSocket }
    kernels.set(name, await startKernel({ ...places, resources }))
    installDrbdsetup(directory)
    showModule(paths)
  }
  const replicaOn = (node: string) => {
    const found = kernels.get(node)?.resources.get(NAME)
    if (!found) throw new Error(`${node} has no replica`)
    return found
  }
  return {
    open: async (node) => {
      const refusal = await replicaOn(node).open({ command: 'qemu', pid: process.pid, openedAt: new Date() })
      if (refusal) throw new Error(refusal.text)
    },
    isFrozen: (node) => replicaOn(node).state().suspendedFencing,
    powerOff: async (node) => kernels.get(node)?.close(),
    close: async () => {
      await Promise.all([...kernels.values()].map(async (kernel) => kernel.close()))
      await network.close()
    },
  }
}
