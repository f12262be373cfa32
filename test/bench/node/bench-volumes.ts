/**
 * `npm run bench -- volumes`: what its DRBD volumes cost one agent, idle and in a takeover. The agent is the bundle as the image runs it.
 * Its peers, the API server and drbdsetup are stand-ins. Its times need an idle machine.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import { SPOKEN } from '../../../src/consensus/protocol/formats.ts'
import { defaultTimings } from '../../../src/consensus/protocol/timings.ts'
import type { StorageEntry } from '../../../src/consensus/wire/storage-report.ts'
import type { AgentMessage } from '../../../src/consensus/wire/transport.ts'
import { FORMAT_WITH_VERDICTS } from '../../../src/domain/drbd/replicas/saved-verdicts.ts'
import { Reporter } from '../../../src/domain/drbd/runtime/reporter.ts'
import { createNodeOnDisk } from '../../integration/agent/node-on-disk.ts'
import { ManyVolumes } from '../../support/many-volumes.ts'
import { makeMemoryCgroup } from '../../support/own-cgroup.ts'
import { sleep, until } from '../../support/timing.ts'
import { processCost } from '../failover/agent-cost.ts'
import { columns } from '../failover/bench-table.ts'
import { startServer } from './bench-node.ts'
import { allocatorSettings, buildProgram, end, makeWatchdog } from './shipped-agent.ts'
import { roomOf, type SimulatedPeers, simulatePeers } from './simulated-peers.ts'

export interface VolumesBenchOptions {
  readonly volumes: readonly number[]
  /** How long the idle agent is measured. */
  readonly seconds: number
  /** Flags for Node. */
  readonly flags: readonly string[]
  /** A commit of the previous format, whose agent is measured too. */
  readonly against?: string
}

/** The first one is measured. Its room has the majority, and the second one has the other replica of each volume. */
const NODES = ['n000', 'n001', 'n002', 'n003', 'n004'] as const
const [OWN, PEER] = NODES
const SETTLED_MS = 30_000
const TAKEOVER_TIMEOUT_MS = 240_000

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

/** @returns a row of the table */
async function measure(directory: string, count: number, seconds: number, { command, format }: Version): Promise<readonly string[]> {
  const server = await startServer(NODES)
  const keyFile = join(directory, 'key')
  writeFileSync(keyFile, 'k3y-of-a-bench-with-enough-different-bytes-0123456789', { mode: 0o600 })
  const volumes = new ManyVolumes(join(directory, 'drbd'), count, PEER)
  const { watchdog, close } = makeWatchdog(directory)
  let peers!: SimulatedPeers
  const node = await createNodeOnDisk({
    node: OWN,
    server: { url: server.url, caPem: server.caPem, token: 'agent' },
    more: { keys: { file: keyFile }, watchdog, drbd: { ...volumes.files, nft: 'off' } },
    membership: async (incarnation, port) => {
      const own = { node: nodeId(OWN), room: room(roomOf(0)), incarnation, addresses: [{ path: 'node', host: '127.0.0.1', port }] }
      peers = await simulatePeers(own, NODES.slice(1), keyFile, format)
      return peers.membership
    },
  })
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
  const cgroup = makeMemoryCgroup()
  const [program, ...words] = [...(cgroup?.prefix ?? []), 'env', ...command, 'agent', '--config', node.file]
  const agent = spawn(program, words, { stdio: ['ignore', 'ignore', 'inherit'] })
  const look = () => ({ ...processCost(agent.pid ?? 0), calls: volumes.calls(), atMs: performance.now() })
  try {
    await sleep(SETTLED_MS)
    const before = look()
    peers.maxSilenceMs()
    await sleep(seconds * 1_000)
    const idle = look()
    const [workingSetMb, silenceMs] = [cgroup?.workingSetMb(), peers.maxSilenceMs()]
    const passed = (idle.atMs - before.atMs) / 1_000
    peers.beginVoting()
    await sleep(3_000)
    isLost = true
    peers.loseRoom()
    volumes.losePeer()
    await until('the room is fenced', 60_000, () => peers.presentMembership().epoch > 0, 10)
    const fenced = look()
    const sinceFence = (): string => `${((performance.now() - fenced.atMs) / 1_000).toFixed(2)} s`
    await until('a writer is thawed', TAKEOVER_TIMEOUT_MS, () => volumes.isAnyThawed(), 10)
    const firstThaw = sinceFence()
    const isDone = await until('all volumes are free', TAKEOVER_TIMEOUT_MS, () => volumes.isTakenOver(), 20).catch(() => false)
    const allFree = isDone ? sinceFence() : 'never'
    const after = look()
    const calls = after.calls.slice(fenced.calls.length)
    const commands = calls.filter((call) => !/^(status|show) /.test(call))
    return [
      `${((100 * (idle.cpuSeconds - before.cpuSeconds)) / passed).toFixed(1)} %`,
      ((60 * (idle.calls.length - before.calls.length)) / passed).toFixed(0),
      workingSetMb === undefined ? `${idle.residentMb} MB resident` : `${workingSetMb} MB`,
      `${Math.max(0, silenceMs - defaultTimings.heartbeatMs).toFixed(0)} ms`,
      firstThaw,
      allFree,
      `${(after.cpuSeconds - fenced.cpuSeconds).toFixed(2)} s`,
      ...[commands.length, calls.filter((call) => /^(status|show) -/.test(call)).length].map(String),
      String(calls.filter((call) => /^(status|show) [^-]/.test(call)).length),
      String(commands.findIndex((call) => call.startsWith('resume-io'))),
    ]
  } finally {
    clearInterval(reports)
    await end(agent)
    close()
    // The agent's programs exit a moment after it.
    await until('the cgroup is empty', 10_000, () => cgroup?.remove() ?? true)
    await peers.stop()
    await server.close()
    node.remove()
  }
}

const HEADING = [
  'version',
  'volumes',
  'idle CPU',
  'programs a minute',
  'working set',
  'heartbeat late by',
  'first thaw',
  'all free',
  'takeover CPU',
  'commands',
  'full readings',
  'single readings',
  'commands before the first thaw',
]

export async function benchVolumes(
  { volumes, seconds, flags, against }: VolumesBenchOptions,
  print: (line: string) => void,
): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'roomfence-bench-'))
  try {
    const versions: Version[] = []
    for (const commit of against ? [undefined, against] : [undefined]) {
      const command = [...allocatorSettings(commit), process.execPath, ...(await buildProgram(directory, flags, commit))]
      versions.push({ name: commit ?? 'this', command, format: commit === undefined ? SPOKEN.most : SPOKEN.most - 1 })
    }
    const rows: (readonly string[])[] = []
    for (const count of volumes)
      for (const version of versions) {
        process.stderr.write(`measuring ${version.name} with ${count} volumes\n`)
        const row = await measure(mkdtempSync(join(directory, 'agent-')), count, seconds, version).catch((error: Error) => [error.message])
        rows.push([version.name, String(count), ...row])
      }
    for (const line of columns([HEADING, ...rows])) print(line)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
