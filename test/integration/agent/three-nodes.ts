/** For tests with a small cluster of agents as processes: two nodes in one room and one in the other, without an API server. */
import { openState } from '../../../src/app/agent/state/store.ts'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { genesis, type GenesisNode } from '../../../src/consensus/protocol/membership.ts'
import { bootId, clusterId, nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import { newDurable } from '../../../src/consensus/protocol/state.ts'
import { createNodeOnDisk } from './node-on-disk.ts'

export interface ThreeNodes {
  /** Configurations of a1, a2 and b1. */
  readonly files: readonly string[]
  readonly remove: () => void
}

/** Three nodes that know one another, in the first format. */
export async function threeNodes(): Promise<ThreeNodes> {
  const made = await Promise.all(['a1', 'a2', 'b1'].map(async (node) => createNodeOnDisk({ node })))
  const opened = await Promise.all(made.map(async ({ state }) => openState(state, { id: bootId('boot-1'), zeroMs: 0 })))
  const nodes = made.map(({ file }, index): GenesisNode => {
    const { node, paths } = loadConfiguration(file, {})
    const addresses = paths.map(({ name, listenHost, listenPort }) => ({ path: name, host: listenHost, port: listenPort }))
    return { node: nodeId(node), room: room(node.slice(0, 1)), incarnation: opened[index]?.own ?? ('' as never), addresses }
  })
  const durable = { ...newDurable(bootId('boot-1')), membership: genesis(clusterId('three'), nodes, room('a'), undefined) }
  for (const { own, store, replicaStore } of opened) {
    await store.save({ incarnation: own, durable })
    await Promise.all([store.close(), replicaStore.close()])
  }
  return { files: made.map(({ file }) => file), remove: () => made.forEach((one) => one.remove()) }
}
