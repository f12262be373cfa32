/** Keeps `drbdsetup events2` running. Its events trigger a new reading of `status`. Adapter. */
import { type ChildProcess, spawn } from 'node:child_process'
import { count } from './counters.ts'
import { ChangeDetector, parseEvent } from './events2.ts'
import type { Resource } from './model.ts'

export interface FollowerOptions {
  readonly program: string
  /** The first pause before a restart; doubled up to `restartAtMostMs` while events2 does not get through its initial dump. */
  readonly restartAfterMs: number
  readonly restartAtMostMs: number
  /** The state changed, or may have changed unnoticed. */
  readonly onChange: () => void
  /** Updated for every event. */
  readonly counters: Map<string, number>
  /** Why events2 does not run; undefined once it has announced the whole state. For operators. */
  readonly onProblem: (reason: string | undefined) => void
}

/** Returns a function that stops it. */
export function followEvents(options: FollowerOptions): () => void {
  let isStopped = false
  let restartInMs = options.restartAfterMs
  let timer: NodeJS.Timeout | undefined
  let child: ChildProcess | undefined

  const start = () => {
    const detector = new ChangeDetector()
    let rest = ''
    const one = spawn(options.program, ['events2', '--timestamps', '--statistics'], {
      stdio: ['ignore', 'pipe', 'ignore'],
      env: { ...process.env, LC_ALL: 'C' },
    })
    child = one
    let isEnded = false
    const end = (reason: string) => {
      if (isEnded) return
      isEnded = true
      one.kill('SIGKILL')
      if (isStopped) return
      options.onProblem(reason)
      // It dies silently when it was not read fast enough: any exit means that the state is unknown.
      options.onChange()
      timer = setTimeout(start, restartInMs)
      restartInMs = Math.min(restartInMs * 2, options.restartAtMostMs)
    }
    one.once('error', (error) => end(`events2 could not be run: ${error.message}`))
    one.once('close', (exitCode, signal) => end(`events2 ended (${exitCode ?? signal})`))
    one.stdout.setEncoding('utf8')
    one.stdout.on('data', (chunk: string) => {
      if (isEnded || isStopped) return
      const lines = (rest + chunk).split('\n')
      rest = lines.pop() ?? ''
      try {
        const wasComplete = detector.isComplete
        let hasChanged = false
        for (const line of lines) {
          const event = parseEvent(line)
          if (detector.apply(event)) hasChanged = true
          if (count(options.counters, event)) hasChanged = true
        }
        // A line without end would otherwise fill the memory.
        if (rest.length > 64 * 1024) parseEvent(rest)
        if (!detector.isComplete) return
        restartInMs = options.restartAfterMs
        if (!wasComplete) options.onProblem(undefined)
        if (hasChanged) options.onChange()
      } catch (error) {
        end(error instanceof Error ? error.message : String(error))
      }
    })
  }

  start()
  return () => {
    isStopped = true
    clearTimeout(timer)
    child?.kill('SIGKILL')
  }
}

/** A comparable form of the state. Statistics change with every write. */
export const withoutStatistics = (state: Resource | readonly Resource[]): string =>
  JSON.stringify(state, (key, value: unknown) => (key === 'upperPending' || key === 'outOfSyncKib' ? undefined : value))
