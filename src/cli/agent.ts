/** `roomfence agent`: loads the configuration and starts the agent. */
import { accessSync } from 'node:fs'
import { runAgent } from '../agent/agent.ts'
import { configurationInForce } from '../config/last-valid.ts'
import { loadConfiguration } from '../config/load.ts'
import { ownPodUid } from '../containment/own-pod.ts'
import type { Configuration } from '../config/schema.ts'
import { readKey } from '../evidence/keys.ts'
import { kubeconfigCredentials } from '../kubernetes/credentials.ts'
import { keepHostAgentReady, runHostAgent } from './host-agent.ts'
import { keepHostCommand } from './host-command.ts'

/** The files without which an agent cannot start. */
function verifyFiles({ keys, cluster, witness, bootIdFile }: Configuration): void {
  readKey(keys.file)
  accessSync(bootIdFile)
  if (cluster.kubeconfig !== '') kubeconfigCredentials(cluster.kubeconfig)
  if (witness.kind === 'http') accessSync(witness.caFile)
}

export async function startAgent(file: string, isOnHost: boolean): ReturnType<typeof runAgent> {
  if (isOnHost) return runHostAgent(loadConfiguration(file, process.env))
  const { configuration: given, ...source } = configurationInForce(file, process.env, verifyFiles)
  // The guard reports an unreadable directory, with its cause.
  const podUid = await ownPodUid(given.containment).catch(() => '')
  const configuration = { ...given, containment: { ...given.containment, podUid } }
  void keepHostCommand(configuration, file)
  void keepHostAgentReady(configuration)
  return runAgent(configuration, undefined, source)
}
