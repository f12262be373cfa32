/**
 * `npm run bench -- volumes`: what its DRBD volumes cost one agent, idle and in a takeover. The agent is the bundle as the image runs it.
 * Its peers, the API server and drbdsetup are stand-ins. It reports CPU times and counts, which depend little on the machine's load.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import { pagesOf, type StorageEntry } from '../../../src/consensus/wire/storage-report.ts'
import { createNodeOnDisk } from '../../integration/agent/node-on-disk.ts'
import { ManyVolumes } from '../../support/many-volumes.ts'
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
  /** A commit whose agent is measured at the same time. */
  readonly against?: string
}

/** The first one is measured. Its room has the majority, and the second one has the other replica of each volume. */
const NODES = ['n000', 'n001', 'n002', 'n003', 'n004'] as const
const [OWN, PEER] = NODES
const SETTLED_MS = 30_000
const TAKEOVER_TIMEOUT_MS = 240_000

const peerEntry = (resource: string, index: number): StorageEntry => ({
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
})

/** @param command starts the agent @returns a row of the table */
async function measure(directory: string, count: number, seconds: number, command: readonly string[]): Promise<readonly string[]> {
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
      peers = await simulatePeers(own, NODES.slice(1), keyFile)
      return peers.membership
    },
  })
  let sequence = 0
  let isLost = false
  const entries = volumes.names.map(peerEntry)
  const reports = setInterval(() => {
    for (const from of NODES.filter((name, index) => name !== OWN && (!isLost || roomOf(index) === roomOf(0))))
      for (const page of pagesOf(peers.presentMembership().epoch, ++sequence, from === PEER ? entries : [])) peers.send(nodeId(from), page)
  }, 2_000)
  const agent = spawn('env', [...command, 'agent', '--config', node.file], { stdio: ['ignore', 'ignore', 'inherit'] })
  const look = () => ({ ...processCost(agent.pid ?? 0), calls: volumes.calls(), atMs: performance.now() })
  try {
    await sleep(SETTLED_MS)
    const before = look()
    await sleep(seconds * 1_000)
    const idle = look()
    const passed = (idle.atMs - before.atMs) / 1_000
    peers.beginVoting()
    await sleep(3_000)
    isLost = true
    peers.loseRoom()
    volumes.losePeer()
    await until('the room is fenced', 60_000, () => peers.presentMembership().epoch > 0, 10)
    const fenced = look()
    const isDone = await until('all volumes are free', TAKEOVER_TIMEOUT_MS, () => volumes.isTakenOver(), 20).catch(() => false)
    const after = look()
    const calls = after.calls.slice(fenced.calls.length)
    const commands = calls.filter((call) => !/^(status|show) /.test(call))
    return [
      `${((100 * (idle.cpuSeconds - before.cpuSeconds)) / passed).toFixed(1)} %`,
      ((60 * (idle.calls.length - before.calls.length)) / passed).toFixed(0),
      `${idle.residentMb} MB`,
      `${(after.cpuSeconds - fenced.cpuSeconds).toFixed(2)} s${isDone ? '' : ', unfinished'}`,
      ...[commands.length, calls.filter((call) => /^(status|show) -/.test(call)).length].map(String),
      String(calls.filter((call) => /^(status|show) [^-]/.test(call)).length),
      String(commands.findIndex((call) => call.startsWith('resume-io'))),
    ]
  } finally {
    clearInterval(reports)
    await end(agent)
    close()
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
  'resident',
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
    const versions: { readonly name: string; readonly command: readonly string[] }[] = []
    for (const commit of against ? [undefined, against] : [undefined]) {
      const program = await buildProgram(directory, flags, commit)
      versions.push({ name: commit ?? 'this', command: [...allocatorSettings(commit), process.execPath, ...program] })
    }
    const rows: (readonly string[])[] = []
    for (const count of volumes) {
      const measured = versions.map(async ({ name, command }) => [
        name,
        String(count),
        ...(await measure(mkdtempSync(join(directory, 'agent-')), count, seconds, command).catch((error: Error) => [error.message])),
      ])
      rows.push(...(await Promise.all(measured)))
    }
    for (const line of columns([HEADING, ...rows])) print(line)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
