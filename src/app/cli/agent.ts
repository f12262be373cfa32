/** `roomfence agent`: loads the configuration and starts the agent. */
import { accessSync } from 'node:fs'
import { readKey } from '../../consensus/wire/keys.ts'
import { configurationInForce } from '../../domain/config/last-valid.ts'
import { loadConfiguration } from '../../domain/config/load.ts'
import type { Configuration } from '../../domain/config/schema.ts'
import { ownPodUid } from '../../domain/containment/own-pod.ts'
import { kubeconfigCredentials } from '../../lib/kubernetes/credentials.ts'
import { messageOf } from '../../lib/problem.ts'
import { runAgent } from '../agent/run.ts'
import { NotNeeded } from '../agent/state/hand-over.ts'
import { keepHostAgent } from '../boot-guard/host-agent.ts'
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

// Runs the host agent (`roomfence agent --until-pod`), and keeps its files on the host up to date.

const KEEP_EVERY_MS = 60_000

/** Exits successfully if the agent's pod is already running. */
async function runHostAgent(configuration: Configuration): ReturnType<typeof runAgent> {
  let hasGivenWay = false
  const giveWay = (): void => {
    // The pod's agent keeps retrying, and a second signal would skip the orderly stop.
    if (hasGivenWay) return
    hasGivenWay = true
    process.stdout.write('roomfence: the host agent ends: that of the pod takes over\n')
    process.kill(process.pid, 'SIGTERM')
  }
  try {
    return await runAgent(configuration, giveWay)
  } catch (error) {
    if (!(error instanceof NotNeeded)) throw error
    process.stdout.write(`roomfence: no host agent is needed: ${error.message}\n`)
    return process.exit(0)
  }
}

/** For as long as this agent runs. A failure, such as a full disk, must not stop the agent. */
async function keepHostAgentReady(configuration: Configuration): Promise<void> {
  await keepHostAgent(configuration, process.argv[1] ?? '').catch((error: unknown) => {
    process.stderr.write(`roomfence: no host agent after the next boot: ${messageOf(error)}\n`)
  })
  setTimeout(() => void keepHostAgentReady(configuration), KEEP_EVERY_MS).unref()
}
