/** The thread that pets, on a FIFO in place of a device. */
import { execFileSync } from 'node:child_process'
import { closeSync, constants, mkdtempSync, openSync, readSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, test, vi } from 'vitest'
import { Petter } from './petter.ts'

const endings: (() => unknown)[] = []
afterEach(async () => {
  for (const end of endings.splice(0).toReversed()) await end()
})

const nowMs = (): number => performance.now()

function device() {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-petter-'))
  const file = join(folder, 'watchdog')
  execFileSync('mkfifo', [file])
  const reader = openSync(file, constants.O_RDONLY | constants.O_NONBLOCK)
  const descriptor = openSync(file, constants.O_WRONLY | constants.O_NONBLOCK)
  endings.push(() => {
    closeSync(reader)
    closeSync(descriptor)
    rmSync(folder, { recursive: true })
  })
  /** Since it was asked last. */
  const pets = (): number => {
    const buffer = Buffer.alloc(65_536)
    try {
      return readSync(reader, buffer)
    } catch {
      return 0
    }
  }
  return { descriptor, pets }
}

function petter() {
  const failures: string[] = []
  const made = new Petter({ nowMs, onFailure: (reason) => failures.push(reason), onEnd: (error) => failures.push(String(error)) })
  endings.push(() => made.stop())
  return Object.assign(made, { failures })
}

/** Nothing runs in this thread meanwhile. */
const standStill = (ms: number): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

test('petting continues while the main thread is stalled, and ends at the allowed time', async () => {
  const { descriptor, pets } = device()
  const made = petter()
  made.allowUntil(Infinity)
  made.start({ descriptor, everyMs: 20 })
  await vi.waitFor(() => expect(made.isReady()).toBe(true), { timeout: 30_000 })
  // Forever is no time that anybody may allow.
  expect(pets()).toBe(0)
  made.allowUntil(nowMs() + 1_000)
  standStill(1_500)
  expect(pets()).toBeGreaterThan(5)
  standStill(500)
  expect(pets()).toBe(0)
})

test('a pet that was not allowed when it was due is sent as soon as it is allowed', async () => {
  const { descriptor, pets } = device()
  const made = petter()
  made.start({ descriptor, everyMs: 3_600_000 })
  await vi.waitFor(() => expect(made.isReady()).toBe(true), { timeout: 30_000 })
  made.allowUntil(nowMs() + 60_000)
  await vi.waitFor(() => expect(pets()).toBe(1), { timeout: 30_000 })
})

test('a failed write to the device is reported', async () => {
  const made = petter()
  made.allowUntil(nowMs() + 60_000)
  made.start({ descriptor: -1, everyMs: 10 })
  await vi.waitFor(() => expect(made.failures.length).toBeGreaterThan(0), { timeout: 30_000 })
})
