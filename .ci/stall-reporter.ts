/** A vitest reporter that ends a run in which a test file makes no progress. vitest's own time limits need a worker that still runs. */
import { execFileSync } from 'node:child_process'
import type { Reporter, TestCase, TestModule } from 'vitest/node'

/** Longer than any test or hook may take. */
const LIMIT_MS = Number(process.env['ROOMFENCE_STALL_MS'] ?? 16 * 60_000)

function descendantsOf(pid: string, processes: readonly string[]): readonly string[] {
  const children = processes.filter((line) => line.split(/\s+/)[1] === pid)
  return children.flatMap((line) => [line, ...descendantsOf(line.split(' ')[0] ?? '', processes)])
}

function endRun(file: string): void {
  const all = execFileSync('ps', ['-e', '-o', 'pid=,ppid=,stat=,time=,wchan:20=,args='], { encoding: 'utf8' }).split('\n')
  const own = descendantsOf(String(process.pid), all.map((line) => line.trim()))
  process.stdout.write(`STALLED: ${file} made no progress for ${LIMIT_MS / 1_000} s. Its run has these processes:\n${own.join('\n')}\n`)
  for (const line of own) {
    try {
      process.kill(Number.parseInt(line), 'SIGKILL')
    } catch {
      // It has ended meanwhile.
    }
  }
  process.exit(1)
}

export default class StallReporter implements Reporter {
  readonly #timers = new Map<string, NodeJS.Timeout>()

  onTestModuleQueued({ moduleId }: TestModule): void {
    this.#timers.set(moduleId, setTimeout(endRun, LIMIT_MS, moduleId).unref())
  }

  onTestCaseResult({ module }: TestCase): void {
    this.#timers.get(module.moduleId)?.refresh()
  }

  onTestModuleEnd({ moduleId }: TestModule): void {
    clearTimeout(this.#timers.get(moduleId))
    this.#timers.delete(moduleId)
  }
}
