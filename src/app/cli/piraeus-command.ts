/** The options of `roomfence piraeus`. */
import { type Command, Option } from 'commander'
import { type ClusterOptions, wholeNumber, withClusterOptions } from './options.ts'
import type { PiraeusOptions } from './piraeus.ts'
import { printable } from './printable.ts'

const POLL_MS = 2_000
const HELP = `
Formats:
  diff   what would change
  yaml   the complete objects, for kubectl apply -f - or for your repository
  patch  a JSON patch of the LinstorCluster, which fails if that has changed since:
         kubectl patch linstorcluster NAME --type json --patch-file FILE

Exit code:
  0  success
  1  the operator reports an error
  2  usage error, or the cluster or an agent cannot be read
  3  the operator has not finished`

const shellWord = (word: string): string => (/^[\w./:@=-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`)

/** A printed command must reach the same cluster and make the same choices. */
function withGivenFlags(program: string, command: Command, names: readonly string[]): string {
  const given = command.options.filter((one) => names.includes(one.name()) && command.getOptionValueSource(one.attributeName()) === 'cli')
  return [program, ...given.map((one) => `${one.long} ${shellWord(command.getOptionValue(one.attributeName()) as string)}`)].join(' ')
}

export function addPiraeus(program: Command, giveUp: (error: unknown) => never): void {
  const command = program
    .command('piraeus')
    .description('print the configuration that Piraeus needs now; changes nothing')
    .addOption(new Option('-o, --output <format>', 'output format').choices(['diff', 'yaml', 'patch']).default('diff'))
    .option('--storage-pool <name>', 'the pool of a new StorageClass (default: the only one)')
    .addOption(
      new Option('--wait [seconds]', 'first wait until the operator has applied the last change and its pods are ready')
        .preset('900')
        .argParser(wholeNumber(0, 86_400)),
    )
    .addHelpText('after', HELP)
  withClusterOptions(command).action(async (options: PiraeusOptions & ClusterOptions) => {
    const [{ printPiraeus }, { connect, statusByPlugin }] = await Promise.all([import('./piraeus.ts'), import('./workstation.ts')])
    const run = async (): Promise<number> => {
      const client = connect(options)
      return printPiraeus(
        {
          client,
          statusOf: async (agent) => statusByPlugin(options, agent),
          write: (text) => void process.stdout.write(options.output === 'diff' ? printable(text) : text),
          note: (line) => void process.stderr.write(`${printable(line)}\n`),
          pollMs: POLL_MS,
          commands: {
            self: withGivenFlags('roomfence piraeus', command, ['kubeconfig', 'context', 'room-label', 'storage-pool']),
            kubectl: withGivenFlags('kubectl', command, ['kubeconfig', 'context']),
          },
        },
        options,
      ).finally(() => client.close())
    }
    // process.exit would cut off a long manifest in a pipe.
    process.exitCode = await run().catch(giveUp)
  })
}
