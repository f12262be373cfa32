/** A FIFO stands for the device: what is written to it can be read back. */
import { spawnSync } from 'node:child_process'
import { closeSync, constants, mkdtempSync, openSync, readSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { openWatchdog, type Watchdog } from './watchdog.ts'

let folder = ''
let device = ''
let reader = -1

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'roomfence-watchdog-'))
  device = join(folder, 'watchdog')
  spawnSync('mkfifo', [device])
  reader = openSync(device, constants.O_RDONLY | constants.O_NONBLOCK)
  writeFileSync(join(folder, 'timeout'), '5\n')
})
afterEach(() => {
  if (reader >= 0) closeSync(reader)
  rmSync(folder, { recursive: true, force: true })
})

const opened = (nowayout?: string): Watchdog => {
  const nowayoutFile = nowayout === undefined ? undefined : join(folder, 'nowayout')
  if (nowayoutFile !== undefined) writeFileSync(nowayoutFile, `${nowayout}\n`)
  const watchdog = openWatchdog({ kind: 'device', device, timeoutFile: join(folder, 'timeout'), nowayoutFile })
  if (watchdog === undefined) throw new Error('none')
  return watchdog
}
/** What was written since; undefined while it is open and silent, '' once it is closed. */
const received = (): string | undefined => {
  const buffer = Buffer.alloc(100)
  try {
    return buffer.toString('latin1', 0, readSync(reader, buffer))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EAGAIN') return undefined
    throw error
  }
}

describe('a watchdog', () => {
  test('is not opened if none is configured', () => {
    expect(openWatchdog({ kind: 'none' })).toBeUndefined()
  })

  test('is armed by opening it, and each pet writes one byte other than the magic character', () => {
    const watchdog = opened()
    expect([watchdog.timeoutMs, watchdog.mayDisarm]).toEqual([5000, true])
    expect(received()).toBeUndefined()
    expect([watchdog.pet(), watchdog.pet()]).toEqual([undefined, undefined])
    expect(received()).toBe('\0\0')
    watchdog.abandon()
  })

  test('gets its timeout once before it is opened, and is disarmed if the driver chose another', () => {
    const timeoutFile = join(folder, 'timeout')
    const set: number[] = []
    const openWith = (timeoutSeconds: number, taken = timeoutSeconds) =>
      openWatchdog({ kind: 'device', device, timeoutFile, timeoutSeconds }, (_, seconds) => {
        expect(received()).toBe('')
        set.push(seconds)
        writeFileSync(timeoutFile, `${taken}\n`)
      })
    const watchdog = openWith(8)
    expect([watchdog?.timeoutMs, watchdog?.disarm()]).toEqual([8000, undefined])
    received()
    openWith(8)?.disarm()
    received()
    expect(set).toEqual([8])
    expect(() => openWith(9, 10)).toThrow('watchdog.timeoutSeconds is 9, and the watchdog has taken 10')
    expect([received(), received()]).toEqual(['V', ''])
    expect(() => openWatchdog({ kind: 'device', device, timeoutFile, timeoutSeconds: 7 })).toThrow('does not take a timeout of 7 s')
  })

  test('is disarmed by a magic close, and stays armed after a plain close', () => {
    const disarmed = opened()
    expect(disarmed.disarm()).toBeUndefined()
    expect([received(), received()]).toEqual(['V', ''])
    expect(disarmed.pet()).toMatch(/is closed/)
    const abandoned = opened()
    abandoned.pet()
    abandoned.abandon()
    abandoned.abandon()
    expect([received(), received()]).toEqual(['\0', ''])
  })

  test('with nowayout stays open and can still be petted', () => {
    const watchdog = opened('1')
    expect(watchdog.disarm()).toMatch(/nowayout/)
    expect(received()).toBeUndefined()
    expect(watchdog.pet()).toBeUndefined()
    watchdog.abandon()
    expect(opened('0').disarm()).toBeUndefined()
  })

  test('reports a write that fails, and never waits for a reader', () => {
    const watchdog = opened()
    let last = watchdog.pet()
    for (let count = 0; last === undefined && count < 1_100_000; count += 1) last = watchdog.pet()
    expect(last).toMatch(/EAGAIN/)
    closeSync(reader)
    reader = -1
    expect(watchdog.pet()).toMatch(/EPIPE.*reset in 5000 ms/)
    watchdog.abandon()
  })

  test('that cannot be opened gives the reason and the remedy, and is not armed with an unknown timeout', () => {
    const at = (change: { device?: string; timeout?: string; timeoutFile?: string }) => () => {
      if (change.timeout !== undefined) writeFileSync(join(folder, 'timeout'), change.timeout)
      openWatchdog({ kind: 'device', device: change.device ?? device, timeoutFile: change.timeoutFile ?? join(folder, 'timeout') })
    }
    expect(at({ device: join(folder, 'none') })).toThrow(
      expect.objectContaining({ code: 'missing', message: expect.stringMatching(/softdog/) }),
    )
    expect(at({ device: folder })).toThrow(expect.objectContaining({ code: 'not-openable' }))
    expect(at({ timeoutFile: join(folder, 'none') })).toThrow(expect.objectContaining({ code: 'timeout-unknown' }))
    for (const timeout of ['', '0', '-5', '2.5', '5s']) expect(at({ timeout }), timeout).toThrow(/whole seconds from 1/)
    writeFileSync(join(folder, 'timeout'), '5')
    expect(() => opened('maybe')).toThrow(/must be 0 or 1/)
    // None of these has opened the device: a reader would see the end of a writer.
    expect(received()).toBe('')
    closeSync(reader)
    reader = -1
    expect(at({})).toThrow(expect.objectContaining({ code: 'missing' }))
  })
})

describe('a watchdog beside another one', () => {
  /** /dev/null takes all that is written to it, and is device 1:3. */
  const openNull = (facts: Readonly<Record<string, string>>) => () => {
    for (const [name, text] of Object.entries(facts)) writeFileSync(join(folder, name), `${text}\n`)
    return openWatchdog({ kind: 'device', device: '/dev/null', timeoutFile: join(folder, 'timeout') })
  }

  test('is used if the timeout file belongs to the same device', () => {
    const watchdog = openNull({ dev: '1:3', identity: 'Software Watchdog', state: 'active' })()
    expect(watchdog).toMatchObject({ timeoutMs: 5000, identity: 'Software Watchdog' })
    watchdog?.abandon()
  })

  test('is not opened if the timeout file belongs to another device or to none', () => {
    const another = openNull({ dev: '247:0', identity: 'Software Watchdog', state: 'inactive' })
    expect(another).toThrow(
      expect.objectContaining({ code: 'another', message: expect.stringMatching(/1:3.*247:0 \(Software Watchdog\)/) }),
    )
    rmSync(join(folder, 'dev'))
    expect(openNull({})).toThrow(/of no device/)
  })

  test('whose timer does not run after it was opened is not relied on', () => {
    expect(openNull({ dev: '1:3', state: 'inactive' })).toThrow(/is inactive after it was opened/)
  })
})

test.each([
  ['options', '0x8580', 'only raises an alarm'],
  ['identity', 'iamt_wdt', 'only raises an alarm'],
  ['options', '0x8080', 'has no magic close'],
])('a watchdog with %s %s is refused', (file, value, reason) => {
  writeFileSync(join(folder, file), `${value}\n`)
  expect(() => opened()).toThrow(reason)
})

test.each([
  ['0x8180', '0'],
  ['0x8080', '1'],
])('a watchdog with options %s and nowayout %s outlives the agent, and is used', (options, nowayout) => {
  writeFileSync(join(folder, 'options'), options)
  const watchdog = opened(nowayout)
  watchdog.abandon()
  expect(watchdog.options).toBe(options)
})
