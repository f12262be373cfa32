/** The last resort of the shipped agent as a process of its own: an error that no part of it expected. */
import { spawn } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { until } from '../../support/timing.ts'
import { spawnAgent, startAgentProcess } from './agent-process.ts'
import { createNodeOnDisk, membershipOfOne } from './node-on-disk.ts'

const endings: (() => unknown)[] = []
afterEach(async () => {
  for (const end of endings.splice(0).toReversed()) await end()
})

test('an unexpected error pauses the workloads, ends the agent, and is logged to disk', async () => {
  const { directory, file, state, remove } = await createNodeOnDisk({ node: 'a1', membership: membershipOfOne('a1') })
  endings.push(remove)
  const pod = join(directory, 'kubelet', 'pods', '11111111-2222-3333-4444-555555555555')
  mkdirSync(join(pod, 'volumeDevices', 'kubernetes.io~csi', 'pv-1'), { recursive: true })
  const workload = spawn('sleep', ['600'], { detached: true, stdio: 'ignore' })
  const pid = workload.pid ?? 0
  endings.push(() => process.kill(-pid, 'SIGKILL'))
  writeFileSync(join(pod, 'pgid'), String(pid))
  const isPaused = (): boolean => /^State:\s+T/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'))

  const agent = await startAgentProcess(file, { beside: `process.on('SIGUSR2', () => { throw new Error('a stray one') })` })
  endings.push(() => agent.end())
  await until('it has a permit', 20_000, async () => Number((await agent.status())['permitRemainingSeconds']) > 0)
  expect(isPaused()).toBe(false)
  process.kill(agent.pid, 'SIGUSR2')
  await until('it has ended', 30_000, () => agent.hasEnded())
  expect(isPaused()).toBe(true)
  expect(readFileSync(join(state, 'events.log'), 'utf8')).toContain('a stray one')
})

test('a signal stops an agent cleanly while it waits to learn its room', async () => {
  // No membership on its disk, and an API server that nobody reaches.
  const { file, state, remove } = await createNodeOnDisk({ node: 'a1' })
  endings.push(remove)
  const agent = spawnAgent(file)
  endings.push(() => agent.end())
  await until('it has its state directory', 50_000, () => existsSync(join(state, 'protocol', 'lock')))
  expect(await agent.end('SIGTERM')).toBe(0)
})
