/** The agent's pod of deploy/, from the image of the Dockerfile, under runc: from the start to a permit, and what it must do without one. */
import { execFileSync, spawn } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { until } from '../../support/timing.ts'
import { agentPod } from './agent.ts'
import { isFrozen } from './cgroups.ts'
import { probeOnce, type ProbePlace, started, type Watching, watchLiveness } from './probes.ts'
import { onlyContainer } from './translate/bundle-config.ts'
import { type Tracing, traceWrites } from './trace/writes.ts'
import { type NodeName, nodeNames, openTwoNodes, type Running, type TwoNodes } from './two-nodes.ts'
import { withoutAgent } from '../../support/metrics-page.ts'

let nodes: TwoNodes
let witness: Running
const agents = new Map<NodeName, Running>()
const watched = new Map<NodeName, Watching>()
const kills: string[] = []
const container = onlyContainer(agentPod())
let tracing: Tracing | undefined

const place = (name: NodeName): ProbePlace => ({ address: nodes.node(name).address, container })
/** The answer to the readiness probe. */
const readinessOf = async (name: NodeName): Promise<string> =>
  (await probeOnce(container.readinessProbe ?? { httpGet: { path: '', port: '' } }, place(name))).answer
const metric = async (name: NodeName, line: string): Promise<boolean> => {
  const response = await fetch(`http://${nodes.node(name).address}:9810/metrics`)
  return withoutAgent(await response.text()).includes(`\n${line}\n`)
}

const start = async (name: NodeName): Promise<void> => {
  const agent = nodes.startAgent(name)
  agents.set(name, agent)
  const { program } = agent
  const early = program.ended.then((ended) => {
    throw new Error(`${name}: ${ended}\n${program.logTail(20)}`)
  })
  await Promise.race([started(place(name)), early])
  watched.set(
    name,
    watchLiveness(place(name), (answer) => kills.push(`${name}: ${answer}`)),
  )
}
const powerOff = async (name: NodeName): Promise<void> => {
  watched.get(name)?.stop()
  const agent = agents.get(name)
  if (agent !== undefined) await nodes.powerOff(agent, name)
}

beforeAll(async () => {
  nodes = await openTwoNodes()
})
afterAll(async () => {
  for (const one of watched.values()) one.stop()
  await nodes?.close()
})

test('agents start, and log that they wait for genesis', async () => {
  witness = nodes.startWitness()
  await Promise.all(nodeNames.map(start))
  for (const name of nodeNames) expect(await readinessOf(name)).toContain('run roomfence init')
  expect(witness.program.isRunning()).toBe(true)
})

test('the init Job creates genesis, and every agent gets a permit', async () => {
  await until('init says that it has made genesis', 60_000, async () => {
    const init = nodes.startInit()
    const ended = await init.program.ended
    if (ended !== 'code 0') throw new Error(`${ended}\n${init.program.logTail(20)}`)
    return true
  })
  for (const name of nodeNames) await until(`${name} has a permit`, 30_000, async () => (await readinessOf(name)) === '200 ok')
  for (const name of nodeNames) expect(await metric(name, 'roomfence_watchdog_armed 1')).toBe(true)
})

test('an agent that loses its permit pauses the pods of its node, verifies it, and resumes them with the next permit', async () => {
  const uid = '0d0d0d0d-0000-4000-8000-000000000001'
  const directory = join(nodes.node('b1').kubeletDirectory, 'pods', uid)
  mkdirSync(join(directory, 'volumeDevices', 'kubernetes.io~csi', 'pv-1'), { recursive: true })
  const folder = nodes.lab.cgroupOf('b1').workloadFolder(uid)
  const workload = spawn('sh', ['-c', `echo $$ > ${folder}/cgroup.procs && exec sleep infinity`], { stdio: 'ignore' })
  try {
    await witness.program.kill()
    await powerOff('a1')
    await until('b1 is without a permit', 60_000, async () => (await readinessOf('b1')).includes('no permit'))
    await until('its pod stands still', 10_000, () => isFrozen(folder))
    await until('the agent has verified that', 10_000, async () => metric('b1', 'roomfence_containment_verified 1'))

    witness = nodes.startWitness()
    await start('a1')
    await until('b1 is ready again', 60_000, async () => (await readinessOf('b1')) === '200 ok')
    await until('its pod runs on', 10_000, () => !isFrozen(folder))
  } finally {
    workload.kill('SIGKILL')
  }
})

test('the host has a command that queries the agent without a container tool', () => {
  const answer = execFileSync(join(nodes.node('b1').stateDirectory, 'roomfence'), ['status', '-o', 'json'], { encoding: 'utf8' })
  const { node, epoch, containment } = JSON.parse(answer) as { node: string; epoch: number; containment: { blindness?: string } }
  expect([node, containment.blindness ?? 'sees all']).toEqual(['b1', 'sees all'])
  expect(epoch).toBeGreaterThanOrEqual(0)
})

test('its nft is newer than 1.0.6, which crashes beside the sets of a current firewall', () => {
  const [runc = '', ...inside] = agents.get('b1')?.prepared.inside('nft', '--version') ?? []
  const [, version = ''] = /v([\d.]+)/.exec(execFileSync(runc, inside, { encoding: 'utf8' })) ?? []
  expect(version.localeCompare('1.0.6', 'en', { numeric: true })).toBe(1)
})

test('the installed boot guard holds a pod until the next agent takes over and resumes it', async () => {
  const { kubeletDirectory, stateDirectory } = nodes.node('b1')
  const cgroup = nodes.lab.cgroupOf('b1')
  const agent = agents.get('b1')
  const configuration = ['--config', '/etc/roomfence/config/roomfence.yaml']
  const host = ['--state-directory', stateDirectory, '--cgroup-root', cgroup.folder]
  const [runc = '', ...inside] = agent?.prepared.inside('roomfence', 'boot-guard-install', ...configuration, ...host) ?? []
  execFileSync(runc, inside)
  // The one thing that a simulated node has elsewhere than its containers.
  const installed = join(stateDirectory, 'boot-guard')
  const settings = JSON.parse(readFileSync(join(installed, 'settings.json'), 'utf8')) as object
  writeFileSync(join(installed, 'settings.json'), JSON.stringify({ ...settings, kubeletDirectory }))
  await powerOff('b1')

  const args = [join(installed, 'roomfence.mjs'), 'boot-guard', '--settings', join(installed, 'settings.json')]
  const guard = nodes.keeper.start({ name: 'boot-guard', command: join(installed, 'node'), args })
  await until('the guard stands', 30_000, () => guard.logTail().includes('are held until'))
  const uid = '0d0d0d0d-0000-4000-8000-000000000002'
  mkdirSync(join(kubeletDirectory, 'pods', uid, 'volumeDevices', 'kubernetes.io~csi', 'pv-2'), { recursive: true })
  const folder = cgroup.workloadFolder(uid)
  await until('the pod is held before its first process', 10_000, () => isFrozen(folder))
  const written = join(nodes.keeper.directory, 'written-by-a-held-pod')
  const workload = spawn('sh', ['-c', `echo $$ > ${folder}/cgroup.procs && echo x > ${written} && exec sleep infinity`], {
    stdio: 'ignore',
  })
  try {
    const starting = start('b1')
    await until('the agent is traced from its start', 10_000, () => {
      tracing = traceWrites(nodes.lab.state, 'b1-agent')
      return tracing !== undefined
    })
    await starting
    expect(await guard.ended).toBe('code 0')
    expect(guard.logTail()).toContain('the agent has taken over')
    await until('b1 has a permit', 60_000, async () => (await readinessOf('b1')) === '200 ok')
    await until('the pod runs', 10_000, () => existsSync(written))
  } finally {
    workload.kill('SIGKILL')
  }
})

test('it thaws a volume whose other replica was lost with its room', async () => {
  await nodes.volume.open('b1')
  await Promise.all([powerOff('a1'), nodes.volume.powerOff('a1')])
  await until('the volume stands still', 30_000, () => nodes.volume.isFrozen('b1'))
  await until('it can be written again', 90_000, () => !nodes.volume.isFrozen('b1'))
})

test('it writes only where the DaemonSet allows', async () => {
  const calls = (await tracing?.end()) ?? { written: [], refused: [] }
  const writable = (container.volumeMounts ?? []).filter(({ readOnly }) => readOnly !== true).map(({ mountPath }) => mountPath)
  expect(calls.refused).toEqual([])
  // A link in the image.
  const written = calls.written.map((path) => path.replace(/^\/var\/lock\//, '/run/lock/'))
  expect(written).toContain('/run/lock/drbd-147-1000')
  // Devices and the kernel's files are no files of the image.
  expect(written.filter((path) => !['/dev', '/proc', ...writable].some((folder) => path.startsWith(`${folder}/`)))).toEqual([])
})

test('an agent stops cleanly, no probe would have killed one, and no watchdog has reset a node', async () => {
  for (const one of watched.values()) one.stop()
  const program = agents.get('b1')?.program
  await program?.stop('SIGTERM', (agentPod().terminationGracePeriodSeconds ?? 30) * 1000)
  expect(await program?.ended).toBe('code 0')
  expect({ kills, resets: nodes.resets }).toEqual({ kills: [], resets: [] })
})
