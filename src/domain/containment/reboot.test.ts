import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { sleep } from '../../lib/time/clock.ts'
import { LastReset } from './last-reset.ts'
import { realMachine, reboot, type RebootConfiguration } from './reboot.ts'

let folder = ''
let lines: string[] = []
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'roomfence-reboot-'))
  lines = []
  for (const name of ['sysrq', 'kmsg']) writeFileSync(join(folder, name), '')
})
afterEach(() => {
  rmSync(folder, { recursive: true })
})
const text = (name: string) => readFileSync(join(folder, name), 'utf8')
const trigger = (change: Partial<RebootConfiguration> = {}, remember: () => Promise<void> = () => Promise.resolve()) =>
  reboot(
    realMachine({
      rebootMethod: 'sysrq',
      rebootCommand: [],
      sysrqFile: join(folder, 'sysrq'),
      kernelLogFile: join(folder, 'kmsg'),
      ...change,
    }),
    'vm-1 was not paused in time',
    { remember, sleep, shout: (line) => lines.push(`${text('sysrq')} ${line}`) },
  )

describe('a reboot', () => {
  test('writes the reason to the kernel log and to disk, then triggers sysrq, and logs last', async () => {
    const seen: string[] = []
    const remember = async () => void seen.push(text('kmsg'), text('sysrq'))
    expect(await trigger({}, remember)).toBeUndefined()
    expect(seen).toEqual(['<0>roomfence: this node is reset now: vm-1 was not paused in time\n', ''])
    expect(lines).toEqual(['b REBOOTING THIS NODE NOW (sysrq): vm-1 was not paused in time'])
  })

  test('does not wait for a dead disk or a missing kernel log', async () => {
    const never = () => new Promise<void>(() => undefined)
    expect(await trigger({ kernelLogFile: join(folder, 'no/kmsg') }, never)).toBeUndefined()
    expect(text('sysrq')).toBe('b')
    writeFileSync(join(folder, 'sysrq'), '')
    expect(await trigger({}, () => Promise.reject(new Error('EIO')))).toBeUndefined()
    expect(text('sysrq')).toBe('b')
  })

  test('runs the configured command', async () => {
    const rebootCommand = ['/bin/sh', '-c', `echo now > ${folder}/rebooted`]
    expect(await trigger({ rebootMethod: 'command', rebootCommand })).toBeUndefined()
    expect(text('rebooted')).toBe('now\n')
  })

  test('that cannot be triggered is logged and left to the watchdog', async () => {
    const failures: Partial<RebootConfiguration>[] = [
      { sysrqFile: join(folder, 'no-sysrq') },
      { rebootMethod: 'none' },
      ...[[], ['/no/such/program'], ['/bin/false']].map((rebootCommand) => ({ rebootMethod: 'command' as const, rebootCommand })),
    ]
    for (const change of failures) {
      expect(await trigger(change), JSON.stringify(change)).toMatch(/./)
      expect(lines.at(-1)).toMatch(/REBOOT FAILED, the watchdog has to do it: ./)
    }
    expect(existsSync(join(folder, 'no-sysrq'))).toBe(false)
  })
})

describe('the reason of the last reset', () => {
  const reset = { cause: 'pause', reason: 'pause was not verified within 2000 ms', at: '2026-01-01T00:00:00.000Z', bootId: 'boot-1' }
  const file = () => join(folder, 'last-reset.json')

  test('survives the boot, with the number of resets so far', async () => {
    const first = new LastReset(file())
    expect([first.last, first.counts]).toEqual([undefined, {}])
    await first.write(reset)
    await first.write(reset)
    first.close()
    const second = new LastReset(file())
    expect([second.last, second.counts]).toEqual([reset, { pause: 1 }])
    await second.write({ ...reset, cause: 'kill', reason: 'x'.repeat(100_000), bootId: 'boot-2' })
    second.close()
    const third = new LastReset(file())
    expect([third.last?.bootId, third.counts]).toEqual(['boot-2', { pause: 1, kill: 1 }])
    expect(statSync(file()).size).toBe(4096)
    third.close()
  })

  test('is unknown if the file is torn, and is not written after the file is closed', async () => {
    const first = new LastReset(file())
    await first.write(reset)
    first.close()
    await first.write({ ...reset, bootId: 'boot-2' })
    const second = new LastReset(file())
    expect(second.last?.bootId).toBe('boot-1')
    second.close()
    truncateSync(file(), 50)
    const third = new LastReset(file())
    expect([third.last, third.counts]).toEqual([undefined, {}])
    third.close()
  })
})
