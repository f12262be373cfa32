/** `npm run bench -- soak --faults`: packet loss, busy CPUs and stalled agents on the demo's nodes. None of them may cause a fence. */
import { Worker } from 'node:worker_threads'
import { setTimeout as sleep } from 'node:timers/promises'
import type { DemoNode } from '../../../src/testbed/stand-ins/nodes/node.ts'
import type { Demo } from '../../../src/testbed/demo/run/setup.ts'

const LOSS_PERCENT = 30
const BUSY_THREADS = 2
/** Keeps a CPU busy at low priority. */
const BUSY = "require('node:os').setPriority(19); for (;;);"
/** One agent after the other. */
const STILL_EVERY_MS = 10_000
const STILL_MS = [1_000, 3_000] as const

/** @returns ends it */
export async function injectFaults({ network, rooms }: Demo): Promise<() => Promise<void>> {
  const sites = [...new Set([...rooms.nodes.values()].map(({ room }) => room)), 'witness']
  for (const from of sites) for (const to of sites) network.setLoss(from, to, LOSS_PERCENT, { direction: 'forward' })
  const busy = Array.from({ length: BUSY_THREADS }, () => new Worker(BUSY, { eval: true }))
  const end = new AbortController()
  const stalls = standStill([...rooms.nodes.values()], end.signal)
  return async () => {
    end.abort()
    await Promise.all([stalls, ...busy.map(async (thread) => thread.terminate())])
  }
}

async function standStill(nodes: readonly DemoNode[], signal: AbortSignal): Promise<void> {
  for (let turn = 0; !signal.aborted; turn++) {
    const node = nodes[turn % nodes.length]
    await node?.signalAgent('SIGSTOP')
    await sleep(STILL_MS[0] + Math.random() * (STILL_MS[1] - STILL_MS[0]))
    await node?.signalAgent('SIGCONT')
    await sleep(STILL_EVERY_MS, undefined, { signal }).catch(() => undefined)
  }
}
