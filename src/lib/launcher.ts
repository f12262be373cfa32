/**
 * Starts programs through idle shells. Node copies its page tables for each program and blocks meanwhile, which a shell does far faster.
 * Each shell runs one program at a time and has no queue. A program is never retried. Adapter.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import type { Socket } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import { cannotRun, killGroup, ProgramError, type ProgramLimits, type ProgramResult } from './exec.ts'

export interface LaunchLimits extends Pick<ProgramLimits, 'timeoutMs' | 'outputLimitBytes' | 'whenMissing'> {
  /** Called at a timeout. `ended` resolves once the program is gone, which is never if it hangs in the kernel. */
  readonly onTimeout?: (ended: Promise<void>) => void
}

/** Output in the pieces in which it arrived. */
export type Chunks = readonly Buffer[]

export const textOf = (chunks: Chunks): string => Buffer.concat(chunks).toString('utf8')

export type Launched = Omit<ProgramResult, 'stdout'> & { readonly stdout: Chunks }

/** Further shells exit after `IDLE_MS` without work. */
const MAX_IDLE_SHELLS = 2
const IDLE_MS = 10_000

export class Launcher {
  /** The most recently used one is last. */
  #idle: Shell[] = []
  #turn: Promise<void> = Promise.resolve()
  /** How many programs wait for their turn. */
  #waiting = 0
  #isStopped = false
  readonly #trim = setTimeout(() => this.#keep(MAX_IDLE_SHELLS), IDLE_MS).unref()

  /** Programs start in the order of the calls. @throws ProgramError if the program did not exit by itself. */
  async run(program: string, parameters: readonly string[], limits: LaunchLimits): Promise<Launched> {
    // A new shell blocks this process. With one start in each turn of the event loop, heartbeats are sent in between.
    const mayStartNow = this.#waiting++ === 0 && this.#idle.some(({ isAlive }) => isAlive)
    if (!mayStartNow) await (this.#turn = this.#turn.then(() => setImmediate()))
    this.#waiting--
    this.#idle = this.#idle.filter(({ isAlive }) => isAlive)
    const shell = this.#idle.pop() ?? new Shell()
    try {
      return await shell.run(program, parameters, limits)
    } finally {
      this.#idle.push(shell)
      if (this.#isStopped) this.#keep(0)
      else if (this.#idle.length > MAX_IDLE_SHELLS) this.#trim.refresh()
    }
  }

  /** Running programs may finish. */
  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#trim)
    this.#keep(0)
  }

  #keep(count: number): void {
    for (const shell of this.#idle.splice(0, this.#idle.length - count)) shell.kill()
  }
}

const quoted = (word: string): string => `'${word.replaceAll("'", "'\\''")}'`

/** What one program writes to one stream. The shell then appends a token and the exit status. */
class Output {
  readonly #chunks: Buffer[] = []
  #tail = ''
  status: number | undefined

  add(chunk: Buffer, token: string): void {
    this.#chunks.push(chunk)
    const length = token.length + 3
    this.#tail = (this.#tail + chunk.subarray(-length).toString('latin1')).slice(-length)
    if (this.#tail.startsWith(token) && this.#tail.length === length) this.status = Number(this.#tail.slice(-3))
  }

  /** Without the token and the status, which may span several chunks. */
  written(): Chunks {
    let left = this.#chunks.reduce((sum, { length }) => sum + length, 0) - this.#tail.length
    return this.#chunks.map((chunk) => {
      const part = chunk.subarray(0, left)
      left -= part.length
      return part
    })
  }
}

interface Running {
  readonly onData: (stream: 'stdout' | 'stderr', chunk: Buffer) => void
  readonly onLost: (cause?: NodeJS.ErrnoException) => void
}

class Shell {
  isAlive = true
  /** It leads a process group, so that it is killed together with its program. It inherits no file but its three streams. */
  readonly #child: ChildProcessWithoutNullStreams = spawn('/bin/sh', [], { detached: true, env: { ...process.env, LC_ALL: 'C' } })
  /** The program shares the streams, so they close only when it is gone too. */
  readonly #closed = new Promise<void>((resolve) => this.#child.once('close', () => resolve()))
  #running: Running | undefined

  constructor() {
    const lose = (cause?: NodeJS.ErrnoException): void => {
      this.kill()
      this.#running?.onLost(cause)
    }
    this.#child.on('error', lose).once('exit', () => lose())
    this.#child.unref()
    for (const stream of [this.#child.stdin, this.#child.stdout, this.#child.stderr]) (stream as Socket).on('error', () => lose()).unref()
    for (const stream of ['stdout', 'stderr'] as const)
      this.#child[stream].on('data', (chunk: Buffer) => (this.#running ? this.#running.onData(stream, chunk) : this.kill()))
  }

  run(program: string, parameters: readonly string[], limits: LaunchLimits): Promise<Launched> {
    const words = [program, ...parameters]
    const failure = (code: ProgramError['code'], text: string): ProgramError => new ProgramError(code, `"${words.join(' ')}" ${text}`)
    const token = randomUUID()
    const outputs = { stdout: new Output(), stderr: new Output() }
    let size = 0
    return new Promise((resolve, reject) => {
      const end = (result: Launched | ProgramError): void => {
        clearTimeout(timer)
        this.#running = undefined
        if (!(result instanceof ProgramError)) return resolve(result)
        this.kill()
        reject(result)
      }
      const timer = setTimeout(() => {
        limits.onTimeout?.(this.#closed)
        end(failure('timeout', `took longer than ${limits.timeoutMs} ms`))
      }, limits.timeoutMs)
      this.#running = {
        onLost: (cause) => end(cause ? cannotRun('/bin/sh', cause.code) : failure('killed', 'was ended, because its shell died')),
        onData: (stream, chunk) => {
          size += chunk.length
          if (size > limits.outputLimitBytes) return end(failure('output-limit', `printed more than ${limits.outputLimitBytes} bytes`))
          outputs[stream].add(chunk, token)
          const exitCode = outputs.stdout.status
          if (exitCode === undefined || outputs.stderr.status === undefined) return
          if (exitCode === 126 || exitCode === 127) end(cannotRun(program, exitCode === 127 ? 'ENOENT' : 'EACCES', limits.whenMissing))
          else if (exitCode > 128) end(failure('killed', `was ended by signal ${exitCode - 128}`))
          else end({ exitCode, stdout: outputs.stdout.written(), stderr: textOf(outputs.stderr.written()).slice(1) })
        },
      }
      // The first write fails if this process is gone, and the braces make a partial line a syntax error. Nothing starts in either case.
      const report = `printf '${token}%03d' $s`
      this.#child.stdin.write(`{ printf . >&2 && ${words.map(quoted).join(' ')} </dev/null; s=$?; ${report}; ${report} >&2; }\n`)
    })
  }

  kill(): void {
    if (this.isAlive && this.#child.pid !== undefined) killGroup(this.#child.pid)
    this.isAlive = false
  }
}
