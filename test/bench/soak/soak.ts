/** `npm run bench -- soak`: six agents under a mild attack for an hour. Every permit stays, every pet is in time, and memory is flat. */
import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { parse } from 'yaml'
import { type Demo, setUp } from '../../../src/testbed/demo/run/setup.ts'
import { readKey } from '../../../src/consensus/wire/keys.ts'
import { encodePacket, type Key, NO_NONCE } from '../../../src/consensus/wire/packet.ts'
import { epoch, incarnation, type NodeId, nodeId } from '../../../src/consensus/protocol/ids.ts'
import type { Attack, Victim } from './attacker.ts'
import { injectFaults } from './faults.ts'

export interface SoakOptions {
  readonly minutes: number
  readonly packets: number
  readonly maxPackets: number
  /** See injectFaults. */
  readonly faults?: true
  /** The file that receives the interim results every minute. */
  readonly report: string
  /** How an agent is run, without its arguments. */
  readonly program: readonly string[]
}

/** One agent's figures, from its metrics and its watchdog. */
export interface Figures {
  readonly memoryMb: number
  readonly startedAt: number
  readonly permitsLost: number
  readonly late: number
  readonly permitSeconds: number
  readonly refused: number
  /** Processor time of its process. */
  readonly usedSeconds: number
  /** The longest that its watchdog waited for a pet so far, where that was nearly half of the timeout or more. */
  readonly petWaitMs: number
}

const HMAC_BYTES = 32
const WATCHDOG_SECONDS = 5
const LOOK_MS = 5_000
const SCRAPE_TIMEOUT_MS = 3_000
/** The share of scrapes that must succeed. Some are lost on a busy machine. */
const LEAST_ANSWERED = 0.9
/** The share of the planned packets that must be sent. */
const LEAST_SENT = 0.5
/** In a row, before an agent counts as gone. */
const MAX_MISSED = 12
const LOOKS_A_REPORT = 12
const BREAK_WATCHES_MS = 60_000
/** Caches and V8's heap have their size after a while: growth counts from then on. */
const SETTLED_SHARE = 0.2
const MAX_GROWTH = 1.15

const configurationOf = (directory: string, node: string) =>
  parse(readFileSync(join(directory, `${node}.yaml`), 'utf8')) as {
    readonly paths: readonly { readonly listenHost: string; readonly listenPort: number }[]
    readonly observe: { readonly host: string; readonly port: number }
    readonly keys: { readonly file: string }
  }

/** Has the right key id and an invalid HMAC. */
export function forgedPacket(receiver: NodeId, key: Key): Buffer {
  const packet = {
    sender: nodeId('a1'),
    incarnation: incarnation('nobody'),
    senderNonce: NO_NONCE,
    receiverNonce: NO_NONCE,
    counter: 1,
    path: 'node',
    message: { kind: 'want', epoch: epoch(0) },
  } as const
  const encoded = encodePacket(packet, receiver, key)
  if (!encoded.isWhole) throw new Error(encoded.reason)
  const { bytes } = encoded
  return bytes.fill(7, bytes.length - HMAC_BYTES)
}

function victimOf(directory: string, node: string): Victim {
  const { paths, observe, keys } = configurationOf(directory, node)
  return {
    host: observe.host,
    heartbeatPorts: paths.map(({ listenPort }) => listenPort),
    observePort: observe.port,
    forged: forgedPacket(nodeId(node), readKey(keys.file)),
  }
}

async function figuresOf({ host, observePort }: Victim, petWaitMs: number): Promise<Figures | undefined> {
  const text = await fetch(`http://${host}:${observePort}/metrics`, { signal: AbortSignal.timeout(SCRAPE_TIMEOUT_MS) })
    .then(async (answer) => answer.text())
    .catch(() => '')
  if (text === '') return undefined
  const sum = (name: string): number =>
    [...text.matchAll(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, 'gm'))].reduce((total, [, value]) => total + Number(value), 0)
  return {
    memoryMb: sum('process_resident_memory_bytes') / 2 ** 20,
    startedAt: sum('process_start_time_seconds'),
    permitsLost: sum('roomfence_permit_losses_total'),
    late: sum('roomfence_late_total'),
    permitSeconds: sum('roomfence_permit_remaining_seconds'),
    refused: sum('roomfence_packets_refused_total'),
    usedSeconds: sum('process_cpu_seconds_total'),
    petWaitMs,
  }
}

const peakOf = (figures: readonly Figures[]): number => Math.max(...figures.map(({ memoryMb }) => memoryMb))

/** Resident memory at its highest, in the first half of the time and in the second, without the beginning. */
function memoryOf(figures: readonly Figures[]): readonly [first: number, second: number] {
  const settled = figures.slice(Math.floor(figures.length * SETTLED_SHARE))
  const half = Math.ceil(settled.length / 2)
  return [peakOf(settled.slice(0, half)), peakOf(settled.slice(half))]
}

/** What ends the run at once, in words; empty: nothing of it was. */
function failures(node: string, figures: readonly Figures[], looks: number): readonly string[] {
  const [first, last] = [figures.at(0), figures.at(-1)]
  if (!first || !last) return looks > MAX_MISSED ? [`${node} gave no metrics`] : []
  return [
    ...(figures.length < looks * LEAST_ANSWERED - MAX_MISSED ? [`${node} gave its metrics ${figures.length} times of ${looks}`] : []),
    ...(last.startedAt === first.startedAt ? [] : [`${node} was started again: its watchdog fired, or it ended`]),
    ...(last.permitsLost === first.permitsLost && last.permitSeconds > 0 ? [] : [`${node} lost its permit`]),
    ...(last.petWaitMs === 0 ? [] : [`${node} petted its watchdog ${Math.round(last.petWaitMs)} ms after the pet before`]),
  ]
}

/** The problems of the whole run. */
export function complaints(node: string, figures: readonly Figures[], looks: number): readonly string[] {
  const [before, after] = memoryOf(figures)
  const isUnanswered = figures.length > 0 && figures.length < looks * LEAST_ANSWERED
  return [
    ...new Set([
      ...(isUnanswered ? [`${node} gave its metrics ${figures.length} times of ${looks}`] : []),
      ...figures.flatMap((_, index) => failures(node, figures.slice(0, index + 1), 0)),
      ...(figures.length === 0 ? failures(node, figures, Infinity) : []),
      ...(after > before * MAX_GROWTH ? [`${node} grew from ${before.toFixed(0)} to ${after.toFixed(0)} MB`] : []),
    ]),
  ]
}

/** @returns the exit code */
export async function soak(options: SoakOptions, print: (line: string) => void): Promise<number> {
  const directory = mkdtempSync(join(tmpdir(), 'rf-soak-'))
  const demo = await setUp({
    directory,
    nodesARoom: 3,
    vmCount: 2,
    hasWitness: true,
    hasWatchdog: true,
    watchdogSeconds: WATCHDOG_SECONDS,
    freeze: true,
    isIPv6: false,
    // Heartbeats as on a real network: no program of the demo between two agents. Only that one can lose packets.
    isDirect: options.faults !== true,
    hasShippedTimes: true,
    rejoinAfterMs: 60_000,
    broken: undefined,
    program: options.program,
    print,
  })
  try {
    await sleep(10_000)
    return await attack(demo, options, print)
  } finally {
    await demo.stop()
    rmSync(directory, { recursive: true, force: true })
  }
}

interface Seen {
  readonly figures: ReadonlyMap<string, readonly Figures[]>
  readonly looks: number
  readonly minutes: number
  /** Forged packets a second, all agents together. */
  readonly packetsASecond: number
}

async function attack(demo: Demo, options: SoakOptions, print: (line: string) => void): Promise<number> {
  const seen = await watch(demo, options, print)
  const lines = summary(seen, options)
  const wanted = options.packets * (seen.figures.size - 1) + options.maxPackets
  const wrongs = [
    ...[...seen.figures].flatMap(([node, all]) => complaints(node, all, seen.looks)),
    ...(seen.packetsASecond < wanted * LEAST_SENT ? [`the attack came to ${Math.round(seen.packetsASecond)} packets/s of ${wanted}`] : []),
  ]
  const verdict = wrongs.length === 0 ? ['kept: every permit, every pet, and flat memory'] : wrongs.map((wrong) => `WRONG: ${wrong}`)
  for (const line of [...lines, ...verdict]) {
    print(line)
    appendFileSync(options.report, `${line}\n`)
  }
  return wrongs.length === 0 ? 0 : 1
}

/** Attacks, and looks at each agent every few seconds, until the time is over or something went wrong. */
async function watch(
  demo: Demo,
  { minutes, packets, maxPackets, faults, report }: SoakOptions,
  print: (line: string) => void,
): Promise<Seen> {
  const nodes = [...demo.rooms.nodes]
  const victims = nodes.map(([name]) => ({ name, ...victimOf(demo.options.directory, name) }))
  const petWaits = new Map<string, number>()
  for (const [name, node] of nodes)
    node.onEvent((event) => {
      // An agent that is stopped pets late.
      if (event.type === 'pettedLate' && faults !== true) petWaits.set(name, Math.max(petWaits.get(name) ?? 0, event.afterMs))
    })
  const attacker = new Worker(new URL('./attacker.ts', import.meta.url), {
    workerData: { victims, packetsASecond: packets, maxPacketsASecond: maxPackets } satisfies Attack,
  })
  let sent = 0
  attacker.on('message', (count: number) => (sent = count))
  const endFaults = faults ? await injectFaults(demo) : undefined
  const watches = setInterval(() => demo.api.faults.dropConnections(), BREAK_WATCHES_MS)
  const figures = new Map<string, Figures[]>(victims.map(({ name }) => [name, []]))
  const startedMs = performance.now()
  const seconds = (): number => (performance.now() - startedMs) / 1_000
  const now = (): Seen => ({ figures, looks, minutes: seconds() / 60, packetsASecond: sent / seconds() })
  let looks = 0
  let wrongs: readonly string[] = []
  writeFileSync(report, '')
  while (seconds() < minutes * 60 && wrongs.length === 0) {
    await sleep(LOOK_MS)
    looks += 1
    for (const victim of victims) {
      const one = await figuresOf(victim, petWaits.get(victim.name) ?? 0)
      if (one) figures.get(victim.name)?.push(one)
    }
    wrongs = [...figures].flatMap(([name, all]) => failures(name, all, looks))
    if (looks % LOOKS_A_REPORT === 0) appendFileSync(report, `${JSON.stringify(latest(now()))}\n`)
  }
  if (wrongs.length > 0) print(`ended after ${(seconds() / 60).toFixed(1)} of ${minutes} min: ${wrongs.join('; ')}`)
  clearInterval(watches)
  const seen = now()
  await Promise.all([attacker.terminate(), endFaults?.()])
  return seen
}

const latest = ({ figures, minutes, packetsASecond }: Seen): object => ({
  minutes: Number(minutes.toFixed(1)),
  packetsASecond: Math.round(packetsASecond),
  ...Object.fromEntries([...figures].map(([node, all]) => [node, all.at(-1)])),
})

/** One line for all, and one for each agent. */
function summary({ figures, minutes, packetsASecond }: Seen, { packets, maxPackets }: SoakOptions): readonly string[] {
  const total = [...figures.values()].reduce((sum, all) => sum + (all.at(-1)?.refused ?? 0), 0)
  return [
    `${minutes.toFixed(0)} min; ${packets} forged packets/s at each agent and ${maxPackets} at one in turn, ${Math.round(packetsASecond)} in all; ${total} refused`,
    '',
    '| agent | MB at most, first half | second half | least permit left | late | of a core |',
    '|---|---|---|---|---|---|',
    ...[...figures].map(([node, all]) => {
      const [before, after] = memoryOf(all).map((mb) => mb.toFixed(0))
      const least = Math.min(...all.map(({ permitSeconds }) => permitSeconds)).toFixed(1)
      const used = (100 * ((all.at(-1)?.usedSeconds ?? 0) - (all.at(0)?.usedSeconds ?? 0))) / (minutes * 60)
      return `| ${node} | ${before} | ${after} | ${least} s | ${all.at(-1)?.late ?? 0} times | ${used.toFixed(0)} % |`
    }),
    '',
  ]
}
