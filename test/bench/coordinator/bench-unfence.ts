/** `npm run bench -- unfence`: how long a room that is back waits for its votes, from the moment in which an operator asks for its un-fence. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { until } from '../../support/timing.ts'
import { columns } from '../failover/bench-table.ts'
import { buildProgram } from '../node/shipped-agent.ts'
import { type Scene, startScene } from './scene.ts'

export interface UnfenceBenchOptions {
  /** In the room that comes back. */
  readonly nodes: number
  /** That ran there. */
  readonly vms: number
  /** Between the return of the room and the request. */
  readonly seconds: number
  readonly flags: readonly string[]
}

const MAX_MS = 120_000

/** Milliseconds until so many nodes of the room had that standing. */
async function timesOf(scene: Scene, nodes: number): Promise<ReadonlyMap<string, number>> {
  const { members: before } = scene.peers.presentMembership()
  const lost = new Set(before.filter(({ standing }) => standing === 'fenced').map(({ node }) => node))
  const askedAtMs = performance.now()
  const times = new Map<string, number>()
  scene.order('unfence')
  const note = (what: string, isSo: boolean): void => {
    if (isSo && !times.has(what)) times.set(what, performance.now() - askedAtMs)
  }
  await until('all vote', MAX_MS, () => {
    const back = scene.peers.presentMembership().members.filter(({ node }) => lost.has(node))
    const unfenced = back.filter(({ standing }) => standing !== 'fenced').length
    const voting = back.filter(({ standing }) => standing === 'voting').length
    note('first un-fenced', unfenced > 0)
    note('all un-fenced', unfenced === nodes)
    note('first vote', voting > 0)
    note('all votes', voting === nodes)
    return voting === nodes
  })
  return times
}

export async function benchUnfence({ nodes, vms, seconds, flags }: UnfenceBenchOptions, print: (line: string) => void): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'roomfence-bench-'))
  try {
    const program = await buildProgram(directory, flags)
    const size = { nodes: 2 * nodes, vms: 2 * vms, pods: 4 * vms }
    const scene = await startScene({ size, directory: join(directory, 'scene'), program, prefix: [] })
    try {
      scene.order('lose')
      scene.peers.loseRoom()
      await until('the fence is executed', MAX_MS, scene.isFinished)
      scene.order('bring-back')
      scene.peers.bringBackRoom()
      await sleep(seconds * 1_000)
      const times = await timesOf(scene, nodes)
      const cells = [...times.values()].map((ms) => `${(ms / 1_000).toFixed(1)} s`)
      for (const line of columns([
        ['nodes, VMs', ...times.keys()],
        [`${nodes}, ${vms}`, ...cells],
      ]))
        print(line)
    } finally {
      await scene.close()
    }
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
