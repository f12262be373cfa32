/** `roomfence report`: the agent's answer, with the version and with the configuration as it is written. */
import { readFileSync } from 'node:fs'
import { askAgent } from './read-agent.ts'

export async function report(config: string, version: string): Promise<object> {
  const answer = (await askAgent(config, '/report')) as object
  // Use the file's text, because expanded variables may contain secrets.
  return { version, configuration: readFileSync(config, 'utf8'), ...answer }
}
