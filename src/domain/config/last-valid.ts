/** Keeps a copy of the last configuration that an agent ran with, so that a typo in a rollout pauses no workloads. Adapter. */
import { readFileSync } from 'node:fs'
import * as z from 'zod/mini'
import { replaceContent } from '../../lib/disk/files.ts'
import { decodeStateFile } from '../../lib/disk/state-file.ts'
import { type Environment, variableOf } from './environment.ts'
import { ConfigurationError } from './errors.ts'
import { checkConfiguration, type Checked, readConfigurationText } from './load.ts'
import { configurationSchema } from './schema.ts'
import { leavesOf, valueAt } from './shape.ts'
import { UNKNOWN_NODE, remainsOf } from './usable-parts.ts'

export interface InForce extends Checked {
  /** Why the configuration file is not used. Absent if it is. */
  readonly rejection?: Error
  /** Saves the configuration as the last valid one of this cluster. Absent if it is that copy. */
  readonly save?: (clusterId: string) => Promise<void>
}

/** The text only names the files of secrets, and `${NAME}` is not expanded, so both are read again on every start. */
const copySchema = z.object({
  node: z.string(),
  clusterId: z.string(),
  file: z.string(),
  text: z.string(),
  variables: z.record(z.string(), z.string()),
})

const copyIn = (stateDirectory: string): string => `${stateDirectory}/last-valid-configuration.json`

/** These describe the running pod and never come from the copy. */
const IDENTITY: ReadonlySet<string> = new Set([variableOf(['node']), variableOf(['containment', 'podUid'])])

function settingsIn(environment: Environment): Environment {
  const names = leavesOf(configurationSchema).map(({ path }) => variableOf(path))
  return Object.fromEntries(names.filter((name) => !IDENTITY.has(name)).map((name) => [name, environment[name]]))
}

/** Reads without the directory's lock, because commands do this while the agent runs. */
function storedClusterId(stateDirectory: string): unknown {
  const state = decodeStateFile(readFileSync(`${stateDirectory}/protocol/protocol.state`))
  return state.isSound ? valueAt(state.value, ['durable', 'membership', 'clusterId']) : undefined
}

type Verify = (configuration: Checked['configuration']) => void

/** @param invalidText undefined if the file cannot be read */
function lastValid(file: string, invalidText: string | undefined, environment: Environment, verify: Verify): Checked | undefined {
  const { node, stateDirectory } = remainsOf(invalidText ?? '', environment)
  try {
    const copy = copySchema.parse(JSON.parse(readFileSync(copyIn(stateDirectory), 'utf8')))
    // A mistyped --config must not start an agent.
    if (invalidText === undefined && copy.file !== file) return undefined
    const current = Object.entries(environment).filter(([name]) => !name.startsWith('ROOMFENCE_') || IDENTITY.has(name))
    const checked = checkConfiguration(copy.text, { ...Object.fromEntries(current), ...copy.variables })
    verify(checked.configuration)
    const isSameNode = checked.configuration.node === copy.node && (node === copy.node || node === UNKNOWN_NODE)
    const isSameState = checked.configuration.stateDirectory === stateDirectory && copy.clusterId === storedClusterId(stateDirectory)
    return isSameNode && isSameState ? checked : undefined
  } catch {
    // The copy is missing or unusable. The error of the configuration file is the one to report.
    return undefined
  }
}

/**
 * Loads the file or, if it is unusable, the last valid configuration of the same node and cluster.
 *
 * @param verify throws if a file that the configuration names cannot be used
 * @throws the error of the file if there is no usable copy
 */
export function configurationInForce(file: string, environment: Environment, verify: Verify = () => undefined): InForce {
  let text: string | undefined
  try {
    text = readConfigurationText(file)
    const checked = checkConfiguration(text, environment, file)
    verify(checked.configuration)
    const { node, stateDirectory } = checked.configuration
    const save = (clusterId: string): Promise<void> =>
      replaceContent(copyIn(stateDirectory), JSON.stringify({ node, clusterId, file, text, variables: settingsIn(environment) }), 0o600)
    return { ...checked, save }
  } catch (error) {
    const copy = lastValid(file, text, environment, verify)
    if (!copy || !(error instanceof Error)) throw error
    return { ...copy, rejection: error }
  }
}

/** Finds the state directory, which holds the control socket, for a command that talks to the local agent. */
export function agentDirectory(file: string, environment: Environment): string {
  try {
    return configurationInForce(file, environment).configuration.stateDirectory
  } catch (cause) {
    if (!(cause instanceof ConfigurationError) || cause.problems[0]?.seen !== 'ENOENT') throw cause
    throw new Error(
      `${file} does not exist, and this command needs an agent on the same machine. From a workstation, use "kubectl roomfence". On a node, use /var/lib/roomfence/roomfence.`,
      { cause },
    )
  }
}
