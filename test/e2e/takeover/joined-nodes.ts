/** Simulated nodes of several rooms, each room at its own API server, as one. Whatever a room's API server does, the nodes and the CSI attacher of the other go on. */
import { type FakeNodes, runningTwice } from '../cluster/nodes/fake-nodes.ts'

/** @param parts by room */
export function joinedNodes(parts: Readonly<Record<string, FakeNodes>>): FakeNodes {
  const all = Object.values(parts)
  const state: FakeNodes['state'] = () => all.flatMap((nodes) => nodes.state())
  type Where = Parameters<FakeNodes['powerOff']>[0]
  const each = async (where: Where, act: (nodes: FakeNodes, where: Where) => Promise<void>): Promise<void> => {
    for (const [room, nodes] of Object.entries(parts)) {
      if ('room' in where) {
        if (where.room === room) await act(nodes, where)
        continue
      }
      const names = where.nodes.filter((name) => nodes.nodes.some((node) => node.name === name))
      if (names.length > 0) await act(nodes, { nodes: names })
    }
  }
  return {
    nodes: all.flatMap(({ nodes }) => nodes),
    powerOff: async (where) => each(where, async (nodes, its) => nodes.powerOff(its)),
    partition: async (where) => each(where, async (nodes, its) => nodes.partition(its)),
    powerOn: async (where) => each(where, async (nodes, its) => nodes.powerOn(its)),
    state,
    // Checks all rooms together, because each part sees only its own.
    runningTwice: () => runningTwice(state()),
    addHooks: (hooks) => {
      for (const nodes of all) nodes.addHooks(hooks)
    },
    stop: async () => {
      await Promise.all(all.map(async (nodes) => nodes.stop()))
    },
  }
}
