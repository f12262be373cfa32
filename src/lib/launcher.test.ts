import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { Launcher, type LaunchLimits, textOf } from './launcher.ts'

const LIMITS = { timeoutMs: 30_000, outputLimitBytes: 1_000_000 }
let launcher: Launcher
let folder: string

beforeEach(() => {
  launcher = new Launcher()
  folder = mkdtempSync(join(tmpdir(), 'roomfence-launcher-'))
})
afterEach(() => {
  launcher.stop()
  rmSync(folder, { recursive: true })
})

async function script(text: string, limits: Partial<LaunchLimits> = {}) {
  const result = await launcher.run('sh', ['-c', text], { ...LIMITS, ...limits })
  return { ...result, stdout: textOf(result.stdout) }
}
const shellPid = async (): Promise<number> => Number((await script('echo $PPID')).stdout)
const untilGone = (pid: number) =>
  vi.waitFor(() => expect(!existsSync(`/proc/${pid}`) || readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ')).toBe(true), 30_000)

test('passes arguments as text, and returns both streams and the exit code', async () => {
  const words = ["it's", '$(echo no)', 'two\nlines; }', '', 'é*']
  const result = await launcher.run('sh', ['-c', 'printf "%s|" "$@"; printf failed >&2; exit 11', 'sh', ...words], LIMITS)
  expect({ ...result, stdout: textOf(result.stdout) }).toEqual({ exitCode: 11, stdout: `${words.join('|')}|`, stderr: 'failed' })
  expect((await script('head -c 500000 /dev/zero')).stdout).toHaveLength(500_000)
})

test('reuses a shell, and gives a program none of the files of this process', async () => {
  const watchdog = openSync(join(folder, 'watchdog'), 'w')
  const pid = await shellPid()
  expect(pid).not.toBe(process.pid)
  expect(await shellPid()).toBe(pid)
  expect((await script('ls -l /proc/$PPID/fd /proc/$$/fd')).stdout).not.toContain('watchdog')
  closeSync(watchdog)
})

test('has no queue: a program does not wait for another', async () => {
  const waiting = script(`until [ -e ${folder}/go ]; do sleep 0.02; done`)
  await script(`touch ${folder}/go`)
  expect((await waiting).exitCode).toBe(0)
})

test.each([
  ['/nonexistent', [], {}, 'not-found'],
  ['/dev/null', [], {}, 'not-startable'],
  ['sh', ['-c', 'kill -9 $$'], {}, 'killed'],
  ['yes', [], {}, 'output-limit'],
  ['sleep', ['30'], { timeoutMs: 50 }, 'timeout'],
])('%s %j fails with its cause, and the next program runs', async (program, words, limits, code) => {
  await expect(launcher.run(program, words, { ...LIMITS, ...limits })).rejects.toMatchObject({ code })
  expect((await script('true')).exitCode).toBe(0)
})

test('a command for a shell that hangs fails at its timeout, and does not run later', async () => {
  const pid = await shellPid()
  process.kill(pid, 'SIGSTOP')
  await expect(script(`touch ${folder}/ran`, { timeoutMs: 50 })).rejects.toMatchObject({ code: 'timeout' })
  await untilGone(pid)
  expect(existsSync(join(folder, 'ran'))).toBe(false)
})

test('if a shell dies, its program is killed and not run again', async () => {
  await expect(script(`echo $$ >> ${folder}/runs; kill -9 $PPID; exec sleep 60`)).rejects.toMatchObject({ code: 'killed' })
  await script('true')
  const runs = readFileSync(join(folder, 'runs'), 'utf8').trim().split('\n')
  expect(runs).toHaveLength(1)
  await untilGone(Number(runs[0]))
})

test('a shell starts nothing once its agent is gone', async () => {
  const agent = spawn(process.execPath, [
    '--input-type=module',
    '--eval',
    `import { Launcher, textOf } from ${JSON.stringify(join(import.meta.dirname, 'launcher.ts'))}
    const [launcher, limits] = [new Launcher(), ${JSON.stringify(LIMITS)}]
    const pid = Number(textOf((await launcher.run('sh', ['-c', 'echo $PPID'], limits)).stdout))
    process.kill(pid, 'SIGSTOP')
    void launcher.run('touch', ['${folder}/ran'], limits)
    setTimeout(() => process.stdout.write(String(pid), () => process.kill(process.pid, 'SIGKILL')), 100)`,
  ])
  const [[output]] = await Promise.all([once(agent.stdout, 'data'), once(agent, 'exit')])
  process.kill(Number(String(output)), 'SIGCONT')
  await untilGone(Number(String(output)))
  expect(existsSync(join(folder, 'ran'))).toBe(false)
})
