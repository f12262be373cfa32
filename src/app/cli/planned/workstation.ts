/** Connects `evacuate` and `rebalance --apply` to the cluster and to an agent. */
import { existsSync } from 'node:fs'
import type { MemberStatus } from '../../../domain/migration/home.ts'
import type { AgentStatus } from '../../agent/queries/status.ts'
import type { ClusterOptions } from '../options.ts'
import { printLine } from '../printable.ts'
import { askAgent } from '../read-agent.ts'
import { connect, statusByPlugin } from '../workstation.ts'
import type { MigrationRun } from './retry.ts'

export interface WorkstationOptions extends ClusterOptions {
  /** Seconds. */
  readonly wait: number
}

const LOOK_EVERY_MS = 1_000
/** The exit code of a command that Ctrl-C ended. */
const INTERRUPTED = 130

export async function withMigrationRun(options: WorkstationOptions, work: (run: MigrationRun) => Promise<number>): Promise<number> {
  const { roomLabel, wait } = options
  const client = connect(options)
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

/** Asks the local agent if its configuration is here, and otherwise any agent through the kubectl plugin. */
export async function readMembers(options: WorkstationOptions & { readonly config: string }): Promise<readonly MemberStatus[]> {
  const status = (await (existsSync(options.config) ? askAgent(options.config, '/status') : statusByPlugin(options))) as AgentStatus
  if (status.members.length === 0) throw new Error(`the agent of ${status.node} knows no membership yet: run roomfence init`)
  return status.members
}
