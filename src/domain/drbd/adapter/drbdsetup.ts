/** Reads and controls the local DRBD through drbdsetup. Adapter. */
import { accessSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { textOf } from '../../../lib/launcher.ts'
import { messageOf } from '../../../lib/problem.ts'
import type { DrbdCommand } from '../commands.ts'
import { withCounters } from './counters.ts'
import { CommandRunner } from './execute.ts'
import { EventFollower } from './follower.ts'
import {
  type Connection,
  connectionTo,
  holdsRequest,
  isAllConnected,
  isSameData,
  mayServeReads,
  named,
  type Resource,
  reusing,
} from '../model.ts'
import { Namespaces } from './namespaces.ts'
import { NewConnections } from './new-connections.ts'
import { RepeatedAnswer } from './repeated.ts'
import { parseShow, type ShownResource } from './show.ts'
import { parseStatus, repeatedStatus } from './status.ts'
import { optionsEveryMs } from '../times.ts'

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
  /** When the last complete reading began, or when events2 last showed that it still holds. */
  readonly readAtMs: number
  /** When single resources were read after that. See `readAtMsOf`. */
  readonly rereadAtMs?: ReadonlyMap<string, number> | undefined
  /** A resource that has not changed stays the same object, and so does the list. */
  readonly resources: readonly Resource[]
  /** When events2 last announced a failed connection to each peer node. It is published at once, ahead of the reading. */
  readonly cutAtMs?: ReadonlyMap<string, number> | undefined
  /** When the last complete reading of `shown` and `usermodeHelper` began. They are read less often than the rest. */
  readonly shownAtMs: number
  /** Options in force; empty where they could not be read, and then `problems` says why. */
  readonly shown: readonly ShownResource[]
  readonly usermodeHelper: string | undefined
  /** Of the kernel module. */
  readonly version?: string | undefined
  /** The module's `max_parallel_resyncs` is set. */
  readonly hasResyncLimit?: boolean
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

/** The result of a command. Judge it by `snapshot`, in which the resource was read afterwards, and not by the exit code. */
export interface Executed {
  /** Undefined where drbdsetup did not run or did not end; `message` says why. */
  readonly exitCode: number | undefined
  readonly message: string
  readonly snapshot: DrbdSnapshot
}

/** @param only the resources that changed, if no others were read. */
export type DrbdListener = (snapshot: DrbdSnapshot, only?: readonly string[]) => void

export interface Drbd {
  readonly snapshot: () => DrbdSnapshot
  /** Reads everything now. Never rejects: what fails is in the snapshot. */
  readonly refresh: () => Promise<DrbdSnapshot>
  /** The listener is called when more than statistics changed. Returns a function that removes it. */
  readonly onChange: (listener: DrbdListener) => () => void
  /** Run one command at a time per resource, and plan the next from its result. Never rejects. `onExit` precedes the reading, unless the command timed out. */
  readonly execute: (command: DrbdCommand, onExit?: () => void) => Promise<Executed>
  readonly stop: () => void
}

/** One complete reading is cheaper than single readings of more resources than this. */
export const maxSingleReadings = (resources: number): number => Math.min(32, resources / 8)

/** The same for the options alone, after a complete reading of the state. */
const maxSingleShows = (resources: number): number => Math.min(32, Math.round(resources / 32))

/** events2 does not announce what these commands change. The reconnect after `get-gi` must not meet a migration that was just prepared. */
const NEEDS_OPTIONS: ReadonlySet<DrbdCommand['kind']> = new Set([
  'get-gi',
  'unlock',
  'relock',
  'quorum-off',
  'quorum-back',
  'quorum-policy',
  'promote-off',
  'promote-on',
  'reads-off',
  'reads-on',
  'prefer-remote',
  'prefer-local',
])

/** What the next reading must cover. A reading in progress may predate a request, so it does not count. */
class Wanted {
  isAll = false
  readonly resources = new Set<string>()
  /** Those among them whose options may have changed. */
  readonly options = new Set<string>()
  resolve: (snapshot: DrbdSnapshot) => void = () => undefined
  readonly result = new Promise<DrbdSnapshot>((resolve) => (this.resolve = resolve))
}

/** Starts reading and following at once. Only one reading runs at a time, so an older answer never replaces a newer one. */
export class LocalDrbd implements Drbd {
  readonly #configuration: DrbdConfiguration
  readonly #nowMs: () => number
  readonly #runner: CommandRunner
  readonly #follower: EventFollower
  readonly #timer: NodeJS.Timeout
  readonly #listeners = new Set<DrbdListener>()
  readonly #newConnections = new NewConnections()
  readonly #allStates = repeatedStatus()
  readonly #allOptions = new RepeatedAnswer((text) => reusing(this.#shown(), this.#parseShow(text)))
  /** By resource, until the reading after the command has ended. */
  readonly #commands = new Map<string, DrbdCommand>()
  readonly #cutAtMs = new Map<string, number>()
  #current: DrbdSnapshot = { kind: 'unknown', reason: 'not read yet' }
  #reading: Wanted | undefined
  #next: Wanted | undefined
  #isStopped = false

  constructor(configuration: DrbdConfiguration, { nowMs }: { readonly nowMs: () => number }) {
    const { program, timeoutMs = 5_000, hostProc = '/proc', readEveryMs } = configuration
    this.#configuration = configuration
    this.#nowMs = nowMs
    this.#runner = new CommandRunner(program, timeoutMs, new Namespaces(hostProc, nowMs))
    this.#follower = new EventFollower(program, (resources, cut) => this.#onEvents(resources, cut))
    this.#timer = setInterval(() => this.#poll(), readEveryMs)
    void this.refresh()
  }

  snapshot(): DrbdSnapshot {
    return this.#current
  }

  refresh(): Promise<DrbdSnapshot> {
    return this.#request('all')
  }

  onChange(listener: DrbdListener): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  async execute(command: DrbdCommand, onExit?: () => void): Promise<Executed> {
    this.#commands.set(command.resource, command)
    const result = await this.#run(command).catch((error: unknown) => ({ exitCode: undefined, message: messageOf(error) }))
    if (result.exitCode !== undefined) onExit?.()
    const snapshot = await this.#request([command.resource], NEEDS_OPTIONS.has(command.kind))
    this.#commands.delete(command.resource)
    return { ...result, snapshot }
  }

  stop(): void {
    this.#isStopped = true
    clearInterval(this.#timer)
    this.#follower.stop()
    this.#runner.stop()
  }

  async #run(command: DrbdCommand): Promise<Omit<Executed, 'snapshot'>> {
    const { procDrbd } = this.#configuration
    if (!exists(procDrbd)) throw new Error(`not run: ${procDrbd} is absent, so the DRBD module is not loaded`)
    const known = this.#current.kind === 'known' ? this.#current : undefined
    const resource = named(known?.resources ?? [], command.resource)
    // DRBD would thaw the writer without that replica, or fail its reads.
    const needsReplicas = command.kind === 'resume-io' || (command.kind === 'reads-off' && resource?.role === 'Primary')
    if (needsReplicas && resource && this.#follower.counters.hasLostReplica(resource))
      throw new Error('not run: a replica was lost after the last reading')
    const { exitCode, stdout, stderr } = await this.#runner.run(command, named(known?.shown ?? [], command.resource))
    return { exitCode, message: (stderr || stdout).trim().slice(0, 1000) }
  }

  #shown(): readonly ShownResource[] | undefined {
    return this.#current.kind === 'known' ? this.#current.shown : undefined
  }

  #poll(): void {
    // Otherwise slow readings would follow each other without a pause.
    if (this.#reading?.isAll) return
    const isSilent = !this.#reading && this.#follower.isCurrent && !this.#follower.hasUnreadChange
    this.#follower.hasUnreadChange = false
    const confirmed = isSilent ? confirmedAt(this.#nowMs(), this.#current, this.#configuration.readEveryMs) : undefined
    if (confirmed) this.#current = confirmed
    else void this.refresh()
  }

  #onEvents(resources: readonly string[] | 'all', cut: readonly string[]): void {
    void this.#request(resources)
    for (const peer of cut) this.#cutAtMs.set(this.#configuration.peerNames?.[peer] ?? peer, this.#nowMs())
    if (cut.length > 0) this.#notify(this.#take(this.#current), [])
  }

  #request(resources: readonly string[] | 'all', withOptions = false): Promise<DrbdSnapshot> {
    const wanted = (this.#next ??= new Wanted())
    if (resources === 'all') wanted.isAll = true
    else
      for (const name of resources) {
        wanted.resources.add(name)
        if (withOptions) wanted.options.add(name)
      }
    if (!this.#reading) void this.#readWanted()
    return wanted.result
  }

  async #readWanted(): Promise<void> {
    for (let wanted = this.#next; wanted; wanted = this.#next) {
      this.#next = undefined
      this.#reading = wanted
      const before = this.#current
      // A single reading fails if its resource is gone, for example. The complete one then shows what happened.
      const partial = await this.#readSome(wanted, before).catch(() => undefined)
      wanted.isAll = partial === undefined
      const snapshot = partial ?? (await this.#readAll(wanted, before))
      if (!this.#isStopped) this.#publish(snapshot, before, partial && [...wanted.resources])
      wanted.resolve(this.#current)
    }
    this.#reading = undefined
  }

  #publish(snapshot: DrbdSnapshot, before: DrbdSnapshot, only: readonly string[] | undefined): void {
    this.#take(snapshot)
    if (snapshot.kind === 'known') this.#follower.start()
    if (snapshot.kind === 'absent') this.#follower.stop()
    if (!isSameSnapshot(before, snapshot)) this.#notify(this.#current, only)
  }

  #take(snapshot: DrbdSnapshot): DrbdSnapshot {
    return (this.#current =
      snapshot.kind === 'known' && this.#cutAtMs.size > 0 ? { ...snapshot, cutAtMs: new Map(this.#cutAtMs) } : snapshot)
  }

  #notify(snapshot: DrbdSnapshot, only: readonly string[] | undefined): void {
    try {
      for (const listener of this.#listeners) listener(snapshot, only)
    } catch (error) {
      // The process handles the error, and the readings continue.
      void Promise.reject(error)
    }
  }

  /** @returns undefined if a complete reading is needed, or cheaper. */
  async #readSome(wanted: Wanted, before: DrbdSnapshot): Promise<KnownDrbd | undefined> {
    if (wanted.isAll || before.kind !== 'known' || before.problems.length > 0) return undefined
    const names = [...wanted.resources]
    const isKnown = (name: string): boolean => named(before.resources, name) !== undefined && named(before.shown, name) !== undefined
    if (names.length > maxSingleReadings(before.resources.length) || !names.every(isKnown)) return undefined
    if (!exists(this.#configuration.procDrbd)) return undefined
    const readAtMs = this.#nowMs()
    const options: ShownResource[] = []
    const read = await Promise.all(
      names.map(async (name) => {
        const [resource = missing(name)] = this.#newConnections.mark(
          [named(await this.#status(name), name) ?? missing(name)],
          readAtMs,
          true,
        )
        if (this.#needsOptions(wanted, before, resource)) options.push(await this.#show(name))
        return resource
      }),
    )
    const rereadAtMs = new Map(before.rereadAtMs)
    for (const name of names) rereadAtMs.set(name, readAtMs)
    return { ...before, rereadAtMs, resources: replacing(before.resources, read), shown: replacing(before.shown, options) }
  }

  async #readAll(wanted: Wanted, last: DrbdSnapshot): Promise<DrbdSnapshot> {
    const { procDrbd, readEveryMs } = this.#configuration
    const before = last.kind === 'known' ? last : undefined
    const readAtMs = this.#nowMs()
    if (!exists(procDrbd)) {
      this.#newConnections.mark([], readAtMs)
      return { kind: 'absent', readAtMs }
    }
    let resources: readonly Resource[]
    try {
      resources = reusing(before?.resources, this.#newConnections.mark(await this.#status(), readAtMs))
    } catch (error) {
      return { kind: 'unknown', reason: messageOf(error) }
    }
    const isRecent = before?.problems.length === 0 && readAtMs - before.shownAtMs < optionsEveryMs(readEveryMs)
    const shown = isRecent ? await this.#updateOptions(wanted, before, resources).catch(() => undefined) : undefined
    if (before && shown) return { ...before, readAtMs, rereadAtMs: undefined, resources, shown }
    return { kind: 'known', readAtMs, resources, ...(await this.#readOptions(before)) }
  }

  /**
   * A change of state may come from `drbdadm adjust`, which also sets options. The expected effect of a command is no sign of that. An
   * adjust also lets a writer read a suspect replica again, without any change of state.
   */
  #needsOptions(wanted: Wanted, before: KnownDrbd, resource: Resource): boolean {
    const known = named(before.resources, resource.name)
    if (known === undefined || wanted.options.has(resource.name) || avoidsReplica(resource, named(before.shown, resource.name))) return true
    const isExpected = (command?: DrbdCommand): boolean => isSameSetting(resource, expectedAfter(command, known, resource))
    // A running command may not have taken effect yet.
    return !isSameSetting(resource, known) && !isExpected() && !isExpected(this.#commands.get(resource.name))
  }

  /** Reads the options of the resources that changed. @returns undefined if a complete reading is needed, or cheaper. */
  async #updateOptions(wanted: Wanted, before: KnownDrbd, resources: readonly Resource[]): Promise<KnownDrbd['shown'] | undefined> {
    const names = resources.filter((resource) => this.#needsOptions(wanted, before, resource)).map(({ name }) => name)
    if (resources.length !== before.resources.length || names.length > maxSingleShows(resources.length)) return undefined
    if (!names.every((name) => named(before.resources, name) && named(before.shown, name))) return undefined
    return replacing(before.shown, await Promise.all(names.map((name) => this.#show(name))))
  }

  async #readOptions(before: KnownDrbd | undefined): Promise<Omit<KnownDrbd, 'kind' | 'readAtMs' | 'resources'>> {
    const { procDrbd, usermodeHelperFile } = this.#configuration
    const limitFile = join(dirname(usermodeHelperFile), 'max_parallel_resyncs')
    const shownAtMs = this.#nowMs()
    const problems: string[] = []
    let shown: readonly ShownResource[] = []
    let usermodeHelper: string | undefined
    let version: string | undefined
    let hasResyncLimit = true
    try {
      shown = reusing(before?.shown, this.#allOptions.parse(await this.#runner.ask('show')))
    } catch (error) {
      problems.push(messageOf(error))
    }
    try {
      version = /^version: (\S+)/.exec(readFileSync(procDrbd, 'utf8'))?.[1]
      usermodeHelper = readFileSync(usermodeHelperFile, 'utf8').trim()
      hasResyncLimit = exists(limitFile) && Number(readFileSync(limitFile, 'utf8')) !== 0
    } catch (error) {
      problems.push(messageOf(error))
    }
    return { shownAtMs, shown, usermodeHelper, version, hasResyncLimit, problems }
  }

  async #status(name?: string): Promise<readonly Resource[]> {
    const { counters, signals } = this.#follower
    const before = counters.copy(name)
    const answer = await this.#runner.ask('status', name)
    const resources = name === undefined ? this.#allStates.parse(answer) : parseStatus(textOf(answer))
    return resources.map((resource) =>
      this.#withNodeNames(signals.addTo(withCounters(resource, before, counters, this.#follower.isCurrent))),
    )
  }

  async #show(name: string): Promise<ShownResource> {
    return named(this.#parseShow(textOf(await this.#runner.ask('show', name))), name) ?? missing(name)
  }

  #parseShow(text: string): readonly ShownResource[] {
    return parseShow(text).map((one) => this.#withNodeNames(one))
  }

  /** DRBD's peer names may differ from the Node names. */
  #withNodeNames<T extends { readonly connections: readonly { readonly peer: string }[] }>(resource: T): T {
    const { peerNames = {} } = this.#configuration
    if (!resource.connections.some(({ peer }) => peer in peerNames)) return resource
    return { ...resource, connections: resource.connections.map((one) => ({ ...one, peer: peerNames[one.peer] ?? one.peer })) }
  }
}

/**
 * events2 reports every change of state, so its silence confirms a healthy reading without a new process. It does not report options, so
 * those are still read at their interval. After a stall of this process, events may be waiting unread, and silence confirms nothing.
 */
function confirmedAt(nowMs: number, snapshot: DrbdSnapshot, readEveryMs: number): KnownDrbd | undefined {
  if (snapshot.kind !== 'known' || snapshot.problems.length > 0) return undefined
  const isRecent = nowMs - snapshot.readAtMs < 2 * readEveryMs && nowMs - snapshot.shownAtMs < optionsEveryMs(readEveryMs)
  const isHealthy = snapshot.resources.every((resource) => isAllConnected(resource) && !holdsRequest(resource))
  return isRecent && isHealthy ? { ...snapshot, readAtMs: nowMs } : undefined
}

const avoidsReplica = (resource: Resource, shown: ShownResource | undefined): boolean =>
  (resource.role === 'Primary' && shown?.prefersRemote === true) ||
  resource.connections.some(
    (one) => mayServeReads(one) && shown?.connections.some(({ peer, allowRemoteRead }) => peer === one.peer && allowRemoteRead === false),
  )

/** Replaces some entries of a list. Returns the list itself if they are equal. */
const replacing = <T extends { readonly name: string }>(list: readonly T[], entries: readonly T[]): readonly T[] =>
  entries.every((one) => isSameData(one, named(list, one.name)))
    ? list
    : reusing(
        list,
        list.map((one) => named(entries, one.name) ?? one),
      )

/** Resyncs and writes change the statistics all the time. Only whether any block is out of sync counts, and no event reports that. */
const stateOf = (resource: Resource | undefined): string | undefined =>
  JSON.stringify(resource, (key, value: unknown) => (key === 'outOfSyncKib' ? Boolean(value) : value))

const isSameState = (a: Resource, b: Resource | undefined): boolean => a === b || stateOf(a) === stateOf(b)

/** The same without what its writes and resyncs change. The requests in flight differ in most readings of a busy volume. */
const settingOf = (resource: Resource): string | undefined =>
  stateOf(resource)?.replaceAll(/,"(?:diskQueue|transfer)":\{[^}]*\}|,"(?:heldAt|written|copied)Kib":[-\d.]+|,"hasWritten":true/g, '')

const isSameSetting = (a: Resource, b: Resource): boolean => a === b || settingOf(a) === settingOf(b)

/**
 * What a command makes of a resource that has lost a peer.
 * @param read gives the number of losses. A disconnect raises that when its event arrives, which can be after the next reading
 */
function expectedAfter(command: DrbdCommand | undefined, before: Resource, read: Resource): Resource {
  const isClosed = ({ peer, connectionState }: Connection): boolean =>
    connectionState === 'StandAlone' || (connectionState === 'Connecting' && command?.kind === 'disconnect-force' && peer === command.peer)
  const connections = before.connections.map((one) => {
    const { losses } = connectionTo(read, one.peer) ?? {}
    return isClosed(one) ? { ...one, connectionState: 'StandAlone' as const, ...(losses !== undefined && { losses }) } : one
  })
  return { ...before, connections, ...(command?.kind === 'resume-io' && { suspended: { ...before.suspended, fencing: false } }) }
}

const areSameStates = (a: readonly Resource[], b: readonly Resource[]): boolean =>
  a.length === b.length && a.every((one, index) => isSameState(one, b[index]))

function isSameSnapshot(a: DrbdSnapshot, b: DrbdSnapshot): boolean {
  if (a.kind === 'unknown') return b.kind === 'unknown' && a.reason === b.reason
  if (a.kind === 'absent' || b.kind !== 'known') return a.kind === b.kind
  return a.shown === b.shown && a.usermodeHelper === b.usermodeHelper && areSameStates(a.resources, b.resources)
}

function missing(name: string): never {
  throw new Error(`drbdsetup does not list ${name}`)
}

/** Only a missing file counts as absent. Files of the kernel are read synchronously, because a slow disk can occupy Node's file threads. */
function exists(path: string): boolean {
  try {
    accessSync(path)
    return true
  } catch (error) {
    return !['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')
  }
}
