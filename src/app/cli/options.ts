/** Shared command-line parsing. A usage error ends with exit code 2. */
import { homedir } from 'node:os'
import { join } from 'node:path'
import { Command, InvalidArgumentError, Option } from 'commander'

/** Exit code 1 means that a valid command failed. */
const WRONG_CALL = 2

export function createProgram(name: string): Command {
  return new Command(name).showHelpAfterError().exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : WRONG_CALL))
}

export const wholeNumber =
  (lowest: number, highest: number) =>
  (text: string): number => {
    const value = /^\d{1,12}$/.test(text) ? Number(text) : Number.NaN
    if (value >= lowest && value <= highest) return value
    throw new InvalidArgumentError(`Allowed: a whole number from ${lowest} to ${highest}.`)
  }

export const aNumber =
  (lowest: number, highest: number) =>
  (text: string): number => {
    const value = /^\d{1,12}(\.\d{1,6})?$/.test(text) ? Number(text) : Number.NaN
    if (value >= lowest && value <= highest) return value
    throw new InvalidArgumentError(`Allowed: a number from ${lowest} to ${highest}.`)
  }

/** Parses a list of names that are separated by commas. */
export const names = (text: string): readonly string[] => text.split(/[\s,]+/).filter((name) => name !== '')

export type Output = 'text' | 'wide' | 'json' | 'yaml'

export const outputOption = (): Option =>
  new Option('-o, --output <form>', 'output format; wide includes all fields')
    .choices(['text', 'wide', 'json', 'yaml'] as const)
    .default('text')

export const defaultKubeconfig = (): string => process.env['KUBECONFIG'] || join(homedir(), '.kube', 'config')

/** The path in the agent's pod. */
export const DEFAULT_CONFIG = '/etc/roomfence/config/roomfence.yaml'

export const configOption = (): Option => new Option('--config <file>', 'the configuration file of the local agent').default(DEFAULT_CONFIG)

export const PLUGIN = 'kubectl-roomfence'

export interface ClusterOptions {
  readonly kubeconfig?: string
  readonly context?: string
  readonly roomLabel: string
}

/** For a command that talks to the API server with the operator's own credentials. */
export const withClusterOptions = (command: Command): Command =>
  command
    .option('--kubeconfig <file>', 'your kubeconfig (default: $KUBECONFIG, or ~/.kube/config)')
    .option('--context <name>', 'the kubeconfig context to use')
    .option('--room-label <label>', 'the label of Nodes that names their room', 'topology.kubernetes.io/zone')
