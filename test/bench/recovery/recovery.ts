/** `npm run bench -- recovery`: how long the VMs of a lost room stay away, and what that time is spent on. The simulator runs it, with the shipped defaults. */
import { columns } from '../failover/bench-table.ts'
import { type Loss, type Part, parts, perform, type Recovery } from './loss.ts'

export interface RecoveryOptions {
  /** Power losses of each kind, each at another moment; of large rooms half as many. */
  readonly runs: number
}

const VMS = 12

type Kinds = Readonly<Record<string, Omit<Loss, 'seed'>>>

const rooms: Kinds = {
  'freeze mode, 3+3 nodes, the preferred room dies': { nodesOfRooms: [3, 3], lost: 'a', vms: VMS },
  'freeze mode, 3+3 nodes, the other room dies': { nodesOfRooms: [3, 3], lost: 'b', vms: VMS },
  'freeze mode, 10+10 nodes, the preferred room dies': { nodesOfRooms: [10, 10], lost: 'a', vms: VMS },
  'freeze mode, 10+10 nodes, the other room dies': { nodesOfRooms: [10, 10], lost: 'b', vms: VMS },
  'timed proof, 3+3 nodes, watchdog 5 s': { nodesOfRooms: [3, 3], lost: 'a', vms: VMS, timedByMs: 5_000 },
  'timed proof, 3+3 nodes, watchdog 3 s': { nodesOfRooms: [3, 3], lost: 'a', vms: VMS, timedByMs: 3_000 },
  'the same, watchdog 5 s, clockRateError 0.001': { nodesOfRooms: [3, 3], lost: 'a', vms: VMS, timedByMs: 5_000, clockRateError: 0.001 },
  'the same, watchdog 3 s, clockRateError 0.001': { nodesOfRooms: [3, 3], lost: 'a', vms: VMS, timedByMs: 3_000, clockRateError: 0.001 },
}

const ON_ARRAY = { nodesOfRooms: [3, 3], lost: 'a', vms: 0 } as const
const arrays: Kinds = {
  'no DRBD, watchdog 5 s': { ...ON_ARRAY, timedByMs: 5_000 },
  'no DRBD, watchdog 10 s': { ...ON_ARRAY, timedByMs: 10_000 },
  'no DRBD, BMCs that answer': { ...ON_ARRAY, timedByMs: 5_000, hasBmcs: true },
}

const NODES = { nodesOfRooms: [20, 2], lost: 'a20' } as const
const single: Kinds = {
  'DRBD in freeze mode': { ...NODES, vms: 6 },
  'DRBD without it, watchdog 5 s': { ...NODES, vms: 6, timedByMs: 5_000 },
  'DRBD without it, and a BMC': { ...NODES, vms: 6, timedByMs: 5_000, hasBmcs: true },
  'no DRBD, watchdog 5 s': { ...NODES, vms: 0, timedByMs: 5_000 },
  'no DRBD, and a BMC': { ...NODES, vms: 0, timedByMs: 5_000, hasBmcs: true },
}

/** The time within which this share of the runs ended. */
function quantile(times: readonly number[], share: number): number {
  const sorted = times.toSorted((a, b) => a - b)
  return sorted[Math.min(sorted.length - 1, Math.ceil(share * sorted.length) - 1)] ?? NaN
}

const seconds = (ms: number): string => (ms / 1_000).toFixed(1)

const letters: Readonly<Record<Part, string>> = {
  DRBD: 'p',
  detection: 's',
  turn: 't',
  arbitration: 'w',
  agreement: 'a',
  proof: 'c',
  order: 'o',
}
const LEGEND =
  '(p DRBD has not noticed the loss, s silence, t turn of who proposes, w witness, a agreement, c cut and unlock or another proof, o orders)'
const BAR_LETTERS = 60

const meanOf = (recoveries: readonly Recovery[], part: Part): number =>
  recoveries.reduce((sum, recovery) => sum + recovery.parts[part], 0) / recoveries.length

/** The mean run as a line of letters, as long as it took. */
function bar(recoveries: readonly Recovery[]): string {
  const means = parts.map((part) => ({ part, ms: meanOf(recoveries, part) }))
  const totalMs = means.reduce((sum, { ms }) => sum + ms, 0)
  const text = means.map(({ part, ms }) => letters[part].repeat(Math.round((ms / totalMs) * BAR_LETTERS))).join('')
  return `${text}  ${means.map(({ part, ms }) => `${letters[part]} ${seconds(ms)}`).join(', ')}`
}

const LARGE = 10

/** Large rooms get half as many runs. */
async function recoveriesOf(loss: Kinds[string], runs: number): Promise<readonly Recovery[]> {
  const recoveries: Recovery[] = []
  const count = Math.ceil(loss.nodesOfRooms[0] >= LARGE ? runs / 2 : runs)
  for (let seed = 1; seed <= count; seed++) recoveries.push(await perform({ ...loss, seed }))
  return recoveries
}

async function runAll(kinds: Kinds, runs: number, print: (line: string) => void): Promise<void> {
  const rows: string[][] = []
  const bars: string[] = []
  for (const [name, loss] of Object.entries(kinds)) {
    const recoveries = await recoveriesOf(loss, runs)
    const [fenced, ordered] = [recoveries.map(({ fencedMs }) => fencedMs), recoveries.map(({ orderedMs }) => orderedMs)]
    rows.push([
      name,
      ...[fenced, ordered].flatMap((all) => [0.5, 0.99].map((share) => seconds(quantile(all, share)))),
      String(recoveries.length),
    ])
    bars.push(`${name}:`, `  ${bar(recoveries)}`)
  }
  for (const line of columns([['', 'fence chosen: p50', 'p99', 'last VM ordered: p50', 'p99', 'runs'], ...rows])) print(line)
  print('On average that is spent on:')
  for (const line of [...bars, LEGEND]) print(line)
}

export async function benchRecovery({ runs }: RecoveryOptions, print: (line: string) => void): Promise<void> {
  print(`Seconds from the power loss of a room with ${VMS} VMs:`)
  await runAll({ ...rooms, ...arrays }, runs, print)
}

export async function benchLostNode({ runs }: RecoveryOptions, print: (line: string) => void): Promise<void> {
  print('Seconds from the power loss of one node in a room of 20:')
  await runAll(single, runs, print)
}

const FEW_RUNS = 20

/** The medians of a few runs, in seconds, by what was lost: the same on each machine. */
export async function medianOrderSeconds(): Promise<Readonly<Record<string, number>>> {
  const ofNodes = Object.entries(single).map(([name, loss]) => [`one node in a room of 20, ${name}`, loss] as const)
  const medians: Record<string, number> = {}
  for (const [name, loss] of [...Object.entries(rooms), ...ofNodes]) {
    const times = (await recoveriesOf(loss, FEW_RUNS)).map(({ orderedMs }) => orderedMs)
    medians[`${name}, seconds until the last VM is ordered`] = quantile(times, 0.5) / 1_000
  }
  return medians
}
