/** What the guard makes of a soft reboot and a suspend of its host. */
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { ackedBy, agent } from '../../../../test/support/protocol-states.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import { parseConfiguration } from '../../../domain/config/load.ts'
import { createLog } from '../../../lib/observe/log.ts'
import { createMetrics } from '../../../lib/observe/metrics.ts'
import { createGuard } from './guard.ts'
import { hostStoppingFile } from './host-shutdown.ts'

function startAfterSoftReboot(nowMs = () => performance.now()) {
  const stateDirectory = mkdtempSync(join(tmpdir(), 'roomfence-guard-'))
  const marker = hostStoppingFile(stateDirectory)
  writeFileSync(marker, 'boot1')
  const made = agent('b1')
  const file = {
    node: 'b1',
    paths: [{ name: 'node', listenHost: '127.0.0.1', listenPort: 1 }],
    stateDirectory,
    keys: { file: '/nonexistent' },
    watchdog: { kind: 'none' },
    containment: { form: 'processGroup', kubeletDirectory: stateDirectory, rebootMethod: 'none' },
  }
  const guard = createGuard({
    configuration: parseConfiguration(JSON.stringify(file)),
    client: undefined,
    drbd: {} as never,
    distrustReplicas: async () => undefined,
    elseSecuredUntilMs: () => Infinity,
    log: createLog('fatal', 'b1'),
    metrics: createMetrics(),
    nowMs,
    state: () => made.state,
    feed: (input) => void made.give(input, 0),
  })
  onTestFinished(() => {
    guard.stop()
    rmSync(stateDirectory, { recursive: true })
  })
  return { guard, made, marker }
}

test('a new agent removes the marker of the shutdown before it', () => {
  expect(existsSync(startAfterSoftReboot().marker)).toBe(false)
})

test('the permit ends when the monotonic clock has fallen behind the boot time', () => {
  let sleptMs = 0
  const { guard, made } = startAfterSoftReboot(() => performance.now() - sleptMs)
  ackedBy(made, ['a1', 'a2', 'b2'], 0)
  guard.review()
  expect(hasPermit(made.state, 0)).toBe(true)
  sleptMs = 60_000
  guard.review()
  expect(hasPermit(made.state, 0)).toBe(false)
})
