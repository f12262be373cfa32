/** `roomfence agent --until-pod`, and what the agent of a pod keeps on its host for that. */
import { runAgent } from '../agent/agent.ts'
import { NotNeeded } from '../agent/take-state.ts'
import { keepHostAgent } from '../boot-guard/host-agent.ts'
import type { Configuration } from '../config/schema.ts'

const KEEP_EVERY_MS = 60_000

/** Ends the process where the agent of the node's pod runs: that is no failure. */
export async function runHostAgent(configuration: Configuration): ReturnType<typeof runAgent> {
  let hasGivenWay = false
  const giveWay = (): void => {
    // The other one tries again and again, and a second signal would end this one at once.
    if (hasGivenWay) return
    hasGivenWay = true
    process.stdout.write('roomfence: the host agent ends: that of the pod takes over\n')
    process.kill(process.pid, 'SIGTERM')
  }
  try {
    return await runAgent(configuration, giveWay)
  } catch (error) {
    if (!(error instanceof NotNeeded)) throw error
    process.stdout.write(`roomfence: no host agent is needed: ${error.message}\n`)
    return process.exit(0)
  }
}

/** For as long as this agent runs. A failure, such as a full disk, must not stop the agent. */
export async function keepHostAgentReady(configuration: Configuration): Promise<void> {
  await keepHostAgent(configuration, process.argv[1] ?? '').catch((error: unknown) => {
    process.stderr.write(`roomfence: no host agent after the next boot: ${error instanceof Error ? error.message : String(error)}\n`)
  })
  setTimeout(() => void keepHostAgentReady(configuration), KEEP_EVERY_MS).unref()
}
