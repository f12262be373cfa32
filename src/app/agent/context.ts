/** The resources that an agent's subsystems share: log, disk, keys, sockets and clients. Adapter shell. */
import { readFileSync } from 'node:fs'
import { bootId, nodeId } from '../../consensus/protocol/ids.ts'
import type { Membership } from '../../consensus/protocol/membership.ts'
import type { Self } from '../../consensus/protocol/state.ts'
import { KeyRing } from '../../consensus/wire/keys.ts'
import { HttpWitness } from '../../consensus/witness/http-client.ts'
import type { Configuration } from '../../domain/config/schema.ts'
import type { Env } from '../../domain/env.ts'
import { createKubeClient, type KubeClient } from '../../lib/kubernetes/client.ts'
import { type Credentials, kubeconfigCredentials, noCredentials, serviceAccountCredentials } from '../../lib/kubernetes/credentials.ts'
import type { Log } from '../../lib/observe/log.ts'
import { nowMs } from '../../lib/time/clock.ts'
import { type LogFile, OperatorWork } from './journal/log-file.ts'
import type { Recorder } from './journal/recorder.ts'
import { advertised, Network } from './peers/network.ts'
import type { ConfigurationSource } from './state/configuration-source.ts'
import { learnOwnRoom } from './state/membership-source.ts'
import type { OpenState } from './state/store.ts'
import { Saves } from './state/saves.ts'

/** What exists before this node's room is known. */
interface GivenResources extends Pick<Env, 'configuration' | 'client' | 'log' | 'metrics'> {
  readonly source: ConfigurationSource
  /** This is the host agent, not that of the node's pod. */
  readonly isOnHost: boolean
  readonly opened: OpenState
  /** Unlike `client`, it also shows the Fences of other installations. */
  readonly plainClient: KubeClient
  readonly logFile: LogFile
  readonly recorder: Recorder
}

export interface AgentContext extends GivenResources {
  readonly self: Self
  readonly saves: Saves
  readonly keyRing: KeyRing
  readonly network: Network
  /** Undefined if none is configured. */
  readonly witness: HttpWitness | undefined
  readonly stopping: AbortController
  readonly operatorWork: OperatorWork
}

interface ClientOptions extends Pick<AgentContext, 'metrics' | 'isOnHost'> {
  /** If it is empty, the server from the credentials is used. */
  readonly servers: () => readonly string[]
}

export function createClient({ cluster, timings }: Configuration, { metrics, isOnHost, servers }: ClientOptions): KubeClient {
  const ofPod = (): Credentials => (cluster.kubeconfig === '' ? serviceAccountCredentials() : kubeconfigCredentials(cluster.kubeconfig))
  return createKubeClient({
    credentials: isOnHost ? noCredentials('the host agent has no account there: that of the pod takes over when one answers') : ofPod(),
    servers,
    timeoutMs: timings.apiCallMs,
    onCall: ({ method, outcome }) => metrics.kubernetesCalls.inc({ method, outcome }),
  })
}

export const readBootId = ({ bootIdFile }: Configuration): Self['bootId'] => bootId(readFileSync(bootIdFile, 'utf8').trim())

function openKeys({ keys: { file, previousFile }, stateDirectory }: Configuration, log: Log): KeyRing {
  return new KeyRing(
    { file, handOverFile: `${stateDirectory}/key-handover`, ...(previousFile === undefined ? {} : { previousFile }) },
    (problem) => log.error(problem),
  )
}

/** Waits until this node's room is known. */
export async function createAgentContext(given: GivenResources, boot: Self['bootId']): Promise<AgentContext> {
  const { configuration, opened, log, metrics } = given
  const node = nodeId(configuration.node)
  const incarnation = opened.own
  const room = await learnOwnRoom(opened.durable, given)
  const keyRing = openKeys(configuration, log)
  const network = await Network.open(given, incarnation, keyRing)
  const addressFile = `${configuration.stateDirectory}/witness-address.json`
  const witness =
    configuration.witness.kind === 'http'
      ? new HttpWitness({ ...configuration.witness, addressFile, reader: { node, incarnation } })
      : undefined
  const self = { node, room, incarnation, bootId: boot, addresses: advertised(configuration) }
  const operatorWork = new OperatorWork(await given.logFile.read())
  const saves = new Saves({ nowMs, log, metrics }, async (durable) => opened.store.save({ incarnation, durable }))
  return { ...given, saves, self, keyRing, network, witness, operatorWork, stopping: new AbortController() }
}

export interface AgentPlace {
  /** Undefined until it is known, like the membership. */
  readonly room: string | undefined
  readonly membership: Membership | undefined
}

interface ApiConfiguration {
  readonly cluster: Pick<Configuration['cluster'], 'apiServers'>
  readonly datastore: Configuration['datastore']
}

/** Prefers this room's server. A server in a fenced room, or beside a fenced datastore instance, may serve old data and is a last resort. */
export function apiServersFor({ cluster, datastore }: ApiConfiguration, { room, membership }: AgentPlace): readonly string[] {
  const hasInstance = (node: string): boolean => datastore.kind !== 'none' && Object.hasOwn(datastore.instances, node)
  const isFenced = (name: string): boolean => {
    const members = membership?.members.filter((member) => member.room === name) ?? []
    const withInstance = members.filter(({ node }) => hasInstance(node))
    return members.length > 0 && (withInstance.length > 0 ? withInstance : members).every(({ standing }) => standing === 'fenced')
  }
  const all = Object.entries(cluster.apiServers).toSorted(([a], [b]) => Number(b === room) - Number(a === room))
  const left = all.filter(([name]) => !isFenced(name))
  return (left.length > 0 ? left : all).map(([, server]) => server)
}
