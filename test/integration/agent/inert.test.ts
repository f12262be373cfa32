import { spawn } from 'node:child_process'
import { mkdirSync, openSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { runAgent } from '../../../src/app/agent/run.ts'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { openDurableStore } from '../../../src/lib/disk/durable-store.ts'
import { until } from '../../support/timing.ts'
import { spawnAgent } from './agent-process.ts'
import { createNodeOnDisk, membershipOfOne } from './node-on-disk.ts'

const endings: (() => unknown)[] = []
afterEach(async () => {
  for (const end of endings.splice(0).toReversed()) await end()
})

async function nodeWithDamagedState() {
  const { directory, state, file, remove } = await createNodeOnDisk({ node: 'a1' })
  endings.push(remove)
  const pod = join(directory, 'kubelet', 'pods', '11111111-2222-3333-4444-555555555555')
  mkdirSync(join(pod, 'volumeDevices', 'kubernetes.io~csi', 'pv-1'), { recursive: true })
  const workload = spawn('sleep', ['600'], { detached: true, stdio: 'ignore' })
  endings.push(() => void process.kill(-(workload.pid ?? 0), 'SIGKILL'))
  writeFileSync(join(pod, 'pgid'), String(workload.pid))
  return { configuration: loadConfiguration(file, {}), state, file, pid: workload.pid ?? 0 }
}

const stateOf = (pid: number): string => /^State:\s+(\S)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? '?'

test('an agent with a damaged state file stays up, pauses its workloads, and names the file and the remedy', async () => {
  const { configuration, state, pid } = await nodeWithDamagedState()
  const file = readdirSync(join(state, 'protocol')).find((name) => name.endsWith('.state')) ?? ''
  truncateSync(join(state, 'protocol', file), 20)
  const agent = await runAgent(configuration)
  endings.push(() => agent.stop())
  expect(stateOf(pid)).toBe('T')
  const ready = await fetch(`http://127.0.0.1:${agent.observePort}/readyz`)
  expect(ready.status).toBe(503)
  const text = await ready.text()
  expect(text).toContain(file)
  expect(text).toContain('comes back as a new incarnation')
})

test('an agent starts inert if its state file was deleted', async () => {
  const { configuration, state, pid } = await nodeWithDamagedState()
  const file = readdirSync(join(state, 'protocol')).find((name) => name.endsWith('.state')) ?? ''
  rmSync(join(state, 'protocol', file))
  const agent = await runAgent(configuration)
  endings.push(() => agent.stop())
  expect(stateOf(pid)).toBe('T')
  expect((await fetch(`http://127.0.0.1:${agent.observePort}/readyz`)).status).toBe(503)
})

test.each<readonly [string, (state: string) => Promise<void> | void]>([
  [
    'whose state a later version wrote',
    async (state) => {
      const store = await openDurableStore<unknown>({ directory: join(state, 'protocol'), name: 'protocol', parse: (value) => value })
      await store.save({ incarnation: 'i1', durable: { ofALaterVersion: true } })
      await store.close()
    },
  ],
  [
    'with an unwritable state directory',
    (state) => {
      rmSync(state, { recursive: true })
      writeFileSync(state, 'no directory')
    },
  ],
])('an agent %s pauses its workloads and keeps running', async (_what, spoil) => {
  const { configuration, state, pid } = await nodeWithDamagedState()
  await spoil(state)
  const agent = await runAgent(configuration)
  endings.push(() => agent.stop())
  expect(stateOf(pid)).toBe('T')
  expect(await (await fetch(`http://127.0.0.1:${agent.observePort}/readyz`)).text()).toContain('Next step: ')
})

test('an agent that cannot read its replica records continues, and trusts no replica', async () => {
  const { state, file, remove } = await createNodeOnDisk({
    node: 'a1',
    membership: membershipOfOne('a1'),
    more: { log: { level: 'error' } },
  })
  endings.push(remove)
  const replicas = join(state, 'replicas', 'replicas.state')
  writeFileSync(replicas, 'torn')
  const log = join(state, '..', 'log')
  const agent = spawnAgent(file, { stdout: openSync(log, 'w') })
  endings.push(() => agent.end())
  const url = `http://127.0.0.1:${loadConfiguration(file, {}).observe.port}/readyz`
  await until('it has a permit', 50_000, async () => (await fetch(url)).ok || undefined)
  const line = await until(
    'it says so',
    50_000,
    async () => /.*in doubt until its peer was connected again.*/.exec(readFileSync(log, 'utf8'))?.[0],
  )
  expect(line).toContain(replicas)
})

test('an agent with an invalid configuration reports the error, and contains its node with the valid settings', async () => {
  const { configuration, file, pid } = await nodeWithDamagedState()
  writeFileSync(file, `${readFileSync(file, 'utf8')}\npermitMs: 1\n`)
  const agent = spawnAgent(file)
  endings.push(() => agent.end())
  const page = async () => (await fetch(`http://127.0.0.1:${configuration.observe.port}/readyz`)).text()
  expect(await until('it answers', 50_000, page)).toContain('permitMs: saw an unknown field')
  expect(stateOf(pid)).toBe('T')
  expect(await agent.end('SIGTERM')).toBe(0)
  expect(stateOf(pid)).toBe('T')
})
