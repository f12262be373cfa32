/** Groups the commands in the help by task. */
import type { Command } from 'commander'

const GROUPS: Readonly<Record<string, readonly string[]>> = {
  'Inspect the cluster:': ['status', 'check', 'drill', 'ui', 'explain', 'events', 'report'],
  'Install and upgrade:': ['piraeus', 'witness', 'init', 'raise-format', 'complete'],
  'Do planned work:': ['evacuate', 'rebalance', 'check-reboot', 'maintenance', 'end-maintenance', 'suspend', 'resume'],
  'Recover from a loss:': ['unfence', 'confirm-dead', 'use-replica', 'use-datastore', 'release-datastore', 'end-release-datastore'],
  'Test hardware and storage:': ['watchdog-test', 'power-test', 'storage-hook-test'],
  'Try and debug roomfence:': ['demo', 'simulate', 'record', 'replay', 'help'],
  'Internal, run by the chart and by systemd:': ['agent', 'boot-guard', 'boot-guard-install', 'create-key'],
}

/** Call it after all commands have been added. Commander lists groups and commands in the order of `program.commands`. */
export function groupCommands(program: Command): void {
  const groups = Object.entries(GROUPS)
  const groupOf = (name: string): string => groups.find(([, names]) => names.includes(name))?.[0] ?? 'Other commands:'
  const order = Object.values(GROUPS).flat()
  const commands = program.commands as Command[]
  commands.sort((a, b) => order.indexOf(a.name()) - order.indexOf(b.name()))
  for (const command of commands) command.helpGroup(groupOf(command.name()))
  program.commandsGroup(groupOf('help')).helpCommand('help [command]', 'show the options of a command')
  program.addHelpText('after', '\nOn a workstation, commands reach an agent through kubectl. ROOMFENCE_NODE=NAME chooses its node.')
}
