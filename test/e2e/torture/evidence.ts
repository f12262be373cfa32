/** What a site leaves behind: its logs, and for each volume a trace that merges them by time. */
import { cpSync, existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readStatus } from '../../../src/app/agent/requests/client.ts'
import { monotonicMs } from '../../../src/testbed/stand-ins/storage/replica.ts'
import type { HistoryEvent } from './history.ts'
import { AS_TARGET, NODES, type Volume, VOLUMES } from './layout.ts'
import { readDrbd } from './recovery.ts'
import { NOTES_FILE, type Site } from './site.ts'

interface Line {
  /** On the wall clock. */
  readonly atMs: number
  readonly text: string
}

/** A write that took longer than this appears in the trace. */
const SLOW_MS = 1_000

export const onWallClock = (atMs: number): number => atMs + Date.now() - monotonicMs()
export const timeOfDay = (atMs: number): string => new Date(atMs).toISOString().slice(11, 23)

/** A kernel in a loop can log more than a string holds. */
const MAX_LOG_BYTES = 32 * 1024 * 1024

const linesOf = (file: string): readonly string[] =>
  existsSync(file) ? readFileSync(file).toString('utf8', 0, MAX_LOG_BYTES).split('\n').slice(0, -1) : []

/** Each line begins with the seconds since 1970. */
const stampedLines = (file: string, prefix: string): readonly Line[] =>
  linesOf(file).map((line) => ({ atMs: Number.parseFloat(line) * 1000, text: `${prefix}${line.slice(line.indexOf(' ') + 1)}` }))

function kernelLines(directory: string, node: string): readonly Line[] {
  let bootedAtMs = 0
  return linesOf(join(directory, node, 'kernel.log')).flatMap((line) => {
    const [, seconds, text = ''] = /^\[ *([\d.]+)\] (.*)/.exec(line.trimEnd()) ?? []
    if (text.startsWith('clock: ')) bootedAtMs = Number.parseInt(text.slice('clock: '.length)) - Number(seconds) * 1000
    const isRelevant = /^drbd \S+|BUG|Kernel panic|blocked for more/.test(text)
    return isRelevant ? [{ atMs: bootedAtMs + Number(seconds) * 1000, text: `${node} kernel: ${text.replace(/^drbd /, '')}` }] : []
  })
}

function agentLines(directory: string, node: string): readonly Line[] {
  return linesOf(join(directory, node, 'agent.log')).flatMap((line) => {
    if (!line.startsWith('{') || !line.endsWith('}')) return []
    const { time, level, msg, agent_node: _, ...rest } = JSON.parse(line) as Readonly<Record<string, string>>
    return [{ atMs: new Date(time ?? 0).getTime(), text: `${node} agent ${level}: ${msg} ${JSON.stringify(rest)}` }]
  })
}

function historyLines(events: readonly HistoryEvent[]): readonly Line[] {
  const wroteAtMs = new Map<string, number>()
  return events.flatMap((event) => {
    const line = (text: string): readonly Line[] => [{ atMs: onWallClock(event.atMs), text: `${event.node} VM ${event.vm}: ${text}` }]
    if (event.type === 'opened' || event.type === 'ended') return line(event.type)
    if (event.type === 'failed') return line(event.error)
    if (event.type !== 'acknowledged') return []
    const isNews = event.atMs - Math.min(event.stamp / 1000, wroteAtMs.get(event.instance) ?? -Infinity) > SLOW_MS
    wroteAtMs.set(event.instance, event.atMs)
    return isNews ? line(`block ${event.block} is acknowledged after ${Math.round(event.atMs - event.stamp / 1000)} ms`) : []
  })
}

/** Lines that name only other volumes are left out. */
function concerns({ name, minor }: Volume, { text }: Line): boolean {
  const minorInCommand = /drbdsetup \S+ (1\d{3})\b/.exec(text)?.[1]
  return minorInCommand === undefined ? text.includes(name) || !/\bvm-\d\d/.test(text) : minorInCommand === String(minor)
}

/** The amount of each resync that began, from the kernels' logs. */
export const resyncsInKib = ({ directory }: Site): readonly number[] =>
  NODES.flatMap((node) => kernelLines(directory, node))
    .map(({ text }) => /Began resync as \w*Sync(?:Target|T) \(will sync (\d+) KB/.exec(text)?.[1])
    .flatMap((kib) => (kib === undefined ? [] : [Number(kib)]))

/** How often DRBD outdated a disk of an idle volume, which the hold should prevent. */
export const idleOutdatings = ({ directory }: Site): number =>
  NODES.flatMap((node) => kernelLines(directory, node)).filter(({ text }) => / idle-.* disk\( UpToDate -> Outdated/.test(text)).length

/** Saves what DRBD, the agents and the API server say now. */
export async function saveState(site: Site, name: string): Promise<void> {
  const nodes = await Promise.all(
    NODES.map(async (node, index) => {
      const agent = await readStatus(site.nodes[index]?.paths.agentState ?? '', 5_000).catch(String)
      return [node, { drbd: [...(await readDrbd(site, node)).values()], agent }] as const
    }),
  )
  const kinds = ['nodes', 'fences', 'pods', 'virtualmachineinstances', 'virtualmachineinstancemigrations', 'volumeattachments']
  const objects = kinds.map((kind) => [kind, site.store.list(kind)] as const)
  writeFileSync(join(site.directory, `${name}.json`), JSON.stringify(Object.fromEntries([...nodes, ...objects]), undefined, 1))
}

export function keepEvidence({ directory, history }: Site, target: string): void {
  mkdirSync(target, { recursive: true })
  const logs = [
    ...stampedLines(join(directory, NOTES_FILE), '*** '),
    ...NODES.flatMap((node) => [
      ...kernelLines(directory, node),
      ...agentLines(directory, node),
      ...stampedLines(join(directory, node, 'commands.log'), `${node} agent runs: `),
    ]),
  ]
  for (const volume of VOLUMES) {
    const writers = [volume.name, `${volume.name}${AS_TARGET}`].flatMap((vm) => historyLines(history.of(vm)))
    const lines = [...logs.filter((line) => concerns(volume, line)), ...writers].toSorted((a, b) => a.atMs - b.atMs)
    writeFileSync(join(target, `${volume.name}.trace`), lines.map(({ atMs, text }) => `${timeOfDay(atMs)} ${text}\n`).join(''))
  }
  const isKept = (path: string): boolean => {
    const entry = statSync(path, { throwIfNoEntry: false })
    return entry?.isDirectory() ? !path.endsWith('/programs') : entry?.isFile() === true && !/\.(?:disk|mjs)$/.test(path)
  }
  cpSync(directory, target, { recursive: true, filter: isKept })
}
