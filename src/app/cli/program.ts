/** The commands. Each loads its code only when it runs, which keeps the agent small. */
import { type Command, CommanderError } from 'commander'
import { fullVersion } from '../../domain/config/version.ts'
import type { InstallOptions } from './boot-guard.ts'
import type { CheckOptions } from './check.ts'
import type { ExplainOptions } from './explain.ts'
import { configOption, createProgram, groupCommands, outputOption, wholeNumber, withPublishedOptions } from './options.ts'
import { printable, printLine } from './terminal.ts'
import type { PageOptions } from './page/serve.ts'
import { addPlannedWork } from './planned/commands.ts'
import { addPowerTest } from './power-command.ts'
import type { AnswerOptions } from './read-agent.ts'
import { addRequestCommands } from './requests.ts'
import { addPiraeus, addSetupCommands } from './setup-commands.ts'
import { addTrials } from './testbed-commands.ts'

interface Stoppable {
  stop(): Promise<void>
  abandon?(error: unknown): Promise<void>
}

/** A service that is still starting has nothing to clean up, and may wait for ever. */
const START_ENDS_TIMEOUT_MS = 2_000
const ABANDON_TIMEOUT_MS = 20_000

/** Runs a service until a signal arrives, then stops it in order. A second signal exits at once. */
async function untilSignal(starting: Promise<Stoppable>): Promise<void> {
  let isStopping = false
  let running: Stoppable | undefined
  const onSignal = (): void => {
    if (isStopping) process.exit(130)
    isStopping = true
    if (!running) setTimeout(() => running ?? process.exit(0), START_ENDS_TIMEOUT_MS)
    starting
      .then(async (one) => one.stop())
      .then(
        () => process.exit(0),
        (error: unknown) => fail(error),
      )
  }
  const abandon = async (cause: Error): Promise<void> => {
    if (isStopping || running?.abandon === undefined) fail(cause)
    isStopping = true
    setTimeout(() => process.exit(1), ABANDON_TIMEOUT_MS)
    await running.abandon(cause).finally(() => process.exit(1))
  }
  const onError = (error: Error): void => void abandon(error)
  process.on('SIGTERM', onSignal).on('SIGINT', onSignal).on('uncaughtException', onError)
  try {
    running = await starting
  } finally {
    // An inert agent may take the place of one that failed to start.
    if (!running) process.off('SIGTERM', onSignal).off('SIGINT', onSignal).off('uncaughtException', onError)
  }
}

export function fail(error: unknown, exitCode = 1): never {
  // An option value that the command itself rejected.
  if (error instanceof CommanderError) called.error(`error: ${error.message}`)
  const text = error instanceof Error ? `${error.name === 'Error' ? '' : `${error.name}: `}${error.message}` : String(error)
  process.stderr.write(`roomfence: ${printable(text)}\n`)
  process.exit(exitCode)
}

export const program = createProgram('roomfence')
  .description('Safe room fencing for Kubernetes clusters stretched over two server rooms.')
  .version(fullVersion())
  .hook('preAction', (_, command) => {
    called = command
  })
let called = program

program
  .command('agent')
  .description('run the agent of this node')
  .addOption(configOption())
  .option('--until-pod', 'run on the host until the agent pod takes over, for a boot without an API server')
  .action(async ({ config, untilPod = false }: { config: string; untilPod?: boolean }) => {
    const { startAgent } = await import('./agent.ts')
    await untilSignal(startAgent(config, untilPod))
  })

program
  .command('boot-guard')
  .description(
    'hold pods with shared storage after a boot, until the agent of this node has taken over; a unit of the host, started before the kubelet',
  )
  .option('--settings <file>', 'the settings written at installation (default: beside this program)')
  .option('--release', 'release the held pods if no agent will start; they then run without a permit')
  .action(async ({ settings, release = false }: { settings?: string; release?: boolean }) => {
    const { bootGuard } = await import('./boot-guard.ts')
    process.exit(await bootGuard(settings, release))
  })

program
  .command('boot-guard-install')
  .description("install the boot guard for the next boot; run this in the agent's container")
  .addOption(configOption())
  .option('--state-directory <path>', 'the state directory on the host', '/var/lib/roomfence')
  .option('--cgroup-root <path>', 'the cgroup v2 mount on the host', '/sys/fs/cgroup')
  .option('--units <path>', "the host's systemd unit directory (default: write the units beside the program)")
  .action(async (options: InstallOptions) => {
    const { installFromAgent } = await import('./boot-guard.ts')
    await installFromAgent(options)
  })

addSetupCommands(program, untilSignal)

const NOT_ASKED = 2
const EXIT_CODES = `
Exit code:
  0  success
  1  the request was rejected, or a check failed
  2  usage error, or no agent answers
  3  the request is still pending`

/** A command that only prints what this node's agent answers. */
const reading = (name: string, description: string): Command =>
  program.command(name).description(description).addOption(configOption()).addOption(outputOption()).addHelpText('after', EXIT_CODES)

reading('status', 'show the state of rooms and VMs now, what to do, and whether each room may be lost')
  .option('-w, --watch', 'print it again every two seconds')
  .action(async ({ watch: isRepeated = false, ...options }: AnswerOptions & { watch?: boolean }) => {
    const { statusText } = await import('./status.ts')
    const { readAndPrint } = await import('./read-agent.ts')
    process.exit(await readAndPrint({ ...options, isRepeated }, '/status', statusText))
  })

reading('check', 'check that a lost room would be fenced and its VMs restarted')
  .option('--file <file>', 'validate a configuration file or rendered manifests before a rollout; - reads standard input')
  .option('--pre', 'check a cluster before installation, read-only, from a workstation')
  .option('--kubeconfig <file>', 'with --pre (default: $KUBECONFIG, or ~/.kube/config)')
  .option('--context <name>', 'with --pre: the kubeconfig context to use')
  .option('--room-label <label>', 'with --pre: the label of Nodes that names their room', 'topology.kubernetes.io/zone')
  .option('--print-values', "with --pre: print this site's Helm values; the report goes to standard error")
  .option('--etcd-rooms <rooms>', 'with --pre: the room of each etcd member, such as room-a,room-b,outside; or takeover')
  .option('--api-server-rooms <rooms>', 'with --pre: the room of each API server, or outside')
  .option('--linstor <url>', "with --pre: LINSTOR's REST API, where it cannot be asked through the API server")
  .option('--linstor-secret <file>', 'with --linstor: the Secret with the client certificate that it wants, as JSON')
  .action(async (options: CheckOptions) => {
    const { runCheck } = await import('./check.ts')
    process.exit(await runCheck(options))
  })

reading('volumes', "show each VM's claims and DRBD replicas, their resyncs, and the next step")
  .argument('[name]', 'a VM, a claim or a DRBD resource (default: all)', '')
  .action(async (name: string, options: AnswerOptions) => {
    const { runVolumes } = await import('./volumes.ts')
    process.exit(await runVolumes(name, options))
  })

reading('events', "show the agent's recent log, including earlier runs").action(async (options: AnswerOptions) => {
  const { eventsText } = await import('./events.ts')
  const { readAndPrint } = await import('./read-agent.ts')
  process.exit(await readAndPrint(options, '/events', eventsText))
})

withPublishedOptions(reading('explain', "print an incident: each VM's downtime, and the evidence, votes and steps of its fences"))
  .argument('[fence]', 'for example fence-7 (default: the newest incident)', '')
  .option('--html', 'print a self-contained HTML report')
  .action(async (fence: string, options: ExplainOptions) => {
    const { runExplain } = await import('./explain.ts')
    process.exit(await runExplain(fence, options))
  })

reading('record', 'print the inputs that led to a fence, for roomfence replay')
  .argument('[fence]', 'for example fence-7 (default: the newest)', '')
  .action(async (fence: string, { config }: AnswerOptions) => {
    const { readAndPrint } = await import('./read-agent.ts')
    // A recording is data, so no advice in it may be rewritten.
    process.env['ROOMFENCE_COMMAND'] = 'roomfence'
    const textOf = ({ text }: { readonly text: string }): string => text
    process.exit(await readAndPrint({ config, output: 'text' }, `/record/${encodeURIComponent(fence)}`, textOf))
  })

program
  .command('replay')
  .description('replay a recording without a cluster; exit code 1 if the decision differs')
  .argument('<file>', 'what roomfence record printed')
  .action(async (file: string) => {
    const { runReplay } = await import('./replay.ts')
    process.exit(runReplay(file, fullVersion()))
  })

reading('drill', 'print what would happen if a room were lost now; changes nothing without --for-real')
  .argument('<room>', 'the value of the room label')
  .option('--for-real', 'stop the workloads of the room and restart them elsewhere; asks for confirmation')
  .option('--by <name>', 'with --for-real: your name, for the record')
  .action(async (room: string, options: AnswerOptions & { readonly forReal?: true; readonly by?: string }) => {
    if (options.forReal === true) {
      const { drillForReal } = await import('./real-drill.ts')
      process.exit(await drillForReal({ ...options, room }).catch((error: unknown) => fail(error, NOT_ASKED)))
    }
    const { drillExitCode, drillText } = await import('./drill.ts')
    const { readAndPrint } = await import('./read-agent.ts')
    process.exit(await readAndPrint(options, `/drill/${encodeURIComponent(room)}`, drillText, drillExitCode))
  })

reading('report', 'print a support report without secrets: version, configuration, status, checks, fences and events').action(
  async ({ config, output }: AnswerOptions) => {
    const { report } = await import('./report.ts')
    const { answerAndPrint } = await import('./read-agent.ts')
    const form = output === 'json' ? 'json' : 'yaml'
    process.exit(
      await answerAndPrint(
        async () => report(config, fullVersion()),
        form,
        () => '',
      ),
    )
  },
)

withPublishedOptions(program.command('ui'))
  .description('serve the live status page until Ctrl-C')
  .addOption(configOption())
  .option('--any-agent', 'on a workstation: follow an agent with kubectl exec, and move to another if it is lost')
  .option('--listen <address>', 'the address to listen on; addresses other than loopback use TLS', '127.0.0.1')
  .option('--port <number>', 'TCP port', wholeNumber(0, 65_535), 9813)
  .action(async (options: PageOptions) => {
    const { runPage } = await import('./page/serve.ts')
    await untilSignal(runPage(options))
  })

program
  .command('complete')
  .description('print shell completions; without words, print the lines for ~/.bashrc')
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

const requestCommands = addRequestCommands(program, async (call) => {
  const { requestAndWait } = await import('../agent/requests/client.ts')
  const options = { ...call, print: printLine, isInteractive: process.stdout.isTTY }
  process.exit(await requestAndWait(options).catch((error: unknown) => fail(error, NOT_ASKED)))
})
for (const command of requestCommands) command.addHelpText('after', EXIT_CODES)
addPlannedWork(program, (error) => fail(error, NOT_ASKED))
addPiraeus(program, (error) => fail(error, NOT_ASKED))

program
  .command('watchdog-test')
  .description('let the watchdog reset this node and measure the time; needs maintenance mode and a confirmation')
  .addOption(configOption())
  .requiredOption('--by <name>', 'your name, for the record')
  .addHelpText('after', EXIT_CODES)
  .action(async ({ config, by }: { config: string; by: string }) => {
    const { testWatchdog } = await import('./watchdog-test.ts')
    process.exit(await testWatchdog(config, by).catch((error: unknown) => fail(error, NOT_ASKED)))
  })

// On a workstation, the kubectl plugin has run it already (forward.ts).
program
  .command('drbdadm')
  .alias('drbdsetup')
  .description("run DRBD's tool in the LINSTOR satellite of the node that ROOMFENCE_NODE names, from a workstation")
  .argument('[arguments...]', 'for example: status pvc-1')
  .allowUnknownOption()
  .action(() =>
    fail(
      'this needs the kubectl plugin of this version on a workstation. On a node: docs/drbd-repairs.md, "Where the tools are"',
      NOT_ASKED,
    ),
  )

addPowerTest(program)
addTrials(program)
groupCommands(program)

/** An agent without a usable configuration stays up and keeps its workloads paused. Any other error ends the command. */
export async function stayInert(cause: unknown): Promise<void> {
  // The boot guard continues without the host agent.
  if (called.name() !== 'agent' || called.opts<{ untilPod?: boolean }>().untilPod === true) fail(cause)
  const { startInert } = await import('../agent/run.ts')
  await untilSignal(startInert(called.opts<{ config: string }>().config, process.env, cause))
}
