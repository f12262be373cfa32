import { loadConfiguration } from '../../domain/config/load.ts'
import type { WatchdogTested } from '../../domain/containment/watchdog-trial.ts'
import { readAgent, requestAndWait } from '../agent/requests/client.ts'
import { printLine } from './terminal.ts'
import { askInTurn } from './requests.ts'

const POLL_INTERVAL_MS = 500

/** @returns the exit code: docs/operations.md, "Exit codes". */
export async function testWatchdog(config: string, by: string): Promise<number> {
  const { stateDirectory } = loadConfiguration(config, process.env)
  const tested = async (): Promise<WatchdogTested> => (await readAgent(stateDirectory, '/watchdog-test')) as WatchdogTested
  const now = await tested()
  if (now.measured?.isSurvived) printLine(`${now.measured.at}: no reset came within ${now.measured.afterMs} ms`)
  else if (now.measured)
    printLine(`${now.measured.at}: reset ${now.measured.afterMs} ms after the last pet; the watchdog said ${now.measured.timeoutMs} ms`)
  if (now.refusal !== undefined) {
    printLine(`rejected: ${now.refusal}`)
    return 1
  }
  if (!(await askTwice(now))) {
    printLine('nothing was done')
    return 1
  }
  const exitCode = await requestAndWait({ config, request: { kind: 'watchdog-test', by }, waitMs: 0, print: printLine })
  if (exitCode !== 0) return exitCode
  printLine('after the boot this command and the log of the agent say how long it took')
  while ((await tested()).isRunning) await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS))
  printLine('the node is still there: its watchdog protects nothing. Set watchdog.kind to none, or use another one')
  return 1
}

async function askTwice({ node, timeoutMs = 0 }: WatchdogTested): Promise<boolean> {
  const prompts = [
    `${node} is reset by its watchdog in ${timeoutMs / 1000} s, without a shutdown. Type yes to continue: `,
    `Nobody works on ${node}, and nothing is written there? Then type its name: `,
  ]
  return askInTurn(prompts, (answer, index) => answer === ['yes', node][index])
}
