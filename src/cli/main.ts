#!/usr/bin/env node
/** The commands. Each is loaded when it is called, so that the agent carries no simulator and the demo no agent. */
import { type Command, CommanderError } from 'commander'
import type { Homecoming } from '../agent/queries/rebalance.ts'
import type { OperatorRequest } from '../agent/requests/request.ts'
import { version } from '../config/version.ts'
import type { InstallOptions } from './boot-guard.ts'
import { aNumber, configOption, createProgram, names, outputOption, wholeNumber } from './options.ts'
import type { PageOptions } from './page/run.ts'
import type { PreflightArguments } from './preflight.ts'
import type { AnswerOptions } from './read-agent.ts'
import { addPowerTest } from './power-command.ts'
import { addSetupCommands } from './setup-commands.ts'
import { addTrials } from './trials.ts'

interface Stoppable {
  stop(): Promise<void>
  abandon?(error: unknown): Promise<void>
}

/** While it starts, nothing has to be given up in order, and what it waits for may never come. */
const START_ENDS_WITHIN_MS = 2_000
const ABANDON_WITHIN_MS = 20_000

/** Runs until a signal, also one that comes while it starts, then stops once; a second signal ends it at once. */
async function untilSignal(starting: Promise<Stoppable>): Promise<void> {
  let isStopping = false
  let running: Stoppable | undefined
  for (const signal of ['SIGTERM', 'SIGINT'] as const)
    process.on(signal, () => {
      if (isStopping) process.exit(130)
      isStopping = true
      if (!running) setTimeout(() => running ?? process.exit(0), START_ENDS_WITHIN_MS)
      starting
        .then(async (one) => one.stop())
        .then(
          () => process.exit(0),
          (error: unknown) => fail(error),
        )
    })
  const abandon = async (cause: Error): Promise<void> => {
    if (isStopping || running?.abandon === undefined) fail(cause)
    isStopping = true
    setTimeout(() => process.exit(1), ABANDON_WITHIN_MS)
    await running.abandon(cause).finally(() => process.exit(1))
  }
  process.on('uncaughtException', (error) => void abandon(error))
  running = await starting
}

function fail(error: unknown, exitCode = 1): never {
  // Of an option whose value only the command itself can judge.
  if (error instanceof CommanderError) called.error(`error: ${error.message}`)
  const text = error instanceof Error ? `${error.name === 'Error' ? '' : `${error.name}: `}${error.message}` : String(error)
  process.stderr.write(`roomfence: ${text}\n`)
  process.exit(exitCode)
}

const program = createProgram('roomfence')
  .description('Safe room fencing for Kubernetes clusters stretched over two server rooms.')
  .version(version())
  .hook('preAction', (_, command) => {
    called = command
  })
let called = program

program
  .command('agent')
  .description('run the agent of this node')
  .addOption(configOption())
  .option('--until-pod', 'on the host, after a boot without an API server: until the agent of its pod takes over')
  .action(async ({ config, untilPod = false }: { config: string; untilPod?: boolean }) => {
    const { startAgent } = await import('./agent.ts')
    await untilSignal(startAgent(config, untilPod))
  })

program
  .command('boot-guard')
  .description(
    'hold pods with shared storage after a boot, until the agent of this node has taken over; a unit of the host, started before the kubelet',
  )
  .option('--settings <file>', 'written when the guard was installed; left out: the one beside this program')
  .option('--release', 'let go what it holds, where no agent comes: pods then run without a permit')
  .action(async ({ settings, release = false }: { settings?: string; release?: boolean }) => {
    const { bootGuard } = await import('./boot-guard.ts')
    process.exit(await bootGuard(settings, release))
  })

program
  .command('boot-guard-install')
  .description("put the boot guard on this agent's host, in force from the next boot on; to be run in the agent's container")
  .addOption(configOption())
  .option('--state-directory <path>', 'where the host has the state directory', '/var/lib/roomfence')
  .option('--cgroup-root <path>', 'where the host has cgroup v2', '/sys/fs/cgroup')
  .option('--units <path>', "the host's folder for units of systemd; left out: the unit is written beside the program")
  .action(async (options: InstallOptions) => {
    const { installFromAgent } = await import('./boot-guard.ts')
    await installFromAgent(options)
  })

addSetupCommands(program, untilSignal)

const NOT_ASKED = 2
const EXIT_CODES = `
Exit code:
  0  done, and nothing fails
  1  rejected, or something fails
  2  nothing was asked: the call was wrong, or no agent answers
  3  the request is not chosen yet`

/** A command that only prints what this node's agent answers. */
const reading = (name: string, description: string): Command =>
  program.command(name).description(description).addOption(configOption()).addOption(outputOption()).addHelpText('after', EXIT_CODES)

reading('status', 'print whether each room may be lost now, the nodes, and all that waits with what ends it')
  .option('-w, --watch', 'print it again every two seconds')
  .action(async ({ watch: isRepeated = false, ...options }: AnswerOptions & { watch?: boolean }) => {
    const { statusText } = await import('./status.ts')
    const { readAndPrint } = await import('./read-agent.ts')
    process.exit(await readAndPrint({ ...options, isRepeated }, '/status', statusText))
  })

reading('check', "check, by what this node's agent knows, that a lost room would be fenced and its VMs come back")
  .option('--file <file>', 'validate a configuration file or rendered manifests before a rollout; - reads standard input')
  .option('--pre', 'before the installation: check the cluster by its API server alone; needs no agent and no --config')
  .option('--kubeconfig <file>', 'with --pre (default: $KUBECONFIG, or ~/.kube/config)')
  .option('--context <name>', 'with --pre: the kubeconfig context to use')
  .option('--room-label <label>', 'with --pre: the label of Nodes that names their room', 'topology.kubernetes.io/zone')
  .option('--linstor <url>', "with --pre: LINSTOR's REST API, where it cannot be asked through the API server")
  .option('--linstor-secret <file>', 'with --linstor: the Secret with the client certificate that it wants, as JSON')
  .action(async (options: AnswerOptions & PreflightArguments & { pre?: boolean; file?: string }) => {
    const { checkText, exitCodeOf } = await import('../conditions/report.ts')
    const { readAndPrint, answerAndPrint } = await import('./read-agent.ts')
    const { file } = options
    if (file !== undefined) {
      const { checkFile } = await import('./check-file.ts')
      process.exit(await answerAndPrint(async () => checkFile(file), options.output, checkText, exitCodeOf))
    }
    if (options.pre !== true) process.exit(await readAndPrint(options, '/check', checkText, exitCodeOf))
    const { runPreflight } = await import('./preflight.ts')
    process.exit(await answerAndPrint(async () => runPreflight(options), options.output, checkText, exitCodeOf))
  })

reading('events', "print what this node's agent logged, also before its last start").action(async (options: AnswerOptions) => {
  const { eventsText } = await import('./events.ts')
  const { readAndPrint } = await import('./read-agent.ts')
  process.exit(await readAndPrint(options, '/events', eventsText))
})

reading('explain', 'print why and how something was fenced: evidence, votes, vetoes, steps, and each workload')
  .argument('<fence>', 'its name: fence-7')
  .action(async (fence: string, options: AnswerOptions) => {
    const { explanationText } = await import('./events.ts')
    const { readAndPrint } = await import('./read-agent.ts')
    process.exit(await readAndPrint(options, `/explain/${encodeURIComponent(fence)}`, explanationText))
  })

reading('rebalance', 'list the live migrations that would bring VMs home after a failover; starts none')
  .requiredOption('--plan', 'only list them: migrations are started by you')
  .action(async ({ config, output }: AnswerOptions) => {
    const { migrationsOf, rebalanceText } = await import('./rebalance.ts')
    const { answerAndPrint, askAgent } = await import('./read-agent.ts')
    const isForPrograms = output === 'json' || output === 'yaml'
    const ask = async (): Promise<Homecoming> => (await askAgent(config, '/rebalance')) as Homecoming
    process.exit(
      await (isForPrograms
        ? answerAndPrint(async () => migrationsOf(await ask()), output, String)
        : answerAndPrint(ask, output, rebalanceText)),
    )
  })

reading('record', 'print all that led to a fence, as this agent had it: for roomfence replay, on any machine')
  .argument('[fence]', 'its name: fence-7; left out: the newest', '')
  .action(async (fence: string, { config }: AnswerOptions) => {
    const { readAndPrint } = await import('./read-agent.ts')
    const textOf = ({ text }: { readonly text: string }): string => text
    process.exit(await readAndPrint({ config, output: 'text' }, `/record/${encodeURIComponent(fence)}`, textOf))
  })

program
  .command('replay')
  .description('decide a recording again, without a cluster: exit code 1 when another verdict comes of it')
  .argument('<file>', 'what roomfence record printed')
  .action(async (file: string) => {
    const { runReplay } = await import('./replay.ts')
    process.exit(runReplay(file, version()))
  })

reading('drill', 'print what would happen if a room were lost now; changes nothing without --for-real')
  .argument('<room>', 'as its label names it')
  .option('--for-real', 'stop all that runs in the room, in order, and let it start elsewhere; asks twice')
  .option('--by <name>', 'with --for-real: who does it; it is recorded')
  .action(async (room: string, options: AnswerOptions & { readonly forReal?: true; readonly by?: string }) => {
    if (options.forReal === true) {
      const { drillForReal } = await import('./real-drill.ts')
      process.exit(await drillForReal({ ...options, room }).catch((error: unknown) => fail(error, NOT_ASKED)))
    }
    const { drillExitCode, drillText } = await import('./drill.ts')
    const { readAndPrint } = await import('./read-agent.ts')
    process.exit(await readAndPrint(options, `/drill/${encodeURIComponent(room)}`, drillText, drillExitCode))
  })

reading(
  'report',
  'print all that may help whoever helps you, as YAML: version, configuration, status, check, fences, events. No secrets',
).action(async ({ config, output }: AnswerOptions) => {
  const { report } = await import('./report.ts')
  const { answerAndPrint } = await import('./read-agent.ts')
  const form = output === 'json' ? 'json' : 'yaml'
  process.exit(
    await answerAndPrint(
      async () => report(config, version()),
      form,
      () => '',
    ),
  )
})

program
  .command('ui')
  .description('serve a page that says whether you may go back to bed, live; ends with Ctrl-C')
  .addOption(configOption())
  .option('--listen <address>', 'of this node, to open the page from elsewhere: with TLS', '127.0.0.1')
  .option('--port <number>', 'TCP port', wholeNumber(0, 65_535), 9813)
  .action(async (options: PageOptions) => {
    const { runPage } = await import('./page/run.ts')
    await untilSignal(runPage(options))
  })

program
  .command('complete')
  .description('print what a shell offers for these words; without any, the lines for ~/.bashrc')
  .argument('[words...]', 'after --')
  .action(async (words: readonly string[]) => {
    const { BASH, candidates } = await import('./complete.ts')
    process.stdout.write(
      words.length === 0
        ? BASH
        : candidates(program, words)
            .map((word) => `${word}\n`)
            .join(''),
    )
  })

interface RequestArguments {
  readonly config: string
  readonly by: string
  /** Seconds. */
  readonly wait: number
  readonly room?: readonly string[]
  readonly node?: readonly string[]
  readonly force?: boolean
  readonly resource?: string
}

/** A command that asks this node's agent for an epoch. */
function requesting(
  name: string,
  description: string,
  request: (given: RequestArguments) => OperatorRequest,
  hasNodes: boolean,
  force?: string,
): Command {
  const command = program
    .command(name)
    .description(description)
    .addOption(configOption())
    .requiredOption('--by <name>', 'who asks; it is recorded')
    .option('--wait <seconds>', 'for the epoch', aNumber(0.1, 86_400), 60)
    .addHelpText('after', EXIT_CODES)
  if (hasNodes)
    command
      .option('--room <names>', 'whole rooms, separated by commas', names, [])
      .option('--node <names>', 'single nodes, separated by commas', names, [])
  if (force !== undefined) command.option('--force', force)
  command.action(async (given: RequestArguments) => {
    const { requestAndWait } = await import('../agent/requests/client.ts')
    const waitMs = given.wait * 1000
    const print = (line: string): void => void process.stdout.write(`${line}\n`)
    const done = requestAndWait({ config: given.config, request: request(given), waitMs, print })
    process.exit(await done.catch((error: unknown) => fail(error, NOT_ASKED)))
  })
  return command
}

const named = ({ room = [], node = [], by }: RequestArguments) => ({ rooms: room, nodes: node, by })

requesting(
  'confirm-dead',
  'confirm that nodes are off and stay off: it proves their fence, and where votes are missing the nodes that are left go on by it',
  (given) => ({ kind: 'confirm-dead', ...named(given) }),
  true,
)
requesting(
  'unfence',
  'un-fence nodes, once they have killed what they ran',
  (given) => ({ kind: 'unfence', ...named(given), isForced: given.force === true }),
  true,
  'override all checks but the kill; it is recorded',
)
requesting('suspend', 'suspend all fencing, until resumed', ({ by }) => ({ kind: 'suspend-fencing', isSuspended: true, by }), false).alias(
  'pause',
)
requesting('resume', 'let fencing go on', ({ by }) => ({ kind: 'suspend-fencing', isSuspended: false, by }), false)
requesting(
  'raise-format',
  'use the newest format that all nodes speak at once, and not a day later: the version before cannot be installed again after that',
  ({ by }) => ({ kind: 'raise-format', by }),
  false,
)
requesting(
  'maintenance',
  'nodes that you will work on: neither dead nor alive, and without a vote. Drain them first',
  (given) => ({ kind: 'maintenance', ...named(given), isOn: true }),
  true,
)
requesting('end-maintenance', 'nodes that you have worked on', (given) => ({ kind: 'maintenance', ...named(given), isOn: false }), true)

requesting(
  'use-replica',
  'use the replica on this node as it is, though it may lack what the lost room wrote last',
  ({ resource = '', by }) => ({ kind: 'use-replica', resource, by }),
  false,
).requiredOption('--resource <name>', "DRBD's name of the volume; the Fence object gives it")
requesting('use-datastore', 'go on with the datastore as this node has it', ({ by }) => ({ kind: 'use-datastore', by }), false)
requesting(
  'release-datastore',
  "let the datastore's primary on this node take writes without the other instance, so that you can change or stop that one",
  ({ by }) => ({ kind: 'release-datastore', isOn: true, by }),
  false,
)
requesting(
  'end-release-datastore',
  "let writes wait for the datastore's other instance again",
  ({ by }) => ({ kind: 'release-datastore', isOn: false, by }),
  false,
)

program
  .command('watchdog-test')
  .description(
    'have this node reset by its watchdog, and measure how long that takes; in maintenance alone, and only when you say so twice',
  )
  .addOption(configOption())
  .requiredOption('--by <name>', 'who asks; it is recorded')
  .addHelpText('after', EXIT_CODES)
  .action(async ({ config, by }: { config: string; by: string }) => {
    const { testWatchdog } = await import('./watchdog-test.ts')
    process.exit(await testWatchdog(config, by).catch((error: unknown) => fail(error, NOT_ASKED)))
  })

addPowerTest(program)
addTrials(program)

/** An agent that cannot start as it is configured stays and keeps its node harmless. All else that goes wrong ends the command. */
async function stayInert(cause: unknown): Promise<void> {
  // The boot guard goes on without the host agent.
  if (called.name() !== 'agent' || called.opts<{ untilPod?: boolean }>().untilPod === true) fail(cause)
  const { startInert } = await import('../agent/start.ts')
  await untilSignal(startInert(called.opts<{ config: string }>().config, process.env, cause))
}

await program
  .parseAsync()
  .catch(stayInert)
  .catch((error: unknown) => fail(error))
