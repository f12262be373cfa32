/** `roomfence init` and `roomfence create-key` from the command line. */
import pRetry from 'p-retry'
import { incarnation, nodeId } from '../../consensus/protocol/ids.ts'
import { HttpWitness } from '../../consensus/witness/http-client.ts'
import { loadConfiguration } from '../../domain/config/load.ts'
import { createKubeClient, type KubeClient } from '../../lib/kubernetes/client.ts'
import { kubeconfigCredentials, serviceAccountCredentials } from '../../lib/kubernetes/credentials.ts'
import { listNodes } from '../../lib/kubernetes/node.ts'
import { defaultPreferredRoom } from '../../report/preflight/room-settings.ts'
import { initialise } from '../agent/genesis/init.ts'
import { createKey } from '../agent/genesis/create-key.ts'
import { printLine } from './terminal.ts'

export interface InitArguments {
  readonly config: string
  readonly preferredRoom?: string
  readonly nodes?: readonly string[]
  readonly accept: readonly string[]
  readonly by?: string
  /** Seconds. */
  readonly wait: number
}

export async function runInit({ config, preferredRoom, nodes, accept, by = '', wait }: InitArguments): Promise<void> {
  if (accept.length > 0 && by.trim() === '') throw new Error('--accept needs --by NAME: it is recorded who accepted it')
  const configuration = loadConfiguration(config, process.env)
  const { namespace, roomLabel, kubeconfig } = configuration.cluster
  const client = createKubeClient({ credentials: kubeconfig === '' ? serviceAccountCredentials() : kubeconfigCredentials(kubeconfig) })
  const witness =
    configuration.witness.kind === 'http'
      ? new HttpWitness({ ...configuration.witness, reader: { node: nodeId(configuration.node), incarnation: incarnation('init') } })
      : undefined
  try {
    const options = {
      client,
      witness,
      namespace,
      roomLabel,
      preferredRoom: preferredRoom ?? (await detectPreferredRoom(client, roomLabel, nodes)),
      ...(nodes ? { nodes } : {}),
      ...(accept.length > 0 ? { accepted: { lines: accept, by } } : {}),
      print: printLine,
    }
    await whileAgentsStart(() => initialise(options), wait * 1000, options.print)
  } finally {
    witness?.close()
    client.close()
  }
}

/** Repeats `attempt` while it fails only because agents are missing, for example during the image pull. */
export async function whileAgentsStart<T>(attempt: () => Promise<T>, waitMs: number, print: (line: string) => void): Promise<T> {
  let printed = ''
  return pRetry(attempt, {
    retries: Infinity,
    maxRetryTime: waitMs,
    maxTimeout: 3_000,
    shouldRetry: ({ error }) => {
      if (!('code' in error) || error.code !== 'nodes') return false
      if (error.message !== printed) print(error.message)
      printed = error.message
      return true
    },
  })
}

async function detectPreferredRoom(client: KubeClient, roomLabel: string, only: readonly string[] | undefined): Promise<string> {
  const items = await listNodes(client)
  return defaultPreferredRoom(
    items.filter(({ name }) => only?.includes(name) ?? true),
    roomLabel,
  )
}

export async function runCreateKey(namespace: string, name: string): Promise<void> {
  const client = createKubeClient({ credentials: serviceAccountCredentials() })
  try {
    process.stdout.write(`${await createKey(client, namespace, name)}\n`)
  } finally {
    client.close()
  }
}
