/** The shipped agent in this process, whose thread stands still, and the watchdog of its node meanwhile. */
import { execFileSync } from 'node:child_process'
import { closeSync, constants, mkdtempSync, openSync, readSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { runAgent } from '../../../src/app/agent/run.ts'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { sleep, until } from '../../support/timing.ts'
import { createNodeOnDisk, membershipOfOne } from './node-on-disk.ts'

const endings: (() => unknown)[] = []
afterEach(async () => {
  for (const end of endings.splice(0).toReversed()) await end()
})

/** A pipe in place of a device, and what was written to it since it was asked last. */
function createWatchdog() {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-watchdog-'))
  const device = join(folder, 'watchdog')
  const timeoutFile = join(folder, 'timeout')
  execFileSync('mkfifo', [device])
  writeFileSync(timeoutFile, '30')
  const reader = openSync(device, constants.O_RDONLY | constants.O_NONBLOCK)
  endings.push(() => {
    closeSync(reader)
    rmSync(folder, { recursive: true })
  })
  const pets = (): number => {
    try {
      return readSync(reader, Buffer.alloc(4_096))
    } catch {
      return 0
    }
  }
  return { configuration: { kind: 'device', device, timeoutFile, inGuest: 'allow' }, pets }
}

const standStill = (ms: number): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

test('an agent that stalls for four seconds misses no pet, and one that stalls beyond its permit stops petting', async () => {
  const { configuration: watchdog, pets } = createWatchdog()
  const { file, remove } = await createNodeOnDisk({ node: 'a1', membership: membershipOfOne('a1'), more: { watchdog } })
  endings.push(remove)
  const configuration = loadConfiguration(file, {})
  const agent = await runAgent(configuration)
  endings.push(() => agent.stop())
  await until('the watchdog is petted', 30_000, () => pets() > 0)
  // The thread that pets has begun by then.
  await sleep(2_000)

  pets()
  standStill(4_000)
  expect(pets()).toBeGreaterThan(3)

  await sleep(500)
  pets()
  standStill(configuration.timings.permitMs + 1_000)
  pets()
  standStill(2_000)
  expect(pets()).toBe(0)
})
