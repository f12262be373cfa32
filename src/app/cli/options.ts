/** Shared command-line parsing and help. A usage error ends with exit code 2. */
import { homedir } from 'node:os'
import { join } from 'node:path'
import { Command, InvalidArgumentError, Option } from 'commander'

/** Exit code 1 means that a valid command failed. */
const WRONG_CALL = 2

export function createProgram(name: string): Command {
  return new Command(name).showHelpAfterError().exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : WRONG_CALL))
}

const numberIn =
  (pattern: RegExp, kind: string) =>
  (lowest: number, highest: number) =>
  (text: string): number => {
    const value = pattern.test(text) ? Number(text) : Number.NaN
    if (value >= lowest && value <= highest) return value
    throw new InvalidArgumentError(`Allowed: ${kind} from ${lowest} to ${highest}.`)
  }

export const wholeNumber = numberIn(/^\d{1,12}$/, 'a whole number')
export const aNumber = numberIn(/^\d{1,12}(\.\d{1,6})?$/, 'a number')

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

/** For a command that a viewer can run without an agent. */
export const withPublishedOptions = (command: Command): Command =>
  command
    .option('--published', 'use the status that the coordinator publishes; it needs only the role roomfence-view')
    .option('--kubeconfig <file>', 'with --published (default: $KUBECONFIG, or ~/.kube/config)')
    .option('--context <name>', 'with --published: the kubeconfig context to use')

/** For a command that talks to the API server with the operator's own credentials. */
export const withClusterOptions = (command: Command): Command =>
  command
    .option('--kubeconfig <file>', 'your kubeconfig (default: $KUBECONFIG, or ~/.kube/config)')
    .option('--context <name>', 'the kubeconfig context to use')
    .option('--room-label <label>', 'the label of Nodes that names their room', 'topology.kubernetes.io/zone')

export const GROUPS: Readonly<Record<string, readonly string[]>> = {
  'Inspect the cluster:': ['status', 'check', 'drill', 'volumes', 'ui', 'explain', 'events', 'report'],
  'Install and upgrade:': ['piraeus', 'witness', 'init', 'raise-format', 'complete'],
  'Do planned work:': ['evacuate', 'rebalance', 'check-reboot', 'maintenance', 'end-maintenance', 'suspend', 'resume'],
  'Recover from a loss:': [
    'unfence',
    'confirm-dead',
    'use-replica',
    'drbdadm',
    'use-datastore',
    'release-datastore',
    'end-release-datastore',
  ],
  'Test hardware and storage:': ['watchdog-test', 'power-test', 'storage-hook-test'],
  'Try and debug roomfence:': ['demo', 'simulate', 'record', 'replay', 'help'],
  'Internal, run by the chart and by systemd:': ['agent', 'boot-guard', 'boot-guard-install', 'create-key'],
}

/** These act on the node that is asked, or in favor of its room. */
export const ON_ONE_NODE = ['use-replica', 'use-datastore', 'release-datastore', 'end-release-datastore', 'confirm-dead', 'watchdog-test']

/** Call it after all commands have been added. Commander lists groups and commands in the order of `program.commands`. */
export function groupCommands(program: Command): void {
  const groups = Object.entries(GROUPS)
  const groupOf = (name: string): string => groups.find(([, members]) => members.includes(name))?.[0] ?? 'Other commands:'
  const order = Object.values(GROUPS).flat()
  const commands = program.commands as Command[]
  commands.sort((a, b) => order.indexOf(a.name()) - order.indexOf(b.name()))
  for (const command of commands) command.helpGroup(groupOf(command.name()))
  program.commandsGroup(groupOf('help')).helpCommand('help [command]', 'show the options of a command')
  program.addHelpText('after', '\nOn a workstation, commands reach an agent through kubectl. ROOMFENCE_NODE=NAME chooses its node.')
}
