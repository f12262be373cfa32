/**
 * `npm run bench -- volumes`: what its DRBD volumes cost one agent, idle and in a takeover. The agent is the bundle as the image runs it.
 * Its peers, the API server and drbdsetup are stand-ins. Its times need an idle machine.
 */
import { spawn, spawnSync } from 'node:child_process'
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import { SPOKEN } from '../../../src/consensus/protocol/formats.ts'
import { defaultTimings } from '../../../src/consensus/protocol/timings.ts'
import type { StorageEntry } from '../../../src/consensus/wire/storage-report.ts'
import type { AgentMessage } from '../../../src/consensus/wire/transport.ts'
import { FORMAT_WITH_VERDICTS } from '../../../src/domain/drbd/volume/saved-verdicts.ts'
import { Reporter } from '../../../src/domain/drbd/runtime/reporter.ts'
import type { ApiServer } from '../../../src/testbed/stand-ins/apiserver/server.ts'
import { createNodeOnDisk } from '../../integration/agent/node-on-disk.ts'
import { ManyVolumes } from '../../support/many-volumes.ts'
import { makeMemoryCgroup } from '../../support/own-cgroup.ts'
import { sleep, until } from '../../support/timing.ts'
import { processCost, programsCpuSeconds } from '../failover/agent-cost.ts'
import { columns, spread } from '../failover/bench-table.ts'
import { startServer } from './bench-node.ts'
import { allocatorSettings, buildProgram, end, makeWatchdog } from './shipped-agent.ts'
import { roomOf, type SimulatedPeers, simulatePeers } from './simulated-peers.ts'

export interface VolumesBenchOptions {
  readonly volumes: readonly number[]
  /** How long the idle agent is measured. */
  readonly seconds: number
  readonly runs: number
  /** A folder for the CPU profiles and logs of each last run. */
  readonly profile?: string
  /** Flags for Node. */
  readonly flags: readonly string[]
  /** A commit of the previous format, whose agent is measured too. */
  readonly against?: string
}

/** The first one is measured. Its room has the majority, and the second one has the other replica of each volume. */
const NODES = ['n000', 'n001', 'n002', 'n003', 'n004'] as const
const [OWN, PEER] = NODES
/** The agent reviews all volumes more often until nothing has changed for 12 s. */
const AT_REST_AFTER_MS = 13_000
const TIMEOUT_MS = 120_000

/** Loaded into the agent. Each SIGUSR2 starts or ends a CPU profile. */
const profiler = (prefix: string): string => `
import { writeFileSync } from 'node:fs'
import { Session } from 'node:inspector'
const session = new Session()
const phases = ['idle', 'takeover']
let isOn = false
session.connect()
session.post('Profiler.enable')
process.on('SIGUSR2', () => {
  isOn = !isOn
  if (isOn) session.post('Profiler.start')
  else session.post('Profiler.stop', (_, { profile }) => writeFileSync(${JSON.stringify(prefix)} + phases.shift() + '.cpuprofile', JSON.stringify(profile)))
})`

interface Version {
  readonly name: string
  /** Starts the agent. */
  readonly command: readonly string[]
  readonly format: number
}

const peerEntry = (resource: string, index: number, format: number): StorageEntry => ({
  resource,
  peer: OWN,
  isPrimary: index % 2 === 1,
  isOwnUpToDate: true,
  isConnected: true,
  isPeerUpToDate: true,
  hasFreezeMode: true,
  isClient: false,
  isFrozen: false,
  isUnlocked: false,
  isCutByForce: false,
  losses: 0,
  ...(format >= FORMAT_WITH_VERDICTS && { verdict: { isCurrent: true, survivesLoss: true, isPeerClient: false } }),
})

/** Gives a volume a pod with a high priority. */
function prioritize(server: ApiServer, kubeletDirectory: string, volume: string): void {
  const pod = server.store.create('pods', {
    metadata: { name: 'important', namespace: 'default' },
    spec: { nodeName: OWN, priority: 1_000, containers: [{ name: 'c' }] },
    status: { phase: 'Running' },
  })
  mkdirSync(join(kubeletDirectory, 'pods', pod.metadata.uid, 'volumes/kubernetes.io~csi', volume), { recursive: true })
}

/** How long one shell takes for the same commands, without an agent. */
function secondsInShell(directory: string, count: number, commands: readonly string[]): number {
  const { files } = new ManyVolumes(directory, count, PEER)
  const startedAtMs = performance.now()
  spawnSync('/bin/sh', { input: commands.map((command) => `${files.program} ${command}\n`).join('') })
  return (performance.now() - startedAtMs) / 1_000
}

/** The rows of the table, with their decimal places. */
const FIGURES = {
  'idle: agent, % of a core': 2,
  'idle: its programs, % of a core': 2,
  'idle: programs a minute': 0,
  'idle: working set, MB': 0,
  'idle: latest heartbeat, ms late': 0,
  'highest priority thawed, s': 2,
  'all free, s': 2,
  'takeover: agent, s of CPU': 2,
  'takeover: its programs, s of CPU': 2,
  'takeover: latest heartbeat, ms late': 0,
  commands: 0,
  'complete readings': 0,
  'single readings': 0,
  'the commands from one shell, s': 2,
  'load average before the takeover': 1,
}
type Figures = Record<keyof typeof FIGURES, number | undefined>

async function measure(directory: string, count: number, { seconds, profile }: VolumesBenchOptions, version: Version): Promise<Figures> {
  const { format } = version
  const server = await startServer(NODES)
  const keyFile = join(directory, 'key')
  writeFileSync(keyFile, 'k3y-of-a-bench-with-enough-different-bytes-0123456789', { mode: 0o600 })
  const volumes = new ManyVolumes(join(directory, 'drbd'), count, PEER)
  const { watchdog, close } = makeWatchdog(directory)
  let peers!: SimulatedPeers
  const node = await createNodeOnDisk({
    node: OWN,
    server: { url: server.url, caPem: server.caPem, token: 'agent' },
    more: { keys: { file: keyFile }, watchdog, drbd: { ...volumes.files, nft: 'off' }, log: { level: 'info' } },
    membership: async (incarnation, port) => {
      const own = { node: nodeId(OWN), room: room(roomOf(0)), incarnation, addresses: [{ path: 'node', host: '127.0.0.1', port }] }
      peers = await simulatePeers(own, NODES.slice(1), keyFile, format)
      return peers.membership
    },
  })
  // It is the last writer by name.
  const important = volumes.writers.at(-1) ?? ''
  prioritize(server, join(node.directory, 'kubelet'), important)
  let isLost = false
  const entries = volumes.names.map((name, index) => peerEntry(name, index, format))
  const reporters = NODES.slice(1).map((name) => {
    const send = (to: string, message: AgentMessage): void => (to === OWN ? peers.send(nodeId(name), message) : undefined)
    return [name, new Reporter({ self: nodeId(name), nowMs: () => performance.now(), send, onChange: () => {} })] as const
  })
  peers.onMessage((to, { kind }) => kind === 'storage-request' && reporters.find(([name]) => name === to)?.[1].onRequest())
  const reports = setInterval(() => {
    for (const [name, reporter] of reporters)
      if (!isLost || roomOf(NODES.indexOf(name)) === roomOf(0)) reporter.report(peers.presentMembership(), name === PEER ? entries : [], [])
  }, 100)
  const confirmed = new Set<string>()
  peers.onMessage((_, message) => {
    if (message.kind !== 'storage-report' && message.kind !== 'storage-changes') return
    for (const { resource, verdict } of message.entries) if (verdict?.survivesLoss !== false) confirmed.add(resource)
  })
  const cgroup = makeMemoryCgroup()
  const prefix = profile === undefined ? undefined : resolve(profile, `${version.name}-${count}-`)
  const preload = prefix === undefined ? [] : [`NODE_OPTIONS=--import=data:text/javascript;base64,${btoa(profiler(prefix))}`]
  const [program, ...words] = [...(cgroup?.prefix ?? []), 'env', ...preload, ...version.command, 'agent', '--config', node.file]
  const log = openSync(prefix === undefined ? '/dev/null' : `${prefix}log`, 'w')
  const agent = spawn(program, words, { stdio: ['ignore', log, 'inherit'] })
  closeSync(log)
  const pid = agent.pid ?? 0
  const look = () => ({ ...processCost(pid), programs: programsCpuSeconds(pid), calls: volumes.calls(), atMs: Date.now() })
  const toggleProfile = (): unknown => prefix !== undefined && agent.kill('SIGUSR2')
  const lateMs = (): number => Math.max(0, peers.maxSilenceMs() - defaultTimings.heartbeatMs)
  try {
    await until('the peer has confirmed all replicas', TIMEOUT_MS, () => confirmed.size === count)
    // Reports of the previous format do not show the confirmation, which takes at least 5 s.
    await sleep((format < FORMAT_WITH_VERDICTS ? 8_000 : 0) + (seconds > 0 ? AT_REST_AFTER_MS : 0))
    toggleProfile()
    const before = look()
    lateMs()
    await sleep(seconds * 1_000)
    const idle = look()
    const whenIdle = (value: number | undefined): number | undefined => (seconds > 0 ? value : undefined)
    const perSecond = (value: number): number => (1_000 * value) / (idle.atMs - before.atMs)
    const idleFigures = {
      'idle: agent, % of a core': whenIdle(100 * perSecond(idle.cpuSeconds - before.cpuSeconds)),
      'idle: its programs, % of a core': whenIdle(100 * perSecond(idle.programs - before.programs)),
      'idle: programs a minute': whenIdle(60 * perSecond(idle.calls.length - before.calls.length)),
      'idle: working set, MB': whenIdle(cgroup?.workingSetMb()),
      'idle: latest heartbeat, ms late': whenIdle(lateMs()),
    }
    toggleProfile()
    const [load] = loadavg()
    peers.beginVoting()
    await sleep(1_500)
    toggleProfile()
    isLost = true
    peers.loseRoom()
    volumes.losePeer()
    lateMs()
    await until('the room is fenced', TIMEOUT_MS, () => peers.presentMembership().epoch > 0, 5)
    const fenced = look()
    const freed = until('all volumes are free', TIMEOUT_MS, () => volumes.isTakenOver(), 50)
    // The profile of a takeover that timed out is written too.
    await Promise.allSettled([freed])
    const after = look()
    const takeoverLateMs = lateMs()
    if (prefix !== undefined) {
      toggleProfile()
      writeFileSync(
        `${prefix}calls`,
        [`fenced at ${new Date(fenced.atMs).toISOString()}`, ...after.calls.slice(idle.calls.length)].join('\n'),
      )
      writeFileSync(`${prefix}map`, readFileSync(`${version.command.at(-1)}.map`))
      await sleep(2_000)
    }
    await freed
    await end(agent)
    const calls = after.calls.slice(fenced.calls.length)
    const commands = calls.filter((call) => !/^(status|show) /.test(call))
    const freeAfter = (names: readonly string[]): number =>
      (Math.max(...names.map((name) => volumes.freedAtMs(name))) - fenced.atMs) / 1_000
    return {
      ...idleFigures,
      'highest priority thawed, s': freeAfter([important]),
      'all free, s': freeAfter(volumes.names),
      'takeover: agent, s of CPU': after.cpuSeconds - fenced.cpuSeconds,
      'takeover: its programs, s of CPU': after.programs - fenced.programs,
      'takeover: latest heartbeat, ms late': takeoverLateMs,
      commands: commands.length,
      'complete readings': calls.filter((call) => /^(status|show) -/.test(call)).length,
      'single readings': calls.filter((call) => /^(status|show) [^-]/.test(call)).length,
      'the commands from one shell, s': secondsInShell(join(directory, 'shell'), count, commands),
      'load average before the takeover': load,
    }
  } finally {
    clearInterval(reports)
    await end(agent)
    close()
    // The agent's programs exit a moment after it.
    await until('the cgroup is empty', 10_000, () => cgroup?.remove() ?? true)
    await peers.stop()
    await server.close()
    node.remove()
    rmSync(directory, { recursive: true, force: true })
  }
}

export async function benchVolumes(options: VolumesBenchOptions, print: (line: string) => void): Promise<void> {
  const { volumes, runs, flags, against, profile } = options
  if (profile !== undefined) mkdirSync(profile, { recursive: true })
  const directory = mkdtempSync(join(tmpdir(), 'roomfence-bench-'))
  try {
    const versions: Version[] = []
    for (const commit of against ? [undefined, against] : [undefined]) {
      const command = [...allocatorSettings(commit), process.execPath, ...(await buildProgram(directory, flags, commit))]
      versions.push({ name: commit ?? 'this', command, format: commit === undefined ? SPOKEN.most : SPOKEN.most - 1 })
    }
    const cases = volumes.flatMap((count) => versions.map((version) => ({ count, version, results: [] as (Figures | undefined)[] })))
    // Runs alternate, so that a change of the machine's speed affects all columns.
    for (let run = 1; run <= runs; run += 1)
      for (const { count, version, results } of cases) {
        process.stderr.write(`run ${run}: ${version.name} with ${count} volumes\n`)
        const failed = (error: Error): undefined => {
          print(`${version.name} with ${count} volumes failed: ${error.message}`)
          process.exitCode = 1
        }
        results.push(await measure(mkdtempSync(join(directory, 'agent-')), count, options, version).catch(failed))
      }
    const heading = [
      `median of ${runs}`,
      ...cases.map(({ count, version }) => (against ? `${count}, ${version.name}` : `${count} volumes`)),
    ]
    const rows = Object.entries(FIGURES).map(([name, places]) => [
      name,
      ...cases.map(({ results }) => spread(results.map((figures) => figures?.[name as keyof Figures])).medianMs?.toFixed(places) ?? '-'),
    ])
    for (const line of columns([heading, ...rows])) print(line)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
