/** Keeps `drbdsetup events2` running. Its events trigger a new reading of `status`. Adapter. */
import { type ChildProcess, spawn } from 'node:child_process'
import { Counters } from './counters.ts'
import { ChangeDetector, parseEvent } from './events2.ts'
import { SignalDetector } from './signals.ts'

/** The pause before a restart doubles while events2 does not get through its initial dump. */
const MIN_RESTART_MS = 200
const MAX_RESTART_MS = 10_000

/**
 * @param resources those that changed. `all`: anything may have changed unnoticed.
 * @param cut the peers to which a connection has failed, by DRBD's name
 */
type OnChange = (resources: readonly string[] | 'all', cut: readonly string[]) => void

export class EventFollower {
  readonly counters = new Counters()
  readonly signals = new SignalDetector()
  /** events2 runs, and has announced the whole state. */
  isCurrent = false
  /** A change was left to the next poll, which resets this. */
  hasUnreadChange = false
  readonly #program: string
  readonly #onChange: OnChange
  #restartInMs = MIN_RESTART_MS
  #restart: NodeJS.Timeout | undefined
  #child: ChildProcess | undefined

  constructor(program: string, onChange: OnChange) {
    this.#program = program
    this.#onChange = onChange
  }

  /** Does nothing if it has been started. */
  start(): void {
    if (this.#child || this.#restart) return
    const child = spawn(this.#program, ['events2', '--timestamps', '--statistics'], {
      stdio: ['ignore', 'pipe', 'ignore'],
      env: { ...process.env, LC_ALL: 'C' },
    })
    this.#child = child
    const detector = new ChangeDetector()
    let rest = ''
    child.once('error', () => this.#onEnd(child)).once('close', () => this.#onEnd(child))
    child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
      if (this.#child !== child) return
      const lines = (rest + chunk).split('\n')
      rest = lines.pop() ?? ''
      try {
        // A line without end would otherwise fill the memory.
        if (rest.length > 64 * 1024) parseEvent(rest)
        this.#onLines(lines, detector)
      } catch {
        this.#onEnd(child)
      }
    })
  }

  stop(): void {
    clearTimeout(this.#restart)
    this.#child?.kill('SIGKILL')
    this.#restart = undefined
    this.#child = undefined
    this.isCurrent = false
  }

  #onLines(lines: readonly string[], detector: ChangeDetector): void {
    const cut: string[] = []
    const changed = lines.map(parseEvent).filter((event) => {
      if (this.counters.isCut(event)) cut.push(event.fields.get('conn-name') ?? '')
      return [detector.apply(event), this.counters.count(event), this.signals.apply(event)].includes(true)
    })
    if (!detector.isComplete || changed.length === 0) return
    this.isCurrent = true
    this.#restartInMs = MIN_RESTART_MS
    // A new object is detached or StandAlone until its next event. A reading for each step of an adjust would take the CPU from LINSTOR.
    const names = changed.filter(({ verb }) => verb !== 'create').map(({ fields }) => fields.get('name'))
    this.hasUnreadChange ||= names.length < changed.length
    // The end of the initial dump and a notice of skipped events name no resource.
    if (names.length > 0) this.#onChange(names.every((name) => name !== undefined) ? names : 'all', cut)
  }

  /** events2 dies silently if it is not read fast enough, so any exit means that the state is unknown. */
  #onEnd(child: ChildProcess): void {
    if (this.#child !== child) return
    this.stop()
    this.#restart = setTimeout(() => {
      this.#restart = undefined
      this.start()
    }, this.#restartInMs)
    this.#restartInMs = Math.min(this.#restartInMs * 2, MAX_RESTART_MS)
    this.#onChange('all', [])
  }
}
