/** The commands that set a cluster up: `witness`, `create-key` and `init`. */
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { InitArguments } from './init.ts'
import type { WitnessInstallation } from './install-witness.ts'
import { configOption, names, wholeNumber } from './options.ts'

interface Service {
  stop(): Promise<void>
}

async function startWitness(config: string): Promise<Service> {
  const { loadWitnessConfiguration } = await import('../../domain/config/load.ts')
  const { runWitness } = await import('../../consensus/witness/server.ts')
  const { createLog } = await import('../../lib/observe/log.ts')
  const { notifySystemd } = await import('./notify-systemd.ts')
  const configuration = loadWitnessConfiguration(config, process.env)
  const witness = await runWitness(configuration, createLog(configuration.log.level, 'witness'))
  notifySystemd('the unit is stopped at its time limit')
  return witness
}

export function addSetupCommands(program: Command, untilSignal: (starting: Promise<Service>) => Promise<void>): void {
  program
    .command('witness')
    .description('run or install the witness, on a host outside both rooms')
    .addOption(
      new Option('--config <file>', 'run with this YAML file (docs/reference/configuration.md)').conflicts([
        'install',
        'host',
        'root',
        'name',
        'port',
      ]),
    )
    .option('--install', 'create user, certificate, token and systemd unit, and start it; run it again to upgrade')
    .option('--host <name>', 'with --install: the name or address under which agents reach this host (default: its first address)')
    .option('--name <name>', 'with --install: a separate witness for another cluster, with its own port, files and credentials')
    .option(
      '--port <number>',
      'with --install: its TCP port (default: 9811; with --name, the next one from 9821)',
      wholeNumber(1024, 65_535),
    )
    .option('--root <directory>', 'with --install: write the files below this directory, and start nothing')
    .action(async ({ config, install, ...installation }: WitnessInstallation & { config?: string; install?: true }) => {
      if (config !== undefined) return untilSignal(startWitness(config))
      if (install !== true) throw new InvalidArgumentError('use either --config <file> or --install')
      const { installWitness } = await import('./install-witness.ts')
      process.stdout.write(installWitness(installation))
    })

  program
    .command('create-key')
    .description('create the Secret with the heartbeat key unless it exists; the chart runs this in a Job')
    .argument('<namespace>')
    .argument('<name>')
    .action(async (namespace: string, name: string) => {
      const { runCreateKey } = await import('./init.ts')
      await runCreateKey(namespace, name)
    })

  program
    .command('init')
    .description('create the first membership once all agents are running; changes nothing in an initialised cluster')
    .addOption(configOption())
    .option('--preferred-room <room>', 'the room that wins a tie (default: the one with the most etcd or control plane nodes)')
    .option('--nodes <names>', 'only these nodes, separated by commas', names)
    .option('--wait <seconds>', 'how long to wait for agents that have not started', wholeNumber(0, 3_600), 0)
    .option('--accept <line>', 'ignore this failed check; can be repeated', (line, lines: string[]) => [...lines, line], [])
    .option('--by <name>', 'your name, recorded with --accept')
    .action(async (given: InitArguments) => {
      const { runInit } = await import('./init.ts')
      await runInit(given)
    })
}
