/** roomfence on the fake nodes, as it is installed: deploy/'s rights and CRD, a witness process, an agent process a node, genesis by `roomfence init`. */
import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { join } from 'node:path'
import { stringify } from 'yaml'
import { readStatus } from '../../../src/app/agent/requests/client.ts'
import { createAuthority } from '../../../src/lib/tls.ts'
import { freeTcpPort, freeUdpPort, loopbackAddress } from '../../../src/testbed/stand-ins/link/ports.ts'
import { allManifests, applyManifests } from '../../integration/deploy/manifests.ts'
import { type Agents, startAgents } from './agents.ts'
import type { ControlPlane } from './control-plane/start.ts'
import type { FakeNodes, NodePlace } from './nodes/fake-nodes.ts'
import { changed, onSimulatedNodes, prepareAgent, shippedConfiguration } from '../pod/agent.ts'
import type { Program } from './processes.ts'
import type { ShippedPods } from './shipped-pods.ts'
import { OWN_POD_UID } from '../../support/own-pod.ts'
import { stretched, until } from '../../support/timing.ts'
import { startWatchdogs, type Watchdogs } from './watchdogs.ts'

/** What an agent's status says, as far as the tests look. */
export interface AgentStatus {
  readonly node: string
  readonly epoch: number | null
  readonly members: readonly { readonly node: string; readonly standing: string; readonly lastFence: number }[]
  readonly permitRemainingSeconds: number
  readonly coordinator: string | null
  readonly killedEpoch: number
  readonly watchdog: { readonly isArmed: boolean }
  readonly failovers: readonly string[]
}

export interface Roomfence {
  readonly agents: Agents
  readonly watchdogs: Watchdogs
  readonly witness: Program
  /** Undefined when this node's agent does not answer. */
  status(node: string): Promise<AgentStatus | undefined>
  /** Its /metrics; undefined when it does not answer. */
  metrics(node: string): Promise<string | undefined>
  stop(): Promise<void>
}

/** What differs by node where the rooms have more of their own than nodes. */
export interface OfNode {
  /** The API server that its agent uses. */
  readonly server: string
  /** Laid over its configuration. */
  readonly configuration: object
}

export interface RoomfenceOptions {
  /** The program with its first arguments; the sources by default. */
  readonly run?: readonly [string, ...string[]]
  readonly ofNodes?: (host: string, ports: ReadonlyMap<string, number>) => Promise<(node: NodePlace) => OfNode>
  /** Each room is lost in turn, so the watchdogs of the preferred one are as short as all others. */
  readonly isEachRoomLost?: boolean
  /** In which the agents run, and the pods of the fake nodes in their lab's cgroups; by default all are processes. */
  readonly pods?: ShippedPods | undefined
}

const NAMESPACE = 'roomfence'
/** Run from the sources; the image runs a bundle of them. */
const fromSource = [process.execPath, 'src/app/cli/main.ts'] as const
export const watchdogSeconds = Math.ceil(stretched(6_000) / 1_000)
/** Of the preferred room: longer than it takes to see whether another agent finishes what a killed one began. Nothing waits for a living node's watchdog. */
const preferredWatchdogSeconds = Math.ceil(stretched(180_000) / 1_000)

/** The shipped defaults, but for the clocks, which are one and the same here: all of it stretched alike. */
const timings = (): Record<string, number> => ({
  ...Object.fromEntries(
    Object.entries({
      heartbeatMs: 500,
      permitMs: 5_000,
      detectMs: 3_000,
      detectNodeMs: 20_000,
      arbitrationDelayMs: 1_500,
      killMs: 2_000,
      lingerMs: 3_000,
      attemptMs: 2_000,
      witnessReadMs: 1_000,
      witnessShiftMs: 60_000,
      witnessRecentMs: 30_000,
      witnessReturnMs: 10_000,
      settleMs: 5_000,
      ioResidueMs: 1_000,
      restartGraceMs: 2_000,
      lateMs: 1_000,
    }).map(([name, ms]) => [name, Math.round(stretched(ms))]),
  ),
  clockRateError: 0.001,
})

const stateDirectoryOf = ({ directory }: NodePlace): string => join(directory, 'roomfence')

const getText = async (host: string, port: number, path: string): Promise<string | undefined> =>
  new Promise((resolve) => {
    const asked = request({ host, port, path, timeout: 5_000 }, (response) => {
      let text = ''
      response.setEncoding('utf8')
      response.on('data', (chunk: string) => (text += chunk))
      response.on('error', () => resolve(undefined))
      response.on('end', () => resolve(response.statusCode === 200 ? text : undefined))
    })
    asked.on('error', () => resolve(undefined))
    asked.on('timeout', () => asked.destroy(new Error('no answer')))
    asked.end()
  })

/** Everything of deploy/ but its workloads, which the fake kubelets could not run: the processes here stand for them. */
const installRights = async ({ url, caPem, adminToken }: ControlPlane): Promise<void> => {
  const workloads = ['DaemonSet', 'Deployment', 'Job', 'Service', 'ConfigMap', 'PersistentVolumeClaim']
  const manifests = allManifests().filter(({ kind }) => !workloads.includes(kind))
  for (const { manifest, reply } of await applyManifests({ url, caPem, token: adminToken }, manifests))
    if (reply.status !== 201)
      throw new Error(`${manifest.kind} ${manifest.metadata.name}: ${reply.status} ${JSON.stringify(reply.body).slice(0, 500)}`)
}

/** Resolves when genesis is made, every agent has a permit and its watchdog is armed. */
export const startRoomfence = async (
  controlPlane: ControlPlane,
  fakeNodes: FakeNodes,
  preferredRoom: string,
  { run = fromSource, ofNodes, isEachRoomLost = false, pods }: RoomfenceOptions = {},
): Promise<Roomfence> => {
  const { keeper } = controlPlane
  const host = loopbackAddress()
  const directory = join(keeper.directory, 'roomfence')
  mkdirSync(directory, { recursive: true })
  const file = (name: string, text: string): string => {
    const path = join(directory, name)
    writeFileSync(path, text, { mode: 0o600 })
    return path
  }
  await installRights(controlPlane)
  const agentToken = await controlPlane.tokenFor(NAMESPACE, 'roomfence')
  const agentKubeconfig = controlPlane.kubeconfigWith(agentToken)
  const initKubeconfig = controlPlane.kubeconfigWith(await controlPlane.tokenFor(NAMESPACE, 'roomfence-init'))

  const authority = createAuthority('roomfence witness of a test')
  const certificate = authority.server('roomfence-witness', [host])
  const token = randomBytes(32).toString('hex')
  const tokenFile = file('witness.token', token)
  const caFile = file('witness-ca.crt', authority.certificatePem)
  const key = randomBytes(48).toString('base64')
  const keyFile = file('heartbeat.key', key)
  const witnessPort = await freeTcpPort(host)
  const witnessConfiguration = {
    listen: { host, port: witnessPort },
    tlsCertFile: file('witness.crt', certificate.certificatePem),
    tlsKeyFile: file('witness.key', certificate.keyPem),
    tokenFile,
    stateDirectory: join(directory, 'witness'),
  }
  const started = (name: string, args: readonly string[]) =>
    keeper.start({ name, command: run[0], args: [...run.slice(1), ...args], directory: process.cwd() })
  const witness = started('witness', ['witness', '--config', file('witness.yaml', stringify(witnessConfiguration))])

  const udpPorts = new Map<string, number>()
  const observePorts = new Map<string, number>()
  for (const { name } of fakeNodes.nodes) {
    udpPorts.set(name, await freeUdpPort(host))
    observePorts.set(name, await freeTcpPort(host))
  }
  const ofNode = await ofNodes?.(host, udpPorts)
  const watchdogs = startWatchdogs(fakeNodes, ({ room }) =>
    room === preferredRoom && !isEachRoomLost ? preferredWatchdogSeconds : watchdogSeconds,
  )
  const witnessAccess = { kind: 'http', url: `https://${host}:${witnessPort}`, timeoutMs: Math.round(stretched(1_000)) }
  /** The configuration that both forms of the agent share. */
  const common = (node: NodePlace) => ({
    paths: [{ name: 'node', listenHost: host, listenPort: udpPorts.get(node.name), advertiseHost: host }],
    timings: timings(),
    witness: witnessAccess,
    // these volumes are not DRBD's, whatever their driver is called: no replica to wait for
    failover: { drbdDrivers: [] },
    observe: { host, port: observePorts.get(node.name) },
  })
  const configuration = (node: NodePlace, kubeconfig: string): object => ({
    ...common(node),
    node: node.name,
    cluster: { namespace: NAMESPACE, kubeconfig },
    keys: { file: keyFile },
    witness: { ...witnessAccess, caFile, tokenFile },
    stateDirectory: stateDirectoryOf(node),
    watchdog: watchdogs.configurationOf(node),
    containment: { form: 'processGroup', kubeletDirectory: node.kubeletDirectory, podUid: OWN_POD_UID, rebootMethod: 'none' },
    drbd: { procDrbd: join(node.directory, 'no-drbd') },
    bootIdFile: node.bootIdFile,
    ...ofNode?.(node).configuration,
  })
  const { hostname, port } = new URL(controlPlane.url)
  const inPod = (node: NodePlace, { lab, image }: ShippedPods) =>
    prepareAgent({
      lab,
      image,
      uid: OWN_POD_UID,
      node: { ...node, address: host, stateDirectory: stateDirectoryOf(node) },
      configuration: shippedConfiguration(changed(onSimulatedNodes, common(node))),
      secrets: { 'roomfence-key': { key }, 'roomfence-witness-client': { 'ca.crt': authority.certificatePem, token } },
      token: agentToken,
      caPem: controlPlane.caPem,
      apiServer: { host: hostname, port: Number(port) },
      directory: join(directory, 'bundles'),
    })
  const agents = await startAgents(keeper, fakeNodes, {
    configure: (node) => {
      if (pods !== undefined) return inPod(node, pods)
      mkdirSync(stateDirectoryOf(node), { recursive: true })
      const path = join(node.directory, 'roomfence.yaml')
      writeFileSync(
        path,
        stringify(configuration(node, ofNode ? controlPlane.kubeconfigWith(agentToken, ofNode(node).server) : agentKubeconfig)),
      )
      return { command: [...run, 'agent', '--config', path] }
    },
  })
  const status = async (name: string): Promise<AgentStatus | undefined> => {
    const node = fakeNodes.nodes.find((one) => one.name === name)
    if (node === undefined) return undefined
    return readStatus(stateDirectoryOf(node), 5_000).then(
      (value) => value as AgentStatus,
      () => undefined,
    )
  }

  const [first] = fakeNodes.nodes
  if (first === undefined) throw new Error('there are no nodes')
  const initFile = file('init.yaml', stringify(configuration(first, initKubeconfig)))
  await until(
    'roomfence init makes epoch 0',
    120_000,
    async () => {
      const init = started('init', ['init', '--config', initFile, '--preferred-room', preferredRoom])
      const ended = await init.ended
      if (ended === 'code 0') return true
      throw new Error(`roomfence init: ${ended}\n${init.logTail(20)}`)
    },
    2_000,
  )
  await until('every agent has a permit and an armed watchdog', 60_000, async () => {
    const all = await Promise.all(fakeNodes.nodes.map(async ({ name }) => status(name)))
    return all.every((one) => one !== undefined && one.epoch !== null && one.permitRemainingSeconds > 0 && one.watchdog.isArmed)
  })
  return {
    agents,
    watchdogs,
    witness,
    status,
    metrics: async (node) => getText(host, observePorts.get(node) ?? 0, '/metrics'),
    stop: async () => {
      watchdogs.stop()
      // killed: half of the agents may have lost their majority, and would keep their watchdogs armed for as long as they may
      await Promise.all(fakeNodes.nodes.map(async ({ name }) => agents.kill(name)))
      await agents.stop()
      await witness.stop()
    },
  }
}
