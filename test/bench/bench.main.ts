/** `npm run bench`: figures, each with what makes it. Ratios where a machine would decide otherwise; a figure names the machine. */
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { cpus, tmpdir } from 'node:os'
import { join } from 'node:path'
import { Argument, InvalidArgumentError, Option } from 'commander'
import { buildBundle } from '../../deploy/build.ts'
import { aNumber, createProgram, wholeNumber } from '../../src/app/cli/options.ts'
import { runDemo } from '../../src/testbed/demo/demo.ts'
import { decodePacket, keyOf } from '../../src/consensus/wire/packet.ts'
import { nodeId } from '../../src/consensus/protocol/ids.ts'
import { benchmarkSimulation } from '../../src/testbed/sim/sweep/benchmark.ts'
import { benchCoordinator, type CoordinatorBenchOptions } from './coordinator/bench-coordinator.ts'
import { benchUnfence, type UnfenceBenchOptions } from './coordinator/bench-unfence.ts'
import { benchDeadServer } from './dead-server/dead-server.ts'
import { benchFailover } from './failover/bench-failover.ts'
import { type FailoverBenchOptions, withOptions } from './failover/options.ts'
import { benchFalseFences, type FalseFencesOptions } from './false-fences/false-fences.ts'
import { benchNode, type NodeBenchOptions } from './node/bench-node.ts'
import { benchVolumes, type VolumesBenchOptions } from './node/bench-volumes.ts'
import { benchOrdinaryDays, type OrdinaryDaysOptions } from './site-life/ordinary-days.ts'
import { benchSiteLife, type SiteLifeOptions } from './site-life/site-life.ts'
import { imageFlags } from '../support/image-flags.ts'
import { benchLostNode, benchRecovery, type RecoveryOptions } from './recovery/recovery.ts'
import { benchShort } from './short/short.ts'
import { runOf } from './short/program-run.ts'
import { benchTakeover } from './takeover/bench-takeover.ts'
import { forgedPacket, soak, type SoakOptions } from './soak/soak.ts'
import { benchStuckPods, type StuckPodsOptions } from './stuck-pods/bench-stuck-pods.ts'

const counts = (text: string): readonly number[] => text.split(',').map((one) => wholeNumber(2, 1_000)(one))

function roomSizes(text: string): readonly number[] {
  if (!/^[2-5]\+[2-5]$/.test(text)) throw new InvalidArgumentError('Expected 2+2 to 5+5.')
  return text.split('+').map(Number)
}

const someSeconds = (text: string): readonly number[] => text.split(',').map((one) => aNumber(0.1, 60)(one))

const print = (line: string): void => void process.stdout.write(`${line}\n`)

const benches: Readonly<Record<string, () => Promise<void>>> = {
  /** Virtual seconds a real second, 3+3 nodes, one core. */
  simulation: async () => {
    for (const profile of ['ordinary', 'hostile'] as const)
      print(
        `simulation: ${Math.round(await benchmarkSimulation(profile))} x real time (3+3 nodes, ${profile} profile, one core, by processor time)`,
      )
  },
  /** What the bundle saves against the source: start until it refuses a configuration that is not there. */
  start: async () => {
    const directory = mkdtempSync(join(tmpdir(), 'roomfence-bench-'))
    try {
      const bundle = join(directory, 'roomfence.mjs')
      await buildBundle(bundle)
      const args = ['agent', '--config', join(directory, 'none')]
      const source = await runOf([process.execPath, 'src/app/cli/main.ts', ...args])
      const bundled = await runOf([process.execPath, bundle, ...args])
      print(
        `start: bundle ${bundled.ms} ms, ${bundled.peakMb} MB; source ${source.ms} ms, ${source.peakMb} MB; ratio ${(bundled.ms / source.ms).toFixed(2)}`,
      )
    } finally {
      rmSync(directory, { recursive: true, force: true })
    }
  },
  /** A control plane that loses one of its two rooms. */
  takeover: async () => benchTakeover(print),
  /** What a dead API server costs that is the first in the list. */
  'dead-server': async () => benchDeadServer(print),
  /** The cost of checking a forged packet. */
  packets: async () => {
    const [receiver, key] = [nodeId('b1'), keyOf(randomBytes(48))]
    const forged = forgedPacket(receiver, key)
    const rounds = 100_000
    const before = process.cpuUsage()
    for (let round = 0; round < rounds; round++)
      if (decodePacket(forged, receiver, [key]).isTaken) throw new Error('a forged packet is believed')
    const { user, system } = process.cpuUsage(before)
    print(`packets: the HMAC of one takes ${((user + system) / rounds).toFixed(1)} us`)
  },
  /** Power loss to each VM writing elsewhere, with freeze mode and without, on the embedded cluster. */
  'failover-demo': async () => {
    for (const freeze of [true, false]) {
      const { lines, wrongs } = await runDemo({ watchdog: true, freeze }, { log: () => undefined, story: () => undefined })
      print(
        `failover-demo ${freeze ? 'with freeze mode' : 'by the timed proof'}${wrongs.length === 0 ? '' : ` (WRONG: ${wrongs.join('; ')})`}:`,
      )
      for (const line of lines.slice(lines.findIndex((one) => one.startsWith('Timeline')))) print(`  ${line}`)
    }
  },
}

const program = createProgram('bench')
  .description('figures, each with what makes it')
  .addArgument(new Argument('[names...]', 'which; by default all of them').choices(Object.keys(benches)))
  .action(async (names: readonly string[]) => {
    const [cpu] = cpus()
    print(`${cpus().length} x ${cpu?.model ?? 'unknown processor'}, Node ${process.version}`)
    for (const [name, bench] of Object.entries(benches)) if (names.length === 0 || names.includes(name)) await bench()
  })

// A quarter of an hour, and a real control plane: only when it is asked for.
withOptions(program.command('failover'))
  .description('how long the workloads of a dead room stay away, on a real control plane; not one of those that run by default')
  .action(async (options: FailoverBenchOptions) => {
    process.exitCode = await benchFailover(options)
  })

const flagsOfNode = new Option('--flags <flags>', 'of Node, with spaces between; by default those of the image')
  .argParser((text) => text.split(' '))
  .default(imageFlags())

program
  .command('stuck-pods')
  .description("how fast an agent clears a dead room's stuck pods on a real API server, beside a bare client")
  .option('--pods <number>', 'of the dead room, a tenth of them of VMs', wholeNumber(40, 20_000), 5_000)
  .option('--profile <directory>', 'gets a profile of what the agents do, for the developer tools of a browser')
  .action(async (options: StuckPodsOptions) => benchStuckPods(options, print))

program
  .command('node')
  .description('what one agent costs its node: memory, processor, packets, calls to the API server, start')
  .option('--nodes <numbers>', 'of the cluster, with commas between', counts, [4, 20, 200])
  .option('--seconds <number>', 'of looking at each', aNumber(1, 3_600), 20)
  .addOption(flagsOfNode)
  .option('--busy', 'other pods use all processors, and have requested what the agent has not')
  .addOption(new Option('--against <commit>', 'measure that commit at the same time, and print the ratios').conflicts('busy'))
  .action(async (options: NodeBenchOptions) => benchNode(options, print))

program
  .command('coordinator')
  .description(
    'what a fence costs the agent that executes it, in a small cluster and in a large one: memory, calls to the API server, time',
  )
  .option('--nodes <number>', 'of the large one; every other one is lost', wholeNumber(4, 1_000), 200)
  .option('--pods <number>', 'launchers among them', wholeNumber(1, 100_000), 20_000)
  .option('--vms <number>', 'as many on each node', wholeNumber(1, 100_000), 2_000)
  .option('--minutes <number>', 'of watching a fence at most', aNumber(0.1, 60), 5)
  .addOption(flagsOfNode)
  .action(async (options: CoordinatorBenchOptions) => benchCoordinator(options, print))

program
  .command('volumes')
  .description('what its DRBD volumes cost one agent, idle and in a takeover')
  .option('--volumes <numbers>', 'with commas between', (text) => text.split(',').map(wholeNumber(2, 5_000)), [2, 200, 2_000])
  .option('--seconds <number>', 'of measuring the idle agent; 0 measures only the takeover', aNumber(0, 3_600), 30)
  .option('--runs <number>', 'the table shows their medians', wholeNumber(1, 100), 1)
  .option('--profile <folder>', 'write CPU profiles, the source map, the log and the calls of drbdsetup there')
  .option('--against <commit>', 'also measure the agent of this commit')
  .addOption(flagsOfNode)
  .action(async (options: VolumesBenchOptions) => benchVolumes(options, print))

program
  .command('unfence')
  .description('how long a room that is back waits for its votes, once an operator asks for its un-fence')
  .option('--nodes <number>', 'of that room', wholeNumber(2, 500), 20)
  .option('--vms <number>', 'that ran there', wholeNumber(1, 10_000), 200)
  .option('--seconds <number>', 'between the return of the room and the request', aNumber(0, 600), 30)
  .addOption(flagsOfNode)
  .action(async (options: UnfenceBenchOptions) => benchUnfence(options, print))

program
  .command('false-fences')
  .description('what is fenced and paused by mistake where packets are lost and agents are late, in the simulator')
  .option('--hours <number>', 'simulated, of each disturbance', aNumber(0.01, 10_000), 24)
  .option('--permits <seconds>', 'timings.permitMs, a table for each, with commas between', someSeconds, [5, 4, 3])
  .option('--heartbeat <seconds>', 'timings.heartbeatMs', aNumber(0.05, 5), 0.5)
  .option('--detection <seconds>', 'timings.detectMs, or less where the permit is short', aNumber(0.2, 60), 3)
  .action((options: FalseFencesOptions) => benchFalseFences(options, print))

program
  .command('site-life')
  .description('what ordinary events in a row do to sites with mostly diskless VMs, in the simulator')
  .option('--lives <number>', 'by default 20, or one with --seed', wholeNumber(1, 100_000))
  .option('--seed <number>', 'of the first life; a multiple of 10 has 5+5 nodes and 100 VMs', wholeNumber(0, 1e9))
  .option('--size <nodes>', 'of the two rooms, as in 3+3; by default the seed chooses', roomSizes)
  .option('--vms <number>', 'by default the seed chooses', wholeNumber(1, 200))
  .option('--events <number>', 'of each life', wholeNumber(1, 1_000), 12)
  .option('--only <text>', 'only events whose name contains this')
  .option('--detect-host-ms <number>', 'timings.detectHostMs; by default off', wholeNumber(5_000, 20_000))
  .option('--log', "print the simulator's log")
  .action(async (options: SiteLifeOptions) => {
    if (!(await benchSiteLife(options, print))) process.exitCode = 1
  })

program
  .command('ordinary-days')
  .description('site-life with one event at a time, on small sites whose VMs run beside a replica')
  .option('--seeds <number>', 'runs of each event; they go through eight room sizes', wholeNumber(1, 100_000), 40)
  .option('--only <text>', 'only events whose name contains this')
  .action(async (options: OrdinaryDaysOptions) => {
    if (!(await benchOrdinaryDays(options, print))) process.exitCode = 1
  })

program
  .command('recovery')
  .description('how long the VMs of a lost room stay away, with the shipped defaults, in the simulator')
  .option('--runs <number>', 'power losses of each kind', wholeNumber(1, 100_000), 200)
  .action((options: RecoveryOptions) => benchRecovery(options, print))

program
  .command('lost-node')
  .description('the same for one node that dies in a room of 20')
  .option('--runs <number>', 'power losses of each kind, twice', wholeNumber(1, 100_000), 40)
  .action((options: RecoveryOptions) => benchLostNode(options, print))

program
  .command('short')
  .description('a minute: figures that are nearly the same on each machine, beside those of the last release')
  .option('--write', 'keep them as those of the last release', false)
  .action(async ({ write: isRelease }: Readonly<Record<'write', boolean>>) => benchShort(isRelease, print))

program
  .command('soak')
  .description(
    'six agents under a mild attack; ends at once, with 1, when one loses its permit, is reset or pets late; and with 1 when one grew',
  )
  .option('--minutes <number>', 'for how long', aNumber(1, 1_440), 60)
  .option('--packets <number>', 'forged packets a second at each agent', wholeNumber(0, 100_000), 2_000)
  .option('--max-packets <number>', 'and at one of them, each in its turn', wholeNumber(0, 100_000), 20_000)
  .option('--faults', '30 % of all packets lost, both processors busy, and each minute agents that stand still for seconds')
  .option('--report <file>', 'gets the figures of each minute, and at the end the result', 'soak.log')
  .action(async (options: Omit<SoakOptions, 'program'>) => {
    const directory = mkdtempSync(join(tmpdir(), 'roomfence-bench-'))
    const bundle = join(directory, 'roomfence.mjs')
    await buildBundle(bundle)
    process.exitCode = await soak({ ...options, program: [process.execPath, ...imageFlags(), bundle] }, print)
    rmSync(directory, { recursive: true })
  })

await program.parseAsync()
