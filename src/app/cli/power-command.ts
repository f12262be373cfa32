/** The options of `roomfence power-test`. */
import type { Command } from 'commander'
import { configOption, wholeNumber } from './options.ts'
import type { PowerTestArguments } from './power-test.ts'

export function addPowerTest(program: Command): void {
  program
    .command('power-test')
    .description('Cut and restore the power of a node in maintenance, to verify its feeds in power.fenceAgents.')
    .addOption(configOption())
    .requiredOption('--node <name>', 'The node to power off.')
    .requiredOption('--by <name>', 'Your name, for the record.')
    .option('--wait <seconds>', 'How long the node may take to boot.', wholeNumber(10, 3600), 900)
    .option('--yes', 'Confirm that the power may be cut.')
    .action(async (options: PowerTestArguments) => {
      const { runPowerTest } = await import('./power-test.ts')
      await runPowerTest(options)
    })
}
