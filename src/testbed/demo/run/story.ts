/** The demo's summary: one line for each important event. Times count from the first line. */
import type { Cause } from '../../../consensus/protocol/membership.ts'

export interface StoryOptions {
  /** Nodes by room. */
  readonly rooms: ReadonlyMap<string, readonly string[]>
  /** Those that are expected to run. */
  readonly vms: readonly { readonly name: string; readonly runStrategy: string }[]
  readonly hasFreezeMode: boolean
  /** A stretched run tells the same story, so its thresholds are stretched too. */
  readonly timeFactor?: number | undefined
  readonly print: (line: string) => void
}

interface LogLine {
  readonly [field: string]: unknown
}

export interface Story {
  /** Prints an action or result at once, after all pending lines. */
  readonly show: (text: string, atMs: number) => void
  /** A line of an agent's log. */
  readonly onLogLine: (node: string, line: LogLine, atMs: number) => void
  readonly onContained: (node: string, level: string, atMs: number) => void
  readonly onReset: (node: string, cause: string, atMs: number) => void
  readonly onWriting: (writing: ReadonlySet<string>, atMs: number) => void
  /** Shows what has waited long enough. */
  readonly tick: (nowMs: number) => void
}

/** Similar events within this time share one line. */
const GATHER_MS = 1_500
/** Shorter waits occur in every failover, and are not shown. */
const SHORT_MS = 5_000

const NO_PROOF =
  'Nothing proves that the lost VMs have stopped: no watchdog, no freeze mode. None starts elsewhere until an operator has looked'
const TIMED_PROOF = 'The lost VMs start elsewhere as soon as permits and watchdogs of their nodes have certainly run out'

type TextOf = (names: string, count: number) => string

type PrintAt = (atMs: number, text: string) => void

/** An event that is noticed after a later one was printed gets that one's time, so that the times never go back. */
function inOrder(print: StoryOptions['print']): PrintAt {
  let latestMs = -Infinity
  return (atMs, text) => {
    latestMs = Math.max(latestMs, atMs)
    print(atTime(latestMs, text))
  }
}

interface Entry {
  readonly key: string
  readonly names: Set<string>
  readonly atMs: number
  changedMs: number
  readonly textOf: TextOf
}

interface Gathering {
  readonly add: (key: string, names: Iterable<string>, atMs: number, textOf: TextOf) => void
  /** Drops a pending line that is no longer true. */
  readonly drop: (key: string, name: string) => void
  readonly flush: (untilMs: number) => void
}

function createGathering(options: Pick<StoryOptions, 'rooms'>, print: PrintAt): Gathering {
  let waiting: Entry[] = []
  const named = (names: ReadonlySet<string>): string => {
    const whole = [...options.rooms].filter(([, nodes]) => nodes.every((node) => names.has(node)))
    const inWhole = new Set(whole.flatMap(([, nodes]) => nodes))
    return [...whole.map(([room]) => room), ...[...names].filter((name) => !inWhole.has(name)).toSorted()].join(', ')
  }
  return {
    add: (key, names, atMs, textOf) => {
      const open = waiting.find((entry) => entry.key === key)
      if (!open) {
        waiting = [...waiting, { key, names: new Set(names), atMs, changedMs: atMs, textOf }].toSorted((a, b) => a.atMs - b.atMs)
        return
      }
      for (const name of names) open.names.add(name)
      open.changedMs = Math.max(open.changedMs, atMs)
    },
    drop: (key, name) => {
      waiting.find((entry) => entry.key === key)?.names.delete(name)
      waiting = waiting.filter(({ names }) => names.size > 0)
    },
    flush: (untilMs) => {
      for (let [first] = waiting; first !== undefined && first.changedMs <= untilMs; [first] = waiting) {
        waiting.shift()
        print(first.atMs, first.textOf(named(first.names), first.names.size))
      }
    },
  }
}

export const atTime = (ms: number, text: string): string => `${(ms / 1000).toFixed(1).padStart(6)} s  ${text}`

const PROOFS: Readonly<Record<string, string>> = {
  storage: 'their volumes are cut off, in freeze mode',
  timed: 'permits and watchdogs there have run out',
  killed: 'the nodes have stated that they killed them',
  human: 'an operator has confirmed it',
}

/** Undefined if the epoch is not worth a line. */
function textOfCause(cause: Cause, votes: readonly string[]): TextOf | undefined {
  const voters = votes.length === 0 ? '' : `; votes: ${votes.join(', ')}`
  switch (cause.kind) {
    case 'fence':
      return (names) => `Fenced: ${names} (${cause.reason.replace(/^room \S+ /, '')}${voters})`
    case 'forced':
      return (names) => `Fenced: ${names} (confirmed dead by ${cause.by})`
    case 'unfence':
      return (names) => `Un-fenced: ${names}`
    case 'votes-back':
      return (names) => `Voting again: ${names}`
    case 'join':
      return (names) => `A member now: ${names}`
    case 'maintenance':
      return (names) => `${cause.isOn ? 'In maintenance' : 'Maintenance is over'}: ${names}`
    case 'vote-shift':
      return () => (cause.witness === 'in' ? 'The witness votes again' : 'The nodes decide without the witness from now on')
    case 'pause-fencing':
      return () => `Fencing is suspended by ${cause.by}`
    case 'resume-fencing':
      return () => 'Fencing goes on'
    case 'format':
      return () => 'A newer format is in use'
    case 'times':
      return () => 'Other times are in force'
    case 'genesis':
    case 'no-op':
      break
  }
  return undefined
}

const CONTAINED: Readonly<Record<string, (names: string) => string>> = {
  pause: (names) => `Paused: all VMs on ${names}, which has no permit`,
  kill: (names) => `Killed: whatever was left on ${names}`,
  none: (names) => `May run VMs again: ${names}`,
}

/** How many VMs write, once that is steady. A step of a recovery is shown only if the recovery halts there. */
function createTally({ vms, hasFreezeMode, timeFactor = 1 }: StoryOptions, add: Gathering['add']) {
  let seen:
    | { readonly missing: string; readonly count: number; readonly text: string; readonly atMs: number; readonly steadyMs: number }
    | undefined
  // Do not report the VMs' initial starts one by one.
  let shown: string | undefined
  return (writing: ReadonlySet<string>, atMs: number, isFenceDue: boolean): void => {
    const missing = vms.filter(({ name }) => !writing.has(name))
    const names = missing.map(({ name }) => name).join(', ')
    if (seen?.missing !== names) {
      const areOver = missing.length > 0 && missing.every(({ runStrategy }) => runStrategy === 'Once')
      const why = areOver
        ? ` (${names} may run only once)`
        : isFenceDue && hasFreezeMode
          ? ': VMs that lost their replica wait for the fence'
          : ''
      const count = vms.length - missing.length
      const text = count === vms.length ? `All ${count} VMs write` : `${count} of ${vms.length} VMs write${why}`
      const isRecovering = count > (seen?.count ?? count) && count < vms.length && !areOver
      seen = { missing: names, count, text, atMs, steadyMs: isRecovering ? SHORT_MS : GATHER_MS }
    }
    const { missing: now, text, atMs: sinceMs, steadyMs } = seen
    if (shown === undefined && now === '') shown = now
    if (shown === undefined || now === shown || atMs - sinceMs < steadyMs * timeFactor) return
    shown = now
    add(`tally ${sinceMs}`, ['VMs'], sinceMs, () => text)
  }
}

/** Shows a state only if it lasts. */
function createDelays(add: Gathering['add'], timeFactor: number) {
  const open = new Map<string, { readonly sinceMs: number; readonly name: string; readonly textOf: TextOf }>()
  return {
    begin: (key: string, name: string, sinceMs: number, textOf: TextOf): void => {
      if (!open.has(`${key} ${name}`)) open.set(`${key} ${name}`, { sinceMs, name, textOf })
    },
    end: (key: string, name: string): void => void open.delete(`${key} ${name}`),
    tick: (nowMs: number): void => {
      for (const [key, { sinceMs, name, textOf }] of open) {
        if (sinceMs === Infinity || nowMs - sinceMs < SHORT_MS * timeFactor) continue
        add(key.slice(0, key.indexOf(' ')), [name], nowMs, textOf)
        open.set(key, { sinceMs: Infinity, name, textOf })
      }
    },
  }
}

/** Picks the important lines from an agent's log. */
function createReader(add: Gathering['add'], delays: ReturnType<typeof createDelays>, onFence: () => void): Story['onLogLine'] {
  const epochs = new Set<unknown>()
  const onCause = ({ epoch, cause, votes }: LogLine, atMs: number): void => {
    if (epochs.has(epoch)) return
    epochs.add(epoch)
    const { kind, ...more } = cause as Cause
    if (kind === 'fence' || kind === 'forced') onFence()
    const textOf = textOfCause(cause as Cause, Array.isArray(votes) ? votes.map(String) : [])
    if (textOf) add(kind === 'votes-back' ? kind : `epoch ${Number(epoch)}`, 'nodes' in more ? more.nodes : ['all'], atMs, textOf)
  }
  return (node, line, atMs) => {
    const field = (name: string): string => String(line[name])
    if (line['cause'] !== undefined && line['epoch'] !== undefined) return onCause(line, atMs)
    if (line['note'] === 'quarantine' && !field('msg').includes('is over'))
      return add(
        'quarantine',
        [node],
        atMs,
        (names) => `Quarantine: nothing runs on ${names} until all that was done for its fence has ended`,
      )
    switch (line['event']) {
      case 'vm-ordered': {
        delays.end('proof', 'VMs')
        delays.end('blocked', field('vm'))
        const proof = PROOFS[field('proof')] ?? ''
        const textOf: TextOf = (_, count) => `Proved: ${count} lost VMs write no more (${proof}). They start elsewhere`
        return add(`ordered ${proof}`, [field('vm')], atMs, textOf)
      }
      case 'pod-cleared':
        return delays.end('blocked', field('pod'))
      case 'waiting-for-proof':
        return delays.begin('proof', 'VMs', atMs, () => (line['readyInMs'] === undefined ? NO_PROOF : TIMED_PROOF))
      case 'blocked':
        return delays.begin('blocked', field('workload'), atMs, (names) => `Still down: ${names} (${field('reason')})`)
      case 'finished':
        return add('finished', [field('fence')], atMs, (names) => `${names} is executed`)
      default:
        return undefined
    }
  }
}

export function createStory(options: StoryOptions): Story {
  const print = inOrder(options.print)
  const { add, drop, flush } = createGathering(options, print)
  const tally = createTally(options, add)
  const { timeFactor = 1 } = options
  const delays = createDelays(add, timeFactor)
  const contained = new Set<string>()
  let isFenceDue = false
  let hasBegun = false
  return {
    show: (text, atMs) => {
      hasBegun = true
      flush(Infinity)
      if (text.startsWith('***')) isFenceDue = true
      print(atMs, text)
    },
    onLogLine: createReader(add, delays, () => {
      isFenceDue = false
    }),
    onContained: (node, level, atMs) => {
      // While all agents start at once, some may get their permits late. That is not part of any scenario.
      if (!hasBegun) return
      for (const other of Object.keys(CONTAINED)) if (other !== level) drop(other, node)
      const wasContained = contained.delete(node)
      if (level !== 'none') contained.add(node)
      const textOf = CONTAINED[level]
      const isNews = level === 'none' ? wasContained : level === 'kill' || !wasContained
      if (textOf && isNews) add(level, [node], atMs, textOf)
    },
    onReset: (node, cause, atMs) => add(`reset ${cause}`, [node], atMs, (names) => `Reset: ${names} (${cause})`),
    onWriting: (writing, atMs) => tally(writing, atMs, isFenceDue && contained.size === 0),
    tick: (nowMs) => {
      delays.tick(nowMs)
      flush(nowMs - GATHER_MS * timeFactor)
    },
  }
}
