/** Runs one DRBD command, in the connection's network namespace if DRBD requires that. Adapter. */
import { setImmediate } from 'node:timers/promises'
import { type ProgramLimits, type ProgramResult, runProgram } from '../../lib/exec.ts'
import { commandLines, type DrbdCommand } from './commands.ts'
import type { Namespaces } from './namespaces.ts'
import type { ShownResource } from './show.ts'

export interface CommandRunner {
  readonly program: string
  readonly limits: ProgramLimits
  readonly namespaces: Namespaces
}

const isWrongNamespace = ({ exitCode, stdout, stderr }: ProgramResult): boolean =>
  exitCode === 10 && (stdout + stderr).includes('different network namespace')

let lastTurn: Promise<void> = Promise.resolve()

/** Starting a process blocks this one. With one start in each turn of the event loop, a takeover of many volumes does not stop the heartbeats. */
const ownTurn = (): Promise<void> => (lastTurn = lastTurn.then(() => setImmediate()))

/** @throws if drbdsetup did not start or did not end. */
export async function runCommand(runner: CommandRunner, command: DrbdCommand, shown: readonly ShownResource[]): Promise<ProgramResult> {
  const connections = shown.find(({ name }) => name === command.resource)?.connections
  const connection = 'peerNodeId' in command ? connections?.find(({ peerNodeId }) => peerNodeId === command.peerNodeId) : undefined
  // DRBD waits five seconds for its peers before it promotes a Consistent disk.
  const limits = { ...runner.limits, timeoutMs: runner.limits.timeoutMs + (command.kind === 'take' ? 10_000 : 0) }
  await ownTurn()
  let result: ProgramResult = { exitCode: 0, stdout: '', stderr: '' }
  for (const line of commandLines(command))
    if (result.exitCode === 0) result = await runLine({ ...runner, limits }, line, connection?.paths?.[0]?.local.address)
  return result
}

async function runLine(
  { program, limits, namespaces }: CommandRunner,
  line: readonly string[],
  address: string | undefined,
): Promise<ProgramResult> {
  const refused = await runProgram(program, line, limits)
  if (!isWrongNamespace(refused) || address === undefined) return refused
  for (const file of await namespaces.withAddress(address)) {
    const result = await runProgram('nsenter', [`--net=${file}`, program, ...line], limits)
    if (!isWrongNamespace(result)) return result
  }
  const advice = `The network namespace of ${address} was not found: mount the host's /proc at drbd.hostProc, or move DRBD to the host network`
  return { ...refused, stderr: `${refused.stderr.trim()}. ${advice}` }
}
