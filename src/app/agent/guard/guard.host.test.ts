/** The guard of a host that was suspended. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { testEnv } from '../../../../test/support/env.ts'
import { ackedBy, agent } from '../../../../test/support/protocol-states.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import { parseConfiguration } from '../../../domain/config/load.ts'
import { PodGuard } from './guard.ts'
import { realGuardHost } from './guard-host.ts'

function startGuard(nowMs: () => number) {
  const stateDirectory = mkdtempSync(join(tmpdir(), 'roomfence-guard-'))
  const made = agent('b1')
  const file = {
    node: 'b1',
    paths: [{ name: 'node', listenHost: '127.0.0.1', listenPort: 1 }],
    stateDirectory,
    keys: { file: '/nonexistent' },
    watchdog: { kind: 'none' },
    containment: { form: 'processGroup', kubeletDirectory: stateDirectory, rebootMethod: 'none' },
  }
  const stopping = new AbortController()
  const configuration = parseConfiguration(JSON.stringify(file))
  const env = testEnv({ configuration, nowMs, state: () => made.state, feed: (input) => void made.give(input, 0), signal: stopping.signal })
  const guard = new PodGuard(env, { elseSecuredUntilMs: () => Infinity } as never, realGuardHost(env))
  onTestFinished(() => {
    stopping.abort()
    rmSync(stateDirectory, { recursive: true })
  })
  return { guard, made }
}

test('the permit ends when the monotonic clock has fallen behind the boot time', () => {
  let sleptMs = 0
  const { guard, made } = startGuard(() => performance.now() - sleptMs)
  ackedBy(made, ['a1', 'a2', 'b2'], 0)
  guard.review()
  expect(hasPermit(made.state, 0)).toBe(true)
  sleptMs = 60_000
  guard.review()
  expect(hasPermit(made.state, 0)).toBe(false)
})
