/** Connects `evacuate` and `rebalance --apply` to the cluster, with the operator's own credentials. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { delimiter } from 'node:path'
import { promisify } from 'node:util'
import type { MemberStatus } from '../../../domain/migration/home.ts'
import { createKubeClient } from '../../../lib/kubernetes/client.ts'
import { kubeconfigCredentials } from '../../../lib/kubernetes/credentials.ts'
import type { AgentStatus } from '../../agent/queries/status.ts'
import { defaultKubeconfig } from '../options.ts'
import { printLine } from '../printable.ts'
import { askAgent } from '../read-agent.ts'
import type { MigrationRun } from './migrate.ts'

export interface WorkstationOptions {
  readonly kubeconfig?: string
  readonly context?: string
  readonly roomLabel: string
  /** Seconds. */
  readonly wait: number
}

const LOOK_EVERY_MS = 1_000
const PLUGIN_TIMEOUT_MS = 60_000
/** The exit code by which a shell knows Ctrl-C. */
const INTERRUPTED = 130

export async function withMigrationRun(options: WorkstationOptions, work: (run: MigrationRun) => Promise<number>): Promise<number> {
  const { kubeconfig = defaultKubeconfig(), context, roomLabel, wait } = options
  if (!kubeconfig.split(delimiter).some((file) => existsSync(file)))
    throw new Error(`there is no kubeconfig at ${kubeconfig}. Run this command on a workstation where kubectl works, or use --kubeconfig.`)
  const client = createKubeClient({ credentials: kubeconfigCredentials(kubeconfig, context) })
  process.once('SIGINT', () => {
    printLine('Interrupted. Cordons stay, and migrations that have started continue. To go on, run this command again.')
    process.exit(INTERRUPTED)
  })
  try {
    return await work({ client, roomLabel, print: printLine, untilMs: performance.now() + wait * 1_000, lookEveryMs: LOOK_EVERY_MS })
  } finally {
    client.close()
  }
}

async function statusByPlugin({ kubeconfig, context }: WorkstationOptions): Promise<unknown> {
  const flags = Object.entries({ kubeconfig, context }).flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag}=${value}`]))
  try {
    const limits = { timeout: PLUGIN_TIMEOUT_MS, maxBuffer: 64 * 2 ** 20 }
    return JSON.parse((await promisify(execFile)('kubectl-roomfence', ['status', '-o', 'json', ...flags], limits)).stdout)
  } catch (cause) {
    const why = cause instanceof Error ? cause.message.trim() : String(cause)
    throw new Error(`cannot ask an agent whether the replicas are in sync. Check that kubectl roomfence status works. ${why}`, { cause })
  }
}

/** Asks the local agent if its configuration is here, and otherwise any agent through the kubectl plugin. */
export async function readMembers(options: WorkstationOptions & { readonly config: string }): Promise<readonly MemberStatus[]> {
  const status = (await (existsSync(options.config) ? askAgent(options.config, '/status') : statusByPlugin(options))) as AgentStatus
  if (status.members.length === 0) throw new Error(`the agent of ${status.node} knows no membership yet: run roomfence init`)
  return status.members
}
