/** `roomfence report`: the agent's answer, with the version and with the configuration as it is written. */
import { readFileSync } from 'node:fs'
import { agentDirectory } from '../../domain/config/last-valid.ts'
import { readAgent } from '../agent/requests/client.ts'

export async function report(config: string, version: string): Promise<object> {
  const answer = (await readAgent(agentDirectory(config, process.env), '/report')) as object
  // Use the file's text, because expanded variables may contain secrets.
  return { version, configuration: readFileSync(config, 'utf8'), ...answer }
}
