/** A copy of the log on the host's disk, which outlives the pod. Writing is best effort and never delays the agent. Adapter. */
import { promises as disk } from 'node:fs'
import type { Cause, Membership } from '../../../consensus/protocol/membership.ts'
import type { OperatorAction } from '../../../domain/failover/fence/fence.ts'
import { MAX_ACTIONS } from '../../../domain/failover/outcome/fence-report.ts'
import { at, parseJson } from '../../../lib/kubernetes/reading.ts'

/** A power loss loses this much of the log. */
const WRITE_AFTER_MS = 1_000
/** Per file; two are kept. */
const MAX_BYTES = 512 * 1024
/** The Fence already records the result of each step. */
const LEFT_OUT = '"event":"step-done"'

export interface LogLine {
  readonly time: string
  readonly msg: string
  readonly [field: string]: unknown
}

export class LogFile {
  readonly #file: string
  readonly #writeAfterMs: number
  #waiting = ''
  #isWriting = false

  constructor(stateDirectory: string, writeAfterMs = WRITE_AFTER_MS) {
    this.#file = `${stateDirectory}/events.log`
    this.#writeAfterMs = writeAfterMs
  }

  readonly add = (line: string): void => {
    if (line.includes(LEFT_OUT) || this.#waiting.length > MAX_BYTES) return
    this.#waiting += line
    if (!this.#isWriting) this.#flushLater()
  }

  /** Oldest first. */
  async read(): Promise<readonly LogLine[]> {
    const unwritten = this.#waiting
    const texts = await Promise.all([`${this.#file}.1`, this.#file].map(async (part) => disk.readFile(part, 'utf8').catch(() => '')))
    return linesOf(`${texts.join('')}${unwritten}`)
  }

  /** Never rejects. */
  async flush(): Promise<void> {
    const text = this.#waiting
    this.#waiting = ''
    try {
      const { size } = await disk.stat(this.#file).catch(() => ({ size: 0 }))
      if (size > MAX_BYTES) await disk.rename(this.#file, `${this.#file}.1`)
      await disk.appendFile(this.#file, text, { mode: 0o600 })
    } catch {
      // The log itself has these lines as well.
    }
    this.#isWriting = false
    if (this.#waiting !== '') this.#flushLater()
  }

  #flushLater(): void {
    this.#isWriting = true
    setTimeout(() => void this.flush(), this.#writeAfterMs).unref()
  }
}

/** Skips lines that a power loss truncated. */
const linesOf = (text: string): readonly LogLine[] =>
  text
    .split('\n')
    .map(parseJson)
    .filter((line): line is LogLine => typeof at(line, 'time') === 'string' && typeof at(line, 'msg') === 'string')

interface Begun {
  readonly by: string
  /** RFC 3339. */
  readonly since: string
}

export interface WorkInForce extends Partial<Begun> {
  readonly what: string
}

/** Records who suspended or resumed fencing or started maintenance, and when. The membership does not keep that. */
export class OperatorWork {
  #suspended: Begun | undefined
  readonly #maintained = new Map<string, Begun>()
  #actions: readonly OperatorAction[] = []
  #epoch = -1

  /** @param before the log of this agent's earlier runs */
  constructor(before: readonly LogLine[]) {
    for (const { cause, epoch, time } of before)
      if (typeof epoch === 'number' && typeof cause === 'object' && cause !== null) this.onLearned(epoch, cause as Cause, time)
  }

  /** The latest suspensions and resumptions, oldest first. */
  readonly actions = (): readonly OperatorAction[] => this.#actions

  onLearned(epoch: number, cause: Cause, since: string): void {
    this.#addAction(epoch, cause, since)
    if (cause.kind === 'pause-fencing') this.#suspended = { by: cause.by, since }
    if (cause.kind !== 'maintenance') return
    for (const node of cause.nodes)
      if (cause.isOn) this.#maintained.set(node, { by: cause.by, since })
      else this.#maintained.delete(node)
  }

  inForce(membership: Membership | undefined): readonly WorkInForce[] {
    if (!membership) return []
    const by = membership.fencingPausedBy
    const nodes = membership.members.filter(({ isInMaintenance }) => isInMaintenance).map(({ node }) => node)
    const together = Map.groupBy(nodes, (node) => JSON.stringify(this.#maintained.get(node) ?? {}))
    return [
      // Somebody else may have suspended it since.
      ...(by === null ? [] : [{ what: 'fencing is suspended', by, ...(this.#suspended?.by === by && { since: this.#suspended.since }) }]),
      ...[...together.values()].map((ones) => ({ what: `${ones.join(', ')} in maintenance`, ...this.#maintained.get(ones[0] ?? '') })),
    ]
  }

  #addAction(epoch: number, cause: Cause, time: string): void {
    if (epoch === this.#epoch) return
    // The log has outlived an earlier installation.
    if (epoch < this.#epoch) this.#actions = []
    // An epoch that this agent skipped may have ended the suspension, which would then seem to be in force at every later loss.
    if (epoch > this.#epoch + 1 && this.#actions.at(-1)?.kind === 'suspend') this.#actions = this.#actions.slice(0, -1)
    this.#epoch = epoch
    if (cause.kind !== 'pause-fencing' && cause.kind !== 'resume-fencing') return
    const kind = cause.kind === 'pause-fencing' ? 'suspend' : 'resume'
    this.#actions = [...this.#actions, { kind, epoch, by: cause.by, at: time } as const].slice(-MAX_ACTIONS)
  }
}
