/** The bundle at work: witness, two agents and init as processes, with the rights of deploy/ and no others, up to a permit for each agent. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { closeSync, constants, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { buildBundle } from '../../../deploy/build.ts'
import { type ApiServer, startApiServer } from '../../../src/testbed/stand-ins/apiserver/server.ts'
import { createAuthority } from '../../../src/lib/tls.ts'
import { imageFlags } from '../../support/image-flags.ts'
import { ownMemoryMb } from '../../support/own-memory.ts'
import { createOwnPod, OWN_POD_UID } from '../../support/own-pod.ts'
import { allManifests, applyManifests } from './manifests.ts'
import { withoutAgent } from '../../support/metrics-page.ts'

/** An agent is on every node. */
const MAX_OWN_MB = 80

interface Running {
  readonly name: string
  readonly child: ChildProcess
  output: string
}

const nodes = { a1: 'room-a', b1: 'room-b' } as const
type Node = keyof typeof nodes
const names: readonly Node[] = ['a1', 'b1']
const programs: Running[] = []
let folder = ''
let server: ApiServer
let witnessPort = 0
const heartbeatPorts = new Map<Node, number>()
const observePorts = new Map<Node, number>()
/** Of the pipes that stand for watchdogs. */
const readers: number[] = []

async function freeTcpPort(): Promise<number> {
  const listening = createServer().listen(0, '127.0.0.1')
  await once(listening, 'listening')
  const { port } = listening.address() as AddressInfo
  listening.close()
  await once(listening, 'close')
  return port
}

async function freeUdpPort(): Promise<number> {
  const socket = createSocket('udp4').bind(0, '127.0.0.1')
  await once(socket, 'listening')
  const { port } = socket.address()
  socket.close()
  await once(socket, 'close')
  return port
}

function start(name: string, parameters: readonly string[]): Running {
  const child = spawn(process.execPath, [...imageFlags(), join(folder, 'roomfence.mjs'), ...parameters], {
    env: { PATH: '/usr/bin:/bin' },
    cwd: folder,
  })
  const running: Running = { name, child, output: '' }
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (running.output += chunk.toString()))
  programs.push(running)
  return running
}

const hasEnded = ({ child }: Running): boolean => child.exitCode !== null || child.signalCode !== null
async function exitCodeOf(running: Running): Promise<number | null> {
  if (!hasEnded(running)) await once(running.child, 'exit')
  return running.child.exitCode
}

async function eventually<T>(what: string, look: () => Promise<T | undefined>): Promise<T> {
  const untilMs = performance.now() + 45_000
  for (;;) {
    const found = await look()
    if (found !== undefined) return found
    if (performance.now() > untilMs)
      throw new Error(`not within 45 s: ${what}\n${programs.map(({ name, output }) => `${name}:\n${output.slice(-2_000)}`).join('\n')}`)
    await new Promise((resolve) => setTimeout(resolve, 100))
  }
}

const pageOf = (node: Node, path: string): Promise<{ readonly status: number; readonly text: string } | undefined> =>
  fetch(`http://127.0.0.1:${observePorts.get(node)}${path}`).then(
    async (answer) => ({ status: answer.status, text: await answer.text() }),
    () => undefined,
  )

function file(name: string, text: string): string {
  const path = join(folder, name)
  writeFileSync(path, text, { mode: 0o600 })
  return path
}

const configurationOf = (node: Node, kubeconfig: string): string =>
  file(
    `${node}-${kubeconfig}.yaml`,
    `node: ${node}
cluster: { kubeconfig: ${join(folder, kubeconfig)} }
paths: [{ name: node, listenHost: 127.0.0.1, listenPort: ${heartbeatPorts.get(node)} }]
keys: { file: ${join(folder, 'key')} }
witness:
  kind: http
  url: https://127.0.0.1:${witnessPort}
  caFile: ${join(folder, 'ca.crt')}
  tokenFile: ${join(folder, 'token')}
stateDirectory: ${join(folder, node)}
containment: { form: processGroup, kubeletDirectory: ${join(folder, 'kubelet')}, podUid: ${OWN_POD_UID}, rebootMethod: none }
drbd: { procDrbd: ${join(folder, 'no-drbd')} }
observe: { host: 127.0.0.1, port: ${observePorts.get(node)} }
watchdog: { kind: device, device: ${join(folder, `${node}-watchdog`)}, timeoutFile: ${join(folder, 'timeout')}, inGuest: allow }
`,
  )

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'roomfence-bundle-'))
  await buildBundle(join(folder, 'roomfence.mjs'))
  server = await startApiServer({
    tokens: {
      admin: { name: 'admin', groups: ['system:masters'] },
      agent: { name: 'system:serviceaccount:roomfence:roomfence', groups: [] },
      init: { name: 'system:serviceaccount:roomfence:roomfence-init', groups: [] },
    },
  })
  await applyManifests({ url: server.url, caPem: server.caPem, token: 'admin' }, allManifests())
  for (const [name, room] of Object.entries(nodes))
    server.store.create('nodes', { metadata: { name, labels: { 'topology.kubernetes.io/zone': room } } })
  for (const who of ['agent', 'init']) file(who, server.kubeconfig(who))
  witnessPort = await freeTcpPort()
  for (const node of names) {
    heartbeatPorts.set(node, await freeUdpPort())
    observePorts.set(node, await freeTcpPort())
  }
  createOwnPod(join(folder, 'kubelet'))
  const authority = createAuthority()
  const { certificatePem, keyPem } = authority.server('witness', ['127.0.0.1'])
  file('ca.crt', authority.certificatePem)
  file('tls.crt', certificatePem)
  file('tls.key', keyPem)
  file('timeout', '30')
  for (const node of names) {
    const device = join(folder, `${node}-watchdog`)
    execFileSync('mkfifo', [device])
    readers.push(openSync(device, constants.O_RDONLY | constants.O_NONBLOCK))
  }
  file('token', 'a-token-of-more-than-sixteen-characters')
  file('key', 'Zm9yIHRoZSB0ZXN0IG9mIHRoZSBidW5kbGUgYWxvbmUsIG5vIHNlY3JldA==')
  file(
    'witness.yaml',
    `listen: { host: 127.0.0.1, port: ${witnessPort} }
tlsCertFile: ${join(folder, 'tls.crt')}
tlsKeyFile: ${join(folder, 'tls.key')}
tokenFile: ${join(folder, 'token')}
stateDirectory: ${join(folder, 'witness')}
`,
  )
})
afterAll(async () => {
  for (const running of programs) {
    if (!hasEnded(running)) running.child.kill('SIGKILL')
    await exitCodeOf(running)
  }
  await server.close()
  for (const reader of readers) closeSync(reader)
  rmSync(folder, { recursive: true })
})

test('witness, agents and init reach epoch 0, every agent gets a permit, and all stop cleanly', async () => {
  const witness = start('witness', ['witness', '--config', join(folder, 'witness.yaml')])
  const agents = names.map((node) => start(node, ['agent', '--config', configurationOf(node, 'agent')]))
  for (const node of names)
    await eventually(`${node} waits for genesis`, async () => {
      const page = await pageOf(node, '/readyz')
      const identity = server.store.get('nodes', undefined, node)?.metadata.annotations?.['roomfence.io/agent']
      return page?.status === 200 && page.text.includes('roomfence init') && identity !== undefined ? true : undefined
    })

  const init = start('init', ['init', '--config', configurationOf('a1', 'init'), '--preferred-room', 'room-a'])
  expect(await exitCodeOf(init), init.output).toBe(0)
  for (const node of names)
    await eventually(`${node} has a permit`, async () => ((await pageOf(node, '/readyz'))?.text === 'ok\n' ? true : undefined))

  const metrics = await eventually('a1 counts acks of the witness', async () => {
    const page = await pageOf('a1', '/metrics')
    const text = withoutAgent(page?.text ?? '')
    return text.includes('\nroomfence_witness_reachable 1') ? text : undefined
  })
  expect(metrics).toContain('\nroomfence_epoch 0')
  expect(metrics).toContain('\nroomfence_witness_voting 1')
  expect(metrics).toContain('roomfence_kubernetes_calls_total')
  expect((await pageOf('a1', '/healthz'))?.status).toBe(200)

  expect(metrics).toContain('\nroomfence_watchdog_armed 1')
  expect(agents.map(({ output }) => output.includes('the thread that pets'))).toEqual([false, false])

  // Two threads and no compile cache: some 55 MB. One thread more would show.
  expect(agents.map(({ child }) => ownMemoryMb(child.pid ?? 0)).filter((mb) => mb === 0 || mb > MAX_OWN_MB)).toEqual([])

  for (const running of [...agents, witness]) {
    running.child.kill('SIGTERM')
    expect(await exitCodeOf(running), running.output).toBe(0)
  }
  expect(agents.map(({ output }) => output.match(/ 403 |forbidden/gi))).toEqual([null, null])
})
