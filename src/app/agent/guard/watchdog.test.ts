/** Which timeout the agent states for a watchdog. A FIFO and plain files stand in for the device and sysfs. */
import { execFileSync } from 'node:child_process'
import { closeSync, constants, mkdtempSync, openSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { testEnv } from '../../../../test/support/env.ts'
import { ackedBy, agent } from '../../../../test/support/protocol-states.ts'
import { defaultTimings } from '../../../consensus/protocol/timings.ts'
import { NodeWatchdog } from './watchdog.ts'

function openWith(files: Readonly<Record<string, string>>, stallMs = 0) {
  let nowMs = 0
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-petting-'))
  const device = join(folder, 'device')
  execFileSync('mkfifo', [device])
  const reader = openSync(device, constants.O_RDONLY | constants.O_NONBLOCK)
  const write = (name: string, text: string): void => {
    writeFileSync(join(folder, 'new'), text)
    renameSync(join(folder, 'new'), join(folder, name))
  }
  for (const [name, text] of Object.entries({ timeout: '4', ...files })) write(name, text)
  const made = agent('b1')
  ackedBy(made, ['a1', 'a2', 'b2'], 0)
  const stopping = new AbortController()
  const env = testEnv({
    configuration: {
      stateDirectory: folder,
      timings: defaultTimings,
      watchdog: {
        kind: 'device',
        get device() {
          nowMs = stallMs
          return device
        },
        timeoutFile: join(folder, 'timeout'),
      },
    },
    nowMs: () => nowMs,
    state: () => made.state,
    feed: (input) => void made.give(input, 0),
    signal: stopping.signal,
  })
  const petting = new NodeWatchdog(env, { isBlind: () => false, isGuest: () => false, verifiedAtMs: () => 0 })
  onTestFinished(() => {
    stopping.abort()
    closeSync(reader)
    rmSync(folder, { recursive: true })
  })
  nowMs = 0
  petting.review()
  return { made, petting, write, statedMs: () => made.state.process.watchdogMs }
}

test('a watchdog whose time left does not fall is not stated', async () => {
  const { petting, statedMs } = openWith({ timeleft: '4' })
  await vi.waitFor(() => expect(petting.facts().problem ?? '').toMatch('does not fall'), 20_000)
  expect(statedMs()).toBeUndefined()
})

test('a watchdog is stated once its time left has fallen', async () => {
  let seconds = 600
  const { write, statedMs } = openWith({ timeout: '600', timeleft: '600' })
  expect(statedMs()).toBeUndefined()
  await vi.waitFor(() => {
    write('timeleft', String(--seconds))
    expect(statedMs()).toBe(600_000)
  }, 20_000)
})

test('a watchdog that was opened after a long stall is stated only once it may be petted again', () => {
  const { made, petting, statedMs } = openWith({}, 60_000)
  expect([petting.isArmed(), statedMs()]).toEqual([true, undefined])
  ackedBy(made, ['a1', 'a2', 'b2'], 60_000)
  petting.review()
  expect(statedMs()).toBe(4_000)
})

const tested = (result: object) => ({
  'watchdog-test.json': JSON.stringify({ bootId: 'earlier', at: 'noon', timeoutMs: 4_000, ...result }),
})

test.each([
  ['reset early', tested({ afterMs: 3_500 }), 4_000],
  ['reset late', tested({ afterMs: 8_100 }), 8_100],
  ['reset late with a shorter timeout', tested({ timeoutMs: 2_000, afterMs: 4_000 }), 8_000],
  ['reset late with a longer timeout', tested({ timeoutMs: 30_000, afterMs: 33_000 }), 7_000],
  ['did not reset', tested({ afterMs: 13_001, isSurvived: true }), undefined],
  ['is an untested iTCO', { identity: 'iTCO_wdt' }, 8_000],
  ['is a tested iTCO', { identity: 'iTCO_wdt', ...tested({ afterMs: 4_000 }) }, 4_000],
])('the stated timeout of a 4 s watchdog that %s', (_, files, expectedMs) => {
  expect(openWith(files).statedMs()).toBe(expectedMs)
})
