/** Runs the host agent (`roomfence agent --until-pod`), and keeps its files on the host up to date. */
import { runAgent } from '../agent/agent.ts'
import { NotNeeded } from '../agent/take-state.ts'
import { keepHostAgent } from '../boot-guard/host-agent.ts'
import type { Configuration } from '../config/schema.ts'

const KEEP_EVERY_MS = 60_000

/** Exits successfully if the agent's pod is already running. */
export async function runHostAgent(configuration: Configuration): ReturnType<typeof runAgent> {
  let hasGivenWay = false
  const giveWay = (): void => {
    // The pod's agent keeps retrying, and a second signal would skip the orderly stop.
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
