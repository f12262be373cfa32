/** `npm run bench -- node`: what one agent costs its node. The agent is the bundle as the image runs it, its peers and the API server are simulated. */
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { cpus, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { type ApiServer, startApiServer } from '../../../src/testbed/stand-ins/apiserver/server.ts'
import { nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import { createNodeOnDisk } from '../../integration/agent/node-on-disk.ts'
import { allManifests, applyManifests } from '../../integration/deploy/manifests.ts'
import { makeCpuCgroup, makeMemoryCgroup, type MemoryCgroup } from '../../support/own-cgroup.ts'
import { until } from '../../support/timing.ts'
import { columns } from '../failover/bench-table.ts'
import { processCost } from '../failover/agent-cost.ts'
import { allocatorSettings, buildProgram, end, makeWatchdog } from './shipped-agent.ts'
import { countRequests } from './asked.ts'
import { type SimulatedPeers, simulatePeers, roomOf } from './simulated-peers.ts'
import { withoutAgent } from '../../support/metrics-page.ts'

export interface NodeBenchOptions {
  readonly nodes: readonly number[]
  /** How long the idle agent is measured. */
  readonly seconds: number
  /** Flags for Node. */
  readonly flags: readonly string[]
  /** Whether other pods use all processors meanwhile, and have requested what the agent has not. */
  readonly busy?: true
  /** A commit whose agent is measured at the same time, in a cluster of its own. */
  readonly against?: string
}

const PODS_A_NODE = 10
/** What a real pod has besides the few fields that matter here. */
const POD_BYTES = 5_000
/** The count of places comes after ten seconds; the heap takes a minute to come to its size. */
const SETTLED_MS = 60_000
const OWN = 'n000'

interface Figures {
  readonly nodes: number
  readonly toPermitMs: number
  /** From a SIGKILL to a watchdog that is petted again, by an agent that is started at once. */
  readonly toPetMs: number
  /** Undefined where this user may make no cgroup. */
  readonly workingSetMb: number | undefined
  readonly residentMb: number
  readonly peakMb: number
  readonly cpuShare: number
  readonly sent: number
  readonly received: number
  /** How often it asked the API server for what, without its probe. */
  readonly asked: ReadonlyMap<string, number>
  readonly askedForMs: number
  readonly silenceMs: number
}

/** As the manifest has it. */
const REQUESTED_MILLI_CPU = 50

interface Rivals {
  readonly prefixOfAgent: readonly string[]
  stop(): Promise<void>
}

async function startRivals(): Promise<Rivals> {
  const processors = cpus().length
  const [own, others] = [makeCpuCgroup(REQUESTED_MILLI_CPU), makeCpuCgroup(1_000 * processors - REQUESTED_MILLI_CPU)]
  if (!own || !others) throw new Error('--busy needs cgroups: run it as root')
  const [command, ...words] = [...others.prefix, 'sh', '-c', 'while :; do :; done']
  const loops = cpus().map(() => spawn(command, words, { stdio: 'ignore' }))
  return {
    prefixOfAgent: own.prefix,
    stop: async () => {
      await Promise.all(loops.map(end))
      for (const cgroup of [own, others]) cgroup.remove()
    },
  }
}

export async function startServer(names: readonly string[]): Promise<ApiServer> {
  const server = await startApiServer({ tokens: { agent: { name: 'agent', groups: ['system:masters'] } } })
  await applyManifests({ url: server.url, caPem: server.caPem, token: 'agent' }, allManifests())
  const filler = 'x'.repeat(POD_BYTES)
  for (const [index, name] of names.entries()) {
    server.store.create('nodes', { metadata: { name, labels: { 'topology.kubernetes.io/zone': roomOf(index) } } })
    for (let pod = 0; pod < PODS_A_NODE; pod += 1)
      server.store.create('pods', {
        metadata: { name: `${name}-${pod}`, namespace: 'default', annotations: { filler } },
        spec: { nodeName: name, containers: [{ name: 'c', resources: { requests: { cpu: '10m', memory: '16Mi' } } }] },
        status: { phase: 'Running' },
      })
  }
  return server
}

const sumOf = (metrics: string, name: string): number =>
  [...metrics.matchAll(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, 'gm'))].reduce((total, [, value]) => total + Number(value), 0)

interface Measured {
  readonly count: number
  readonly seconds: number
  readonly directory: string
  readonly program: readonly string[]
  /** As `NAME=VALUE`. */
  readonly allocator: readonly string[]
  readonly cgroup: MemoryCgroup | undefined
  readonly rivals: Rivals | undefined
}

async function measure({ count, seconds, directory, program, allocator, cgroup, rivals }: Measured): Promise<Figures> {
  const names = Array.from({ length: count }, (_, index) => `n${String(index).padStart(3, '0')}`)
  const server = await startServer(names)
  const keyFile = join(directory, 'key')
  let peers: SimulatedPeers | undefined
  const { watchdog, close } = makeWatchdog(directory)
  const node = await createNodeOnDisk({
    node: OWN,
    server: { url: server.url, caPem: server.caPem, token: 'agent' },
    more: { keys: { file: keyFile }, watchdog },
    membership: async (own, port) => {
      const addresses = [{ path: 'node', host: '127.0.0.1', port }]
      peers = await simulatePeers({ node: nodeId(OWN), room: room(roomOf(0)), incarnation: own, addresses }, names.slice(1), keyFile)
      return peers.membership
    },
  })
  const { observe } = loadConfiguration(node.file, {})
  const ask = async (path: string): Promise<Response> => fetch(`http://127.0.0.1:${observe.port}${path}`)
  const [command, ...words] = [
    ...(cgroup?.prefix ?? []),
    ...(rivals?.prefixOfAgent ?? []),
    'env',
    ...allocator,
    process.execPath,
    ...program,
    'agent',
    '--config',
    node.file,
  ]
  const start = () => spawn(command, words, { stdio: ['ignore', 'ignore', 'inherit'] })
  const startedMs = performance.now()
  let agent = start()
  const pid = agent.pid ?? 0
  try {
    await until('the agent has its permit', 60_000, async () => (await ask('/readyz')).ok, 10)
    const toPermitMs = performance.now() - startedMs
    await sleep(SETTLED_MS)
    const look = async () => {
      const metrics = await (await ask('/metrics')).text()
      const packets = ['sent', 'received'].map((way) => sumOf(metrics, `roomfence_packets_${way}_total`))
      return { ...processCost(pid), packets, atMs: performance.now() }
    }
    const before = await look()
    const requests = countRequests(server.url)
    peers?.maxSilenceMs()
    await sleep(seconds * 1_000)
    const after = await look()
    requests.stop()
    const silenceMs = peers?.maxSilenceMs() ?? 0
    if (!(await ask('/readyz')).ok) throw new Error('the agent has lost its permit')
    const passed = (after.atMs - before.atMs) / 1_000
    const [sent = 0, received = 0] = after.packets.map((packets, way) => (packets - (before.packets[way] ?? 0)) / passed)
    const workingSetMb = cgroup?.workingSetMb()
    agent.kill('SIGKILL')
    const killedMs = performance.now()
    agent = start()
    const isPetted = async (): Promise<boolean> =>
      withoutAgent(await (await ask('/metrics')).text()).includes('\nroomfence_watchdog_armed 1')
    await until('the next agent pets the watchdog', 60_000, isPetted, 10)
    return {
      nodes: count,
      toPermitMs,
      toPetMs: performance.now() - killedMs,
      workingSetMb,
      residentMb: after.residentMb,
      peakMb: after.peakMb,
      cpuShare: (after.cpuSeconds - before.cpuSeconds) / passed,
      sent,
      received,
      asked: requests.asked,
      askedForMs: after.atMs - before.atMs,
      silenceMs,
    }
  } finally {
    await end(agent)
    close()
    await peers?.stop()
    await server.close()
    node.remove()
  }
}

const heading = [
  'nodes',
  'working set',
  'resident',
  'at most',
  'processor',
  'packets out',
  'in',
  'API calls but probes',
  'start to permit',
  'killed to petted',
  'longest silence',
]

const row = (one: Figures): readonly string[] => [
  String(one.nodes),
  one.workingSetMb === undefined ? '-' : `${one.workingSetMb} MB`,
  `${one.residentMb} MB`,
  `${one.peakMb} MB`,
  `${(one.cpuShare * 100).toFixed(1)} %`,
  `${one.sent.toFixed(0)}/s`,
  `${one.received.toFixed(0)}/s`,
  `${(([...one.asked.values()].reduce((sum, times) => sum + times, 0) * 1_000) / one.askedForMs).toFixed(2)}/s`,
  `${(one.toPermitMs / 1_000).toFixed(1)} s`,
  `${(one.toPetMs / 1_000).toFixed(1)} s`,
  `${(one.silenceMs / 1_000).toFixed(1)} s`,
]

async function measureIn(
  parent: string,
  measured: Pick<Measured, 'count' | 'seconds' | 'program' | 'allocator'>,
  isBusy: boolean,
): Promise<Figures> {
  const directory = mkdtempSync(join(parent, 'agent-'))
  writeFileSync(join(directory, 'key'), 'k3y-of-a-bench-with-enough-different-bytes-0123456789', { mode: 0o600 })
  const cgroup = makeMemoryCgroup()
  const rivals = isBusy ? await startRivals() : undefined
  try {
    return await measure({ ...measured, directory, cgroup, rivals })
  } finally {
    await rivals?.stop()
    cgroup?.remove()
  }
}

const ratio = (own: number | undefined, other: number | undefined): string => (own && other ? (own / other).toFixed(2) : '-')

export async function benchNode({ nodes, seconds, flags, busy, against }: NodeBenchOptions, print: (line: string) => void): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'roomfence-bench-'))
  try {
    const versions: Pick<Measured, 'program' | 'allocator'>[] = []
    for (const commit of against ? [undefined, against] : [undefined])
      versions.push({ program: await buildProgram(directory, flags, commit), allocator: allocatorSettings(commit) })
    const pairs: Figures[][] = []
    for (const count of nodes)
      pairs.push(await Promise.all(versions.map(async (version) => measureIn(directory, { count, seconds, ...version }, busy === true))))
    const rows = pairs.flatMap((pair) => pair.map((one, index) => [index === 0 ? 'this' : (against ?? ''), ...row(one)]))
    for (const line of columns([['version', ...heading], ...rows])) print(line)
    for (const [own, other] of pairs) {
      if (!own) continue
      print(`${own.nodes} nodes, API calls: ${[...own.asked].map(([what, times]) => `${times} ${what}`).join(', ') || 'probes alone'}`)
      if (other)
        print(
          `${own.nodes} nodes, against ${against}: processor ${ratio(own.cpuShare, other.cpuShare)}, working set ${ratio(own.workingSetMb, other.workingSetMb)}`,
        )
    }
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
