/** Runs a program once, with a time limit, an output limit and typed failures. Adapter; decides nothing. */
import { spawn } from 'node:child_process'

export interface ProgramLimits {
  /** The call fails after this time, even if the process hangs in the kernel and cannot be killed. */
  readonly timeoutMs: number
  readonly outputLimitBytes: number
  /** Written to its stdin. */
  readonly input?: string
  /** Also kill the processes that it started. */
  readonly isGroup?: boolean
  /** The advice if the program does not exist. */
  readonly whenMissing?: string
}

export interface ProgramResult {
  /** Some programs return 0 without having done anything. */
  readonly exitCode: number
  readonly stdout: string
  readonly stderr: string
}

export type ProgramErrorCode = 'not-found' | 'not-startable' | 'timeout' | 'output-limit' | 'killed'

export class ProgramError extends Error {
  readonly code: ProgramErrorCode

  constructor(code: ProgramErrorCode, message: string) {
    super(message)
    this.name = 'ProgramError'
    this.code = code
  }
}

export function cannotRun(program: string, errno: string | undefined, whenMissing?: string): ProgramError {
  const isMissing = errno === 'ENOENT'
  const next = isMissing ? (whenMissing ?? 'check that it is installed, and that its path is right') : 'check that it is executable'
  return new ProgramError(isMissing ? 'not-found' : 'not-startable', `cannot run ${program} (${errno}): ${next}`)
}

/** @throws ProgramError if the program did not exit by itself. */
export function runProgram(program: string, parameters: readonly string[], limits: ProgramLimits): Promise<ProgramResult> {
  const shown = [program, ...parameters].join(' ')
  return new Promise((resolve, reject) => {
    const child = spawn(program, parameters, { detached: limits.isGroup === true, env: { ...process.env, LC_ALL: 'C' } })
    // A program may exit without reading its input.
    child.stdin.on('error', () => undefined).end(limits.input)
    const chunks: { stdout: Buffer[]; stderr: Buffer[] } = { stdout: [], stderr: [] }
    let size = 0
    const giveUp = (error: ProgramError) => {
      clearTimeout(timer)
      if (limits.isGroup === true && child.pid !== undefined) killGroup(child.pid)
      else child.kill('SIGKILL')
      // Do not wait for a process that is stuck in the kernel.
      child.stdout.destroy()
      child.stderr.destroy()
      child.unref()
      reject(error)
    }
    const timer = setTimeout(
      () => giveUp(new ProgramError('timeout', `"${shown}" took longer than ${limits.timeoutMs} ms`)),
      limits.timeoutMs,
    )
    for (const stream of ['stdout', 'stderr'] as const) {
      child[stream].on('data', (chunk: Buffer) => {
        size += chunk.length
        if (size > limits.outputLimitBytes)
          giveUp(new ProgramError('output-limit', `"${shown}" printed more than ${limits.outputLimitBytes} bytes`))
        else chunks[stream].push(chunk)
      })
    }
    child.once('error', (cause: NodeJS.ErrnoException) => giveUp(cannotRun(program, cause.code ?? cause.message, limits.whenMissing)))
    child.once('close', (exitCode, signal) => {
      clearTimeout(timer)
      if (exitCode === null) reject(new ProgramError('killed', `"${shown}" was ended by ${signal ?? 'a signal'}`))
      else resolve({ exitCode, stdout: text(chunks.stdout), stderr: text(chunks.stderr) })
    })
  })
}

const text = (chunks: readonly Buffer[]): string => Buffer.concat(chunks).toString('utf8')

export function killGroup(pid: number): void {
  try {
    process.kill(-pid, 'SIGKILL')
  } catch {
    // All of its processes have already exited.
  }
}
