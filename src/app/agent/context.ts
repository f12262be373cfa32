/** The resources that an agent's subsystems share: log, disk, keys, sockets and clients. Adapter shell. */
import { readFileSync } from 'node:fs'
import { bootId, nodeId } from '../../consensus/protocol/ids.ts'
import type { Membership } from '../../consensus/protocol/membership.ts'
import type { Self } from '../../consensus/protocol/state.ts'
import { type KeyRing, openKeyRing } from '../../consensus/wire/keys.ts'
import { createHttpWitness } from '../../consensus/witness/http-client.ts'
import type { WitnessClient } from '../../consensus/witness/register.ts'
import type { Configuration } from '../../domain/config/schema.ts'
import { createKubeClient, type KubeClient } from '../../lib/kubernetes/client.ts'
import { type Credentials, kubeconfigCredentials, noCredentials, serviceAccountCredentials } from '../../lib/kubernetes/credentials.ts'
import type { Log } from '../../lib/observe/log.ts'
import type { Metrics } from '../../lib/observe/metrics.ts'
import { nowMs } from '../../lib/time/clock.ts'
import { createOperatorWork, type KeptLog, type OperatorWork } from './journal/log-file.ts'
import type { Recorder } from './journal/recorder.ts'
import { advertised, createNetwork, type Network } from './peers/network.ts'
import type { ConfigurationSource } from './state/configuration-source.ts'
import { learnOwnRoom } from './state/membership-source.ts'
import { createSaves, type OpenState, type Saves } from './state/store.ts'

export interface AgentContext {
  readonly configuration: Configuration
  readonly source: ConfigurationSource
  /** This is the host agent, not that of the node's pod. */
  readonly isOnHost: boolean
  readonly self: Self
  readonly opened: OpenState
  readonly client: KubeClient
  /** Unlike `client`, it also shows the Fences of other installations. */
  readonly plainClient: KubeClient
  readonly saves: Saves
  readonly keyRing: KeyRing
  readonly network: Network
  /** Undefined if none is configured. */
  readonly witness: WitnessClient | undefined
  readonly stopping: AbortController
  readonly log: Log
  readonly keptLog: KeptLog
  readonly recorder: Recorder
  readonly operatorWork: OperatorWork
  readonly metrics: Metrics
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
    userAgent: 'roomfence',
    onCall: ({ method, outcome }) => metrics.kubernetesCalls.inc({ method, outcome }),
  })
}

export const readBootId = ({ bootIdFile }: Configuration): Self['bootId'] => bootId(readFileSync(bootIdFile, 'utf8').trim())

function openKeys({ keys: { file, previousFile }, stateDirectory }: Configuration, log: Log): KeyRing {
  return openKeyRing(
    { file, handOverFile: `${stateDirectory}/key-handover`, ...(previousFile === undefined ? {} : { previousFile }) },
    (problem) => log.error(problem),
  )
}

/** Waits until this node's room is known. */
export async function createAgentContext(
  given: Pick<
    AgentContext,
    'configuration' | 'source' | 'isOnHost' | 'opened' | 'client' | 'plainClient' | 'log' | 'keptLog' | 'recorder' | 'metrics'
  > & {
    readonly boot: Self['bootId']
  },
): Promise<AgentContext> {
  const { configuration, opened, client, boot, log, metrics } = given
  const node = nodeId(configuration.node)
  const incarnation = opened.own
  const room = await learnOwnRoom(opened.durable, { client, node, roomLabel: configuration.cluster.roomLabel, log })
  const keyRing = openKeys(configuration, log)
  const network = await createNetwork({ configuration, node, incarnation, keys: keyRing, metrics, log })
  const addressFile = `${configuration.stateDirectory}/witness-address.json`
  const witness =
    configuration.witness.kind === 'http'
      ? createHttpWitness({ ...configuration.witness, addressFile, reader: { node, incarnation } })
      : undefined
  const self = { node, room, incarnation, bootId: boot, addresses: advertised(configuration) }
  const operatorWork = createOperatorWork(await given.keptLog.read())
  const saves = createSaves({ write: async (durable) => opened.store.save({ incarnation, durable }), nowMs, log, metrics })
  return { ...given, saves, self, keyRing, network, witness, operatorWork, stopping: new AbortController() }
}

// Chooses the API servers that an agent uses when each room has its own. Pure.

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
