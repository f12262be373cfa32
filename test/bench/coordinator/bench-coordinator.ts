/** `npm run bench -- coordinator`: what the fence of a room costs the one agent that executes it, in a large cluster and in a small one. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { makeMemoryCgroup, type MemoryCgroup } from '../../support/own-cgroup.ts'
import { processCost } from '../failover/agent-cost.ts'
import { columns } from '../failover/bench-table.ts'
import { buildProgram } from '../node/shipped-agent.ts'
import type { Report } from './api-server.main.ts'
import type { ClusterSize } from './cluster-objects.ts'
import { type SceneOptions, startScene } from './scene.ts'

export interface CoordinatorBenchOptions extends ClusterSize {
  /** Flags for Node. */
  readonly flags: readonly string[]
  /** How long the fence is watched at most. */
  readonly minutes: number
}

const SMALL: ClusterSize = { nodes: 6, pods: 60, vms: 12 }
const LOOK_EVERY_MS = 250

interface Figures extends ClusterSize {
  readonly restMb: number | undefined
  readonly workingSetMb: number | undefined
  readonly peakMb: number
  readonly cpuSeconds: number
  /** Since the power loss. */
  readonly fencedMs: number | undefined
  readonly orderedMs: readonly number[]
  readonly doneMs: number | undefined
  readonly report: Report
}

interface Measured {
  readonly minutes: number
  readonly cgroup: MemoryCgroup | undefined
}

async function measure(options: Omit<SceneOptions, 'prefix'>, { minutes, cgroup }: Measured): Promise<Figures> {
  const scene = await startScene({ ...options, prefix: cgroup?.prefix ?? [] })
  const { peers, agent } = scene
  try {
    const restMb = cgroup?.workingSetMb()
    const before = processCost(agent.pid ?? 0)
    const lostAtMs = Date.now()
    scene.order('lose')
    peers.loseRoom()
    let workingSetMb = restMb
    let doneMs: number | undefined
    while (doneMs === undefined && Date.now() - lostAtMs < minutes * 60_000) {
      await sleep(LOOK_EVERY_MS)
      workingSetMb = cgroup && Math.max(workingSetMb ?? 0, cgroup.workingSetMb())
      if (await scene.isFinished()) doneMs = Date.now() - lostAtMs
    }
    const report = await scene.report()
    const after = processCost(agent.pid ?? 0)
    return {
      ...options.size,
      restMb,
      workingSetMb,
      peakMb: after.peakMb,
      cpuSeconds: after.cpuSeconds - before.cpuSeconds,
      fencedMs: report.fencedAtMs && report.fencedAtMs - lostAtMs,
      orderedMs: report.vmsAtMs.map((atMs) => atMs - lostAtMs),
      doneMs,
      report,
    }
  } finally {
    await scene.close()
  }
}

const heading = [
  'nodes, pods, VMs',
  'at rest',
  'in the fence',
  'at most',
  'processor',
  'Fence written',
  'first VM ordered',
  'last',
  'all done',
  'VMs, others',
  'API calls',
  'for each',
]

const seconds = (ms: number | undefined): string => (ms === undefined ? '-' : `${(ms / 1_000).toFixed(1)} s`)
const megabytes = (mb: number | undefined): string => (mb === undefined ? '-' : `${mb} MB`)
const callsOf = ({ asked }: Report): number => asked.reduce((sum, [, times]) => sum + times, 0)

const row = ({ report, ...one }: Figures): readonly string[] => [
  `${one.nodes}, ${one.pods}, ${one.vms}`,
  megabytes(one.restMb),
  megabytes(one.workingSetMb),
  megabytes(one.peakMb),
  `${one.cpuSeconds.toFixed(1)} s`,
  seconds(one.fencedMs),
  seconds(one.orderedMs[0]),
  seconds(one.orderedMs.at(-1)),
  seconds(one.doneMs),
  `${report.vmsAtMs.length}, ${report.others}`,
  String(callsOf(report)),
  (callsOf(report) / (report.vmsAtMs.length + report.others)).toFixed(1),
]

/** Names and numbers make no other kind of call. */
function kinds({ asked }: Report): string {
  const times = new Map<string, number>()
  for (const [what, count] of asked) {
    const kind = what.replace(/(namespaces|nodes|pods|fences|virtualmachines|virtualmachineinstances|leases)\/[^/]+/g, '$1/*')
    times.set(kind, (times.get(kind) ?? 0) + count)
  }
  return [...times]
    .toSorted(([, one], [, other]) => other - one)
    .map(([kind, count]) => `${count} ${kind}`)
    .join(', ')
}

export async function benchCoordinator(
  { flags, minutes, ...large }: CoordinatorBenchOptions,
  print: (line: string) => void,
): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'roomfence-bench-'))
  try {
    const program = await buildProgram(directory, flags)
    const figures: Figures[] = []
    for (const size of [SMALL, large]) {
      const own = join(directory, String(figures.length))
      const cgroup = makeMemoryCgroup()
      try {
        figures.push(await measure({ size, directory: own, program }, { minutes, cgroup }))
      } finally {
        cgroup?.remove()
      }
    }
    for (const line of columns([heading, ...figures.map(row)])) print(line)
    for (const { nodes, report } of figures) print(`${nodes} nodes, API calls: ${kinds(report)}`)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
