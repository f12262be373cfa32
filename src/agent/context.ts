/** The resources that an agent's subsystems share: log, disk, keys, sockets and clients. Adapter shell. */
import { readFileSync } from 'node:fs'
import type { Configuration } from '../config/schema.ts'
import { type KeyRing, openKeyRing } from '../evidence/keys.ts'
import { createKubeClient, type KubeClient } from '../kubernetes/client.ts'
import { type Credentials, kubeconfigCredentials, noCredentials, serviceAccountCredentials } from '../kubernetes/credentials.ts'
import type { Log } from '../observe/log.ts'
import type { Metrics } from '../observe/metrics.ts'
import { bootId, nodeId } from '../protocol/ids.ts'
import type { Self } from '../protocol/state.ts'
import { createHttpWitness } from '../witness/http-client.ts'
import type { WitnessClient } from '../witness/register.ts'
import type { KeptLog } from './journal/kept-log.ts'
import { advertised, createNetwork, type Network } from './peers/network.ts'
import { createOperatorWork, type OperatorWork } from './journal/operator-work.ts'
import type { ConfigurationSource } from './state/configuration-source.ts'
import type { OpenState } from './state/kept-state.ts'
import type { Recorder } from './journal/recorder.ts'
import { learnOwnRoom } from './state/own-room.ts'
import { createSaves, type Saves } from './state/saves.ts'
import { nowMs } from '../time/clock.ts'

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
