/** From agents that wait for genesis to the first permits, with the shipped agents on real sockets. */
import { spawn } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { initialise } from '../../../src/app/agent/genesis/init.ts'
import { readStatus } from '../../../src/app/agent/requests/client.ts'
import { runAgent } from '../../../src/app/agent/run.ts'
import { genesisPath, readGenesis } from '../../../src/app/agent/state/membership-source.ts'
import type { Register, WitnessAnswer, WitnessRequest } from '../../../src/consensus/protocol/messages.ts'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { readCluster } from '../../../src/domain/failover/capacity/read-cluster.ts'
import { controlPlaneProblems } from '../../../src/report/room-loss/control-plane.ts'
import { freeUdpPort } from '../../../src/testbed/stand-ins/link/ports.ts'
import { createFailoverBed, type FailoverBed } from '../../support/failover-bed.ts'
import { until } from '../../support/timing.ts'
import { createNodeOnDisk } from './node-on-disk.ts'

const endings: (() => unknown)[] = []
afterEach(async () => {
  for (const end of endings.splice(0).toReversed()) await end()
})

const RESTART_GRACE_MS = 1_500

async function createCluster(): Promise<FailoverBed> {
  const bed = await createFailoverBed()
  endings.push(() => bed.close())
  bed.store.create('namespaces', { metadata: { name: 'roomfence' } })
  return bed
}

/** An agent beside a workload that runs already. */
async function startNode({ server }: FailoverBed, node: string, more: Readonly<Record<string, unknown>> = {}) {
  const { directory, state, file, remove } = await createNodeOnDisk({
    node,
    server: { url: server.url, caPem: server.caPem, token: 'test-token' },
    more: { timings: { restartGraceMs: RESTART_GRACE_MS }, ...more },
  })
  endings.push(remove)
  const pod = join(directory, 'kubelet', 'pods', '11111111-2222-3333-4444-555555555555')
  mkdirSync(join(pod, 'volumeDevices', 'kubernetes.io~csi', 'pv-1'), { recursive: true })
  const workload = spawn('sleep', ['600'], { detached: true, stdio: 'ignore' })
  const pid = workload.pid ?? 0
  endings.push(() => process.kill(-pid, 'SIGKILL'))
  writeFileSync(join(pod, 'pgid'), String(pid))
  const agent = await runAgent(loadConfiguration(file, {}))
  endings.push(() => agent.stop())
  return {
    isPaused: () => /^State:\s+T/m.test(readFileSync(`/proc/${pid}/status`, 'utf8')),
    readiness: async () => {
      const page = await fetch(`http://127.0.0.1:${agent.observePort}/readyz`)
      return { status: page.status, text: await page.text() }
    },
    status: async () => (await readStatus(state)) as Status,
  }
}

interface Status {
  readonly permitRemainingSeconds: number
}

const initOptions = ({ client }: FailoverBed) => ({
  client,
  witness: undefined,
  namespace: 'roomfence',
  roomLabel: 'topology.kubernetes.io/zone',
  preferredRoom: 'room-a',
  nodes: ['a1', 'b1'],
  print: () => undefined,
})

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

test('an installation pauses nothing, however long the agents waited for it, and accepts a control plane in one room', async () => {
  const bed = await createCluster()
  const labels = { 'node-role.kubernetes.io/control-plane': 'true', 'node-role.kubernetes.io/etcd': 'true' }
  await bed.client.patchMerge('/api/v1/nodes/b1', { metadata: { labels } })
  const nodes = [await startNode(bed, 'a1'), await startNode(bed, 'b1')]
  await sleep(2 * RESTART_GRACE_MS)
  let pauses = 0
  const looking = setInterval(() => (pauses += nodes.filter((node) => node.isPaused()).length), 10)
  endings.push(() => clearInterval(looking))
  await initialise(initOptions(bed))
  for (const node of nodes) while ((await node.status()).permitRemainingSeconds <= 0) await sleep(50)
  expect(pauses).toBe(0)
  const settings = { roomLabel: 'topology.kubernetes.io/zone', rooms: ['room-a', 'room-b'], stated: {}, hasTakeover: false }
  const problems = controlPlaneProblems('room-b', await readCluster(bed.client), settings)
  expect(problems.map(({ code }) => code)).toEqual(['ControlPlaneLost', 'ControlPlaneLost'])
})

test('init creates nothing from addresses that agents cannot parse', async () => {
  const bed = await createCluster()
  const agentOf = (port: unknown) => JSON.stringify({ incarnation: 'x', addresses: [{ path: 'node', host: '192.0.2.1', port }] })
  for (const [name, port] of [
    ['a1', 9812],
    ['b1', 'many'],
  ] as const)
    await bed.client.patchMerge(`/api/v1/nodes/${name}`, { metadata: { annotations: { 'roomfence.io/agent': agentOf(port) } } })
  await expect(initialise(initOptions(bed))).rejects.toThrow(/could not read this genesis \(membership: members\.1\.addresses\.0\.port/)
  expect(await readGenesis(bed.client, 'roomfence')).toBeUndefined()
})

test('init stops at a failed check, and continues if an operator accepts it, which is recorded', async () => {
  const bed = await createCluster()
  await startNode(bed, 'a1')
  await startNode(bed, 'b1', { containment: { form: 'processGroup', kubeletDirectory: '/nowhere', podUid: 'agent', rebootMethod: 'none' } })
  bed.store.create('nodes', { metadata: { name: 'c1', labels: { 'topology.kubernetes.io/zone': 'room-c' } }, spec: {}, status: {} })
  const refusal = await until('both agents have said who they are', 10_000, async () => {
    const text = String(await initialise(initOptions(bed)).catch((error: unknown) => error))
    return text.includes('has not started') ? undefined : text
  })
  expect(refusal).toContain('rooms: room-a, room-b, room-c')
  expect(refusal).toContain('b1: the agent sees the pods of its node: ')
  expect(refusal).toContain('--by NAME --accept NotTwoRooms --accept NodeUnfit')
  expect(await readGenesis(bed.client, 'roomfence')).toBeUndefined()
  // Releases name a check by its sentence.
  const accepted = { lines: ['NotTwoRooms', 'every node can do its part'], by: 'ada' }
  await initialise({ ...initOptions(bed), accepted })
  const { data } = (await bed.client.get(genesisPath('roomfence'))) as { readonly data: { readonly accepted: string } }
  expect(JSON.parse(data.accepted)).toEqual(accepted)
})

test('an init that was interrupted after it wrote the witness is finished by the next one', async () => {
  const bed = await createCluster()
  for (const node of ['a1', 'b1']) await startNode(bed, node)
  const registers: Register[] = []
  const witness = {
    request: async (request: WitnessRequest): Promise<WitnessAnswer> => {
      const [register] = registers
      if (request.kind === 'swap' && register) return { kind: 'conflict', id: request.id, register }
      if (request.kind === 'swap') registers.push({ ...request.register, version: 1 })
      return { kind: 'failed', id: request.id, reason: 'no answer' }
    },
  }
  const init = () => initialise({ ...initOptions(bed), witness })
  while (registers.length === 0) await init().catch(() => sleep(50))
  expect(await readGenesis(bed.client, 'roomfence')).toBeUndefined()
  const theirs = registers[0]?.membership.clusterId
  await expect(initialise({ ...initOptions(bed), witness, preferredRoom: 'room-b' })).rejects.toThrow(
    `the witness already serves cluster ${theirs}`,
  )
  expect((await init()).clusterId).toBe(theirs)
})

test('init creates nothing if a firewall drops heartbeats, and names the affected nodes', async () => {
  const bed = await createCluster()
  // What a1 sends to b1 comes to a port where nobody listens.
  const dropped = [{ path: 'node', host: '127.0.0.1', port: await freeUdpPort('127.0.0.1') }]
  const nodes = [await startNode(bed, 'a1', { peerAddresses: { b1: dropped } }), await startNode(bed, 'b1')]
  for (const node of nodes)
    expect(await node.readiness()).toEqual({
      status: 200,
      text: 'this agent waits for genesis: run roomfence init once every agent runs\n',
    })
  const refusal = await initialise({ ...initOptions(bed), hearTimeoutMs: 8_000 }).catch((error: unknown) => error)
  expect(String(refusal)).toContain('\n  agent on  does not hear\n  b1        a1\nopen UDP ')
  expect(await readGenesis(bed.client, 'roomfence')).toBeUndefined()
  await sleep(RESTART_GRACE_MS)
  expect(nodes.map((node) => node.isPaused())).toEqual([false, false])
})

test('init creates nothing if the configured timings differ, and names the difference', async () => {
  const bed = await createCluster()
  await startNode(bed, 'a1')
  await startNode(bed, 'b1', { timings: { permitMs: 9_000 } })
  const refusal = await until('both agents have said who they are', 10_000, async () => {
    const text = String(await initialise(initOptions(bed)).catch((error: unknown) => error))
    return text.includes('has not started') ? undefined : text
  })
  expect(refusal).toContain('\n  timings.permitMs is 9000 on b1, and 5000 on a1\n')
  expect(await readGenesis(bed.client, 'roomfence')).toBeUndefined()
})
