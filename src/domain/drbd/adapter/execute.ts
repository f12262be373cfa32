/** Runs drbdsetup, in the connection's network namespace if DRBD requires that. Adapter. */
import type { ProgramResult } from '../../../lib/exec.ts'
import { type Chunks, type Launched, Launcher, textOf } from '../../../lib/launcher.ts'
import { commandLines, type DrbdCommand } from '../commands.ts'
import type { Namespaces } from './namespaces.ts'
import type { ShownResource } from './show.ts'

const QUERIES = { status: ['--json', '--verbose', '--statistics'], show: ['--json', '--show-defaults'] } as const

/** While so many runs with the same arguments have survived SIGKILL, no further one is started. A reading is worth more attempts. */
const MAX_STUCK = { command: 1, query: 3 } as const

const STUCK_CAUSE =
  'hangs in the kernel and cannot be killed. DRBD 9.3 does that after a snapshot of a frozen file system, until the peer returns, and after a command that met the removal of a peer. A reboot of this node ends both'

const isWrongNamespace = ({ exitCode, stdout, stderr }: ProgramResult): boolean =>
  exitCode === 10 && (stdout + stderr).includes('different network namespace')

export class CommandRunner {
  readonly #program: string
  readonly #timeoutMs: number
  readonly #namespaces: Namespaces
  readonly #launcher = new Launcher()
  /** The arguments of each process that was killed at its timeout and still exists. */
  readonly #stuck = new Set<{ readonly line: string }>()

  constructor(program: string, timeoutMs: number, namespaces: Namespaces) {
    this.#program = program
    this.#timeoutMs = timeoutMs
    this.#namespaces = namespaces
  }

  /** @returns the JSON of one resource, or of all. @throws if drbdsetup failed. */
  async ask(query: keyof typeof QUERIES, resource?: string): Promise<Chunks> {
    const line = [query, ...(resource === undefined ? [] : [resource]), ...QUERIES[query]]
    const { exitCode, stdout, stderr } = await this.#launch([], line, this.#timeoutMs, MAX_STUCK.query)
    if (exitCode !== 0) throw new Error(`"${this.#program} ${line.join(' ')}" exited with code ${exitCode}: ${stderr.trim().slice(0, 500)}`)
    return stdout
  }

  /** @throws if drbdsetup did not start or did not end. */
  async run(command: DrbdCommand, shown: ShownResource | undefined): Promise<ProgramResult> {
    const connection = 'peerNodeId' in command ? shown?.connections.find(({ peerNodeId }) => peerNodeId === command.peerNodeId) : undefined
    // DRBD waits five seconds for its peers before it promotes a Consistent disk.
    const timeoutMs = this.#timeoutMs + (command.kind === 'take' || command.kind === 'new-generation' ? 10_000 : 0)
    let result: ProgramResult = { exitCode: 0, stdout: '', stderr: '' }
    for (const line of commandLines(command)) {
      result = await this.#runLine(line, timeoutMs, connection?.paths?.[0]?.local.address)
      // `pause-sync` and `resume-sync` fail if there is nothing to change.
      if (result.stderr.includes('Sync-pause flag is already')) result = { ...result, exitCode: 0 }
      if (result.exitCode !== 0) break
    }
    return result
  }

  stop(): void {
    this.#launcher.stop()
  }

  async #runLine(line: readonly string[], timeoutMs: number, address: string | undefined): Promise<ProgramResult> {
    const runWith = async (prefix: readonly string[]): Promise<ProgramResult> => {
      const result = await this.#launch(prefix, line, timeoutMs, MAX_STUCK.command)
      return { ...result, stdout: textOf(result.stdout) }
    }
    const refused = await runWith([])
    if (!isWrongNamespace(refused) || address === undefined) return refused
    for (const file of await this.#namespaces.withAddress(address)) {
      const result = await runWith(['nsenter', `--net=${file}`])
      if (!isWrongNamespace(result)) return result
    }
    const advice = `The network namespace of ${address} was not found: mount the host's /proc at drbd.hostProc, or move DRBD to the host network`
    return { ...refused, stderr: `${refused.stderr.trim()}. ${advice}` }
  }

  async #launch(prefix: readonly string[], parameters: readonly string[], timeoutMs: number, maxStuck: number): Promise<Launched> {
    const run = { line: parameters.join(' ') }
    if ([...this.#stuck].filter(({ line }) => line === run.line).length >= maxStuck)
      throw new Error(`an earlier "drbdsetup ${run.line}" ${STUCK_CAUSE}`)
    const [program = '', ...words] = [...prefix, this.#program, ...parameters]
    return this.#launcher.run(program, words, {
      timeoutMs,
      outputLimitBytes: 32 * 1024 * 1024,
      ...(prefix.length === 0 && { whenMissing: 'check that it is installed, and that drbd.program is its path' }),
      onTimeout: (ended) => {
        this.#stuck.add(run)
        void ended.then(() => this.#stuck.delete(run))
      },
    })
  }
}
