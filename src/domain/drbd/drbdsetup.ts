/** Reads and controls the local DRBD through drbdsetup. Adapter. */
import { access, readFile } from 'node:fs/promises'
import { type ProgramLimits, runProgram } from '../../lib/exec.ts'
import type { DrbdCommand } from './commands.ts'
import { type Counters, withCounters } from './counters.ts'
import { type CommandRunner, runCommand } from './execute.ts'
import { type FollowerOptions, followEvents, withoutStatistics } from './follower.ts'
import type { Resource } from './model.ts'
import { createNamespaces } from './namespaces.ts'
import { trackNewConnections } from './new-connections.ts'
import { parseShow, type ShownResource } from './show.ts'
import { parseStatus } from './status.ts'

export interface DrbdConfiguration {
  /** Name or absolute path of drbdsetup. */
  readonly program: string
  /** `/proc/drbd`, which exists while the module is loaded. Checked before each run, because drbdsetup would call modprobe. */
  readonly procDrbd: string
  /** `/sys/module/drbd/parameters/usermode_helper` */
  readonly usermodeHelperFile: string
  /** The host's /proc, for the network namespaces of pods. */
  readonly hostProc?: string
  /** Node names of peers that DRBD knows by another name. */
  readonly peerNames?: Readonly<Record<string, string>>
  /** The polling interval. While all is connected and events2 runs, only every fifth poll runs drbdsetup. */
  readonly readEveryMs: number
  /** Limit of one run of drbdsetup; default 5 s. */
  readonly timeoutMs?: number
}

export interface KnownDrbd {
  readonly kind: 'known'
  /** When the reading began, or when events2 last showed that it still holds. */
  readonly readAtMs: number
  readonly resources: readonly Resource[]
  /** When the reading of `shown` and `usermodeHelper` began. They are read less often than the rest. */
  readonly shownAtMs: number
  /** Options in force; empty where they could not be read, and then `problems` says why. */
  readonly shown: readonly ShownResource[]
  readonly usermodeHelper: string | undefined
  readonly problems: readonly string[]
}

/**
 * - `absent`: the module is not loaded, so nothing here is DRBD's. A normal state; it is looked for again and again.
 * - `unknown`: the module is there (or not read yet), but its state could not be read. Never to be taken for `absent`.
 */
export type DrbdSnapshot =
  | KnownDrbd
  | { readonly kind: 'absent'; readonly readAtMs: number }
  | { readonly kind: 'unknown'; readonly reason: string }

/** The result of a command. Judge it by `snapshot`, which was read afterwards, and not by the exit code. */
export interface Executed {
  /** Undefined where drbdsetup did not run or did not end; `message` says why. */
  readonly exitCode: number | undefined
  readonly message: string
  readonly snapshot: DrbdSnapshot
}

export interface Drbd {
  readonly snapshot: () => DrbdSnapshot
  /** Why events2 is not running. Changes are then found only by polling. */
  readonly followerProblem: () => string | undefined
  /** Reads everything now. Never rejects: what fails is in the snapshot. */
  readonly refresh: () => Promise<DrbdSnapshot>
  /** The listener is called when more than statistics changed. Returns a function that removes it. */
  readonly onChange: (listener: (snapshot: DrbdSnapshot) => void) => () => void
  /** Run one command at a time per resource, and plan the next from its result. Never rejects. */
  readonly execute: (command: DrbdCommand) => Promise<Executed>
  readonly stop: () => void
}

/** Starts reading and following at once. */
export function createDrbd(configuration: DrbdConfiguration, clock: { readonly nowMs: () => number }): Drbd {
  const { program, procDrbd, readEveryMs } = configuration
  const limits: ProgramLimits = {
    timeoutMs: configuration.timeoutMs ?? 5000,
    outputLimitBytes: 32 * 1024 * 1024,
    whenMissing: 'check that it is installed, and that drbd.program is its path',
  }
  const listeners = new Set<(snapshot: DrbdSnapshot) => void>()
  let current: DrbdSnapshot = { kind: 'unknown', reason: 'not read yet' }
  let hasCommanded = false
  let isReading = false
  let isStopped = false

  const runner = { program, limits, namespaces: createNamespaces(configuration.hostProc ?? '/proc', clock.nowMs) }
  const counters = new Map<string, number>()
  const markNew = trackNewConnections()
  const refresh = oneAtATime(async (): Promise<DrbdSnapshot> => {
    const before = hasCommanded || current.kind !== 'known' ? undefined : current
    hasCommanded = false
    isReading = true
    const snapshot = await read(configuration, limits, clock, { before, counters, markNew })
    isReading = false
    if (isStopped) return current
    const isOther = comparable(snapshot) !== comparable(current)
    current = snapshot
    following.whileThere(snapshot.kind)
    if (isOther) for (const listener of listeners) listener(current)
    return current
  })
  const following = createFollowing({
    program,
    onChange: () => void refresh(),
    counters,
  })

  void refresh()
  const timer = setInterval(() => {
    const confirmed = !isReading && following.isCurrent() ? confirmedAt(clock.nowMs(), current, readEveryMs) : undefined
    if (confirmed) current = confirmed
    else void refresh()
  }, readEveryMs)
  return {
    snapshot: () => current,
    followerProblem: following.problem,
    refresh,
    onChange: (listener) => {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    execute: async (command) => {
      const result = await tryCommand(runner, procDrbd, command, current.kind === 'known' ? current.shown : [])
      hasCommanded = true
      return { ...result, snapshot: await refresh() }
    },
    stop: () => {
      isStopped = true
      clearInterval(timer)
      following.stop()
    },
  }
}

async function tryCommand(
  runner: CommandRunner,
  procDrbd: string,
  command: DrbdCommand,
  shown: readonly ShownResource[],
): Promise<Omit<Executed, 'snapshot'>> {
  if (!(await exists(procDrbd))) return { exitCode: undefined, message: `not run: ${procDrbd} is absent, so the DRBD module is not loaded` }
  try {
    const { exitCode, stdout, stderr } = await runCommand(runner, command, shown)
    return { exitCode, message: (stderr || stdout).trim().slice(0, 1000) }
  } catch (error) {
    return { exitCode: undefined, message: reasonOf(error) }
  }
}

/**
 * events2 reports every change of state, so its silence confirms a healthy reading without a new process. It does not report options, so
 * those are still read at their interval. After a stall of this process, events may be waiting unread, and silence confirms nothing.
 */
function confirmedAt(nowMs: number, snapshot: DrbdSnapshot, readEveryMs: number): KnownDrbd | undefined {
  if (snapshot.kind !== 'known' || snapshot.problems.length > 0) return undefined
  const isRecent = nowMs - snapshot.readAtMs < 2 * readEveryMs && nowMs - snapshot.shownAtMs < SHOWN_EVERY_READINGS * readEveryMs
  const isHealthy = snapshot.resources.every(({ connections }) =>
    connections.every(({ connectionState }) => connectionState === 'Connected'),
  )
  return isRecent && isHealthy ? { ...snapshot, readAtMs: nowMs } : undefined
}

/** A reading in progress may predate the request. One more follows it, shared by all callers that arrived meanwhile. */
function oneAtATime<T>(readNow: () => Promise<T>): () => Promise<T> {
  let running: Promise<T> | undefined
  let next: Promise<T> | undefined
  const refresh = (): Promise<T> => {
    if (running === undefined) {
      running = readNow().finally(() => (running = undefined))
      return running
    }
    next ??= running.then(() => {
      next = undefined
      return refresh()
    })
    return next
  }
  return refresh
}

interface Following {
  /** Runs events2 while the module is loaded. */
  readonly whileThere: (kind: DrbdSnapshot['kind']) => void
  readonly problem: () => string | undefined
  /** events2 runs, and has announced the whole state. */
  readonly isCurrent: () => boolean
  readonly stop: () => void
}

function createFollowing(options: Pick<FollowerOptions, 'program' | 'onChange' | 'counters'>): Following {
  let problem: string | undefined
  let isCurrent = false
  let stopFollowing: (() => void) | undefined
  return {
    whileThere: (kind) => {
      if (kind === 'absent') {
        stopFollowing?.()
        stopFollowing = undefined
        isCurrent = false
      } else if (kind === 'known') {
        stopFollowing ??= followEvents({
          ...options,
          restartAfterMs: 200,
          restartAtMostMs: 10_000,
          onProblem: (reason) => {
            problem = reason
            isCurrent = reason === undefined
          },
        })
      }
    },
    problem: () => problem,
    isCurrent: () => isCurrent,
    stop: () => stopFollowing?.(),
  }
}

interface KnownBefore {
  readonly before: KnownDrbd | undefined
  readonly counters: Counters
  readonly markNew: ReturnType<typeof trackNewConnections>
}

/** Options rarely change, so they are read only after a state change or a command, and at this interval. */
const SHOWN_EVERY_READINGS = 5

async function read(
  configuration: DrbdConfiguration,
  limits: ProgramLimits,
  clock: { readonly nowMs: () => number },
  { before, counters, markNew }: KnownBefore,
): Promise<DrbdSnapshot> {
  const { program, procDrbd, usermodeHelperFile, readEveryMs, peerNames = {} } = configuration
  const renamed = <T extends Named>(resource: T): T => withNodeNames(resource, peerNames)
  const readAtMs = clock.nowMs()
  const countersBefore = new Map(counters)
  if (!(await exists(procDrbd))) {
    markNew([], readAtMs)
    return { kind: 'absent', readAtMs }
  }
  let resources: readonly Resource[]
  try {
    const answer = parseStatus(await ask(program, ['status', '--json', '--verbose', '--statistics'], limits))
    resources = markNew(
      answer.map((resource) => renamed(withCounters(resource, countersBefore, counters))),
      readAtMs,
    )
  } catch (error) {
    return { kind: 'unknown', reason: reasonOf(error) }
  }
  const isRecent = before !== undefined && readAtMs - before.shownAtMs < SHOWN_EVERY_READINGS * readEveryMs
  if (isRecent && before.problems.length === 0 && withoutStatistics(before.resources) === withoutStatistics(resources)) {
    return { ...before, readAtMs, resources }
  }
  const shownAtMs = clock.nowMs()
  const [shown, helper] = await Promise.allSettled([
    ask(program, ['show', '--json', '--show-defaults'], limits).then((text) => parseShow(text).map(renamed)),
    readFile(usermodeHelperFile, 'utf8'),
  ])
  return {
    kind: 'known',
    readAtMs,
    resources,
    shownAtMs,
    shown: shown.status === 'fulfilled' ? shown.value : [],
    usermodeHelper: helper.status === 'fulfilled' ? helper.value.trim() : undefined,
    problems: [shown, helper].flatMap((one) => (one.status === 'rejected' ? [reasonOf(one.reason)] : [])),
  }
}

interface Named {
  readonly connections: readonly { readonly peer: string }[]
}

/** DRBD's peer names may differ from the Node names. */
const withNodeNames = <T extends Named>(resource: T, names: Readonly<Record<string, string>>): T => ({
  ...resource,
  connections: resource.connections.map((connection) => ({ ...connection, peer: names[connection.peer] ?? connection.peer })),
})

async function ask(program: string, parameters: readonly string[], limits: ProgramLimits): Promise<string> {
  const { exitCode, stdout, stderr } = await runProgram(program, parameters, limits)
  if (exitCode !== 0)
    throw new Error(`"${[program, ...parameters].join(' ')}" exited with code ${exitCode}: ${stderr.trim().slice(0, 500)}`)
  return stdout
}

const comparable = (snapshot: DrbdSnapshot): string => {
  if (snapshot.kind !== 'known') return JSON.stringify({ ...snapshot, readAtMs: undefined })
  const { resources, shown, usermodeHelper } = snapshot
  return withoutStatistics(resources) + JSON.stringify([shown, usermodeHelper])
}

/** Only a missing file counts as absent. */
const exists = (path: string): Promise<boolean> =>
  access(path).then(
    () => true,
    (error: NodeJS.ErrnoException) => error.code !== 'ENOENT' && error.code !== 'ENOTDIR',
  )

const reasonOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))
