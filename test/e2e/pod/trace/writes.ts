/** What the programs of a container write, by strace from outside: the image has none, and its root file system is read-only. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'

export interface FileCalls {
  /** Paths that were opened to be written, made, renamed to or removed. */
  readonly written: readonly string[]
  /** Whole lines of calls that a read-only file system refused. */
  readonly refused: readonly string[]
}

const WRITING = /O_WRONLY|O_RDWR|O_CREAT|^(?:mkdir|rename|unlink|symlink|link|mknod|truncate|chmod|chown)/

/** Lines of `strace -f`, each with a process's number before it. Pure. */
export function fileCallsIn(trace: string): FileCalls {
  // Where threads call at once, one call is in two lines, and only the second one has its outcome.
  const begun = new Map<string, string>()
  const calls = trace.split('\n').flatMap((line) => {
    const { process = '', text = '' } = /^(?:(?:\[pid\s+)?(?<process>\d+)\]?\s+)?(?<text>.*)$/.exec(line)?.groups ?? {}
    const [, start] = /^(.*) <unfinished \.\.\.>$/.exec(text) ?? []
    if (start !== undefined) {
      begun.set(process, start)
      return []
    }
    const [, end] = /^<\.\.\. \w+ resumed>(.*)$/.exec(text) ?? []
    const call = end === undefined ? text : `${begun.get(process) ?? ''}${end}`
    return WRITING.test(call) ? [call] : []
  })
  const isRefused = (call: string): boolean => / = -1 EROFS /.test(call)
  const paths = calls.filter((call) => !/ = -1 /.test(call)).flatMap((call) => /"(\/[^"]*)"/.exec(call)?.[1] ?? [])
  return { written: [...new Set(paths)].toSorted(), refused: calls.filter(isRefused) }
}

export interface Tracing {
  /** Ends the tracing, if the container has not done that. */
  readonly end: () => Promise<FileCalls>
}

/** @param container as runc knows it. @returns undefined while it does not run yet */
export function traceWrites(runcState: string, container: string): Tracing | undefined {
  const { stdout } = spawnSync('runc', ['--root', runcState, 'state', container], { encoding: 'utf8' })
  const { pid, status } = JSON.parse(stdout || '{}') as { readonly pid?: number; readonly status?: string }
  if (status !== 'running') return undefined
  const tracer = spawn('strace', ['-f', '-qq', '-e', 'trace=%file', '-p', String(pid)], { stdio: ['ignore', 'ignore', 'pipe'] })
  let trace = ''
  tracer.stderr.on('data', (chunk) => (trace += String(chunk)))
  const closed = once(tracer, 'close')
  return {
    end: async () => {
      tracer.kill('SIGINT')
      await closed
      return fileCallsIn(trace)
    },
  }
}
