/** Follows each agent's status and the observer's view of each VM. */
import { readFileSync } from 'node:fs'
import { readStatus } from '../../../app/agent/requests/client.ts'
import { monotonicMs } from '../../stand-ins/storage/replica.ts'
import { stretch } from './setup-options.ts'
import type { Demo } from './setup.ts'
import { atTime, createStory, type Story } from './story.ts'

export interface AgentStatus {
  readonly node: string
  readonly room: string
  readonly isDryRun: boolean
  readonly epoch: number | null
  readonly members: readonly { readonly node: string; readonly room: string; readonly standing: string; readonly lastFence: number }[]
  readonly permitRemainingSeconds: number
  readonly containment: { readonly target: string; readonly isVerified: boolean }
  readonly conditions: readonly { readonly id: string; readonly next: string }[]
  readonly overview: { readonly outages?: readonly { readonly cause: string }[] }
  readonly coordinator: string | null
  readonly cause: { readonly kind: string } | null
  readonly witness: { readonly seat: { readonly isVoting: boolean } | null }
  readonly api: { readonly isReachable: boolean | null }
  readonly proofs: readonly { readonly node: string; readonly isProved: boolean; readonly readyInSeconds: number | null }[]
  readonly returns: readonly { readonly node: string; readonly step: string }[]
  readonly failovers: readonly string[]
  readonly formats: { readonly inUse: number; readonly newest: number; readonly waitsFor: readonly string[] } | null
  readonly times: { readonly inForce: { readonly permitMs: number } } | null
  readonly datastore?: { readonly isInSync: boolean }
  readonly storage: {
    readonly alarms: readonly { readonly kind: string; readonly resource: string }[]
    readonly volumes: readonly { readonly resource: string; readonly waitsFor: string | null; readonly unconfirmedBy: readonly string[] }[]
  }
}

export interface LoggedEvent {
  readonly atMs: number
  readonly node: string
  readonly line: { readonly [field: string]: unknown }
}

export interface Progress {
  /** The agents' newest status; a node that does not answer is missing. */
  readonly statuses: () => ReadonlyMap<string, AgentStatus>
  /** Lines of all agents' logs so far, on the demo's clock. */
  readonly logged: () => readonly LoggedEvent[]
  /** In the log and in the story. */
  readonly show: (text: string) => void
  readonly stop: () => void
}

/** The outputs: the full log, and the short story. */
export interface Prints {
  readonly log: (line: string) => void
  readonly story: (line: string) => void
}

const ASK_EVERY_MS = 300
const ASK_TIMEOUT_MS = 1_000
const QUIET_NOTES = new Set(['learned', 'late'])

interface LogLine {
  readonly [field: string]: unknown
}

interface Showing {
  readonly show: (text: string) => void
  /** Shows the text if the value for `key` has changed. */
  readonly showChange: (key: string, now: string, text: string) => void
}

/** A VM writes every 100 ms. It counts as stalled after this time without an acknowledged write. */
const STILL_MS = 1_000

/** VMs of which a record was acknowledged a moment ago. */
export function writingNow({ rooms, options }: Demo): ReadonlySet<string> {
  const nowMs = monotonicMs()
  return new Set(
    [...rooms.observer.progress().values()]
      .filter(({ acknowledgedAtMs }) => acknowledgedAtMs !== undefined && nowMs - acknowledgedAtMs < stretch(options, STILL_MS))
      .map(({ vm }) => vm),
  )
}

/** In dry run, an agent has a target, and does not apply it. */
export const containmentOf = ({ isDryRun, containment }: Pick<AgentStatus, 'isDryRun' | 'containment'>): AgentStatus['containment'] =>
  isDryRun ? { target: 'none', isVerified: false } : containment

/** Empty while there is no such file. */
function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

/** Turns an agent's log line into a line of the demo's output. */
function showLine(node: string, line: LogLine, { show, showChange }: Showing): void {
  const message = typeof line['msg'] === 'string' ? line['msg'] : ''
  const event = line['event']
  const field = (name: string): string => String(line[name])
  if (event === 'vm-ordered') show(`${node}: ${field('vm')} ordered elsewhere (${field('proof')} proof)`)
  else if (event === 'node-tainted') show(`${node}: ${field('node')} tainted ${field('taint')}`)
  else if (event === 'waiting-for-proof') show(`${node}: waiting: ${field('reason').slice(0, 160)}`)
  else if (event === 'blocked') show(`${node}: blocked: ${field('workload')}: ${field('reason').slice(0, 120)}`)
  else if (event === 'finished') show(`${node}: ${field('fence')} is executed`)
  else if (typeof line['note'] === 'string' && !QUIET_NOTES.has(line['note'])) show(`${node}: ${line['note']}: ${message}`)
  else if (line['cause'] !== undefined && line['epoch'] !== undefined)
    showChange('epoch', `${Number(line['epoch'])}`, `epoch ${Number(line['epoch'])}: ${JSON.stringify(line['cause'])}`)
  else if (message.startsWith('un-fence')) show(`${node}: ${message}`)
  else if (line['level'] === 'fatal') show(`${node}: ${message}`)
}

function showResets({ rooms }: Demo, show: (node: string, cause: string) => void): void {
  for (const [name, node] of rooms.nodes)
    node.onEvent((event) => {
      if (event.type === 'down' && event.cause !== 'power') show(name, event.cause)
    })
}

const storyOf = ({ rooms, roomNames, vms, options }: Demo, print: Prints['story']): Story =>
  createStory({
    rooms: new Map(roomNames.map((room) => [room, rooms.nodesOf(room).map(({ name }) => name)])),
    vms: vms.filter(({ runStrategy }) => runStrategy !== 'Halted'),
    hasFreezeMode: options.freeze,
    timeFactor: options.timeFactor,
    print,
  })

/** @returns a function that gives what the agents have logged since its last call */
function createLogReader({ rooms }: Demo): () => readonly LoggedEvent[] {
  const wallOffsetMs = monotonicMs() - Date.now()
  const offsets = new Map<string, number>()
  const eventOf = (node: string, text: string): readonly LoggedEvent[] => {
    try {
      const line = JSON.parse(text) as LogLine
      return [{ atMs: Date.parse(String(line['time'])) + wallOffsetMs, node, line }]
    } catch {
      // Not a line of ours.
      return []
    }
  }
  return () =>
    [...rooms.nodes].flatMap(([name, { paths }]) => {
      const text = textOf(paths.agentLog)
      const from = offsets.get(name) ?? 0
      const end = text.lastIndexOf('\n') + 1
      if (end <= from) return []
      offsets.set(name, end)
      return text
        .slice(from, end)
        .split('\n')
        .flatMap((line) => eventOf(name, line))
    })
}

export function startProgress(demo: Demo, print: Prints): Progress {
  const startedMs = monotonicMs()
  const sinceStartMs = (): number => monotonicMs() - startedMs
  const story = storyOf(demo, print.story)
  const newLines = createLogReader(demo)
  const statuses = new Map<string, AgentStatus>()
  const shown = new Map<string, string>()
  const logged: LoggedEvent[] = []
  const show = (text: string): void => print.log(atTime(sinceStartMs(), text))
  const showChange = (key: string, now: string, text: string): void => {
    const before = shown.get(key)
    shown.set(key, now)
    if (before !== undefined && before !== now) show(text)
  }

  const ask = async (node: string): Promise<void> => {
    const at = demo.rooms.nodes.get(node)
    if (!at) return
    try {
      const status = (await readStatus(at.paths.agentState, ASK_TIMEOUT_MS)) as AgentStatus
      statuses.set(node, status)
      const { target, isVerified } = containmentOf(status)
      const level = `${target}${isVerified ? ', verified' : ''}`
      if (shown.has(`contain ${node}`) && shown.get(`contain ${node}`) !== target) story.onContained(node, target, sinceStartMs())
      showChange(`contain ${node}`, target, `${node}: ${target === 'none' ? 'workloads go on' : level}`)
    } catch {
      statuses.delete(node)
    }
  }

  const readLogs = (): void => {
    for (const { node, line, atMs } of newLines()) {
      logged.push({ atMs, node, line })
      showLine(node, line, { show, showChange })
      story.onLogLine(node, line, atMs - startedMs)
    }
  }
  const watchVms = (): void => {
    for (const [vm, { instance, node }] of demo.rooms.observer.progress()) showChange(`vm ${vm}`, instance, `${vm} writes on ${node}`)
    story.onWriting(writingNow(demo), sinceStartMs())
  }
  showResets(demo, (node, cause) => {
    show(`${node}: reset: ${cause}`)
    story.onReset(node, cause, sinceStartMs())
  })
  let isBusy = false
  const timer = setInterval(() => {
    readLogs()
    watchVms()
    story.tick(sinceStartMs())
    if (isBusy) return
    isBusy = true
    void Promise.all([...demo.rooms.nodes.keys()].map(ask)).finally(() => (isBusy = false))
  }, ASK_EVERY_MS)
  return {
    statuses: () => statuses,
    logged: () => {
      readLogs()
      return logged
    },
    show: (text) => {
      // What the agents logged earlier must be printed first.
      readLogs()
      show(text)
      story.show(text, sinceStartMs())
    },
    stop: () => clearInterval(timer),
  }
}
