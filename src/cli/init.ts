/** `roomfence init` from the command line. */
import { initialise } from '../agent/genesis/init.ts'
import { loadConfiguration } from '../config/load.ts'
import { createKubeClient } from '../kubernetes/client.ts'
import { kubeconfigCredentials, serviceAccountCredentials } from '../kubernetes/credentials.ts'
import { incarnation, nodeId } from '../protocol/ids.ts'
import { createHttpWitness } from '../witness/http-client.ts'

export interface InitArguments {
  readonly config: string
  readonly preferredRoom: string
  readonly nodes?: readonly string[]
  readonly accept: readonly string[]
  readonly by?: string
}

export async function runInit({ config, preferredRoom, nodes, accept, by = '' }: InitArguments): Promise<void> {
  if (accept.length > 0 && by.trim() === '') throw new Error('--accept needs --by NAME: it is recorded who accepted it')
  const configuration = loadConfiguration(config, process.env)
  const { namespace, roomLabel, kubeconfig } = configuration.cluster
  const client = createKubeClient({ credentials: kubeconfig === '' ? serviceAccountCredentials() : kubeconfigCredentials(kubeconfig) })
  const witness =
    configuration.witness.kind === 'http'
      ? createHttpWitness({ ...configuration.witness, reader: { node: nodeId(configuration.node), incarnation: incarnation('init') } })
      : undefined
  try {
    await initialise({
      client,
      witness,
      namespace,
      roomLabel,
      preferredRoom,
      ...(nodes ? { nodes } : {}),
      ...(accept.length > 0 ? { accepted: { lines: accept, by } } : {}),
      print: (line) => process.stdout.write(`${line}\n`),
    })
  } finally {
    witness?.close()
    client.close()
  }
}
