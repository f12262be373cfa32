/**
 * One agent that executes fences, as the image runs it, in a cluster of which one room is lost and may come back. All other nodes run the protocol in this
 * process, and the API server is the embedded one in a process of its own.
 */
import { type ChildProcess, fork, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import { createNodeOnDisk } from '../../integration/agent/node-on-disk.ts'
import { until } from '../../support/timing.ts'
import { end, makeWatchdog } from '../node/shipped-agent.ts'
import { type SimulatedPeers, simulatePeers, roomOf } from '../node/simulated-peers.ts'
import type { Order, Report, Served } from './api-server.main.ts'
import { type ClusterSize, nodeNames } from './cluster-objects.ts'

export interface Scene {
  readonly peers: SimulatedPeers
  readonly agent: ChildProcess
  readonly order: (order: Exclude<Order, 'report'>) => void
  readonly report: () => Promise<Report>
  /** Whether the present fence is executed to its end. */
  readonly isFinished: () => Promise<boolean>
  readonly close: () => Promise<void>
}

export interface SceneOptions {
  readonly size: ClusterSize
  /** Is made. */
  readonly directory: string
  /** What Node is given before the agent's own arguments. */
  readonly program: readonly string[]
  /** To be put before the agent's command. */
  readonly prefix: readonly string[]
}

const OWN = 'n000'
/** The agent counts what would find a place after ten seconds. */
const SETTLED_MS = 15_000
/** A voter must have listened for longer than the detection time. */
const LISTENED_MS = 5_000

async function startServer(size: ClusterSize): Promise<Served & Pick<Scene, 'order' | 'report'> & { readonly process: ChildProcess }> {
  const server = fork(new URL('api-server.main.ts', import.meta.url), [JSON.stringify(size)], { execArgv: ['--max-old-space-size=8192'] })
  const send = (order: Order): void => void server.send(order)
  const [served] = (await once(server, 'message')) as [Served]
  const report = async (): Promise<Report> => {
    send('report')
    const [answer] = (await once(server, 'message')) as [Report]
    return answer
  }
  return { ...served, process: server, order: send, report }
}

/** Resolves when the agent is at rest and all others could vote. */
export async function startScene({ size, directory, program, prefix }: SceneOptions): Promise<Scene> {
  mkdirSync(directory)
  const keyFile = join(directory, 'key')
  writeFileSync(keyFile, 'k3y-of-a-bench-with-enough-different-bytes-0123456789', { mode: 0o600 })
  const server = await startServer(size)
  const { watchdog, close } = makeWatchdog(directory)
  const underWay = Promise.withResolvers<SimulatedPeers>()
  const node = await createNodeOnDisk({
    node: OWN,
    server: { ...server, token: 'agent' },
    more: { keys: { file: keyFile }, watchdog },
    membership: async (own, port) => {
      const addresses = [{ path: 'node', host: '127.0.0.1', port }]
      const agent = { node: nodeId(OWN), room: room(roomOf(0)), incarnation: own, addresses }
      underWay.resolve(await simulatePeers(agent, nodeNames(size.nodes).slice(1), keyFile))
      return (await underWay.promise).membership
    },
  })
  const peers = await underWay.promise
  const { observe } = loadConfiguration(node.file, {})
  const ask = async (path: string): Promise<Response> => fetch(`http://127.0.0.1:${observe.port}${path}`)
  const [command, ...words] = [...prefix, process.execPath, ...program, 'agent', '--config', node.file]
  const agent = spawn(command, words, { stdio: ['ignore', 'inherit', 'inherit'] })
  const scene: Scene = {
    ...server,
    peers,
    agent,
    isFinished: async () => /^roomfence_fence_phase\{[^}]*phase="Finished"/m.test(await (await ask('/metrics')).text()),
    close: async () => {
      await end(agent)
      close()
      await peers.stop()
      await end(server.process)
      node.remove()
    },
  }
  try {
    await until('the agent has its permit', 60_000, async () => (await ask('/readyz')).ok, 10)
    await sleep(SETTLED_MS)
    peers.beginVoting()
    await sleep(LISTENED_MS)
    return scene
  } catch (error) {
    await scene.close()
    throw error
  }
}
