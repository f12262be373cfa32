import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { WatchdogTrial } from './watchdog-trial.ts'

let directory = ''
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'roomfence-trial-'))
})
afterEach(() => {
  rmSync(directory, { recursive: true })
})

const TIMEOUT_MS = 10_000

function trialOf(boot: string) {
  const clock = { nowMs: 0 }
  const survived: number[] = []
  const trial = new WatchdogTrial(join(directory, 'watchdog-test.json'), boot)
  const times = { nowMs: () => clock.nowMs, isoTime: () => '2026-01-01T00:00:00Z' }
  return { clock, survived, trial, begin: () => trial.begin(TIMEOUT_MS, times as never, (afterMs) => survived.push(afterMs)) }
}

test('the time until the reset is known in the next boot, and not in the current one', async () => {
  const { clock, trial, begin } = trialOf('boot-1')
  expect(trial.measured).toBeUndefined()
  begin()
  clock.nowMs = 10_020
  await vi.waitFor(() => expect(trialOf('boot-2').trial.measured).toMatchObject({ timeoutMs: TIMEOUT_MS, afterMs: 10_020 }))
  expect(trialOf('boot-1').trial.measured).toBeUndefined()
  clock.nowMs = Infinity
})

test('a node that was not reset reports that, and is petted again', async () => {
  const { clock, survived, trial, begin } = trialOf('boot-1')
  begin()
  expect(trial.isRunning).toBe(true)
  clock.nowMs = 25_001
  await vi.waitFor(() => expect(survived).toEqual([25_001]))
  expect(trial.isRunning).toBe(false)
  for (const boot of ['boot-1', 'boot-2']) expect(trialOf(boot).trial.measured).toMatchObject({ isSurvived: true })
})
