/** `roomfence agent`: loads the configuration and starts the agent. */
import { runAgent } from '../agent/agent.ts'
import { configurationInForce } from '../config/last-valid.ts'
import { loadConfiguration } from '../config/load.ts'
import { ownPodUid } from '../containment/own-pod.ts'
import { keepHostAgentReady, runHostAgent } from './host-agent.ts'
import { keepHostCommand } from './host-command.ts'

export async function startAgent(file: string, isOnHost: boolean): ReturnType<typeof runAgent> {
  if (isOnHost) return runHostAgent(loadConfiguration(file, process.env))
  const { configuration: given, ...source } = configurationInForce(file, process.env)
  // The guard reports an unreadable directory, with its cause.
  const podUid = await ownPodUid(given.containment).catch(() => '')
  const configuration = { ...given, containment: { ...given.containment, podUid } }
  void keepHostCommand(configuration, file)
  void keepHostAgentReady(configuration)
  return runAgent(configuration, undefined, source)
}
