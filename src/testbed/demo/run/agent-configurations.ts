/** The configuration of each node's agent in the demo, and the links through which it reaches its peers, the API server and the witness. */
import { copyFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse, stringify } from 'yaml'
import type { Timings } from '../../../consensus/protocol/timings.ts'
import type { ApiServer } from '../../stand-ins/apiserver/server.ts'
import type { Address, Network } from '../../stand-ins/link/network.ts'
import { freeTcpPort, freeUdpPort, inUrl } from '../../stand-ins/link/ports.ts'
import { AGENT_POD_UID, type NodePaths, nodePaths, podDirectory } from '../../stand-ins/nodes/paths.ts'
import { API_SITE } from '../../stand-ins/nodes/rooms.ts'
import { layOutDatastore } from './datastore-stand-in.ts'
import { type SetupOptions, stretch, stretchAll } from './setup-options.ts'
import type { WitnessAccess } from './witness-host.ts'

export const WITNESS_SITE = 'witness'
/** The networks between the nodes; replication takes the second one. */
export const PATHS = ['node', 'storage'] as const

/** Half of the production defaults and less: the demo shows the order of things, on one machine with one clock. */
const demoTimings = {
  permitMs: 3_000,
  detectMs: 2_000,
  detectNodeMs: 8_000,
  killMs: 2_000,
  clockRateError: 0.001,
  ioResidueMs: 200,
  // A node that is un-fenced waits twice as long beside its permit.
  apiCallMs: 3_000,
} satisfies Partial<Timings>
/** A scenario that waits for one of these timers would take minutes. Only deprecated keys can shorten them. */
const rareTimings = {
  heartbeatMs: 300,
  arbitrationDelayMs: 700,
  lingerMs: 2_000,
  attemptMs: 1_500,
  witnessReadMs: 500,
  witnessShiftMs: 8_000,
  witnessRecentMs: 4_000,
  witnessReturnMs: 2_000,
  settleMs: 1_500,
  restartGraceMs: 2_000,
  restartMs: 24_000,
  strandedMs: 12_000,
  lateMs: 800,
} satisfies Partial<Timings>

function timingsOf(options: SetupOptions): Partial<Timings> {
  if (options.hasShippedTimes === true) return {}
  return stretchAll(options, options.hasShortRareTimers === false ? demoTimings : { ...demoTimings, ...rareTimings })
}

export const WATCHDOG_SECONDS = 2
const demoFailover = { lookEveryMs: 1_000, touchAfterMs: 2_000, startSafetyNetMs: 4_000, capacityEveryMs: 3_000 }

export interface PlacedNode {
  readonly room: string
  readonly name: string
}

/** What all nodes of the demo have in common. */
export interface DemoContext {
  readonly options: SetupOptions
  readonly host: string
  readonly network: Network
  readonly api: ApiServer
  readonly agentToken: string
  readonly namespace: string
  readonly keyFile: string
  readonly witness: WitnessAccess
}

type Listening = ReadonlyMap<string, ReadonlyMap<string, Address>>

/** Writes `<node>.yaml` for each node. */
export async function configureAgents(nodes: readonly PlacedNode[], context: DemoContext): Promise<void> {
  const { host } = context
  const listening = new Map<string, ReadonlyMap<string, Address>>()
  for (const { name } of nodes)
    listening.set(name, new Map(await Promise.all(PATHS.map(async (path) => [path, { host, port: await freeUdpPort(host) }] as const))))
  for (const node of nodes) {
    const configuration = await configurationOf(node, nodes, listening, context)
    writeFileSync(join(context.options.directory, `${node.name}.yaml`), stringify(configuration))
  }
}

type Place = Pick<DemoContext, 'options'>

/** Takes effect after the agent restarts. */
export function changeSection({ options: { directory } }: Place, node: string, section: string, change: object | boolean): void {
  const file = join(directory, `${node}.yaml`)
  const configuration = parse(readFileSync(file, 'utf8')) as Readonly<Record<string, object>>
  writeFileSync(
    file,
    stringify({ ...configuration, [section]: typeof change === 'object' ? { ...configuration[section], ...change } : change }),
  )
}

export const setPermit = (place: Place, node: string, permitMs: number): void => changeSection(place, node, 'timings', { permitMs })

export const setKubeletDirectory = (place: Place, node: string, kubeletDirectory: string): void =>
  changeSection(place, node, 'containment', { kubeletDirectory })

/** Each node has its own copy, as with a Secret. */
export const keyFileOf = ({ options: { directory } }: Place, node: string): string => join(directory, `${node}.key`)

/** What Prometheus would read of this node's agent. */
export async function metricsOf({ options: { directory } }: Place, node: string): Promise<string> {
  const { observe } = parse(readFileSync(join(directory, `${node}.yaml`), 'utf8')) as { readonly observe: Address }
  return (await fetch(`http://${inUrl(observe)}/metrics`)).text()
}

/** Gives the node new ports from its next agent start, without informing the others. */
export async function moveNode({ options: { directory } }: Place, node: string): Promise<void> {
  const file = join(directory, `${node}.yaml`)
  const configuration = parse(readFileSync(file, 'utf8')) as { readonly paths: readonly { readonly listenHost: string }[] }
  const paths = await Promise.all(configuration.paths.map(async (path) => ({ ...path, listenPort: await freeUdpPort(path.listenHost) })))
  writeFileSync(file, stringify({ ...configuration, paths }))
}

/** One link a path to every other node, so that each can be cut alone. */
async function linksToPeers({ room, name }: PlacedNode, nodes: readonly PlacedNode[], listening: Listening, network: Network) {
  const addresses: { [peer: string]: ({ readonly path: string } & Address)[] } = {}
  for (const peer of nodes) {
    if (peer.name === name) continue
    addresses[peer.name] = await Promise.all(
      PATHS.map(async (path) => {
        const target = listening.get(peer.name)?.get(path)
        if (!target) throw new Error(`${peer.name} has no path ${path}`)
        const link = await network.udp({ from: { site: room, node: name, path }, to: { site: peer.room, node: peer.name, path }, target })
        return { path, ...link }
      }),
    )
  }
  return addresses
}

async function configurationOf(node: PlacedNode, nodes: readonly PlacedNode[], listening: Listening, context: DemoContext) {
  const { options, host, network, api, agentToken, namespace, keyFile, witness } = context
  const { directory } = options
  const { name } = node
  const paths = nodePaths(join(directory, name))
  mkdirSync(paths.directory, { recursive: true })
  copyFileSync(keyFile, keyFileOf(context, name))
  const here = { site: node.room, node: name }
  const apiAddress = await network.tcp({ from: here, to: API_SITE, target: { host, port: Number(new URL(api.url).port) } })
  const witnessAddress = await network.tcp({ from: here, to: WITNESS_SITE, target: witness.address })
  const kubeconfig = join(directory, `${name}.kubeconfig`)
  writeFileSync(kubeconfig, api.kubeconfig(agentToken, `https://${inUrl(apiAddress)}`), { mode: 0o600 })
  const { controlPlane = 'outside' } = options
  return {
    node: name,
    ...(options.isDryRun === true && { isDryRun: true }),
    cluster: { namespace, kubeconfig, controlPlane: { etcd: [controlPlane], apiServers: [controlPlane] } },
    paths: PATHS.map((path) => ({ name: path, listenHost: host, listenPort: listening.get(name)?.get(path)?.port })),
    ...(options.isDirect ? {} : { peerAddresses: await linksToPeers(node, nodes, listening, network) }),
    keys: { file: keyFileOf(context, name) },
    timings: timingsOf(options),
    witness: options.hasWitness
      ? {
          kind: 'http',
          url: `https://${inUrl(witnessAddress)}`,
          caFile: witness.caFile,
          tokenFile: witness.tokenFile,
          timeoutMs: stretch(options, 1_000),
        }
      : { kind: 'none' },
    stateDirectory: paths.agentState,
    watchdog: watchdogOf(options, paths),
    containment: {
      form: 'processGroup',
      // A containment that is blind for pods: the permit runs out and nothing is paused, for the observer to report.
      kubeletDirectory: options.broken === 'permits' || options.broken === 'unlock' ? blindDirectory(paths) : paths.kubelet,
      podUid: AGENT_POD_UID,
      rebootMethod: 'none',
    },
    drbd: {
      program: paths.drbdsetup,
      procDrbd: paths.procDrbd,
      usermodeHelperFile: paths.usermodeHelper,
      ...(options.storage !== undefined && { nft: paths.nft, readEveryMs: Math.min(3_000, stretch(options, 1_000)) }),
    },
    ...(options.hasDatastore === true ? { datastore: layOutDatastore(directory, name) } : {}),
    bootIdFile: paths.bootId,
    failover: stretchAll(options, { ...demoFailover, rejoinAfterMs: options.rejoinAfterMs }),
    observe: { host, port: await freeTcpPort(host) },
  }
}

function watchdogOf({ broken, hasWatchdog }: SetupOptions, paths: NodePaths): object {
  if (broken === 'permits') return deafWatchdog(paths.directory)
  return hasWatchdog ? { kind: 'device', device: paths.watchdog, timeoutFile: paths.watchdogTimeout, inGuest: 'allow' } : { kind: 'none' }
}

/** A file in place of a device: it takes every pet, and never fires. */
function deafWatchdog(directory: string): object {
  const device = join(directory, 'deaf-watchdog')
  writeFileSync(device, '')
  writeFileSync(`${device}-timeout`, String(WATCHDOG_SECONDS))
  return { kind: 'device', device, timeoutFile: `${device}-timeout`, inGuest: 'allow' }
}

/** A kubelet directory that contains only the agent's own pod. */
function blindDirectory(paths: NodePaths): string {
  const blind = join(paths.directory, 'blind')
  mkdirSync(join(blind, 'pods'), { recursive: true })
  symlinkSync(podDirectory(paths, AGENT_POD_UID), join(blind, 'pods', AGENT_POD_UID))
  return blind
}
